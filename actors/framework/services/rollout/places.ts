/**
 * Keeps the resources of a service's instances between their tasks, and lets an instance stop for
 * its successor only when the successor has room (decision 90).
 */

import { collectDependencies } from '../../../../protocol/services/dependency-order.ts';
import { listVolumes } from '../../../../protocol/services/service-spec.ts';
import type { PlaceDemand } from '../../../client/system/service-host.ts';
import { type ApplicationDeps, getDependencies } from '../application/dependencies.ts';
import { listLinkConstraints } from '../application/links.ts';
import type { ServiceDeps } from '../model/contract.ts';
import {
  type Definition,
  getDeployment,
  getPlaceId,
  getVersion,
  type Instance,
  isRetired,
  listInstances,
  type Service,
  type Version,
} from '../model/records.ts';
import { listInstanceVolumes } from '../volumes/claims.ts';
import { listAgentsWithDisk } from '../volumes/provisioning.ts';
import { type PlannedInstance, planStep, type RolloutGoal, type RolloutStep } from './planner.ts';

type Planned = PlannedInstance & { readonly instance: Instance };

/** The limit of a constraint's `in`. */
const AGENTS_NAMED_MAX = 256;
const LACKS_DISK = 'it lacks the disk for the new volumes';
const NEEDS_ROOM = 'a new instance lacks the resources, quota or agent that other instances have';
const STOPS_FIRST = `${NEEDS_ROOM}, so the old instances stop first, one at a time: make room for one more to avoid that`;
const MAY_NOT_STOP_FIRST = `${NEEDS_ROOM}, and none may stop first: set update.maxUnavailable to 1, or make room`;

/** The next task of one index. */
export interface NextTask {
  readonly owner: string;
  readonly definition: Definition & { readonly taskHash: string };
  readonly index: number;
  /** With `count: per-agent`. */
  readonly agentId: string | undefined;
  /** The instance that stops first. */
  readonly predecessor?: Instance | undefined;
}

/** Collects what one pass of the reconciler needs, and declares it at the end of the pass. */
export class PlacePlan {
  private readonly deps: ApplicationDeps;
  private readonly service: Service;
  private readonly demands = new Map<string, PlaceDemand | undefined>();

  /** The indexes that had a task on an agent when the pass began. */
  private readonly located: ReadonlySet<number>;

  constructor(deps: ApplicationDeps, service: Service) {
    this.located = new Set(
      listInstances(service).flatMap((one) => (one.location ? one.index : [])),
    );
    this.deps = deps;
    this.service = service;
    for (const { volatile } of service.volatile.instances) volatile.explainWait = undefined;
  }

  /** Like the planner's `planStep`, but it retires no instance whose successor lacks room. */
  planStep(goal: RolloutGoal, version: Version, planned: Planned[]): RolloutStep<Planned> {
    const placed = planned.filter((one) => one.intent === 'keep' && this.hasAgent(one.instance));
    const wanted = new Set(goal.indexes).difference(new Set(placed.map(({ index }) => index)));
    const hasSuccessor = ({ instance, index, intent, health }: Planned) => {
      const isServing = health === 'ready' || health === 'available';
      if (intent !== 'replace' || !isServing || !wanted.has(index)) return true;
      return (
        this.requestSuccessor(instance, version) ||
        this.deps.injectedBugs.has('successor-needs-no-room')
      );
    };
    for (const { instance, index, intent } of planned)
      if (intent === 'retired' && wanted.has(index)) this.requestSuccessor(instance, version);
    if (planned.every(({ intent }) => intent === 'keep'))
      this.service.volatile.roomWarning = undefined;
    const step = planStep(
      goal,
      planned,
      (one) => this.getAgentState(one.instance) === 'pastDrainDeadline' || hasSuccessor(one),
    );
    const isStuck =
      step.retire.length + step.start.length === 0 && this.needsRoomOfOld(planned, version);
    return isStuck ? { ...step, retire: this.stopFirst(goal, planned, hasSuccessor) } : step;
  }

