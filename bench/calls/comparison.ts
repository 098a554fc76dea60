/** Runs each load in our cluster and in BullMQ, in alternating rounds. */
import type { Figure } from '../report.ts';
import { type BullMqOptions, startBullMq } from './bullmq.ts';
import type { Contender, RunCall } from './contender.ts';
import { loads, measureLatencyMs, measureRound, type Round, runCalls } from './loads.ts';
import { startOurs } from './ours.ts';

export const comparisons = [
  'noop',
  'small',
  'plain',
  'keys',
  'large',
  'flaky',
  'throttled',
  'latency',
] as const;
export type Comparison = (typeof comparisons)[number];

const titles: Record<Comparison, string> = {
  noop: 'no-op calls',
  small: 'the same with one coord and one master',
  plain: 'plain NATS requests',
  keys: 'a key for each call',
  large: 'inputs of 10 kB',
  flaky: 'a tenth fails once',
  throttled: '10,000 keys of a throttle (BullMQ has none)',
  latency: 'one call at a time',
};
const DURABLE = { 'BullMQ, appendfsync always': { isDurable: true } };
const OTHERS = {
  'with addBulk': { isDurable: true, isBulk: true },
  "with Redis' defaults": { isDurable: false },
};
/** Both systems first run this many calls, which are not measured, so that their code is compiled. */
const WARM_UP_CALLS = 5000;

export async function compare(name: Comparison, rounds: number, calls: number): Promise<Figure[]> {
  const ours = await startOurs(
    name === 'small' ? { coords: 1, masters: 1 } : { coords: 3, masters: 2 },
  );
  const systems = new Map<string, { contender: Contender; run: RunCall }>();
  systems.set('', { contender: ours, run: name === 'plain' ? ours.runPlain : ours.run });
  try {
    const peers = name === 'noop' ? { ...DURABLE, ...OTHERS } : DURABLE;
    for (const [peer, options] of Object.entries<BullMqOptions>(peers)) {
      const contender = await startBullMq(options);
      systems.set(peer, { contender, run: contender.run });
    }
    const load = name in loads ? loads[name as keyof typeof loads] : loads.noop;
    for (const { run } of systems.values()) await runCalls(run, load, (n) => n < WARM_UP_CALLS);
    const measured = new Map<string, (Partial<Round> & { latencyMs?: number })[]>();
    for (let round = 0; round < rounds; round++)
      for (const [system, { contender, run }] of systems) {
        const result =
          name === 'latency'
            ? { latencyMs: await measureLatencyMs(run) }
            : await measureRound(contender, run, load, calls);
        measured.getOrInsert(system, []).push(result);
      }
    const toFigure = (field: keyof Round | 'latencyMs', unit: string): Figure => {
      const values = [...measured].map(
        ([system, all]) => [system, all.map((one) => one[field]!)] as const,
      );
      return {
        what: titles[name],
        unit,
        values: values[0]![1],
        peers: Object.fromEntries(values.slice(1)),
      };
    };
    if (name === 'latency') return [toFigure('latencyMs', 'ms')];
    return [toFigure('cpuMicroseconds', 'cpu µs'), toFigure('perSecond', '/s')];
  } finally {
    for (const { contender } of systems.values()) await contender.stop();
  }
}
