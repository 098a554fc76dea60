/**
 * `npm run bench -- history`: three years of `sbatch` jobs, with installed packages.
 *
 * The part `peers` compares disk and `sacct` with the previous release and slurmdbd. The part `million`
 * compares a cluster that has a million jobs with a fresh one, which has only those of today. The
 * systems take turns, and the run fails if their `sacct` prints different jobs.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { SearchReply } from '#protocol/tasks/task-search.ts';
import { pause } from '#tests/cluster/harness.ts';
import { installCheckout, PREVIOUS_RELEASE } from '#tests/operations/releases/build.ts';
import { residentBytes } from '../coord/process-tree.ts';
import { cpuTimeMs } from '../load/cpu-time.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import type { Contender } from './contender.ts';
import { DAY_MS, generateJobs, getUserName, USERS } from './jobs.ts';
import { type OurContender, startOurs } from './ours.ts';
import { startSlurm } from './slurm.ts';

const SACCT = [
  'sacct',
  '-P',
  '-o',
  'JobID,JobName,User,Partition,AllocCPUS,State,ExitCode,Start,End',
];
/** Lets a master that has just started become a warm standby. */
const SETTLE_MS = 5000;

const options = readOptions({
  part: { type: 'string', default: 'peers' },
  jobs: { type: 'string' },
  rounds: { type: 'string', default: '5' },
  json: { type: 'boolean', default: false },
});
const rounds = Number(options.rounds);
const jobCount = Number(options.jobs ?? (options.part === 'million' ? 1_000_000 : 100_000));
if (
  ![rounds, jobCount].every((count) => Number.isInteger(count) && count >= 1) ||
  !['peers', 'million'].includes(options.part)
) {
  console.error(
    'usage: npm run bench -- history [--part peers|million] [--jobs N] [--rounds N] [--json]',
  );
  process.exit(2);
}

const nowMs = Date.now();
const jobs = generateJobs(jobCount, nowMs);
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
/** By name; the first is the one that is compared with the others. */
const contenders = new Map<string, Contender>();
try {
  const measurePart = options.part === 'peers' ? compareWithPeers : compareWithFresh;
  printFigures(await measurePart(await installCheckout(directory)), options.json);
} finally {
  for (const contender of contenders.values()) await contender.stop();
  rmSync(directory, { recursive: true, force: true });
}
process.exit();

async function compareWithPeers(upgradeTo: string): Promise<Figure[]> {
  await add('this checkout', () => startOurs(jobs, { upgradeTo }));
  await add(PREVIOUS_RELEASE, () => startOurs(jobs));
  await add('slurmdbd', () => startSlurm(join(directory, 'slurm'), jobs));
  const formatDay = (daysAgo: number) =>
    new Date(nowMs - daysAgo * DAY_MS).toISOString().slice(0, 10);
  // Each round asks for another day or user, so that no cache has the answer.
  return [
    ...(await measureDisk()),
    ...(await measureSacct('one day two years ago', (round) => {
      const daysAgo = 730 + 11 * (round - Math.ceil(rounds / 2));
      return ['-a', '-S', formatDay(daysAgo), '-E', formatDay(daysAgo - 1)];
    })),
    ...(await measureSacct("a user's last year", (round) => [
      '-u',
      getUserName(round % USERS),
      '-S',
      formatDay(365),
    ])),
  ];
}

async function compareWithFresh(upgradeTo: string): Promise<Figure[]> {
  const midnightMs = new Date(nowMs).setHours(0, 0, 0, 0);
  const today = jobs.filter(({ endedAtMs }) => endedAtMs >= midnightMs);
  await add('this checkout', () => startOurs(jobs, { upgradeTo, omitsOldPayloads: true }));
  await add('fresh', () => startOurs(today, { upgradeTo }));
  const measureCommand = (line: string) =>
    measure([[line, 'ms']], async ({ run }) => [(await run('sh', '-c', line)).wallMs]);
  return [
    ...(await measureCommand('mesozoo status')),
    ...(await measureSacct('today', () => ['-a'])),
    ...(await measureCommand('mesozoo ps --all | head -n 1 | grep TASK')),
    ...(await measure<OurContender>(
      [
        ['from kill -9 of the leader to the next start of a task', 'ms'],
        ["the new leader's first search, for all jobs", 'ms'],
        ["a search for the oldest job's name", 'ms'],
        ["the leader's resident memory before both", 'MiB'],
        ["the leader's resident memory after both", 'MiB'],
      ],
      measureNewLeader,
    )),
  ];
}

