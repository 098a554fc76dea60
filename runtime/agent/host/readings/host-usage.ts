/** Implements the HostUsage port on Linux. */
import { closeSync, openSync, readSync } from 'node:fs';
import type { HostReading, HostUsage } from '#actors/ports/host-usage.ts';
import { tryRead } from '../../../basics/try-read.ts';
import type { Nvidia } from './nvidia.ts';
import { TimedProgram, toReasonLine } from './timed-program.ts';

const LISTEN = '0A';
/** The state of a bound, unconnected UDP socket. */
const CLOSE = '07';
const ROW = /^ *\d+: \w+:(\w{4}) \w+:\w{4} (\w\w) /;

export interface HostUsageOptions {
  readonly healthCheck?: string | undefined;
  readonly healthTimeoutSeconds: number;
  readonly busyGpus: 'skip' | 'give';
}

interface GpuDetection {
  current: Awaited<ReturnType<Nvidia['find']>>;
}

/** A reading that lists a new GPU, or is the driver's first answer, replaces `detection.current`. */
export function createHostUsage(
  options: HostUsageOptions,
  nvidia: Nvidia,
  detection: GpuDetection,
): HostUsage {
  const { healthCheck } = options;
  const program = new TimedProgram(options.healthTimeoutSeconds * 1000);
  // The id `0` instead of a UUID means that nvidia-smi has listed no GPU, and the operator has
  // declared some with `--gpus`. A reading would not list them either, and so withdraw them all.
  const isDeclared = detection.current.gpus?.own[0]?.id === '0';
  const readsGpus = nvidia.mayFindGpus() && !isDeclared;
  const read = async (): Promise<HostReading> => {
    const checkError = healthCheck && (await runHealthCheck(program, healthCheck));
    if (!readsGpus) return { checkError };
    const gpus = await nvidia.read();
    // The driver did not answer at the agent's start, so we have been using a list that an earlier
    // run saved. Now it answers, and we detect the real GPUs.
    if (nvidia.isAssumed && gpus.samples.size > 0)
      detection.current = await nvidia.find(process.env.CUDA_VISIBLE_DEVICES);
    await detectNewGpus(nvidia, detection, [...gpus.samples.keys()]);
    const skipsBusy = options.busyGpus === 'skip' && gpus.samples.size > 0;
    return { checkError, gpus, busyGpus: skipsBusy ? await nvidia.busy() : undefined };
  };
  return {
    listeningPorts: readListeningPorts,
    hasHealthCheck: healthCheck !== undefined,
    read: healthCheck || readsGpus ? (done) => void read().then(done) : undefined,
  };
}

/** Resolves with the reason of a failure. The program's words come first, as `sinfo -R` shows few. */
async function runHealthCheck(program: TimedProgram, path: string): Promise<string | undefined> {
  const { output, failure } = await program.run([path]);
  if (failure === undefined) return undefined;
  const line = toReasonLine(output.trim().split('\n').at(-1)!);
  return line === '' ? `health check ${failure}` : `${line} (health check ${failure})`;
}

async function detectNewGpus(nvidia: Nvidia, detection: GpuDetection, uuids: readonly string[]) {
  const has = ({ gpus }: GpuDetection['current'], uuid: string) =>
    gpus?.all.some(({ id, parentId = id }) => parentId === uuid);
  const added = uuids.filter((uuid) => !has(detection.current, uuid));
  if (added.length === 0) return;
  const found = await nvidia.find(process.env.CUDA_VISIBLE_DEVICES);
  if (added.some((uuid) => has(found, uuid))) detection.current = found;
}

/**
 * Reads the kernel's socket tables (proc_net(5)). A trial bind would briefly occupy a port, and
 * test only that one.
 */
function readListeningPorts(): Set<number> {
  const ports = new Set<number>();
  for (const table of ['tcp', 'tcp6', 'udp', 'udp6']) {
    const isTcp = table.startsWith('tcp');
    for (const line of readLines(`/proc/net/${table}`)) {
      const [, port, state] = ROW.exec(line) ?? [];
      if (port === undefined) continue;
      if (state === (isTcp ? LISTEN : CLOSE)) ports.add(Number.parseInt(port, 16));
      // Listening sockets come first; skip the possibly very many connections.
      else if (isTcp) break;
    }
  }
  return ports;
}

function* readLines(path: string): Generator<string> {
  const descriptor = tryRead(() => openSync(path, 'r'));
  // A kernel without IPv6 has no such table.
  if (descriptor === undefined) return;
  try {
    const bytes = Buffer.alloc(4096);
    let rest = '';
    for (let count = readSync(descriptor, bytes); count > 0; count = readSync(descriptor, bytes)) {
      const lines = (rest + bytes.toString('latin1', 0, count)).split('\n');
      rest = lines.pop()!;
      yield* lines;
    }
  } finally {
    closeSync(descriptor);
  }
}
