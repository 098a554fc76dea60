/**
 * Why a task does not start yet. A pass of the reconciler records one `Wait` for an instance or a
 * deployment, and both its status and its alert read that one.
 */

import type { PlaceDemand } from '#actors/client/system/service-host.ts';
import { formatImageDenial } from '#protocol/auth/image-permission.ts';
import { formatVolumeName, UNLIMITED_SIZE } from '#protocol/cluster/volume-usage.ts';
import type { Blocker, EndCause } from '#protocol/services/service-views.ts';
import {
  getPlaceId,
  getVersion,
  hasFailed,
  type Instance,
  isReady,
  isRetired,
  listInstances,
  MESSAGE_MAX,
  type Service,
  type StartCondition,
  type Wait,
} from '../model/records.ts';
import { areDependenciesPublished, explainUnmet, listUnmet } from '../needs/dependencies.ts';
import { explainMissingImage, getImageHolders } from '../needs/image.ts';
import { explainBrokenLink } from '../needs/links.ts';
import { findBoundAgent } from '../needs/networks.ts';
import { explainMove, findMovingVolume, listNetworkVolumes } from '../needs/volume-moves.ts';
import {
  explainDrainedVolume,
  explainForeignVolume,
  findVolumeAgent,
  type InstanceVolume,
  listInstanceVolumes,
} from '../needs/volumes.ts';
import type { Deps } from '../store/deps.ts';
import { explainMissingBinding, explainStay, findReturnAgent } from './application-agent.ts';
import { collectAllowedIds, listAllowedAgents, type NextTask, toNextTask } from './rules.ts';
import { explainNoCommonAgent } from './shared-volumes.ts';
import { explainUnconfirmed } from './singleton.ts';
import { haveAgentsRegistered } from './spreading.ts';

type Finder = (deps: Deps, task: NextTask) => Omit<Wait, 'kind'> | undefined;

/** The first answer wins. */
const finders: Readonly<Record<StartCondition, Finder>> = {
  network: findNetworkWait,
  service: findDependencyWait,
  link: findLinkWait,
  singleton: findSingletonWait,
  volume: findVolumeWait,
  image: findImageWait,
};
const ALL_CONDITIONS = Object.keys(finders) as StartCondition[];
/** These are the same for all tasks of a version. While one is unmet, no old instance stops for it. */
export const VERSION_CONDITIONS: readonly StartCondition[] = ['network', 'service', 'link'];
const TASK_CONDITIONS = ALL_CONDITIONS.filter((one) => !VERSION_CONDITIONS.includes(one));

const AGENT_CAUSES: readonly EndCause[] = ['agentLost', 'kill', 'drain', 'launch'];

/** Returns why the task must not be submitted now. Without a wait, it needs only room. */
export function findWait(
  deps: Deps,
  task: NextTask,
  conditions: readonly StartCondition[] = ALL_CONDITIONS,
): Wait | undefined {
  for (const kind of conditions) {
    const found = finders[kind](deps, task);
    if (found !== undefined) return { kind, ...found };
  }
  return undefined;
}

