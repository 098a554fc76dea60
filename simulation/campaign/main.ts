/**
 * Entry point of the deterministic simulation: runs one seed and prints its trace, or runs a
 * campaign and lists the seeds that failed. Exits with 1 if an invariant was violated.
 */
import { randomInt } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import type { ProfileName } from '../faults/profile.ts';
import { profileNames, profiles } from '../faults/profiles.ts';
import type { RunResult } from '../run.ts';
import { describeViolations, type Job, type Outcome, runCampaign } from './campaign.ts';
import { formatCommand, LONG_CAMPAIGN_SEEDS, Tally } from './tally.ts';

const HELP = `npm run simulate -- [options]

  --seed N          runs one seed and prints what happened
  --seeds N         runs N seeds, with the profiles in turn
  --cpu-minutes N   runs new seeds for this much cpu time, which the profiles share equally;
                    without --profile, it fails if ${LONG_CAMPAIGN_SEEDS} or more seeds all miss a counted situation
  --from N          the first seed (1 with --seeds, random with --cpu-minutes)
  --profile A,B     only these profiles
  --quiet           prints no trace, and no line for a seed that passes
  --jobs N          worker processes (one for each processor)

Profiles:
${Object.values(profiles)
  .map(({ name, description }) => `  ${name.padEnd(17)} ${description}`)
  .join('\n')}
`;

/** The slowest seeds take about ten cpu seconds. */
const SEED_CPU_SECONDS_MAX = 300;
const FAILURES_PRINTED = 5;

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    seeds: { type: 'string' },
    'cpu-minutes': { type: 'string' },
    from: { type: 'string' },
    profile: { type: 'string' },
    jobs: { type: 'string' },
    quiet: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  },
});

const print = (line: string) => process.stdout.write(`${line}\n`);

function exitWithUsage(text: string): never {
  process.stderr.write(`${text}\n\n${HELP}`);
  process.exit(2);
}

function readInteger(name: 'seed' | 'seeds' | 'from' | 'jobs', min: number): number | undefined {
  if (values[name] === undefined) return undefined;
  const number = Number(values[name]);
  if (Number.isSafeInteger(number) && number >= min) return number;
  return exitWithUsage(`--${name} takes a whole number of at least ${min}, not ${values[name]}`);
}

const chosen = (values.profile?.split(',') as ProfileName[] | undefined) ?? profileNames;
for (const name of chosen)
  if (!profileNames.includes(name)) exitWithUsage(`unknown profile ${name}`);

function toJob(seed: number): Job {
  return { seed, profile: chosen[seed % chosen.length]! };
}

function printFailures(failures: readonly string[]): void {
  for (const failure of failures.slice(0, FAILURES_PRINTED)) print(`  ${failure}`);
  if (failures.length > FAILURES_PRINTED) print(`  and ${failures.length - FAILURES_PRINTED} more`);
  process.exitCode = 1;
}

function describe(result: RunResult): string {
  const faults = Object.entries(result.faults)
    .map(([kind, count]) => `${kind} ${count}`)
    .join(', ');
  return `${(result.virtualMs / 1000).toFixed(1)} virtual seconds, ${result.steps} events, ${result.slots} slots, ${result.operations} operations, ${result.tasks} tasks, ${result.launches} launches, trace ${result.traceHash}; faults: ${faults || 'none'}`;
}

async function runOne(job: Job): Promise<void> {
  // In a campaign only the workers need the actors, which take seconds to load.
  const { run } = await import('../run.ts');
  print(`seed ${job.seed}, profile ${job.profile}`);
  const startedMs = performance.now();
  const result = run({ ...job, ...(!values.quiet && { print }) });
  print(`${describe(result)}; ${((performance.now() - startedMs) / 1000).toFixed(1)} s`);
  if (result.violations.length === 0) {
    print('no violations');
    return;
  }
  print(`VIOLATIONS (${result.violations.length}):`);
  printFailures(describeViolations(result));
}

function printOutcome(outcome: Outcome): void {
  const { seed, profile, result, failures } = outcome;
  if (result === undefined || failures.length > 0) {
    print(`seed ${seed} ${profile}: FAILED; reproduce with: ${formatCommand(outcome)}`);
    printFailures(failures);
  } else if (!values.quiet) print(`seed ${seed} ${profile}: ${describe(result)}`);
}

async function runMany(tally: Tally, nextJob: () => Job | undefined): Promise<void> {
  const interruption = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => interruption.abort());
  const workers = readInteger('jobs', 1) ?? availableParallelism();
  setMaxListeners(workers, interruption.signal);
  await runCampaign({
    nextJob,
    workers,
    seedCpuSecondsMax: SEED_CPU_SECONDS_MAX,
    signal: interruption.signal,
    onOutcome: (outcome) => {
      tally.add(outcome);
      printOutcome(outcome);
    },
  });
  print(tally.format());
  if (nextJob() !== undefined) printFailures(['the campaign was interrupted']);
}

async function runSeeds(seeds: number): Promise<void> {
  let seed = readInteger('from', 0) ?? 1;
  const end = seed + seeds;
  print(`seeds ${seed} to ${end - 1}`);
  await runMany(new Tally(chosen), () => (seed < end ? toJob(seed++) : undefined));
}

async function runForCpuTime(minutes: string): Promise<void> {
  const budgetMs = Number(minutes) * 60_000;
  if (!(budgetMs > 0)) exitWithUsage(`--cpu-minutes takes a positive number, not ${minutes}`);
  let seed = readInteger('from', 0) ?? randomInt(1e11);
  print(`seeds from ${seed}, for ${minutes} cpu minutes`);
  const tally = new Tally(chosen);
  await runMany(tally, () =>
    tally.cpuMs < budgetMs ? { seed: seed++, profile: tally.startProfile() } : undefined,
  );
  if (values.profile !== undefined) return;
  const unreached = tally.listUnreached();
  for (const situation of unreached) print(`  never reached: ${situation}`);
  if (unreached.length > 0 && tally.isLong)
    printFailures(['a campaign of this length must reach every situation']);
}

const [seed, seeds] = [readInteger('seed', 0), readInteger('seeds', 1)];
if (values.help) print(HELP);
else if (seed !== undefined) await runOne(toJob(seed));
else if (seeds !== undefined) await runSeeds(seeds);
else if (values['cpu-minutes'] !== undefined) await runForCpuTime(values['cpu-minutes']);
else exitWithUsage('--seed, --seeds or --cpu-minutes is required');