  /** Returns the old instances that stop so that a new one can have what they have. */
  private stopFirst(
    goal: RolloutGoal,
    planned: Planned[],
    hasSuccessor: (one: Planned) => boolean,
  ) {
    const { volatile, mayStopFirst } = this.service;
    // An index that has no instance yet is no reason to keep the old ones, whose room it needs.
    const served = new Set(
      planned.filter(({ instance }) => instance.location).map(({ index }) => index),
    );
    const unserved = goal.indexes.filter((index) => !served.has(index)).length;
    const maxUnavailable = mayStopFirst ? unserved + 1 : goal.maxUnavailable;
    const stoppable = planned.map(
      (one): Planned =>
        one.intent === 'move' && one.health !== 'unreachable' ? { ...one, intent: 'replace' } : one,
    );
    const { retire } = planStep({ ...goal, maxUnavailable }, stoppable, hasSuccessor);
    if (retire.length > 0) volatile.roomWarning = STOPS_FIRST;
    else if (maxUnavailable === 0) volatile.roomWarning = MAY_NOT_STOP_FIRST;
    return retire;
  }

  /** Call last in the pass. Places that are not declared are released. */
  declare(): void {
    const { service, demands } = this;
    const wanted = new Set(service.volatile.indexes);
    const instances = listInstances(service).filter(({ index }) => wanted.has(index));
    const hasQueued = instances.some((one) => one.chart.isActive && !this.hasAgent(one));
    const yieldsToDependency =
      instances.some(({ volatile }) => volatile.waitingFor) && this.isDependencyBlocked();
    for (const instance of instances) {
      const id = getPlaceId(service, instance);
      if (demands.get(id) !== undefined || isRetired(instance)) continue;
      const version = getVersion(service, instance.version);
      if (instance.volatile.waitingFor !== undefined && yieldsToDependency) continue;
      if (this.deps.injectedBugs.has('instance-loses-place') && instance.chart.value === 'backoff')
        continue;
      if (this.needsRoom(instance)) {
        const demand = this.request(id, instance.index, version);
        const isExplained =
          (instance.volatile.waitingFor ?? instance.volatile.obstacle) !== undefined;
        if (instance.chart.value === 'pending' && !isExplained)
          this.explainLater(instance, demand, '');
      } else if (!this.hasAgent(instance) || (!hasQueued && this.mayBeRolledBack(instance)))
        demands.set(id, undefined);
    }
    // The planner adds the successor of a stopped instance in the next pass.
    for (const index of wanted.difference(new Set(instances.map((one) => one.index))))
      demands.set(getPlaceId(service, { index }), undefined);
    this.deps.serviceHost.places.declare(service.name, demands);
  }

  /**
   * Whether a new instance waits for the resources, the quota or the agents of instances, and nothing
   * that the service is doing will release them.
   */
  private needsRoomOfOld(planned: readonly Planned[], version: Version): boolean {
    const reachable = planned.filter(({ health }) => health !== 'unreachable');
    if (!reachable.some(({ intent }) => intent === 'replace' || intent === 'move')) return false;
    if (reachable.some(({ intent }) => intent === 'retired')) return false;
    const missing = reachable
      .filter(({ intent, health }) => intent === 'keep' && health !== 'available')
      .map(({ instance }) => instance);
    if (missing.length === 0 || missing.some((one) => this.hasAgent(one))) return false;
    const { places } = this.deps.serviceHost;
    return missing.every((instance, at) => {
      const id = getPlaceId(this.service, instance);
      // The others need the same as the first, unless their places keep something.
      if (at > 0 && places.getKept(id) === undefined) return true;
      return (
        places.findObstacle(id, toIndexDemand(this.deps, this.service, instance.index, version)) ===
        'instances'
      );
    });
  }

  /** Whether the place must ask for room, because no queued task does. */
  private needsRoom(instance: Instance): boolean {
    const { serviceHost } = this.deps;
    const { service } = this;
    const { chart, index, version, volatile } = instance;
    // A new leader first returns to each place what it had, and only then places any task.
    if (chart.isActive) return !serviceHost.isSettled() && !this.hasAgent(instance);
    if (volatile.obstacle === undefined) return true;
    const isLost = listVolumes(getVersion(service, version).settings, index)?.some(({ name }) =>
      serviceHost.volumes.explainLoss(name, service.owner),
    );
    return !isLost && service.volatile.heldBack === undefined;
  }