function findNetworkWait(deps: Deps, { definition, owner }: NextTask) {
  const { application, networks } = definition.settings;
  if (networks === undefined) return undefined;
  const subject = `the application ${application} has private networks`;
  const volumes = listNetworkVolumes(deps, definition);
  const moveWait = findMoveWait(volumes, owner);
  if (moveWait !== undefined) return moveWait;
  const agentId = findBoundAgent(deps.store, definition);
  if (agentId === undefined || deps.serviceHost.isAgentGone(agentId))
    return {
      explain: () =>
        `${subject} and needs one agent, but ${explainMissingBinding(deps, definition)}`,
    };
  // The volumes have moved, and the application follows once none of its tasks runs. An instance that
  // started meanwhile would keep it from that.
  if (volumes.length > 0 && volumes.every(({ existing }) => existing!.agentId !== agentId))
    return {
      explain: () => `${subject} on ${agentId}; ${explainStay(deps, definition, agentId)}`,
    };
  const returnId = findReturnAgent(deps, definition);
  if (returnId !== undefined)
    return {
      explain: () => `${subject} on ${agentId}, where launches fail, so it returns to ${returnId}`,
    };
  const agent = deps.serviceHost.getAgent(agentId);
  if (agent !== undefined && !agent.isDrained && agent.state !== 'unhealthy') return undefined;
  let condition =
    'not connected (start it, or if it will not return, run "mesozoo agent gone" for it)';
  if (agent?.isDrained) condition = 'drained (undrain it, or stop and apply the application)';
  else if (agent) condition = 'unhealthy (see "mesozoo status")';
  return {
    blocker: { kind: 'agent', name: agentId } as const,
    explain: () =>
      `${subject} on ${agentId}, which is ${condition}; ${explainStay(deps, definition, agentId)}`,
  };
}

function findDependencyWait(deps: Deps, { definition }: NextTask) {
  const [unmet] = listUnmet(deps, definition);
  return unmet && waitFor('service', unmet.name, explainUnmet(unmet));
}

function findLinkWait({ store }: Deps, { definition }: NextTask) {
  const message = explainBrokenLink(store, definition);
  return message === undefined ? undefined : { explain: () => message };
}

function findSingletonWait({ store }: Deps, { definition: { settings }, index }: NextTask) {
  if (!settings.singleton || index === undefined) return undefined;
  const service = store.get(settings.name);
  const [lost] = service.unconfirmed ?? [];
  if (lost !== undefined) return waitFor('agent', lost.agentId, explainUnconfirmed(lost.agentId));
  const other = listInstances(service).find(({ chart }) => chart.outerState !== 'waiting');
  return other && { explain: () => `the singleton waits until its task ${other.taskId} has ended` };
}

function findVolumeWait(deps: Deps, task: NextTask) {
  const { serviceHost } = deps;
  const { owner } = task;
  const volumes = listTaskVolumes(deps, task);
  const moveWait = findMoveWait(volumes, owner);
  if (moveWait !== undefined) return moveWait;
  for (const { name, scope, application, existing } of volumes) {
    if (scope !== 'external' && existing && existing.application !== application)
      return { explain: () => explainForeignVolume(name, existing.application) };
    const loss = serviceHost.volumes.explainLoss(name, owner);
    if (loss !== undefined) return waitFor('volume', formatVolumeName({ name, owner }), loss);
    // The absence of an agent means nothing until it has had time to register.
    if (!existing || serviceHost.getAgent(existing.agentId) || !serviceHost.isSettled()) continue;
    const message = `the volume ${name} is on ${existing.agentId}, which is not connected: start that agent, or if it or its data will not return, run "mesozoo agent gone ${existing.agentId} --lose-volumes"`;
    return waitFor('agent', existing.agentId, message);
  }
  return undefined;
}

function findMoveWait(volumes: readonly InstanceVolume[], owner: string) {
  const moving = volumes.find(explainMove);
  return moving && waitFor('move', formatVolumeName({ ...moving, owner }), explainMove(moving)!);
}

function findImageWait(deps: Deps, task: NextTask) {
  const { definition, owner } = task;
  if (definition.request.image === undefined) return undefined;
  if (!deps.serviceHost.isImageAllowed(owner)) return { explain: () => formatImageDenial(owner) };
  const holders = getImageHolders(definition);
  // Only an image from no registry has holders: the agents that have it. Any agent can pull
  // another.
  if (holders === undefined) return undefined;
  const allowed = collectAllowedIds(deps, task, ['image']);
  if (allowed.size === 0 || holders.some((agentId) => allowed.has(agentId))) return undefined;
  return { explain: () => explainMissingImage(definition, 'all available agents that may run it') };
}

