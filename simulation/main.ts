/**
 * Entry point of the deterministic simulation. `npm run simulate -- --seed N` runs one seed and
 * prints its trace; `--seeds N` runs many and lists those that failed. Exits with 1 if an invariant
 * was violated.
 */
import { parseArgs } from 'node:util';
import { campaign } from './campaign.ts';
import type { ProfileName } from './faults/profile.ts';
import { getDefaultProfile, profiles } from './faults/profiles.ts';
import { type RunResult, run } from './run.ts';

const HELP = `npm run simulate -- [options]

  --seed N          runs one seed and prints what happened
  --seeds N         runs N seeds, on all processors
  --from M          the first of them (1)
  --profile NAME    ${Object.keys(profiles).join(', ')}; without it the seed picks
  --quiet           only the outcome of --seed
  --jobs N          processes for --seeds

Profiles:
${Object.values(profiles)
  .map(({ name, description }) => `  ${name.padEnd(12)} ${description}`)
  .join('\n')}
`;

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    seeds: { type: 'string' },
    from: { type: 'string', default: '1' },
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

function parseInteger(name: string, text: string): number {
  const number = Number(text);
  return Number.isSafeInteger(number) && number >= 0
    ? number
    : exitWithUsage(`--${name} takes a whole number, not ${text}`);
}

if (values.profile !== undefined && !(values.profile in profiles))
  exitWithUsage(`unknown profile ${values.profile}`);
const chosen = {
  ...(values.profile !== undefined && { profile: values.profile as ProfileName }),
};

function formatCommand(result: RunResult): string {
  return `npm run simulate -- --seed ${result.seed} --profile ${result.profile}`;
}

function printViolations(result: RunResult): void {
  for (const { checker, atMs, text } of result.violations.slice(0, 5))
    print(`  ${checker} at ${atMs.toFixed(3)} ms: ${text}`);
  if (result.violations.length > 5) print(`  and ${result.violations.length - 5} more`);
}

function describe(result: RunResult): string {
  const faults = Object.entries(result.faults)
    .map(([kind, count]) => `${kind} ${count}`)
    .join(', ');
  return `${(result.virtualMs / 1000).toFixed(1)} virtual seconds, ${result.steps} events, ${result.slots} slots, ${result.operations} operations, ${result.tasks} tasks, ${result.launches} launches, trace ${result.traceHash}; faults: ${faults || 'none'}`;
}

function runOne(seed: number): void {
  const profile = chosen.profile ?? getDefaultProfile(seed);
  print(`seed ${seed}, profile ${profile}`);
  const startedMs = performance.now();
  const result = run({ ...chosen, seed, profile, ...(!values.quiet && { print }) });
  print(`${describe(result)}; ${((performance.now() - startedMs) / 1000).toFixed(1)} s`);
  if (result.violations.length === 0) {
    print('no violations');
    return;
  }
  print(`VIOLATIONS (${result.violations.length}):`);
  printViolations(result);
  process.exitCode = 1;
}

async function runMany(seeds: number, from: number): Promise<void> {
  print(
    `seeds ${from} to ${from + seeds - 1}${chosen.profile ? `, profile ${chosen.profile}` : ''}`,
  );
  const startedMs = performance.now();
  const { results, failed } = await campaign({
    ...chosen,
    from,
    seeds,
    ...(values.jobs !== undefined && { jobs: parseInteger('jobs', values.jobs) }),
    onResult: (result) => {
      if (result.violations.length > 0) {
        print(
          `seed ${result.seed} ${result.profile}: FAILED; reproduce with: ${formatCommand(result)}`,
        );
        printViolations(result);
      } else if (!values.quiet) print(`seed ${result.seed} ${result.profile}: ${describe(result)}`);
      return undefined;
    },
  });
  const seconds = (performance.now() - startedMs) / 1000;
  print(
    `${results.length} seeds in ${seconds.toFixed(1)} s (${(results.length / seconds).toFixed(1)} a second), ${failed.length} with violations`,
  );
  for (const result of failed) print(`  ${formatCommand(result)}`);
  if (failed.length > 0) process.exitCode = 1;
}

if (values.help) print(HELP);
else if (values.seed !== undefined) runOne(parseInteger('seed', values.seed));
else if (values.seeds !== undefined)
  await runMany(parseInteger('seeds', values.seeds), parseInteger('from', values.from));
else exitWithUsage('--seed or --seeds is required');
