/**
 * `npm run bench:idle -- [--against REVISION] [--settle-seconds 30] [--seconds 30] [--port-offset 10000]`: what the
 * cluster of `npm start` takes when its example has run and nothing happens. One version runs after the other.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { withDescendants } from '../coord/process-tree.ts';
import { readOptions } from '../options.ts';
import { printFigures } from '../report.ts';
import { type Checkout, checkOut } from './checkout.ts';
import { nameOf, useOf } from './use.ts';

/** The last of what a start says. */
const STARTED = /Ctrl-C/;

const options = readOptions({
  against: { type: 'string' },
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
  const theirs = against === undefined ? undefined : await measureVersion(against);
  const ours = await measureVersion();
  const figure = (what: string, unit: string, of: (rows: readonly Row[]) => number) => ({
    what,
    unit,
    values: [of(ours)],
    ...(theirs && { peers: { [against!]: [of(theirs)] } }),
  });
  const total = (field: Exclude<keyof Row, 'name'>) => (rows: readonly Row[]) =>
    rows.reduce((sum, row) => sum + row[field], 0);
  // Whoever types `mesozoo up` has no npm that waits for it.
  const ofCluster = (rows: readonly Row[]) => rows.filter(({ name }) => name !== 'npm');
  printFigures(
    [
      { ...figure('cpu', '% of a core', total('cpuPercent')), goal: { atMost: 2 } },
      figure('wake-ups', '/s', total('wakeUpsPerSecond')),
      {
        ...figure('PSS of all that npm has started', 'MiB', (rows) =>
          total('pssMiB')(ofCluster(rows)),
        ),
        goal: { atMost: 250 },
      },
      figure('PSS with npm itself', 'MiB', total('pssMiB')),
    ],
    false,
  );
} finally {
  rmSync(directory, { recursive: true, force: true });
}

async function measureVersion(revision?: string): Promise<Row[]> {
  const checkout = await checkOut(
    join(directory, revision === undefined ? 'ours' : 'theirs'),
    revision,
  );
  const rows = await whileStarted(checkout, async (pid) => {
    await pause(Number(options['settle-seconds']) * 1000);
    return measure(withDescendants([pid]), Number(options.seconds));
  });
  console.log(`\n${revision ?? 'this version'}, at a load average of ${loadavg()[0]!.toFixed(1)}`);
  const rounded = ({ name, ...figures }: Row) => ({
    name,
    ...Object.fromEntries(Object.entries(figures).map(([key, value]) => [key, +value.toFixed(2)])),
  });
  console.table(rows.map(rounded));
  return rows;
}

async function whileStarted<Result>(
  { directory, bin }: Checkout,
  look: (npmPid: number) => Promise<Result>,
): Promise<Result> {
  const npm = spawn('npm', ['start', '--', '--port-offset', options['port-offset']], {
    cwd: directory,
    env: { HOME: process.env.HOME, PATH: `${bin}:${process.env.PATH}` },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  // Its output is open for as long as the supervisor lives.
  const ended = once(npm, 'close');
  try {
    let said = '';
    await new Promise<void>((resolve, reject) => {
      npm.stdout.on('data', (text) => {
        said += text;
        if (STARTED.test(said)) resolve();
      });
      void ended.then(() => reject(new Error(`the cluster has not started:\n${said}`)));
    });
    return await look(npm.pid!);
  } finally {
    if (npm.exitCode === null)
      for (const pid of withDescendants([npm.pid!]))
        if (nameOf(pid) === 'supervisor') process.kill(pid, 'SIGTERM');
    await ended;
  }
}

async function measure(pids: readonly number[], seconds: number): Promise<Row[]> {
  const before = pids.map(useOf);
  await pause(seconds * 1000);
  return pids.flatMap((pid, index) => {
    const [first, last] = [before[index], useOf(pid)];
    if (first === undefined || last === undefined) return [];
    const { pssMiB, anonymousMiB, threads } = last;
    const cpuPercent = (last.cpuMs - first.cpuMs) / seconds / 10;
    const wakeUpsPerSecond = (last.wakeUps - first.wakeUps) / seconds;
    return { name: nameOf(pid), cpuPercent, wakeUpsPerSecond, pssMiB, anonymousMiB, threads };
  });
}