function waitFor(kind: Blocker['kind'], name: string, message: string): Omit<Wait, 'kind'> {
  return { blocker: { kind, name }, explain: () => message };
}

/** Returns the pending instances that need nothing but room, and records why the others wait. */
export function selectSubmittable(deps: Deps, service: Service): Instance[] {
  const submittable: Instance[] = [];
  // Otherwise all instances would start on the first agent that registers.
  const hasAgents = haveAgentsRegistered(deps, service);
  for (const [number, instances] of Map.groupBy(listInstances(service), (one) => one.version)) {
    const definition = getVersion(service, number);
    const shared = findWait(deps, { owner: service.owner, definition }, VERSION_CONDITIONS);
    const mayStart = !shared && hasAgents && areDependenciesPublished(deps, definition);
    for (const instance of instances) {
      // The task was queued while the version's conditions held, but they no longer do. After a
      // reboot, for example, it would start before its dependency. So we take it out of the queue.
      if (shared) withdrawIfQueued(deps, instance);
      if (instance.chart.value !== 'pending') continue;
      // The deployment gets its whole deadline once the wait is over.
      if (!shared && hasVersionWait(instance)) service.volatile.progress = undefined;
      const own = mayStart && findWait(deps, toNextTask(service, instance), TASK_CONDITIONS);
      instance.volatile.wait = own || shared;
      if (mayStart && !own) submittable.push(instance);
    }
  }
  const hasRoom = (one: Instance) => deps.serviceHost.places.getKept(getPlaceId(service, one));
  // The caller takes only the first few, and those without room may remain pending.
  return [...new Set([...submittable.filter(hasRoom), ...submittable])];
}

export function hasVersionWait({ volatile }: Instance): boolean {
  return VERSION_CONDITIONS.some((kind) => kind === volatile.wait?.kind);
}

/** Kills a task that has no agent yet. Its instance becomes pending, which counts as no restart. */
export function withdrawIfQueued({ tasks }: Deps, { chart, taskId, volatile }: Instance): void {
  if (!chart.isActive || tasks.get(taskId!)?.state !== 'TASK_QUEUED') return;
  volatile.withdrawnTaskId = taskId;
  tasks.kill(taskId!);
}

/**
 * Whether one of the task's volumes is missing, lost or on an absent agent. The caller then
 * withdraws the queued task, which would otherwise wait for the old agent for ever, or start on a
 * new, empty volume of that name.
 */
export function hasLostVolume(deps: Deps, task: NextTask): boolean {
  const isMissing = listTaskVolumes(deps, task).some(({ existing }) => existing === undefined);
  return isMissing || findVolumeWait(deps, task) !== undefined;
}

/** Records why an outdated instance is not retired yet. */
export function awaitSuccessor(
  { volatile }: Instance,
  until: 'can start' | 'has room',
  explainCause: Wait['explain'],
): void {
  const explain = () => {
    const cause = explainCause();
    return cause && `it serves until its successor ${until}: ${cause}`.slice(0, MESSAGE_MAX);
  };
  volatile.wait = { kind: 'successor', explain };
}

/** Returns why the task's place has no room for its demand, if it has none. Examines every agent. */
export function explainLackOfRoom(deps: Deps, task: NextTask, id: string, demand: PlaceDemand) {
  const { obstacle, summary } = deps.serviceHost.places.assess(id, demand);
  if (obstacle === 'none') return undefined;
  const { newVolumesMiB = 0 } = demand;
  const volumes = listTaskVolumes(deps, task);
  const agents = listAllowedAgents(deps, [task]);
  const cause =
    agents.length > 0 && agents.every(({ total }) => total.disk < newVolumesMiB)
      ? `no agent has ${newVolumesMiB} MiB of free disk for ${volumes.map(({ name }) => name).join(' and ')}: lower sizeMiB, remove another volume, or add an agent`
      : explainNoCommonAgent(deps, task);
  return (explainDrainedVolume(deps, volumes) ?? cause ?? summary).slice(0, MESSAGE_MAX);
}

