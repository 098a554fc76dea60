/**
 * `npm run bench -- policies` plays a workload through the real allocator in virtual time, under
 * each policy with and without backfill, and through an independent model of EASY backfilling. The
 * workload is a file in the Standard Workload Format (`--trace`), or else one generated trace per
 * seed, without and with GPUs. It prints the median and range over the seeds, and draws the
 * medians.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { policyNames } from '#actors/master/scheduling/policies/contract.ts';
import { median } from '../load/histogram.ts';
import { readOptions } from '../options.ts';
import { printTable } from '../report.ts';
import { type BarTable, drawBarTables } from './chart.ts';
import { createEasy } from './easy.ts';
import { generateTrace } from './lublin.ts';
import { createOurs } from './ours.ts';
import { computeMetrics, replay, type ScheduleMetrics } from './replay.ts';
import { parseTrace, scaleToLoad, type Trace } from './trace.ts';

const MODEL_LOAD = 0.9;
const SLOWDOWN_RATIO_GOAL = 0.75;
const columns: readonly [keyof ScheduleMetrics, title: string, digits: number][] = [
  ['rar', 'RAR', 3],
  ['ru', 'RU', 3],
  ['tsd', 'TSD', 3],
  ['tsr', 'TSR', 3],
  ['meanWaitHours', 'mean wait (h)', 1],
  ['maxWaitHours', 'max wait (h)', 0],
  ['meanBoundedSlowdown', 'bounded slowdown', 0],
];

const options = readOptions({
  trace: { type: 'string' },
  load: { type: 'string' },
  jobs: { type: 'string', default: '3000' },
  seeds: { type: 'string', default: '5' },
  'first-seed': { type: 'string', default: '1' },
  policies: { type: 'string', default: policyNames.join() },
  out: { type: 'string', default: join(tmpdir(), 'mesozoo-policies.svg') },
});
const [jobs, seeds, firstSeed] = [
  Number(options.jobs),
  Number(options.seeds),
  Number(options['first-seed']),
];
const load = Number(options.load ?? MODEL_LOAD);
const chosen = policyNames.filter((name) => options.policies.split(',').includes(name));
if (![jobs, seeds, firstSeed].every((count) => Number.isInteger(count) && count >= 1))
  fail('--jobs, --seeds and --first-seed must be whole numbers from 1');
if (!(load > 0 && load <= 10)) fail('--load must be the offered load as a fraction, such as 0.9');
if (chosen.length !== options.policies.split(',').length)
  fail(`--policies must list some of ${policyNames.join()}`);

const tables =
  options.trace === undefined
    ? [false, true].map((hasGpus) =>
        compare(
          `Lublin-Feitelson model${hasGpus ? ' with GPUs' : ''}: ${seeds} × ${jobs} jobs, offered load ${load}`,
          Array.from({ length: seeds }, (_, index) =>
            scaleToLoad(generateTrace(firstSeed + index, jobs, hasGpus), load),
          ),
        ),
      )
    : [compare(basename(options.trace), [readTrace(options.trace)])];
writeFileSync(options.out, drawBarTables(tables));
console.log(`\nChart: ${options.out}`);

/** A file keeps its own load, unless `--load` is given. */
function readTrace(path: string): Trace {
  try {
    const trace = parseTrace(readFileSync(path, 'utf8'));
    return options.load === undefined ? trace : scaleToLoad(trace, load);
  } catch (error) {
    fail(`cannot read the trace ${path}: ${(error as Error).message}`);
  }
}

function compare(title: string, traces: readonly Trace[]): BarTable {
  const measure = (create: typeof createEasy) =>
    traces.map((trace) => computeMetrics(trace, replay(trace, create(trace))));
  const easy = measure(createEasy);
  const results = new Map([['EASY (model)', easy]]);
  for (const name of chosen)
    for (const backfills of [true, false])
      results.set(
        `${name}${backfills ? '' : ', no backfill'}`,
        measure((trace) => createOurs(trace, name, backfills)),
      );
  console.log(`\n${title}\n`);
  printTable([
    ['', ...columns.map(([, heading]) => heading)],
    ...Array.from(results, ([name, all]) => [
      name,
      ...columns.map(([key, , digits]) =>
        formatValues(
          all.map((metrics) => metrics[key]),
          digits,
        ),
      ),
    ]),
  ]);
  console.log('');
  printTable([
    [
      'relative to EASY',
      'RAR (goal: at least 1)',
      `bounded slowdown (goal: at most ${SLOWDOWN_RATIO_GOAL})`,
      'max wait',
    ],
    ...chosen.map((name) => [
      name,
      ...(['rar', 'meanBoundedSlowdown', 'maxWaitHours'] as const).map((key) =>
        formatValues(
          results.get(name)!.map((metrics, index) => metrics[key] / easy[index]![key]),
          3,
        ),
      ),
    ]),
  ]);
  return {
    title,
    rows: [...results.keys()],
    columns: columns.map(([key, heading, digits]) => ({
      title: heading,
      bars: Array.from(results.values(), (all) => {
        const value = median(all.map((metrics) => metrics[key]));
        return { value, label: value.toFixed(digits) };
      }),
    })),
  };
}

function formatValues(values: readonly number[], digits: number): string {
  const [middle, low, high] = [median(values), Math.min(...values), Math.max(...values)].map(
    (value) => value.toFixed(digits),
  );
  return values.length === 1 ? middle! : `${middle} (${low}–${high})`;
}

function fail(message: string): never {
  console.error(`policies: ${message}`);
  process.exit(2);
}
