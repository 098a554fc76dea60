/** Decides which NodeManagers start and stop, and which applications cannot fit. Pure. */
import { type Application, countNeededNodes, listBlocked } from './demand.ts';

export interface NodeManager {
  readonly taskId: string;
  /** `starting` is any task with an agent that is not a usable node of YARN. */
  readonly state: 'queued' | 'starting' | 'registered' | 'stopping';
  /** The memory of its containers. */
  readonly usedMiB: number;
  /** A running application has used it, and may still need the output of its maps. */
  readonly hasApplications: boolean;
}

/** Why the oldest queued NodeManager waits. */
export interface Obstacle {
  readonly description: string;
  /** `temporary`: it waits for other tasks. `permanent`: their end would not help. */
  readonly kind: 'temporary' | 'unknown' | 'permanent';
}

/** Both lists are in the order of submission. */
export interface Observation {
  readonly applications: readonly Application[];
  readonly nodeManagers: readonly NodeManager[];
  readonly obstacle?: Obstacle | undefined;
}

export interface Settings {
  readonly nodeMiB: number;
  readonly idleSeconds: number;
  readonly usedIdleSeconds: number;
  readonly waitSeconds: number;
}

/** Since when each condition has held without a break, in milliseconds. Losing it only delays. */
export type Timers = ReadonlyMap<string, number>;

export interface Decision {
  readonly startCount: number;
  readonly stops: readonly { readonly taskId: string; readonly reason: string }[];
  readonly kills: readonly { readonly applicationId: string; readonly reason: string }[];
  /** For the next call. */
  readonly timers: Timers;
}

/** The role's quota limits the NodeManagers. This limits only those that wait at one time. */
export const QUEUED_MAX = 4;
const REGISTRATION_SECONDS = 180;
/** An obstacle can look permanent while the agents register with a new master. */
const CONFIRMATION_SECONDS = 10;

type HasLasted = (condition: string, seconds: number) => boolean;

export function decide(
  observation: Observation,
  settings: Settings,
  before: Timers,
  nowMs: number,
): Decision {
  const timers = new Map<string, number>();
  const hasLasted: HasLasted = (condition, seconds) => {
    const sinceMs = before.get(condition) ?? nowMs;
    timers.set(condition, sinceMs);
    return nowMs - sinceMs >= seconds * 1000;
  };
  return {
    ...decideNodes(observation, settings, hasLasted),
    kills: decideKills(observation, settings, hasLasted),
    timers,
  };
}

function decideNodes(
  { applications, nodeManagers }: Observation,
  { nodeMiB, idleSeconds, usedIdleSeconds }: Settings,
  hasLasted: HasLasted,
): Pick<Decision, 'startCount' | 'stops'> {
  const select = (wanted: NodeManager['state']) =>
    nodeManagers.filter(({ state }) => state === wanted);
  const [queued, starting] = [select('queued'), select('starting')];
  // Those that are most worth keeping come first, so that the surplus is at the end.
  const nodes = select('registered')
    .sort((a, b) => b.usedMiB - a.usedMiB || +b.hasApplications - +a.hasApplications)
    .concat(starting);
  const freeMiB = nodes
    .map(({ usedMiB }) => Math.max(0, nodeMiB - usedMiB))
    .concat(Array(QUEUED_MAX).fill(nodeMiB));
  const needed = countNeededNodes(applications, freeMiB, nodeMiB);
  const missing = Math.max(0, needed - nodes.length);

  const idle = nodes
    .slice(needed)
    .filter(({ state, usedMiB }) => state === 'registered' && usedMiB === 0)
    .filter(({ taskId, hasApplications }) =>
      hasApplications
        ? hasLasted(`${taskId} is idle and used`, usedIdleSeconds)
        : hasLasted(`${taskId} is idle`, idleSeconds),
    );
  const unusable = starting.filter(({ taskId }) =>
    hasLasted(`${taskId} is starting`, REGISTRATION_SECONDS),
  );
  const stop = (some: readonly NodeManager[], reason: string) =>
    some.map(({ taskId }) => ({ taskId, reason }));
  return {
    startCount: Math.max(0, missing - queued.length),
    stops: [
      ...stop(queued.slice(missing), 'it is no longer needed'),
      ...stop(idle, 'it is idle'),
      ...stop(unusable, `it has not been a healthy node of YARN for ${REGISTRATION_SECONDS} s`),
    ],
  };
}

function decideKills(
  { applications, nodeManagers, obstacle }: Observation,
  { nodeMiB, waitSeconds }: Settings,
  hasLasted: HasLasted,
): Decision['kills'] {
  if (obstacle?.kind === 'temporary') return [];
  const freeMiB = nodeManagers
    .filter(({ state }) => state === 'registered')
    .map(({ usedMiB }) => nodeMiB - usedMiB);
  // A NodeManager that starts or stops holds a part of the quota, and is about to make room.
  const isSettled = nodeManagers.every(({ state }) => state === 'queued' || state === 'registered');
  const isPermanent = obstacle?.kind === 'permanent' && isSettled;
  const cause = obstacle?.description ?? 'none has become a healthy node; see: mesozoo ps --all';
  return listBlocked(applications, freeMiB, nodeMiB).flatMap(({ id, pending }) => {
    const isLate = hasLasted(`${id} is blocked`, waitSeconds);
    const isHopeless = isPermanent && hasLasted(`${id} cannot fit`, CONFIRMATION_SECONDS);
    if (!isLate && !isHopeless) return [];
    const sizeMiB = Math.min(...pending.map((request) => request.sizeMiB));
    const which = freeMiB.length === 0 ? 'a NodeManager' : 'another NodeManager';
    const outcome = isHopeless ? 'cannot start' : `has not started in ${waitSeconds} s`;
    const reason = `a container of ${sizeMiB} MiB needs ${which}, which ${outcome}: ${cause}`;
    return [{ applicationId: id, reason }];
  });
}
