/** Compares a recorded YARN step with our decisions and describes each difference. */
import type { AllocatedContainer, Decisions } from './replay-scheduler.ts';
import { getAppName, type RecordedOutcome, type Step } from './scenario.ts';
import { listQueuePath, type YarnState } from './yarn-state.ts';

export type Counts = ReadonlyMap<string, number>;

export function compare(
  recorded: YarnState,
  { act, then }: Step,
  { allocated, killed }: Decisions,
): readonly string[] {
  if (then.refused !== undefined) return [`recorded: ${then.refused}; our scheduler accepts it`];
  const ended = recorded.listCompleted(act).map(getAppName);
  const lines = [
    ...formatDifferences(
      'is given',
      countByApp(then.allocated.map(getAppName)),
      countByApp(allocated.map(({ app }) => app)),
    ),
    ...formatDifferences('loses', countByApp(listKilledApps(then)), countByApp(killed)),
    ...formatDifferences(
      'completes',
      countByApp(then.completed.map(getAppName)),
      countByApp(ended),
    ),
  ];
  if (lines.length > 0) return lines;
  return [...comparePending(recorded, then, allocated), ...compareSizes(recorded, then, allocated)];
}

/** Counts containers by application; `apps` has one entry per container. */
export function countByApp(apps: readonly string[]): Counts {
  const counts = new Map<string, number>();
  for (const app of apps) counts.set(app, (counts.get(app) ?? 0) + 1);
  return counts;
}

export function listKilledApps({ killed }: RecordedOutcome): readonly string[] {
  return Object.values(killed).flat().map(getAppName);
}

function formatDifferences(verb: string, recorded: Counts, ours: Counts): readonly string[] {
  const apps = new Set([...recorded.keys(), ...ours.keys()]);
  return [...apps]
    .filter((app) => recorded.get(app) !== ours.get(app))
    .map((app) => `${app} ${verb} ${recorded.get(app) ?? 0}, with ours ${ours.get(app) ?? 0}`);
}

function comparePending(
  recorded: YarnState,
  { pending }: RecordedOutcome,
  given: readonly AllocatedContainer[],
): readonly string[] {
  if (pending === undefined) return [];
  const ours = new Map<string, number>();
  for (const app of recorded.apps.keys()) {
    const left = recorded.countPending(app) - given.filter((one) => one.app === app).length;
    if (left > 0) ours.set(app, left);
  }
  const waits = Object.entries(pending).filter(([, count]) => count > 0);
  return formatDifferences('waits for', new Map(waits), ours);
}

/**
 * An application may request several container sizes, so equal counts do not imply equal
 * allocations.
 */
function compareSizes(
  recorded: YarnState,
  then: RecordedOutcome,
  given: readonly AllocatedContainer[],
): readonly string[] {
  // The recorded totals include reservations, and cannot be compared if there are any.
  if (given.length === 0 || listKilledApps(then).length > 0) return [];
  if (then.reserved.length + recorded.reserved.length > 0) return [];
  return Object.entries(then.queues).flatMap(([queue, { mem }]) => {
    const own = given.filter(({ app }) =>
      listQueuePath(recorded.apps.get(app)!.queue).includes(queue),
    );
    const ours = own.reduce((sum, { size }) => sum + size.mem, recorded.use[queue]?.mem ?? 0);
    return ours === mem ? [] : [`queue ${queue} holds ${mem} MB, with ours ${ours} MB`];
  });
}
