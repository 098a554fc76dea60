/** The systems that run Python's functions. Each has one host, and runs one call for each core. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import { startCluster } from '#tests/cluster/harness.ts';
import { ensureVirtualenv } from '#tests/support/python.ts';
import { startRealSlurm } from '#tests/support/slurm/real-slurm.ts';
import { HYPERQUEUE } from '../tasks/contenders/hyperqueue.ts';
import { runProgram } from '../tasks/contenders/run-command.ts';

/** Dask 2027.1 refuses a later cloudpickle. */
const MODULE_PACKAGES = ['nats-py==2.17.0', 'cloudpickle==3.1.2', 'msgpack==1.2.4'];

interface Started {
  /** What the client's process needs to find the system. */
  readonly env: Readonly<Record<string, string>>;
  stop(): Promise<unknown>;
}

export const starters = {
  async mesozoo(): Promise<Started> {
    const cluster = await startCluster({ agents: 1 });
    const PYTHONPATH = resolve(import.meta.dirname, '../../integrations/python');
    return { env: { MESOZOO_NATS: cluster.natsUrl, PYTHONPATH }, stop: () => cluster.stop() };
  },
  // submitit asks `sacct` for the states of its jobs.
  submitit: (directory: string): Promise<Started> =>
    startRealSlurm(directory, { nodes: [`CPUs=${availableParallelism()}`], hasAccounting: true }),
  async hyperqueue(directory: string, python: string): Promise<Started> {
    const program = join(import.meta.dirname, 'hyperqueue_cluster.py');
    const child = spawn(python, [program], { cwd: directory, stdio: ['pipe', 'pipe', 'ignore'] });
    const exited = once(child, 'exit');
    await Promise.race([once(child.stdout, 'data'), exited]);
    const stop = () => {
      child.stdin.end();
      return exited;
    };
    return { env: { HQ_SERVER_DIR: directory }, stop };
  },
};

export type SystemName = keyof typeof starters;
export const systemNames = Object.keys(starters) as SystemName[];

/** In seconds. main.ts names each figure. */
export type Round = Readonly<Partial<Record<'first' | 'next' | 'many' | 'chunked', number>>>;

/** Returns the interpreter of a virtualenv with these packages and those of our module. */
export async function ensurePython(
  name: string,
  packages: readonly string[],
  directory: string,
): Promise<string> {
  const requirements = join(directory, 'requirements.txt');
  writeFileSync(requirements, [...packages, ...MODULE_PACKAGES].join('\n'));
  const bin = await ensureVirtualenv(name, requirements);
  const python = join(bin, 'python');
  // A user's pip would have compiled the packages, of which every call imports some.
  await runProgram([python, '-m', 'compileall', '-q', join(bin, '../lib')]);
  return python;
}

/** Starts the system in the empty `directory`, measures, and stops it. */
export async function measureSystem(
  name: SystemName,
  directory: string,
  { rounds, calls }: { readonly rounds: number; readonly calls: number },
): Promise<Round[]> {
  const python = await ensurePython('bench-python', [HYPERQUEUE, 'submitit==1.5.4'], directory);
  const { env, stop } = await starters[name](directory, python);
  try {
    const measured: Round[] = [];
    for (let round = 0; round < rounds; round++) {
      const cwd = mkdtempSync(join(directory, 'round-'));
      const program = [python, join(import.meta.dirname, 'measure.py'), name, String(calls)];
      const { stdout } = await runProgram(['env', '-C', cwd, ...program], env);
      measured.push(JSON.parse(stdout.trim().split('\n').at(-1)!));
    }
    return measured;
  } finally {
    await stop();
  }
}
