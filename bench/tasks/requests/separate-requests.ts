/**
 * Measures the cpu time of `true` tasks that a client submits as separate requests (loads.ts).
 * Every measurement gets a cluster with default settings that has just started. The systems take
 * turns.
 *
 * One cgroup counts all processes of a system: servers, wrappers, tasks and the client. The client
 * counts for every system, because HyperQueue's package runs it in one process with the server and
 * the worker. That package has no time limits or users, so it gets the same job beside every load.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Login } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { registerInterruptCleanup } from '#tests/cluster/interrupt-cleanup.ts';
import { buildEarlierRelease, PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { reservePortOffset } from '#tests/support/nats-server.ts';
import { readProcessName, readUsage } from '../../idle/process-usage.ts';
import type { Figure } from '../../report.ts';
import { HYPERQUEUE, installPythonPackages } from '../contenders/hyperqueue.ts';
import { runProgram } from '../contenders/run-command.ts';
import { CgroupMeter } from './cgroup-meter.ts';
import { type Load, loads } from './loads.ts';
import type { ClientOptions } from './mesozoo-client.ts';

const NATS_PORT = 4222;
/** The ports of `mesozoo up` beyond those of the coords. */
const SERVER_PORTS = [NATS_PORT, 5050, 5150, 5250];
const CPU_TIME = 'cpu time per task';
const FAIRNESS_MIN = 0.95;

export interface RequestsOptions {
  readonly rounds: number;
  readonly requests: number;
  /** Keys of `loads`. */
  readonly loads: readonly string[];
  /** Keys of `systems`. The figures are those of the first, beside the others. */
  readonly systems: readonly string[];
}

interface Run {
  readonly meter: CgroupMeter;
  /** An empty directory. */
  readonly directory: string;
  readonly requests: number;
  readonly load: string;
}

/** The values of one measurement, by the name of their figure. */
type Sample = Readonly<Record<string, number>>;
type System = (run: Run) => Promise<Sample>;

/** Each function installs its system, if necessary into the given directory. */
export const systems: Readonly<Record<string, (directory: string) => Promise<System>>> = {
  mesozoo: async () => (run) => runMesozoo(join(import.meta.dirname, '../../..'), run),
  async hyperqueue(directory) {
    await installPythonPackages(directory, HYPERQUEUE);
    const script = join(import.meta.dirname, 'hyperqueue_client.py');
    return (run) =>
      runClient(['python3', '-B', script, String(run.requests)], run, { PYTHONPATH: directory });
  },
  async [PREVIOUS_RELEASE]() {
    const { installation } = await buildEarlierRelease(PREVIOUS_RELEASE);
    return (run) => runMesozoo(installation, run);
  },
};

export async function measureSeparateRequests(options: RequestsOptions): Promise<Figure[]> {
  const { rounds, requests } = options;
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
  try {
    const installed = new Map<string, System>();
    for (const name of options.systems)
      installed.set(name, await systems[name]!(join(directory, name)));
    const figures: Figure[] = [];
    for (const load of options.loads) {
      const samples = new Map(options.systems.map((name) => [name, [] as Sample[]]));
      for (let round = 1; round <= rounds; round++)
        for (const [name, system] of installed) {
          const meter = new CgroupMeter();
          const run = { meter, directory: mkdtempSync(join(directory, 'run-')), requests, load };
          const sample = await system(run).finally(() => meter.remove());
          console.error(`${load}, round ${round}, ${name}: ${sample[CPU_TIME]!.toFixed(2)} ms`);
          samples.get(name)!.push(sample);
        }
      figures.push(...buildFigures(loads[load]!, samples));
    }
    return figures;
  } finally {
    // Only now, because deleting files slows the creation of others for a while.
    rmSync(directory, { recursive: true, force: true });
  }
}

async function runMesozoo(installation: string, run: Run): Promise<Sample> {
  const offset = await reservePortOffset(3, SERVER_PORTS);
  const url = `nats://127.0.0.1:${NATS_PORT + offset}`;
  const data = join(run.directory, 'data');
  const launcher = [process.execPath, join(installation, 'cli/launcher/mesozoo.mjs')];
  const env = { XDG_CONFIG_HOME: run.directory, MESOZOO_NATS: url };
  const command = async (...args: string[]) =>
    (await runProgram(run.meter.wrap([...launcher, ...args]), env)).stdout;
  // The users share an account that exists, so that the benchmark need not create others.
  const { account = userInfo().username } = loads[run.load]!;
  const logIn = async (user: string): Promise<Login> => {
    const args =
      user === LOCAL_USER
        ? ['whoami', '--credentials']
        : ['user', 'add', user, '--account', account];
    return { user, password: JSON.parse(await command(...args, '--json')).password };
  };
  const stop = registerInterruptCleanup(async () => void (await command('down', '--data', data)));
  const place = ['--data', data, '--port-offset', `${offset}`];
  try {
    await command('up', '--detach', '--no-example', '--no-link', ...place);
    const logins = await Promise.all(Object.keys(loads[run.load]!.inFlight).map(logIn));
    const options: ClientOptions = { url, load: run.load, requests: run.requests, logins };
    const client = [process.execPath, join(import.meta.dirname, 'mesozoo-client.ts')];
    return await runClient(client, run, { BENCH_CLIENT: JSON.stringify(options) });
  } finally {
    await stop();
  }
}