/** Returns why an instance is not ready, if that is known. */
export function explainInstance({ tasks }: Deps, instance: Instance): string | undefined {
  const { chart, taskId, lastFailure, volatile } = instance;
  const wait = volatile.wait?.explain();
  if (wait !== undefined || isReady(instance) || isRetired(instance)) return wait;
  const task = chart.isActive ? tasks.get(taskId!) : undefined;
  const current =
    task?.state === 'TASK_QUEUED' ? tasks.explain(taskId!) : task?.attempt?.checkMessage;
  if (current !== undefined) return current.slice(0, MESSAGE_MAX);
  if (chart.context.crashes > 0 || hasFailed(instance)) return lastFailure?.message;
  // The agent says whether it is fetching the source or installing.
  if (task?.state === 'TASK_STARTING') return task.message;
  // As in Mesos, the agent sends no update while a check has only timed out or failed to connect.
  return task?.state === 'TASK_RUNNING' && task.attempt?.ready === false
    ? 'its readiness check gets no answer: nothing listens on its port yet, or the check times out'
    : undefined;
}

/** Returns the cause of the instance's wait, or else a volume or an agent that keeps it from being ready. */
export function findBlocker(deps: Deps, service: Service, instance: Instance): Blocker | undefined {
  const { serviceHost } = deps;
  const { location, volatile, index, version } = instance;
  const { kind = 'room', blocker } = volatile.wait ?? {};
  if (blocker !== undefined && blocker.kind !== 'agent') return blocker;
  const volumes = listTaskVolumes(deps, toNextTask(service, instance));
  const names = blocker ? [] : volumes.map(({ name }) => name);
  const unusable = (names.length > 0 ? serviceHost.volumes.list(names, service.owner) : []).find(
    ({ state, usedMiB = 0, sizeMiB }) =>
      state === 'lost' || (sizeMiB !== UNLIMITED_SIZE && usedMiB >= sizeMiB),
  );
  if (unusable !== undefined) return { kind: 'volume', name: formatVolumeName(unusable) };
  // The loss of one agent must not hide that the program crashes on the others.
  if (service.chart.value === 'crashLoop') return undefined;
  const moving = findMovingVolume(deps, service, instance);
  if (moving) return { kind: 'move', name: formatVolumeName({ ...moving, owner: service.owner }) };
  const agentIds = [location?.agentId ?? blocker?.name];
  if (location === undefined && (kind === 'room' || kind === 'image')) {
    agentIds.push(service.binding?.agentId, findVolumeAgent(volumes));
    const end = service.volatile.lastEnds.get(index);
    if (end?.version === version && AGENT_CAUSES.includes(end.cause)) agentIds.push(end.agentId);
  }
  const name = agentIds.find(
    (id) => id && serviceHost.getAgent(id)?.state !== 'open' && !serviceHost.isAgentGone(id),
  );
  return name === undefined ? undefined : { kind: 'agent', name };
}

/** Returns the agents that must return, or be marked as gone, before the service can continue. */
export function listAwaitedAgents(service: Service): string[] {
  const blockers = listInstances(service).flatMap(({ volatile }) => volatile.wait?.blocker ?? []);
  const binding = service.chart.isActive ? service.binding : undefined;
  return [
    ...blockers.flatMap(({ kind, name }) => (kind === 'agent' ? name : [])),
    ...[binding, ...(service.unconfirmed ?? [])].flatMap((one) => one?.agentId ?? []),
  ];
}

function listTaskVolumes(deps: Deps, { definition, owner, index }: NextTask): InstanceVolume[] {
  const volumes = listInstanceVolumes(deps, definition, owner, index ?? 0);
  return index === undefined ? volumes.filter(({ scope }) => scope !== 'instance') : volumes;
}
