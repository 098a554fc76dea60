/**
 * Explains why our scheduler differs from YARN in a step. Where possible, the step is replayed with
 * one of YARN's behaviours emulated, and that behaviour is the explanation only if the result then
 * matches the recording. For preemption and reservations, the conditions of our rules are tested
 * directly.
 */
import { FAILED, type Outcome, PASSED } from '../report/results.ts';
import { type Counts, compare, countByApp } from './compare.ts';
import { computeMaxMem, getMinAllocation } from './queues.ts';
import { type Decisions, type Emulation, ReplayScheduler } from './replay-scheduler.ts';
import { getAppName, knownQueueSettings, parseReservations, type Step } from './scenario.ts';
import { type Ask, listQueuePath, type YarnState } from './yarn-state.ts';

const different = (reason: string): Outcome => ({ kind: 'different', reason });
const unsupported = (reason: string): Outcome => ({ kind: 'unsupported', reason });

const CPUS_COUNT = different('cpus always count');
const LARGE_REQUEST = different(
  'a large waiting request reserves one agent and blocks no other request',
);
const PROMPT = different('preemption is prompt');
const ONLY_WHERE_IT_HELPS = different('preemption acts only where a waiting request can then run');
const NOT_BELOW = different('preemption never takes a queue below its guarantee');

const PREEMPTION = 'yarn.resourcemanager.monitor.capacity.preemption.';
const IN_QUEUE = `${PREEMPTION}intra-queue-preemption.enabled`;
/** YARN settings that we support or that the rules above cover. */
const knownSettings: readonly RegExp[] = [
  /^yarn\.cluster\.max-application-priority$/,
  /^yarn\.scheduler\.minimum-allocation-(mb|vcores)$/,
  /^yarn\.scheduler\.capacity\.per-node-heartbeat\.maximum-offswitch-assignments$/,
  /^yarn\.resourcemanager\.monitor\.capacity\.preemption\./,
];

export function explain(recorded: YarnState, step: Step, ours: Decisions): Outcome {
  if (step.then.refused !== undefined) return explainRefusal(recorded, step);
  return (
    explainByEmulation(recorded, step) ??
    explainByPreemption(recorded, step, ours) ??
    explainByReservation(recorded, step, ours) ??
    explainByUnknownSettings(recorded) ??
    FAILED
  );
}

function explainRefusal(recorded: YarnState, { act }: Step): Outcome {
  const above = act.kind === 'submit' ? listQueuePath(act.queue) : [];
  const isStopped = ['', ...above].some((queue) => {
    const state = recorded.queues.get(queue)?.state;
    return state !== undefined && state !== 'RUNNING';
  });
  return isStopped
    ? unsupported('state')
    : (explainByUnknownSettings(recorded) ?? unsupported('requests that YARN rejects'));
}

function explainByEmulation(recorded: YarnState, step: Step): Outcome | undefined {
  const { then } = step;
  const candidates: (readonly [Emulation, Outcome])[] = [
    // A fresh allocator has no backfill reservation yet.
    [{}, LARGE_REQUEST],
    // YARN breaks ties by float rounding, which is not specified behaviour.
    [{ inFloats: true }, PASSED],
    [{ reserved: recorded.reserved }, LARGE_REQUEST],
    [{ reserved: parseReservations(then) }, LARGE_REQUEST],
    [{ parallelApps: true }, unsupported('max-parallel-apps')],
  ];
  if (!recorded.isDominant) {
    const alone = candidates.map(
      ([manner, reason]) => [{ ...manner, memoryAlone: true }, reason] as const,
    );
    candidates.splice(1, 0, [{ memoryAlone: true }, CPUS_COUNT]);
    candidates.push(...alone.slice(1));
  }
  const found = candidates.find(([manner]) => {
    const theirs = new ReplayScheduler(recorded, manner);
    theirs.adopt();
    return compare(recorded, step, theirs.decide(step.act)).length === 0;
  });
  return found?.[1];
}