/** Measures from the client's first request until it knows that all tasks have finished. */
async function runClient(argv: string[], run: Run, env: NodeJS.ProcessEnv): Promise<Sample> {
  const { meter, requests } = run;
  const [program, ...args] = meter.wrap(argv);
  const client = spawn(program, args, { cwd: run.directory, env: { ...process.env, ...env } });
  let errors = '';
  client.stderr.on('data', (text) => {
    errors = `${errors}${text}`.slice(-2000);
  });
  const lines = createInterface(client.stdout)[Symbol.asyncIterator]();
  const readAfter = async (word: string): Promise<string> => {
    for (let line = await lines.next(); !line.done; line = await lines.next())
      if (line.value.startsWith(word)) return line.value.slice(word.length);
    throw new Error(`${argv.join(' ')} failed: ${errors}`);
  };
  try {
    await readAfter('ready');
    const before = readCpuMs(meter, client.pid!);
    const startedMs = performance.now();
    client.stdin.write('\n');
    const reported: Sample = JSON.parse(await readAfter('done'));
    const rate = requests / ((performance.now() - startedMs) / 1000);
    const perTask = new Map<string, number>();
    for (const [name, ms] of readCpuMs(meter, client.pid!))
      perTask.set(name, (ms - (before.get(name) ?? 0)) / requests);
    return { rate, ...reported, ...groupByKind(perTask) };
  } finally {
    client.kill('SIGKILL');
  }
}

/** Returns the cpu time so far of the whole cgroup, and of its processes by their names. */
function readCpuMs(meter: CgroupMeter, clientPid: number): Map<string, number> {
  const sums = new Map([[CPU_TIME, meter.readCpuMs()]]);
  for (const pid of meter.listPids()) {
    const usage = readUsage(pid);
    if (usage === undefined) continue;
    const name = pid === clientPid ? 'client' : readProcessName(pid);
    sums.set(name, (sums.get(name) ?? 0) + usage.cpuMs);
  }
  return sums;
}

function groupByKind(cpuMs: ReadonlyMap<string, number>): Sample {
  const totalMs = cpuMs.get(CPU_TIME)!;
  const list = (prefix: string) =>
    [...cpuMs].filter(([name]) => name.startsWith(prefix)).map(([, ms]) => ms);
  const masters = list('master');
  if (masters.length === 0) return { [CPU_TIME]: totalMs };
  const kinds = {
    'of which coords': sum(list('coord')),
    'of which leading master': Math.max(...masters),
    'of which standby master': Math.min(...masters),
    'of which NATS': sum(list('nats-server')),
    'of which agent': sum(list('agent')),
    'of which supervisor': sum(list('supervisor')),
    'of which client': sum(list('client')),
  };
  const restMs = totalMs - sum(Object.values(kinds));
  return { [CPU_TIME]: totalMs, ...kinds, 'of which wrappers and tasks': restMs };
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

function buildFigures(load: Load, samples: ReadonlyMap<string, readonly Sample[]>): Figure[] {
  const [ours, ...others] = [...samples.keys()] as [string, ...string[]];
  const list = (system: string, name: string) =>
    samples.get(system)!.flatMap((sample) => sample[name] ?? []);
  const build = (name: string, unit: string): Figure => ({
    what: `${load.label}: ${name}`,
    unit,
    values: list(ours, name),
    peers: Object.fromEntries(
      others.map((system) => [system, list(system, name)]).filter(([, all]) => all!.length > 0),
    ),
  });
  const compare = (name: string, goal: Figure['goal']): Figure => ({
    what: `${load.label}: ${name} ÷ HyperQueue's in the same round`,
    unit: '',
    values: list(ours, name).map((value, round) => value / list('hyperqueue', name)[round]!),
    ...(goal && { goal }),
  });
  const { rate: _, fairness, ...times } = samples.get(ours)![0]!;
  const figures = [build('rate', '/s'), ...Object.keys(times).map((name) => build(name, 'ms'))];
  if (others.includes('hyperqueue'))
    figures.push(
      compare(CPU_TIME, { atMost: load.cpuRatioMax }),
      compare('rate', load === loads.plain ? { atLeast: 1 } : undefined),
    );
  if (fairness !== undefined)
    figures.push({
      ...build('fairness', ''),
      what: `${load.label}: cpus served to the last user ÷ the first`,
      goal: { atLeast: FAIRNESS_MIN },
    });
  return figures;
}
