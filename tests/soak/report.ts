/** Writes report.md and soak.svg from the journal of a run, which may still be in progress. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { median } from '#bench/load/histogram.ts';
import { type Entries, type Entry, type History, PROBED_HOST, workloads } from './journal.ts';
import { plot } from './plot.ts';

const PROBLEMS_SHOWN = 5;
const LABELS = {
  write: 'ZooKeeper creates',
  task: 'Task submissions',
  lock: 'Lock grants',
  response: 'Service requests',
  order: 'Orders of the example stack',
};

const formatSeconds = (ms: number) => `${Math.round(ms / 1000)} s`;
const formatTable = (head: string[], rows: unknown[][]) =>
  [head, head.map(() => '---'), ...rows].map((row) => `| ${row.join(' | ')} |`).join('\n');

export function formatStep(step: Entries['step'], index: number): string {
  const { name, detail, fromMs, problems } = step;
  const outcome = problems.length === 0 ? 'ok' : `FAILED (${problems.length})`;
  return [
    `${index + 1}. ${new Date(fromMs).toISOString().slice(11, 19)} ${name} (${detail}): ${outcome}`,
    ...problems.slice(0, PROBLEMS_SHOWN).map((each) => `    - ${each}`),
  ].join('\n');
}

/** For the longest-lived process of each kind on the probed host, the medians of each quarter of its life. */
function listGrowth(history: History): unknown[][] {
  const measures: ((sample: Entry<'process'>) => number | undefined)[] = [
    ({ memoryMiB }) => memoryMiB,
    ({ liveMiB }) => liveMiB,
    ({ descriptors }) => descriptors,
    ({ atMs }) => (history.write.findLastIndex((each) => each.atMs <= atMs) + 1) / 1000,
  ];
  const probed = history.process.filter(({ host }) => host === PROBED_HOST);
  return [...Map.groupBy(probed, ({ name }) => name)].map(([name, samples]) => {
    const lives = [...Map.groupBy(samples, ({ pid }) => pid).values()];
    const life = lives.reduce((longest, each) => (each.length > longest.length ? each : longest));
    const quarters = [
      ...Map.groupBy(life, (_, index) => Math.floor((4 * index) / life.length)).values(),
    ];
    return [
      `${name} on ${life[0]!.host}`,
      Math.round((life.at(-1)!.atMs - life[0]!.atMs) / 60_000),
      ...measures.map((read) =>
        quarters
          .map((quarter) => quarter.flatMap((each) => read(each) ?? []))
          .map((values) => (values.length === 0 ? '?' : Math.round(median(values))))
          .join(', '),
      ),
    ];
  });
}

export function formatReport(history: History): string {
  const { seed, version, atMs } = history.start[0]!;
  const last = history.step.at(-1);
  const minutes = Math.round(((last?.atMs ?? atMs) - atMs) / 60_000);
  const countFailed = (steps: History['step']) =>
    steps.filter(({ problems }) => problems.length > 0).length;
  return `${[
    '# Soak run',
    `Version ${version}, seed ${seed}, ${minutes} minutes${last?.name === 'final-check' ? '' : ', unfinished'}. ${countFailed(history.step)} of ${history.step.length} steps failed. Tasks recorded ${history.run.length} executions.`,
    formatTable(
      ['Workload', 'Acknowledged', 'Errors and timeouts'],
      workloads.map((kind) => [
        LABELS[kind],
        history[kind].length,
        history.error.filter(({ workload }) => workload === kind).length,
      ]),
    ),
    formatTable(
      ['Step', 'Runs', 'Failed', 'Longest wait for full health'],
      [...Map.groupBy(history.step, ({ name }) => name)]
        .map(([name, steps]) => [
          name,
          steps.length,
          countFailed(steps),
          formatSeconds(Math.max(...steps.map(({ recoveryMs }) => recoveryMs))),
        ])
        .sort(),
    ),
    formatTable(
      ['Step', 'Unsuccessful end', 'Reason', 'Tasks'],
      [
        ...Map.groupBy(history.unsuccessful, ({ step, state, reason }) =>
          [step, state, reason].join(' | '),
        ),
      ]
        .map(([cells, { length }]) => [cells, length])
        .sort(),
    ),
    formatTable(
      ['Step', 'Orders never shipped', 'Orders shipped more than once'],
      [...Map.groupBy(history.irregular, ({ step }) => step)]
        .map(([step, orders]) => [
          step,
          orders.filter(({ shipments }) => shipments === 0).length,
          orders.filter(({ shipments }) => shipments > 1).length,
        ])
        .sort(),
    ),
    formatTable(
      [
        'Longest-lived process',
        'Minutes',
        'Resident MiB by quarter',
        'Live MiB',
        'Descriptors',
        'Thousands of znodes created',
      ],
      listGrowth(history),
    ),
    '![Memory, descriptors and disk over time](soak.svg)',
    history.step.map(formatStep).join('\n'),
  ].join('\n\n')}\n`;
}

export function writeReport(history: History, directory: string): void {
  writeFileSync(join(directory, 'report.md'), formatReport(history));
  writeFileSync(join(directory, 'soak.svg'), plot(history));
}
