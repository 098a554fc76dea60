/** NVIDIA's GPUs, as `nvidia-smi` tells of them. It may be missing, say anything, or hang: none of that is an error. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Ability } from '../../../actors/agent/resources/abilities.ts';
import type { Gpu, MachineGpus } from '../../../actors/agent/resources/gpus.ts';
import { GPU_LOOK_MS } from '../../../actors/ports/machine-use.ts';
import { runProgram } from '../processes/wrapper/launcher.ts';

const DRIVER = '/proc/driver/nvidia/gpus';
const SHARED_NODES = ['nvidiactl', 'nvidia-uvm', 'nvidia-uvm-tools'];
/** 128 + SIGKILL */
const KILLED = 137;

export interface NvidiaOptions {
  /** A name on the PATH, or a path. */
  readonly nvidiaSmi: string;
  /** The directory of the device nodes. */
  readonly gpuDevices: string;
  /** At most so many; where none is found, so many by their numbers. */
  readonly gpus?: number | undefined;
  readonly agentsOnMachine: number;
  /** From 1: which part of the GPUs is this agent's. Without it all. */
  readonly agentNumber?: number | undefined;
}

interface Answer {
  readonly output: string;
  readonly problem?: string;
}

export class Nvidia {
  private readonly options: NvidiaOptions;
  private readonly patienceMs: number;
  /** One that waits for the driver cannot be killed: no further one is started beside it. */
  private running: ReturnType<typeof runProgram> | undefined;

  constructor(options: NvidiaOptions, patienceMs = GPU_LOOK_MS - 1000) {
    this.options = options;
    this.patienceMs = patienceMs;
  }

  /** `visible`: numbers or UUIDs with commas between them, as in CUDA_VISIBLE_DEVICES; others are not given out. */
  async find(visible?: string): Promise<{ gpus?: MachineGpus; ability: Ability }> {
    const { gpus: count, agentsOnMachine, agentNumber } = this.options;
    const { output, problem } = await this.ask('--query-gpu=index,uuid,name,memory.total');
    const rows = [...output.matchAll(/^ *(\d+), *(GPU-[\w-]+) *(?:, *([^,\r\n]*).*)?$/gm)];
    // Some are made only when CUDA is first used.
    const sharedNodes = SHARED_NODES.map((name) => resolve(this.options.gpuDevices, name));
    if (rows.length === 0) {
      if (!count) return { ability: { name: 'gpu', missing: problem ?? 'nvidia-smi names none' } };
      // Without a UUID it is not known which node CUDA means by a number: none is closed.
      const all = Array.from({ length: count }, (_, index) => ({ id: String(index), index }));
      return { gpus: { all, own: all, sharedNodes }, ability: { name: 'gpu' } };
    }
    const minors = minorNumbers();
    const all = Array.from(
      new Map(rows.map(([, index, id]) => [id!, Number(index)])),
      ([id, index]) => ({
        id,
        index,
        deviceNode: this.nodeOf(`nvidia${minors.get(id) ?? index}`),
      }),
    );
    const own = all
      .filter((gpu) => visible?.split(',').some((word) => isCalled(gpu, word.trim())) ?? true)
      .filter(
        (_, place) => agentNumber === undefined || place % agentsOnMachine === agentNumber - 1,
      )
      .slice(0, count);
    const value = rows.find(([, , id]) => id === own[0]?.id)?.[3]?.trim() || undefined;
    const missing =
      own.length === 0 ? `none of the machine's ${all.length} is this agent's` : undefined;
    return { gpus: { all, own, sharedNodes }, ability: { name: 'gpu', value, missing } };
  }

  /** For each GPU that is computed on, by its UUID, a pid. */
  async busy(): Promise<Map<string, number>> {
    const { output } = await this.ask('--query-compute-apps=gpu_uuid,pid');
    const rows = output.matchAll(/^ *(GPU-[\w-]+), *(\d+) *$/gm);
    return new Map(Array.from(rows, ([, id, pid]) => [id!, Number(pid)]));
  }

  private async ask(query: string): Promise<Answer> {
    const { nvidiaSmi } = this.options;
    const directories = nvidiaSmi.includes('/') ? ['.'] : (process.env.PATH ?? '').split(':');
    const path = directories.map((directory) => resolve(directory, nvidiaSmi)).find(existsSync);
    if (path === undefined) return { output: '', problem: `there is no ${nvidiaSmi}` };
    const seconds = this.patienceMs / 1000;
    // timeout(1) also ends what a script in its place has started.
    const argv = [
      'timeout',
      '-s',
      'KILL',
      String(seconds),
      path,
      query,
      '--format=csv,noheader,nounits',
    ];
    this.running ??= runProgram(argv).finally(() => {
      this.running = undefined;
    });
    const end = await Promise.race([
      this.running,
      pause(this.patienceMs + 500, undefined, { ref: false }),
    ]);
    if (end === undefined || end.status === KILLED)
      return { output: '', problem: `nvidia-smi gave no answer in ${seconds} s` };
    const { status, output } = end;
    // With one GPU that has failed it still names the others.
    if (status === 0) return { output };
    return {
      output,
      problem: `nvidia-smi ended with ${status}: ${output.trim().split('\n')[0]!.slice(0, 200)}`,
    };
  }

  private nodeOf(name: string): string | undefined {
    const path = resolve(this.options.gpuDevices, name);
    return existsSync(path) ? path : undefined;
  }
}

function isCalled({ id, index }: Gpu, word: string): boolean {
  return word.startsWith('GPU-') ? id.startsWith(word) : word === String(index);
}

/** By UUID, the N of `/dev/nvidiaN`: it need not be the number that nvidia-smi gives. */
function minorNumbers(): ReadonlyMap<string, string> {
  const minors = new Map<string, string>();
  try {
    for (const bus of readdirSync(DRIVER)) {
      const text = readFileSync(join(DRIVER, bus, 'information'), 'latin1');
      const id = /^GPU UUID:\s*(\S+)/m.exec(text)?.[1];
      const minor = /^Device Minor:\s*(\d+)/m.exec(text)?.[1];
      if (id !== undefined && minor !== undefined) minors.set(id, minor);
    }
  } catch {
    // The driver's files are not shown here: the two numbers are mostly the same.
  }
  return minors;
}
