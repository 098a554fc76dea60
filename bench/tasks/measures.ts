/**
 * The measurements run against every contender. The first round of each is a warm-up and is
 * discarded.
 */
import { withDescendants } from '../coord/process-tree.ts';
import { cpuTimeWithChildrenMs } from '../load/cpu-time.ts';
import type { Figure } from '../report.ts';
import type { Contender } from './contenders/contender.ts';
import { SWEEP_TASKS } from './sweep.ts';

export interface Size {
  readonly rounds: number;
  readonly tasks: number;
}

const COMMANDS_PER_ROUND = 3;
const SEQUENTIAL_TASKS_PER_ROUND = 40;

export const measures = {
  async commands({ list, one }, { rounds }) {
    const lists = await repeatAfterWarmUp(rounds * COMMANDS_PER_ROUND, list);
    const ones = await repeatAfterWarmUp(rounds * COMMANDS_PER_ROUND, one);
    return [
      buildTimeFigure(
        'ps: cpu time of the client',
        lists.map(({ cpuMs }) => cpuMs),
        100,
      ),
      buildTimeFigure(
        'submit -- true: cpu time of the client',
        ones.map(({ cpuMs }) => cpuMs),
        100,
      ),
      buildTimeFigure(
        'submit -- true: wall time',
        ones.map(({ wallMs }) => wallMs),
        150,
      ),
    ];
  },
  many: ({ many }, size) => measureThroughput('tasks through the API', many, size),
  array: ({ array }, size) => measureThroughput('array through the CLI', array, size),
  async alone({ alone }, { rounds }) {
    const medians = await repeatAfterWarmUp(
      rounds,
      alone && (() => alone(SEQUENTIAL_TASKS_PER_ROUND)),
    );
    return [buildTimeFigure('one task at a time through the API, p50', medians, 25)];
  },
  async sweep({ sweep }, { rounds }) {
    const costs = await repeatAfterWarmUp(rounds, sweep && (() => sweep(SWEEP_TASKS)));
    const what = `submitting an array of ${SWEEP_TASKS}: wall time`;
    return [
      buildTimeFigure(
        what,
        costs.map(({ wallMs }) => wallMs),
        200,
      ),
    ];
  },
} satisfies Record<string, (contender: Contender, size: Size) => Promise<Figure[]>>;

/** Counts the cpu time of all processes: servers, tasks, clients and this submitting process. */
async function measureThroughput(
  what: string,
  run: Contender['many'],
  { rounds, tasks }: Size,
): Promise<Figure[]> {
  if (run === undefined) return [];
  const readCpuMs = () => cpuTimeWithChildrenMs(withDescendants([process.pid]));
  const costs = await repeatAfterWarmUp(rounds, async () => {
    const beforeMs = readCpuMs();
    const startedMs = performance.now();
    await run(tasks);
    const seconds = (performance.now() - startedMs) / 1000;
    return { rate: tasks / seconds, cpuMs: (readCpuMs() - beforeMs) / tasks };
  });
  return [
    buildTimeFigure(
      `${what}: cpu time per task`,
      costs.map(({ cpuMs }) => cpuMs),
      6,
    ),
    {
      what: `${what}: rate`,
      values: costs.map(({ rate }) => rate),
      unit: '/s',
      goal: { atLeast: 250 },
    },
  ];
}

async function repeatAfterWarmUp<Value>(
  rounds: number,
  run?: () => Promise<Value>,
): Promise<Value[]> {
  if (run === undefined) return [];
  const values: Value[] = [];
  for (let round = 0; round <= rounds; round++) values.push(await run());
  return values.slice(1);
}

function buildTimeFigure(what: string, values: readonly number[], atMost: number): Figure {
  return { what, values, unit: 'ms', goal: { atMost } };
}
