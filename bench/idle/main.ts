/**
 * `npm run bench -- idle [--against 1.3.0|REVISION] [--rounds 3] [--settle-seconds 30] [--seconds 30]
 * [--port-offset 10000]`: measures the resource use of an idle `npm start` cluster after its example
 * has run. Every round starts a new cluster, and the versions take turns.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type Checkout, checkOut } from '../checkout.ts';
import { withDescendants } from '../coord/process-tree.ts';
import { readOptions } from '../options.ts';
import { printFigures } from '../report.ts';
import { readProcessName, readUsage } from './process-usage.ts';

/** Matches the last line of the startup output. */
const STARTED = /Ctrl-C/;

const options = readOptions({
  against: { type: 'string' },
  rounds: { type: 'string', default: '3' },
  'settle-seconds': { type: 'string', default: '30' },
  seconds: { type: 'string', default: '30' },
  'port-offset': { type: 'string', default: '10000' },
});

interface Row {
  readonly name: string;
  readonly cpuPercent: number;
  readonly wakeUpsPerSecond: number;
  readonly pssMiB: number;
  readonly anonymousMiB: number;
  readonly threads: number;
}

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-idle-'));
try {
  const { against } = options;
  const own = await checkOut(join(directory, 'ours'));
  const other =
    against === undefined ? undefined : await checkOut(join(directory, 'theirs'), against);
  const ours: Row[][] = [];
  const theirs: Row[][] = [];
  while (ours.length < Number(options.rounds)) {
    if (other !== undefined) theirs.push(await measureRound(other, against!));
    ours.push(await measureRound(own, 'this version'));
  }
  const figure = (what: string, unit: string, of: (rows: readonly Row[]) => number) => ({
    what,
    unit,
    values: ours.map(of),
    ...(other && { peers: { [against!]: theirs.map(of) } }),
  });
  const total = (field: Exclude<keyof Row, 'name'>) => (rows: readonly Row[]) =>
    rows.reduce((sum, row) => sum + row[field], 0);
  // A cluster started with `mesozoo up` has no npm parent process.
  const excludeNpm = (rows: readonly Row[]) => rows.filter(({ name }) => name !== 'npm');
  printFigures(
    [
      { ...figure('cpu', '% of a core', total('cpuPercent')), goal: { atMost: 2 } },
      figure('wake-ups', '/s', total('wakeUpsPerSecond')),
      {
        ...figure('PSS without npm', 'MiB', (rows) => total('pssMiB')(excludeNpm(rows))),
        goal: { atMost: 250 },
      },
      figure('PSS with npm', 'MiB', total('pssMiB')),
    ],
    false,
  );
} finally {
  rmSync(directory, { recursive: true, force: true });
}

async function measureRound(checkout: Checkout, version: string): Promise<Row[]> {
  const rows = await withRunningCluster(checkout, async (pid) => {
    await pause(Number(options['settle-seconds']) * 1000);
    return measure(withDescendants([pid]), Number(options.seconds));
  });
  console.log(`\n${version}, at a load average of ${loadavg()[0]!.toFixed(1)}`);
  const rounded = ({ name, ...figures }: Row) => ({
    name,
    ...Object.fromEntries(Object.entries(figures).map(([key, value]) => [key, +value.toFixed(2)])),
  });
  console.table(rows.map(rounded));
  return rows;
}

async function withRunningCluster<Result>(
  { directory, bin }: Checkout,
  action: (npmPid: number) => Promise<Result>,
): Promise<Result> {
  const place = ['--data', mkdtempSync(`${directory}-`), '--port-offset', options['port-offset']];
  const npm = spawn('npm', ['start', '--', '--no-link', ...place], {
    cwd: directory,
    env: { HOME: process.env.HOME, XDG_CONFIG_HOME: directory, PATH: `${bin}:${process.env.PATH}` },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  // The output stays open until the supervisor exits.
  const ended = once(npm, 'close');
  try {
    let output = '';
    await new Promise<void>((resolve, reject) => {
      npm.stdout.on('data', (text) => {
        output += text;
        if (STARTED.test(output)) resolve();
      });
      void ended.then(() => reject(new Error(`the cluster failed to start:\n${output}`)));
    });
    return await action(npm.pid!);
  } finally {
    if (npm.exitCode === null)
      for (const pid of withDescendants([npm.pid!]))
        if (readProcessName(pid) === 'supervisor') process.kill(pid, 'SIGTERM');
    await ended;
  }
}

async function measure(pids: readonly number[], seconds: number): Promise<Row[]> {
  const before = pids.map((pid) => ({ first: readUsage(pid), atMs: performance.now() }));
  await pause(seconds * 1000);
  return pids.flatMap((pid, index) => {
    const { first, atMs } = before[index]!;
    const last = readUsage(pid);
    // On a busy host, the pause lasts longer than requested.
    const elapsedSeconds = (performance.now() - atMs) / 1000;
    if (first === undefined || last === undefined) return [];
    const { pssMiB, anonymousMiB, threads } = last;
    const cpuPercent = (last.cpuMs - first.cpuMs) / elapsedSeconds / 10;
    const wakeUpsPerSecond = (last.wakeUps - first.wakeUps) / elapsedSeconds;
    return {
      name: readProcessName(pid),
      cpuPercent,
      wakeUpsPerSecond,
      pssMiB,
      anonymousMiB,
      threads,
    };
  });
}
