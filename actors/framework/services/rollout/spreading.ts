/**
 * Keeps instances spread that have to wait: for the agents after a start of the cluster, or for
 * resources. Otherwise all of them would go to the first agent that has room.
 */
import { PER_AGENT } from '../../../../protocol/services/service-spec.ts';
import {
  getTargetVersion,
  type Instance,
  isReady,
  isRetired,
  listInstances,
  type Obstacle,
  type Service,
} from '../model/records.ts';
import { weighSuspects } from '../placement/suspects.ts';
import type { RolloutDeps } from './instances.ts';
import { chooseSpreadAgent } from './placement.ts';

/** A queued task chooses its agent again after the first time, and takes any after the second. */
const PREFERENCE_MS = 500;
const PREFERENCE_MAX_MS = 3000;
/** Room often appears on several agents in short succession, as when batch work is killed. */
const MORE_ROOM_MS = 1500;
/** How long a new leader waits for the agents on which the service has run. */
const KNOWN_AGENTS_MS = 15_000;
/** Bounds the size of the service's record. */
const KNOWN_AGENTS_MAX = 32;

/** Whether the agents have registered with this leader, or have had time to. */
export function haveAgentsRegistered({ serviceHost }: RolloutDeps, service: Service): boolean {
  if (!serviceHost.isSettled()) return false;
  if (serviceHost.servingForMs() > KNOWN_AGENTS_MS) return true;
  // While some instances run, this is a failover, and a missing agent has probably failed too.
  if (listInstances(service).some(({ location }) => location) || !maySpread(service)) return true;
  return (service.knownAgents ?? []).every(
    (agentId) => (serviceHost.getAgent(agentId)?.state ?? 'away') !== 'away',
  );
}

/**
 * Whether a queued task must be withdrawn, because it would take the first agent that registers.
 * Such tasks remain from `mesozoo down`, during which the master queues the instances' successors.
 */
export function isQueuedTooEarly(deps: RolloutDeps, service: Service): boolean {
  if (haveAgentsRegistered(deps, service) || !maySpread(service)) return false;
  return !listInstances(service).some(({ location }) => location);
}

/**
 * While no agent has room, only one instance waits in the allocator's queue. The others stay pending,
 * and choose their agents shortly after that one is placed.
 */
export function findSpreadObstacle(
  deps: RolloutDeps,
  service: Service,
  instance: Instance,
): Obstacle | undefined {
  const { tasks, timers, ports } = deps;
  const { volatile } = service;
  // Waiting batch work would take the room that an instance leaves for a better agent.
  if (!maySpread(service) || isBatchWorkQueued(deps)) return undefined;
  const queued = listInstances(service).find(
    ({ chart, version, taskId, volatile: { preferredAgent } }) =>
      chart.isActive &&
      version === instance.version &&
      preferredAgent === undefined &&
      tasks.get(taskId!)?.state === 'TASK_QUEUED',
  );
  if (queued === undefined && volatile.heldBack === undefined) return undefined;
  const hasRoom = chooseSpreadAgent(deps, service, instance) !== undefined;
  if (queued !== undefined && !hasRoom) {
    volatile.heldBack = {};
    return { message: `it waits for room, after instance ${queued.index}`, isAboutRoom: true };
  }
  if (volatile.heldBack !== undefined && hasRoom) {
    volatile.heldBack.roomSinceMs ??= ports.clock.monotonicMs();
    if (!timers.isDue(service, volatile.heldBack.roomSinceMs + MORE_ROOM_MS))
      return { message: 'it waits briefly for room on other agents', isAboutRoom: true };
  }
  volatile.heldBack = undefined;
  return undefined;
}

/**
 * Lifts the restriction of a task to its preferred agent once no agent has room. Time alone says
 * little: on a busy host, the allocator may not have seen the task yet.
 */
export function reviewPreference(deps: RolloutDeps, service: Service, instance: Instance): void {
  const { volatile, location, taskId } = instance;
  const hasLasted = (ms: number) => deps.timers.isDue(service, volatile.enteredAtMs + ms);
  if (volatile.preferredAgent === undefined || !hasLasted(PREFERENCE_MS)) return;
  const isOver = location !== undefined || !maySpread(service) || hasLasted(PREFERENCE_MAX_MS);
  const agentId = isOver ? undefined : chooseSpreadAgent(deps, service, instance);
  if (agentId === volatile.preferredAgent) return;
  volatile.preferredAgent = agentId;
  deps.tasks.restrictTo(taskId!, agentId);
}

/** Names the agents on which the version keeps crashing, and an agent that has all instances. */
export function* listPlacementWarnings(deps: RolloutDeps, service: Service) {
  const { number } = getTargetVersion(service);
  const ready = listInstances(service).filter((one) => isReady(one) && one.version === number);
  const working = new Set(ready.map(({ location }) => location?.agentId));
  const suspects = weighSuspects(deps, service, number);
  // Without a check, a version that crashes everywhere is briefly ready at each try.
  const isProven = ready.some(({ chart }) => chart.value === 'available');
  for (const agentId of isProven ? suspects.keys() : [])
    if (!working.has(agentId))
      yield `version ${number} has crashed on ${agentId}, but runs elsewhere, so that agent is avoided: check it`;
  const isComplete = service.chart.value === 'healthy' && maySpread(service);
  if (!isComplete || ready.length < 2 || working.size > 1) return;
  const better = chooseSpreadAgent(deps, service, ready[0]!);
  if (better !== undefined && !working.has(better) && !suspects.has(better))
    yield `all instances run on ${[...working]}, although ${better} has room: "mesozoo service restart ${service.name}" spreads them`;
}

/** Other services have one instance, or agents that their volumes or their settings determine. */
function maySpread(service: Service): boolean {
  const { request, settings } = getTargetVersion(service);
  const { count, volatile } = service;
  const isBound = count === PER_AGENT || request.placement || settings.volumes?.length;
  return volatile.indexes.length > 1 && !isBound;
}

function isBatchWorkQueued({ tasks, store }: RolloutDeps): boolean {
  for (const taskId of tasks.listQueued()) if (!store.instancesByTask.has(taskId)) return true;
  return false;
}

/** Remembers the agents of a healthy service. */
export function recordKnownAgents({ store }: RolloutDeps, service: Service): void {
  if (service.chart.value !== 'healthy' || !maySpread(service)) return;
  const instances = listInstances(service).filter((one) => !isRetired(one));
  if (!instances.every(isReady) || instances.length < service.volatile.indexes.length) return;
  const agents = new Set(instances.flatMap(({ location }) => location?.agentId ?? []));
  const known = [...agents].sort().slice(0, KNOWN_AGENTS_MAX);
  if (known.length === 0 || `${known}` === `${service.knownAgents}`) return;
  service.knownAgents = known;
  store.saveService(service);
}