function explainByPreemption(
  recorded: YarnState,
  { then }: Step,
  { allocated: given, killed }: Decisions,
): Outcome | undefined {
  const marked = Object.values(then.marked).flat();
  const victims = new Set([...marked, ...Object.values(then.killed).flat()]);
  const theirs = countByApp([...victims].map(getAppName));
  const ours = countByApp(killed);
  const hasMore = isWithin(
    countByApp(then.allocated.map(getAppName)),
    countByApp(given.map(({ app }) => app)),
  );
  if (killed.length > 0 && isWithin(theirs, ours) && hasMore) return PROMPT;
  if (victims.size === 0 || !isWithin(ours, theirs)) return undefined;
  if (String(recorded.settings[IN_QUEUE]) === 'true') return unsupported(IN_QUEUE);
  const world = new ReplayScheduler(recorded);
  world.adopt();
  if (world.goesBelow(victims)) return NOT_BELOW;
  const after = recorded.after({ ...then, allocated: [], killed: { 0: [...victims] } });
  const canRun = waitingAsks(after).some(({ ask }) =>
    [...after.nodes.keys()].some((node) => after.fits(node, ask)),
  );
  return canRun ? undefined : ONLY_WHERE_IT_HELPS;
}

/**
 * In YARN, a reservation for a large container counts as usage and changes the order of the queues.
 * If it cannot reserve a node, for lack of free memory or because of the queue's maximum, it
 * allocates less to the queues that follow.
 */
function explainByReservation(
  recorded: YarnState,
  { then }: Step,
  { allocated, reservedMem }: Decisions,
): Outcome | undefined {
  if (allocated.length === 0 && then.allocated.length === 0) return undefined;
  if (then.reserved.length + recorded.reserved.length > 0) return LARGE_REQUEST;
  const theirs = countByApp(then.allocated.map(getAppName));
  const ours = countByApp(allocated.map(({ app }) => app));
  const missing = then.allocated.length - allocated.length;
  // Our backfill reservation holds enough free memory for the missing containers.
  if (isWithin(ours, theirs) && missing * getMinAllocation(recorded).mem! <= reservedMem * 1000)
    return LARGE_REQUEST;
  if (!isWithin(theirs, ours)) return undefined;
  const byPriority = recorded.queues.get('')?.['ordering-policy'] === 'priority-utilization';
  const getUsage = (queue: string) => then.queues[queue]?.ofGuarantee ?? 0;
  const more = [...ours.keys()].filter((app) => ours.get(app) !== theirs.get(app));
  const mostUse = Math.max(...more.map((app) => getUsage(recorded.apps.get(app)!.queue)));
  const after = recorded.after(then);
  const free = [...after.nodes.keys()].reduce((sum, node) => sum + after.freeOn(node).mem, 0);
  const isBlocked = waitingAsks(after).some(({ ask, queue }) => {
    const left = listQueuePath(queue).map(
      (name) => computeMaxMem(after, name) - after.getAllocatedMem(name),
    );
    return (byPriority || getUsage(queue) <= mostUse) && ask.mem > Math.min(free, ...left);
  });
  return isBlocked ? LARGE_REQUEST : undefined;
}

function explainByUnknownSettings({ queues, settings }: YarnState): Outcome | undefined {
  const ofQueues = [...queues.values()].flatMap((queue) => Object.keys(queue));
  const unknown = [
    ...ofQueues.filter((name) => !knownQueueSettings.has(name)),
    ...Object.keys(settings).filter((name) => !knownSettings.some((known) => known.test(name))),
  ];
  return unknown.length === 0 ? undefined : unsupported([...new Set(unknown)].join(', '));
}

function waitingAsks({
  apps,
}: YarnState): readonly { readonly ask: Ask; readonly queue: string }[] {
  return [...apps.values()].flatMap(({ asks, queue }) =>
    [...asks.values()].filter(({ count }) => count > 0).map((ask) => ({ ask, queue })),
  );
}

function isWithin(some: Counts, all: Counts): boolean {
  return [...some].every(([app, count]) => count <= (all.get(app) ?? 0));
}