  /** Instances that wait for a dependency must not keep the room without which it cannot start. */
  private isDependencyBlocked(): boolean {
    const { store, serviceHost } = this.deps;
    const names = collectDependencies(this.service.name, (name) => getDependencies(store, name));
    return [...names].some((name) => {
      const dependency = store.services.get(name);
      const instances = dependency ? listInstances(dependency) : [];
      const [first] = instances;
      if (first === undefined || instances.some((one) => this.hasAgent(one))) return false;
      const demand = toIndexDemand(
        this.deps,
        dependency!,
        first.index,
        getVersion(dependency!, first.version),
      );
      return (
        serviceHost.places.findObstacle(getPlaceId(dependency!, first), demand) === 'instances'
      );
    });
  }

  /** Returns whether the successor has room. */
  private requestSuccessor(predecessor: Instance, version: Version): boolean {
    const { index } = predecessor;
    const id = getPlaceId(this.service, { index, version: version.number });
    const demand = this.request(id, index, version, predecessor);
    if (this.deps.serviceHost.places.isSecured(id, demand)) return true;
    if (!isRetired(predecessor))
      this.explainLater(predecessor, demand, 'it serves until its successor has room: ', id);
    return false;
  }

  private request(id: string, index: number, version: Version, predecessor?: Instance) {
    const demand = toIndexDemand(this.deps, this.service, index, version, predecessor);
    // A successor that starts beside its predecessor has no agent to return to.
    const isAlone = !this.located.has(index);
    const lastAgentId = isAlone ? this.service.volatile.lastEnds.get(index)?.agentId : undefined;
    this.demands.set(id, { ...demand, lastAgentId });
    return demand;
  }

  /** An explanation examines every agent, so it is made only when somebody asks. */
  private explainLater(
    instance: Instance,
    demand: PlaceDemand,
    prefix: string,
    id = getPlaceId(this.service, instance),
  ): void {
    instance.volatile.explainWait = () => {
      const { obstacle, summary } = this.deps.serviceHost.places.assess(id, demand);
      return obstacle === 'none' ? undefined : `${prefix}${summary}`;
    };
  }

  /** A new version that needs less leaves resources that a rollback would need again. */
  private mayBeRolledBack({ chart, version }: Instance): boolean {
    const deployment = getDeployment(this.service);
    return (
      deployment.chart.isActive &&
      deployment.version === version &&
      chart.value !== 'available' &&
      getVersion(this.service, version).settings.update.maxSurge === 0
    );
  }

  private hasAgent({ chart, taskId }: Instance): boolean {
    const task = chart.outerState === 'waiting' ? undefined : this.deps.tasks.get(taskId!);
    return task?.attempt !== undefined && task.state !== 'TASK_QUEUED';
  }

  private getAgentState({ location }: Instance) {
    return location && this.deps.serviceHost.getAgent(location.agentId)?.state;
  }
}

function toIndexDemand(
  deps: ServiceDeps,
  { owner, agentIndexes }: Service,
  index: number,
  definition: Version,
  predecessor?: Instance,
): PlaceDemand {
  const agentId = agentIndexes.find((entry) => entry[1] === index)?.[0];
  return toPlaceDemand(deps, { owner, definition, index, agentId, predecessor });
}

export function toPlaceDemand(
  deps: ServiceDeps,
  { owner, definition, index, agentId, predecessor }: NextTask,
): PlaceDemand {
  const { tasks } = deps;
  const { request, settings, taskHash } = definition;
  const volumes = listVolumes(settings, index);
  const own = listInstanceVolumes(deps, definition, owner, index);
  const volumeAgents = own.map(({ existing }) => existing?.agentId);
  const withDisk = listAgentsWithDisk(deps, definition, own)?.slice(0, AGENTS_NAMED_MAX);
  const because = 'this instance belongs to another agent';
  const constraints = request.constraints.concat(
    listLinkConstraints(definition),
    agentId === undefined ? [] : { attribute: 'agentId', equals: agentId, because },
    withDisk ? { attribute: 'agentId', in: withDisk, because: LACKS_DISK } : [],
  );
  return {
    key: `${taskHash} ${agentId} ${volumeAgents} ${withDisk}`,
    getRequest: () => tasks.toResourceRequest({ ...request, volumes, constraints }, owner),
    predecessor: predecessor?.taskId && tasks.get(predecessor.taskId)?.attempt?.attemptId,
  };
}
