/**
 * Measures the cpu time of `true` tasks with default resources that a Python client submits as
 * separate requests. Every measurement gets a cluster that has just started, as `npm start` starts
 * it. One cgroup counts all processes: servers, tasks and the client. The systems take turns.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { reservePortOffset } from '../../../tests/support/nats-server.ts';
import { checkOut } from '../../idle/checkout.ts';
import { readProcessName, readUsage } from '../../idle/process-usage.ts';
import type { Figure } from '../../report.ts';
import { HYPERQUEUE, installPythonPackages } from '../contenders/hyperqueue.ts';
import { CgroupMeter } from './cgroup-meter.ts';

const ROOT = join(import.meta.dirname, '../../..');
const NATS_PORT = 4222;
/** The ports of `mesozoo up` beyond those of the coords. */
const SERVER_PORTS = [NATS_PORT, 5050, 5150];
const ORDERS = {
  sequential: 'requests, one after another',
  concurrent: 'requests, all at once',
} as const;
const SERVERS = ['coord', 'master', 'agent', 'nats-server'];

export interface RequestsOptions {
  readonly rounds: number;
  readonly requests: number;
  /** A git revision of mesozoo to compare with. */
  readonly against: string | undefined;
  readonly withHyperQueue: boolean;
}

interface Run {
  readonly meter: CgroupMeter;
  /** An empty directory. */
  readonly directory: string;
  /** The directory with the Python packages. */
  readonly packages: string;
  readonly requests: number;
  readonly order: string;
}

/** The values of one measurement, by the name of their figure. */
type Sample = Readonly<Record<string, number>>;
type System = (run: Run) => Promise<Sample>;

export async function measureSeparateRequests(options: RequestsOptions): Promise<Figure[]> {
  const { rounds, requests, against, withHyperQueue } = options;
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
  try {
    const packages = join(directory, 'python');
    const requirements = ['-r', join(ROOT, 'examples/python/requirements.txt')];
    await installPythonPackages(packages, ...requirements, ...(withHyperQueue ? [HYPERQUEUE] : []));
    const systems = new Map<string, System>([['mesozoo', (run) => runMesozoo(ROOT, run)]]);
    if (withHyperQueue)
      systems.set('hyperqueue', (run) => runClient('hyperqueue_requests.py', run, {}));
    if (against !== undefined) {
      const checkout = await checkOut(join(directory, 'against'), against);
      systems.set(against, (run) => runMesozoo(checkout.directory, run, checkout.bin));
    }
    const figures: Figure[] = [];
    for (const [order, label] of Object.entries(ORDERS)) {
      const samples = new Map([...systems.keys()].map((name) => [name, [] as Sample[]]));
      for (let round = 1; round <= rounds; round++)
        for (const [name, system] of systems) {
          console.error(`${label}, round ${round}: ${name} …`);
          const meter = new CgroupMeter();
          const own = mkdtempSync(join(directory, 'run-'));
          const run = { meter, directory: own, packages, requests, order };
          samples.get(name)!.push(await system(run).finally(() => meter.remove()));
        }
      figures.push(...buildFigures(`${requests.toLocaleString('en-US')} ${label}`, samples));
    }
    return figures;
  } finally {
    // Only now, because deleting files slows the creation of others for a while.
    rmSync(directory, { recursive: true, force: true });
  }
}

async function runMesozoo(root: string, run: Run, bin?: string): Promise<Sample> {
  const offset = await reservePortOffset(3, SERVER_PORTS);
  const options = ['--data', join(run.directory, 'data'), '--port-offset', String(offset)];
  const [program, ...args] = run.meter.wrap([
    join(root, 'cli/mesozoo'),
    'up',
    '--no-link',
    ...options,
  ]);
  const supervisor = spawn(program, args, {
    cwd: root,
    env: { ...process.env, ...(bin && { PATH: `${bin}:${process.env.PATH}` }) },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const closed = once(supervisor, 'close');
  try {
    await readLines(supervisor)('Ctrl-C');
    return await runClient('mesozoo_requests.py', run, {
      MESOZOO_NATS: `nats://127.0.0.1:${NATS_PORT + offset}`,
      PYTHONPATH: `${run.packages}:${join(root, 'examples/python')}`,
    });
  } finally {
    supervisor.kill('SIGTERM');
    await closed;
  }
}

/** Measures from the client's first request until it knows that all tasks have finished. */
async function runClient(script: string, run: Run, env: NodeJS.ProcessEnv): Promise<Sample> {
  const { meter, requests } = run;
  const path = join(import.meta.dirname, script);
  const [program, ...args] = meter.wrap(['python3', '-B', path, String(requests), run.order]);
  const client = spawn(program, args, {
    cwd: run.directory,
    env: { ...process.env, PYTHONPATH: run.packages, ...env },
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  const awaitLine = readLines(client);
  try {
    await awaitLine('ready');
    const before = readCpuMs(meter);
    const startedMs = performance.now();
    client.stdin.write('\n');
    await awaitLine('done');
    const rate = requests / ((performance.now() - startedMs) / 1000);
    const perTask = [...readCpuMs(meter)].map(([name, ms]) => [
      name,
      (ms - (before.get(name) ?? 0)) / requests,
    ]);
    return { rate, ...Object.fromEntries(perTask) };
  } finally {
    client.kill('SIGKILL');
  }
}

/** Returns the cpu time so far of the whole cgroup, and of each kind of server in it. */
function readCpuMs(meter: CgroupMeter): Map<string, number> {
  const sums = new Map([['cpu time per task', meter.readCpuMs()]]);
  for (const pid of meter.listPids()) {
    const usage = readUsage(pid);
    const kind = usage && SERVERS.find((server) => readProcessName(pid).startsWith(server));
    if (kind === undefined) continue;
    const name = `of which ${kind}`;
    sums.set(name, (sums.get(name) ?? 0) + usage!.cpuMs);
  }
  return sums;
}

/** Returns a function that waits for the next line with `text`, and throws if the output ends. */
function readLines(child: ChildProcess): (text: string) => Promise<void> {
  const lines = createInterface(child.stdout!)[Symbol.asyncIterator]();
  return async (text) => {
    for (let line = await lines.next(); !line.value?.includes(text); line = await lines.next())
      if (line.done) throw new Error(`${child.spawnargs.slice(4).join(' ')} failed`);
  };
}

/** The first system is ours. */
function buildFigures(load: string, samples: ReadonlyMap<string, readonly Sample[]>): Figure[] {
  const [ours = [], ...others] = samples.values();
  const names = [...samples.keys()].slice(1);
  return Object.keys(ours[0]!).map((what) => ({
    what: `${load}: ${what}`,
    unit: what === 'rate' ? '/s' : 'ms',
    values: ours.map((sample) => sample[what]!),
    peers: Object.fromEntries(
      others.flatMap((theirs, index) =>
        what in theirs[0]! ? [[names[index], theirs.map((sample) => sample[what]!)]] : [],
      ),
    ),
  }));
}
