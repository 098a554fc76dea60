/**
 * Why ours does otherwise. Where it can be tried, it is: the step is played again in YARN's manner, and only when it then
 * comes out as recorded was that the reason. Of preemption and of places that are kept, the rule itself is looked at.
 */
import { FAILED, type Outcome, PASSED } from '../results.ts';
import { type Counts, compare, countOf } from './compare.ts';
import { type Decisions, type Manner, Ours } from './ours.ts';
import { mostOf, smallestOf } from './queues.ts';
import { type Ask, queuesAbove, type Recorded } from './recorded.ts';
import { appOf, knownQueueSettings, reservationsOf, type Step } from './scenario.ts';

const different = (why: string): Outcome => ({ kind: 'different', why });
const unsupported = (why: string): Outcome => ({ kind: 'unsupported', why });

const CPUS_COUNT = different('cpus always count');
const BIG_PLACE = different(
  'a request that waits for a big place keeps one agent and blocks nobody else',
);
const PROMPT = different('preemption is prompt');
const ONLY_WHERE_IT_HELPS = different('preemption acts only where a waiting request can then run');
const NOT_BELOW = different('preemption never takes a queue below its guarantee');

const PREEMPTION = 'yarn.resourcemanager.monitor.capacity.preemption.';
const IN_QUEUE = `${PREEMPTION}intra-queue-preemption.enabled`;
/** Ours has what they set, or it is a matter of the rules above. */
const knownSettings: readonly RegExp[] = [
  /^yarn\.cluster\.max-application-priority$/,
  /^yarn\.scheduler\.minimum-allocation-(mb|vcores)$/,
  /^yarn\.scheduler\.capacity\.per-node-heartbeat\.maximum-offswitch-assignments$/,
  /^yarn\.resourcemanager\.monitor\.capacity\.preemption\./,
];

export function explain(recorded: Recorded, step: Step, ours: Decisions): Outcome {
  if (step.then.refused !== undefined) return explainRefusal(recorded, step);
  return (
    inTheirManner(recorded, step) ??
    ofPreemption(recorded, step, ours) ??
    ofBigPlaces(recorded, step, ours) ??
    ofUnknownSettings(recorded) ??
    FAILED
  );
}

function explainRefusal(recorded: Recorded, { act }: Step): Outcome {
  const above = act.kind === 'submit' ? queuesAbove(act.queue) : [];
  const isStopped = ['', ...above].some((queue) => {
    const state = recorded.queues.get(queue)?.state;
    return state !== undefined && state !== 'RUNNING';
  });
  return isStopped
    ? unsupported('state')
    : (ofUnknownSettings(recorded) ?? unsupported('what YARN refuses'));
}

function inTheirManner(recorded: Recorded, step: Step): Outcome | undefined {
  const { then } = step;
  const tries: (readonly [Manner, Outcome])[] = [
    // Begun again, ours keeps no agent yet.
    [{}, BIG_PLACE],
    // Who is next among equals is not to be built on.
    [{ inFloats: true }, PASSED],
    [{ reserved: recorded.reserved }, BIG_PLACE],
    [{ reserved: reservationsOf(then) }, BIG_PLACE],
    [{ parallelApps: true }, unsupported('max-parallel-apps')],
  ];
  if (!recorded.isDominant) {
    const alone = tries.map(([manner, why]) => [{ ...manner, memoryAlone: true }, why] as const);
    tries.splice(1, 0, [{ memoryAlone: true }, CPUS_COUNT]);
    tries.push(...alone.slice(1));
  }
  const found = tries.find(([manner]) => {
    const theirs = new Ours(recorded, manner);
    theirs.adopt();
    return compare(recorded, step, theirs.decide(step.act)).length === 0;
  });
  return found?.[1];
}

function ofPreemption(
  recorded: Recorded,
  { then }: Step,
  { given, killed }: Decisions,
): Outcome | undefined {
  const marked = Object.values(then.marked).flat();
  const victims = new Set([...marked, ...Object.values(then.killed).flat()]);
  const theirs = countOf([...victims].map(appOf));
  const ours = countOf(killed);
  const hasMore = isWithin(
    countOf(then.allocated.map(appOf)),
    countOf(given.map(({ app }) => app)),
  );
  if (killed.length > 0 && isWithin(theirs, ours) && hasMore) return PROMPT;
  if (victims.size === 0 || !isWithin(ours, theirs)) return undefined;
  if (String(recorded.settings[IN_QUEUE]) === 'true') return unsupported(IN_QUEUE);
  const world = new Ours(recorded);
  world.adopt();
  if (world.goesBelow(victims)) return NOT_BELOW;
  const after = recorded.after({ ...then, allocated: [], killed: { 0: [...victims] } });
  const canRun = waitingAsks(after).some(({ ask }) =>
    [...after.nodes.keys()].some((node) => after.fits(node, ask)),
  );
  return canRun ? undefined : ONLY_WHERE_IT_HELPS;
}

/**
 * What YARN keeps for a big container counts as use, and changes who is next. Where it cannot keep a node, since there is
 * not so much free or the queue's maximum leaves less, it gives less to queues that come after.
 */
function ofBigPlaces(
  recorded: Recorded,
  { then }: Step,
  { given, keptMem }: Decisions,
): Outcome | undefined {
  if (given.length === 0 && then.allocated.length === 0) return undefined;
  if (then.reserved.length + recorded.reserved.length > 0) return BIG_PLACE;
  const theirs = countOf(then.allocated.map(appOf));
  const ours = countOf(given.map(({ app }) => app));
  const missing = then.allocated.length - given.length;
  // Ours has kept an agent on which there is room for what is missing.
  if (isWithin(ours, theirs) && missing * smallestOf(recorded).mem! <= keptMem * 1000)
    return BIG_PLACE;
  if (!isWithin(theirs, ours)) return undefined;
  const byPriority = recorded.queues.get('')?.['ordering-policy'] === 'priority-utilization';
  const useOf = (queue: string) => then.queues[queue]?.ofGuarantee ?? 0;
  const more = [...ours.keys()].filter((app) => ours.get(app) !== theirs.get(app));
  const mostUse = Math.max(...more.map((app) => useOf(recorded.apps.get(app)!.queue)));
  const after = recorded.after(then);
  const free = [...after.nodes.keys()].reduce((sum, node) => sum + after.freeOn(node).mem, 0);
  const isBlocked = waitingAsks(after).some(({ ask, queue }) => {
    const left = queuesAbove(queue).map((name) => mostOf(after, name) - after.heldIn(name));
    return (byPriority || useOf(queue) <= mostUse) && ask.mem > Math.min(free, ...left);
  });
  return isBlocked ? BIG_PLACE : undefined;
}

function ofUnknownSettings({ queues, settings }: Recorded): Outcome | undefined {
  const ofQueues = [...queues.values()].flatMap((queue) => Object.keys(queue));
  const unknown = [
    ...ofQueues.filter((name) => !knownQueueSettings.has(name)),
    ...Object.keys(settings).filter((name) => !knownSettings.some((known) => known.test(name))),
  ];
  return unknown.length === 0 ? undefined : unsupported([...new Set(unknown)].join(', '));
}

function waitingAsks({ apps }: Recorded): readonly { readonly ask: Ask; readonly queue: string }[] {
  return [...apps.values()].flatMap(({ asks, queue }) =>
    [...asks.values()].filter(({ count }) => count > 0).map((ask) => ({ ask, queue })),
  );
}

function isWithin(some: Counts, all: Counts): boolean {
  return [...some].every(([app, count]) => count <= (all.get(app) ?? 0));
}
