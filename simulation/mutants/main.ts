/** Entry point of `npm run mutants`, which measures how soon the simulation finds known bugs. */
import { randomInt } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import type { ProfileName } from '../faults/profile.ts';
import { profiles } from '../faults/profiles.ts';
import { getMutant, mutants } from './catalog.ts';
import { type Mutant, MutantError } from './core/mutant.ts';
import { parsePatch } from './core/patch.ts';
import { getArea } from './profile-mix.ts';
import { type SearchOptions, type SearchResult, search } from './search.ts';
import { SeedRunner } from './seed-runner.ts';
import {
  isLost,
  isReliablyFound,
  LOST_AFTER_SEEDS,
  readSurvivors,
  writeSurvivors,
} from './survivors.ts';

const BUDGET_CPU_SECONDS = 60;

const HELP = `npm run mutants -- [options] [NAME | AREA | FILE.patch]...

Applies one bug at a time (by default, each of the catalog), and searches for it from new seeds.
A patch file is the output of "git diff", and must not be applied to the working tree.

  --budget N        cpu seconds for each mutant (${BUDGET_CPU_SECONDS})
  --record          updates simulation/mutants/survivors.txt, which lists the mutants that two
                    searches do not both find
  --from N          the first seed (random)
  --jobs N          mutants at a time (one for each processor)
  --list            only lists the mutants
  --seed N --profile NAME
                    runs this seed with one mutant, and prints its trace

Exits with 1 if a mutant does not load, or is lost: it is no known survivor, and ${LOST_AFTER_SEEDS} further
seeds miss it too. With --budget or --record, and for a patch, a miss is only reported.
`;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    budget: { type: 'string' },
    record: { type: 'boolean', default: false },
    from: { type: 'string', default: String(randomInt(1_000_000_000)) },
    jobs: { type: 'string', default: String(availableParallelism()) },
    list: { type: 'boolean', default: false },
    seed: { type: 'string' },
    profile: { type: 'string' },
    help: { type: 'boolean', short: 'h', default: false },
  },
});

const print = (line: string) => process.stdout.write(`${line}\n`);

function exitWithUsage(text: string): never {
  process.stderr.write(`${text}\n\n${HELP}`);
  process.exit(2);
}

function readInteger(option: 'budget' | 'from' | 'jobs' | 'seed', minimum: number): number {
  const number = Number(values[option]);
  return Number.isSafeInteger(number) && number >= minimum
    ? number
    : exitWithUsage(`--${option} takes a whole number from ${minimum}, not ${values[option]}`);
}

const budgetCpuSeconds =
  values.budget === undefined ? BUDGET_CPU_SECONDS : readInteger('budget', 1);
const survivors = readSurvivors();
const lost = new Set<Mutant>();

function select(argument: string): readonly Mutant[] {
  if (/\.(patch|diff)$/.test(argument)) {
    if (!existsSync(argument)) exitWithUsage(`the patch file ${argument} does not exist`);
    return [parsePatch(argument, readFileSync(argument, 'utf8'))];
  }
  const inArea = mutants.filter((mutant) => getArea(mutant) === argument);
  return inArea.length > 0 ? inArea : [getMutant(argument)];
}

function formatMutant(mutant: Mutant): string {
  return `${mutant.name} (${getArea(mutant)}, ${mutant.fix ?? 'made up'})`;
}

function printResult(
  mutant: Mutant,
  { found, cpuSeconds, seeds }: SearchResult,
  note: string,
): void {
  const cost = `${cpuSeconds.toFixed(1).padStart(5)} cpu s ${String(seeds).padStart(4)} seeds`;
  print(`${found ? 'found ' : 'MISSED'} ${cost}  ${formatMutant(mutant)}${note}`);
  if (found === undefined) return;
  print(`    ${found.checker}: ${found.text.split('\n')[0]!.slice(0, 160)}`);
  print(`    npm run mutants -- ${mutant.name} --seed ${found.seed} --profile ${found.profile}`);
}