async function measureNewLeader({ cluster }: OurContender): Promise<number[]> {
  const oldPid = await cluster.findLeaderPid();
  const seconds = await cluster.measureNextStart(() => process.kill(oldPid, 'SIGKILL'));
  await cluster.waitForCandidates(2);
  await pause(SETTLE_MS);
  const pids = [await cluster.findLeaderPid()];
  const bytesBefore = residentBytes(pids);
  const searchesMs: number[] = [];
  for (const search of ['', jobs[0]!.script.name]) {
    const startedMs = performance.now();
    await cluster.ask<SearchReply>('task.search', { search });
    searchesMs.push(performance.now() - startedMs);
  }
  return [seconds * 1000, ...searchesMs, bytesBefore / 2 ** 20, residentBytes(pids) / 2 ** 20];
}

async function add(name: string, start: () => Promise<Contender>): Promise<void> {
  console.error(`${name} …`);
  contenders.set(name, await start());
}

function measureDisk(): Promise<Figure[]> {
  return measure([['disk for a job', 'bytes']], async ({ bytes }) => [bytes / jobCount]);
}

function measureSacct(
  title: string,
  listArguments: (round: number) => string[],
): Promise<Figure[]> {
  const outputs = new Map<string, string[]>();
  const requireSame = (key: string, lines: string[]) => {
    const first = outputs.get(key) ?? lines;
    outputs.set(key, first);
    const at = lines.findIndex((line, index) => line !== first[index]);
    if (at < 0) return;
    console.error(`THE OUTPUTS DIFFER in line ${at + 1}:\n${first[at]}\n${lines[at]}`);
    process.exitCode = 1;
  };
  return measure(
    [
      [`sacct, ${title}: cpu of command and servers`, 'ms'],
      [`sacct, ${title}: wall`, 'ms'],
      [`sacct, ${title}: output`, 'lines'],
    ],
    async (contender, round) => {
      const pids = contender.listServerPids();
      const beforeMs = cpuTimeMs(pids);
      const { cpuMs, wallMs, stdout } = await contender.run(...SACCT, ...listArguments(round));
      const serversMs = cpuTimeMs(pids) - beforeMs;
      const lines = stdout.split('\n');
      // Slurm omits a step that starts after the window, and both of our releases print it.
      requireSame(
        `jobs ${round}`,
        lines.filter((line) => !/^\d+\./.test(line)),
      );
      if (contender !== contenders.get('slurmdbd')) requireSame(`steps ${round}`, lines);
      return [cpuMs + serversMs, wallMs, lines.length - 1];
    },
  );
}

/** `runRound` returns a value for each figure. Round 0 writes the code caches, and is not counted. */
async function measure<Measured extends Contender>(
  figures: readonly (readonly [what: string, unit: string])[],
  runRound: (contender: Measured, round: number) => Promise<number[]>,
): Promise<Figure[]> {
  console.error(`${figures[0]![0]} …`);
  const all = [...contenders].map(([name, contender]) => ({
    name,
    contender,
    results: [] as number[][],
  }));
  for (let round = 0; round <= rounds; round++)
    for (const { contender, results } of round % 2 === 0 ? all : all.toReversed())
      results.push(await runRound(contender as Measured, round));
  return figures.map(([what, unit], at) => {
    const [ours, ...peers] = all.map(
      ({ name, results }) => [name, results.slice(1).map((values) => values[at]!)] as const,
    );
    return { what, unit, values: ours![1], peers: Object.fromEntries(peers) };
  });
}