/** A mutant that did not load has no result. Returns whether the run has passed. */
function printSummary(chosen: readonly Mutant[], results: Map<Mutant, SearchResult>): boolean {
  const isFound = (mutant: Mutant) => results.get(mutant)?.found !== undefined;
  const formatShare = (some: readonly Mutant[]) =>
    `${some.filter(isFound).length} of ${some.length}`;
  print(`\nfound ${formatShare(chosen)}`);
  for (const area of new Set(chosen.map(getArea)))
    print(`  ${area}: ${formatShare(chosen.filter((mutant) => getArea(mutant) === area))}`);
  print(`  reversed fixes: ${formatShare(chosen.filter(({ fix }) => fix !== undefined))}`);
  for (const mutant of chosen)
    if (!isFound(mutant)) print(`${results.has(mutant) ? 'missed' : 'error'}: ${mutant.name}`);
  const unrelated = [...results.values()]
    .flatMap((result) => result.unrelated)
    .map(
      (one) => `${one.checker}: npm run simulate -- --seed ${one.seed} --profile ${one.profile}`,
    );
  for (const line of new Set(unrelated)) print(`fails without a mutant: ${line}`);
  for (const { name } of lost)
    print(`LOST: ${name}; repair the simulator, or run "npm run mutants -- ${name} --record"`);
  return lost.size === 0 && results.size === chosen.length;
}

async function compareWithSurvivors(
  mutant: Mutant,
  searchAgain: (options: SearchOptions) => Promise<SearchResult>,
  options: SearchOptions,
  first: SearchResult,
) {
  if (values.record) {
    if (await isReliablyFound(searchAgain, options, first)) survivors.delete(mutant.name);
    else survivors.add(mutant.name);
    // An interrupted run keeps what it has measured.
    writeSurvivors(survivors);
    return;
  }
  const mustBeFound = values.budget === undefined && !survivors.has(mutant.name);
  if (mustBeFound && (await isLost(searchAgain, options, first))) lost.add(mutant);
}

async function searchAll(chosen: readonly Mutant[]): Promise<void> {
  const options: SearchOptions = {
    from: readInteger('from', 0),
    budgetCpuSeconds,
  };
  print(`searching with --from ${options.from} --budget ${options.budgetCpuSeconds}`);
  const results = new Map<Mutant, SearchResult>();
  // The jobs share this iterator, so each mutant goes to one of them.
  const remaining = chosen.values();
  const runJob = async () => {
    const original = new SeedRunner();
    for (const mutant of remaining) {
      const mutated = new SeedRunner(mutant);
      const searchAndPrint = async (given: SearchOptions) => {
        const result = await search(mutant, given, mutated, original);
        printResult(mutant, result, results.has(mutant) ? ', second search' : '');
        return result;
      };
      try {
        const result = await searchAndPrint(options);
        results.set(mutant, result);
        if (mutants.includes(mutant))
          await compareWithSurvivors(mutant, searchAndPrint, options, result);
      } catch (error) {
        if (!(error instanceof MutantError)) throw error;
        results.delete(mutant);
        print(`ERROR  ${error.message}`);
      } finally {
        mutated.stop();
      }
    }
    original.stop();
  };
  await Promise.all(Array.from({ length: readInteger('jobs', 1) }, runJob));
  if (!printSummary(chosen, results)) process.exitCode = 1;
}

async function reproduce(chosen: readonly Mutant[]): Promise<void> {
  const { profile = '' } = values;
  if (chosen.length !== 1 || values.seed === undefined || !(profile in profiles))
    exitWithUsage('a trace needs one mutant, --seed, and a --profile of "npm run simulate"');
  const trial = { seed: readInteger('seed', 0), profile: profile as ProfileName, isTraced: true };
  const runner = new SeedRunner(chosen[0]);
  const { failure } = await runner.run(trial, budgetCpuSeconds).finally(() => runner.stop());
  print(failure === undefined ? 'no violations' : `${failure.checker}: ${failure.text}`);
  if (failure !== undefined) process.exitCode = 1;
}

try {
  const chosen = positionals.length === 0 ? mutants : [...new Set(positionals.flatMap(select))];
  if (values.help) print(HELP);
  else if (values.list)
    for (const mutant of chosen) print(`${formatMutant(mutant)}: ${mutant.description}`);
  else if (values.seed !== undefined || values.profile !== undefined) await reproduce(chosen);
  else await searchAll(chosen);
} catch (error) {
  if (!(error instanceof MutantError)) throw error;
  exitWithUsage(error.message);
}
