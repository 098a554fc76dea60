/**
 * Keeps the resources of a service's instances between their tasks, and lets an instance stop for
 * its successor only when the successor has room (docs/design/services.md#places).
 *
 * A *place* is the master's reservation for one index of a service. When the index's task ends, the
 * place keeps its resources, so that queued batch tasks cannot take them. Each pass of the
 * reconciler declares the places that the service wants: with a *demand*, a place asks for that
 * much room; with `undefined`, it only keeps what it has. A *successor* is the next instance of the
 * same index. An *obstacle* says what is in a demand's way, such as other instances or batch work.
 */

import type { Obstacle, PlaceDemand } from '#actors/client/system/service-host.ts';
import { resolveAuto } from '#protocol/services/auto-values.ts';
import { collectDependencies } from '#protocol/services/dependency-order.ts';
import { withImageVolumes } from '#protocol/services/spec/image-volumes.ts';
import { listVolumes } from '#protocol/services/spec/volumes.ts';
import { mayBeRolledBack } from '../instances/health.ts';
import {
  getDeployment,
  getPlaceId,
  getTargetVersion,
  getVersion,
  hasCompleted,
  hasEnded,
  type Instance,
  isPreparing,
  isRetired,
  listInstances,
  type Service,
  type Version,
} from '../model/records.ts';
import { getDependencies } from '../needs/dependencies.ts';
import { isLasting, isReplacing } from '../placement/blockage.ts';
import { type DemandOptions, type IndexTask, toPlaceDemand } from '../placement/demands.ts';
import { isImageProvided } from '../placement/images.ts';
import { isBound, toNextTask } from '../placement/rules.ts';
import { findAgent, RoomSearch } from '../placement/spreading.ts';
import { weighSuspects } from '../placement/suspects.ts';
import {
  awaitSuccessor,
  explainLackOfRoom,
  findWait,
  hasVersionWait,
  VERSION_CONDITIONS,
} from '../placement/waits.ts';
import type { Deps } from '../store/deps.ts';
import {
  type PlannedInstance,
  planStep,
  type RetirementRules,
  type RolloutGoal,
  type RolloutStep,
} from './planner.ts';
import { findCommandObstacle } from './preparation.ts';

type Planned = PlannedInstance & { readonly instance: Instance };

const NEEDS_ROOM = 'a new instance lacks the resources, quota or agent that other instances have';
const STOPS_FIRST = `${NEEDS_ROOM}, so the old instances stop first, one at a time: make room for one more to avoid that`;
const STOPS_FIRST_FOR_BATCH =
  'batch work has left no room for a new instance in half of update.deadlineSeconds, so the old instances stop first, one at a time: set update.maxUnavailable to 0 to keep waiting';
const MAY_NOT_STOP_FIRST = `${NEEDS_ROOM}, and none may stop first: set update.maxUnavailable to 1, or make room`;

/** Collects what one pass of the reconciler needs, and declares it at the end of the pass. */
export class PlacePlan {
  private readonly deps: Deps;
  private readonly service: Service;
  private readonly demands = new Map<string, PlaceDemand | undefined>();

  /** The indexes that had a task on an agent when the pass began. */
  private readonly located: ReadonlySet<number>;
  private readonly search: RoomSearch;
  /** An instance has its turn to be replaced, and waits only for batch work or a dependency. */
  private awaitsSuccessor = false;
  /** An instance has lost its turn, because other instances leave its successor no room. */
  private hasSkipped = false;

  constructor(deps: Deps, service: Service) {
    this.located = new Set(
      listInstances(service).flatMap((one) => (one.location ? one.index : [])),
    );
    this.deps = deps;
    this.service = service;
    service.volatile.imageFailure = undefined;
    this.search = new RoomSearch(deps, service);
    for (const { chart, volatile } of service.volatile.instances)
      if (chart.value !== 'pending') volatile.wait = undefined;
  }

  /** Like the planner's `planStep`, but it retires no instance whose successor lacks room. */
  planStep(goal: RolloutGoal, version: Version, planned: Planned[]): RolloutStep<Planned> {
    const placed = planned.filter(
      (one) => one.intent === 'keep' && (this.hasAgent(one.instance) || hasCompleted(one.instance)),
    );
    const wanted = new Set(goal.indexes).difference(new Set(placed.map(({ index }) => index)));
    const isServingOutdated = ({ intent, health }: Planned) =>
      intent === 'replace' && (health === 'ready' || health === 'available');
    const needsSuccessor = (one: Planned) => isServingOutdated(one) && wanted.has(one.index);
    const rules: RetirementRules<Planned> = {
      isSkipped: (one) => needsSuccessor(one) && this.skip(one.instance, version),
      mayRetire: (one) => {
        const successor = placed.find(({ index }) => index === one.index);
        // The successor has an agent, but is not ready. Its image may still have to be pulled,
        // which can take long or fail, so the old instance serves until that agent has the image.
        if (isServingOutdated(one) && successor?.health === 'down') {
          const agentId = findAgent(this.deps, this.service, successor.instance)!;
          return isImageProvided(this.deps, this.service, version, agentId, one.instance);
        }
        if (!needsSuccessor(one)) return true;
        this.awaitsSuccessor = true;
        return this.requestSuccessor(one.instance, version);
      },
    };
    for (const { instance, index, intent } of planned)
      if (intent === 'retired' && wanted.has(index)) this.requestSuccessor(instance, version);
    if (planned.every(({ intent }) => intent === 'keep'))
      this.service.volatile.roomWarning = undefined;
    // An instance on an agent whose drain has passed its deadline stops even without a successor.
    const isEvicted = (one: Planned) => this.getAgentState(one.instance) === 'pastDrainDeadline';
    const step = planStep(goal, planned, {
      isSkipped: (one) => !isEvicted(one) && rules.isSkipped(one),
      mayRetire: (one) => isEvicted(one) || rules.mayRetire(one),
    });
    if (step.retire.length + step.start.length > 0) return step;
    // The planner has no step left. On a full cluster, a new instance may be waiting for the room
    // of an old one, which waits for the new one to be available. We then stop the old one first.
    const isOverdue = this.hasWaitedForBatchWork(version);
    if (!this.needsRoomOfOld(planned, version, isOverdue)) return step;
    const warning = isOverdue ? STOPS_FIRST_FOR_BATCH : STOPS_FIRST;
    return { ...step, retire: this.stopFirst(goal, planned, rules, warning) };
  }

  /** Returns the old instances that stop so that a new one can have what they have. */
  private stopFirst(
    goal: RolloutGoal,
    planned: Planned[],
    rules: RetirementRules<Planned>,
    warning: string,
  ) {
    const { volatile } = this.service;
    const { mayStopFirst } = resolveAuto(getTargetVersion(this.service));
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
    const { retire } = planStep({ ...goal, maxUnavailable }, stoppable, rules);
    if (retire.length > 0) volatile.roomWarning = warning;
    else if (maxUnavailable === 0) volatile.roomWarning = MAY_NOT_STOP_FIRST;
    return retire;
  }

  /**
   * Whether the update has made no progress for half of its deadline. Batch tasks may hold the room
   * for hours, and the update would fail. So old instances then stop first, which has the other
   * half of the deadline to work. The choice holds for the rest of the update.
   */
  private hasWaitedForBatchWork(version: Version): boolean {
    const { update, mayStopFirst } = resolveAuto(version);
    const { volatile } = this.service;
    const { value } = getDeployment(this.service).chart;
    if (!mayStopFirst || (value !== 'rolling' && value !== 'rollingBack')) return false;
    if (volatile.roomWarning === STOPS_FIRST_FOR_BATCH) return true;
    const nowMs = this.deps.ports.clock.monotonicMs();
    // `progress` is unset when the deadline has just been restarted.
    const waitedMs = nowMs - (volatile.progress?.atMs ?? nowMs);
    return waitedMs >= (update.deadlineSeconds * 1000) / 2;
  }

  /** Gives a pending instance's place room, if there is any. Returns whether to submit its task now. */
  takeRoom(instance: Instance): boolean {
    return this.search.takeRoom(instance, this.demands.has(getPlaceId(this.service, instance)));
  }

  /** Call last in the pass. Places that are not declared are released. */
  declare(): void {
    const { service, demands } = this;
    const { yieldedIndexes = [] } = service.volatile;
    const wanted = new Set(service.volatile.indexes).difference(new Set(yieldedIndexes));
    const instances = listInstances(service).filter(({ index }) => wanted.has(index));
    const hasQueued = instances.some((one) => one.chart.isActive && !this.hasAgent(one));
    const yieldsToDependency = instances.some(hasVersionWait) && this.isDependencyBlocked();
    service.volatile.yieldsToDependency = yieldsToDependency;
    const { blockedSinceMs = this.deps.ports.clock.monotonicMs() } = service.volatile;
    service.volatile.blockedSinceMs = this.isBlocked() ? blockedSinceMs : undefined;
    for (const instance of instances) {
      const id = getPlaceId(service, instance);
      if (
        demands.get(id) !== undefined ||
        isRetired(instance) ||
        (hasEnded(instance) && !mayBeRolledBack(service, instance))
      )
        continue;
      if (yieldsToDependency && hasVersionWait(instance)) continue;
      if (this.needsRoom(instance)) {
        const task = toNextTask(service, instance);
        const demand = this.request(id, task, {
          avoided: this.listAvoided(instance),
          perAgentMax: this.search.getPerAgentMax(instance),
        });
        const explain = () => explainLackOfRoom(this.deps, task, id, demand);
        if (instance.chart.value === 'pending')
          instance.volatile.wait ??= { kind: 'room', explain };
      } else if (!this.hasAgent(instance) || (!hasQueued && mayBeRolledBack(service, instance)))
        demands.set(id, undefined);
    }
    // The planner adds the successor of a retired or stopped instance in a later pass.
    const staying = new Set(instances.flatMap((one) => (isRetired(one) ? [] : one.index)));
    for (const index of wanted.difference(staying)) {
      const id = getPlaceId(service, { index });
      if (!demands.has(id)) demands.set(id, undefined);
    }
    this.deps.serviceHost.places.declare(service.name, demands);
    this.storeKept();
  }

  /**
   * Stores what each place keeps in the record of its newest instance. That record also says that
   * the task has ended, so a new leader cannot see the one without the other, and give the room
   * away.
   */
  private storeKept(): void {
    const { deps, service } = this;
    const seen = new Set<string>();
    for (const instance of listInstances(service).reverse()) {
      const id = getPlaceId(service, instance);
      const kept = seen.has(id) ? undefined : deps.serviceHost.places.listKept(id);
      seen.add(id);
      if (JSON.stringify(kept) === JSON.stringify(instance.kept)) continue;
      instance.kept = kept;
      deps.store.saveInstance(instance);
    }
  }

  /**
   * Whether a new instance waits for the resources, the quota or the agents of instances, and nothing
   * that the service is doing will release them. With `isOverdue`, those of batch work count too.
   */
  private needsRoomOfOld(
    planned: readonly Planned[],
    version: Version,
    isOverdue: boolean,
  ): boolean {
    const reachable = planned.filter(({ health }) => health !== 'unreachable');
    if (!reachable.some(({ intent }) => intent === 'replace' || intent === 'move')) return false;
    if (reachable.some(({ intent }) => intent === 'retired')) return false;
    const missing = reachable
      .filter(({ intent, health }) => intent === 'keep' && health !== 'available')
      .map(({ instance }) => instance);
    if (missing.length === 0 || missing.some((one) => this.hasAgent(one))) return false;
    return this.listObstacles(missing, version).every(
      (obstacle) => obstacle === 'instances' || (obstacle === 'batchWork' && isOverdue),
    );
  }

  /** Whether the deployment has no step left that it could take once all batch work has ended. */
  private isBlocked(): boolean {
    const { deps, service } = this;
    const instances = listInstances(service);
    if (!isReplacing(deps, service) || instances.some(isRetired)) return false;
    if (isPreparing(service)) return isLasting(findCommandObstacle(deps, service));
    const target = getTargetVersion(service);
    const missing = instances.filter(
      (one) => one.version === target.number && one.chart.value !== 'available' && !hasEnded(one),
    );
    if (this.awaitsSuccessor || (missing.length === 0 && !this.hasSkipped)) return false;
    return (
      !missing.some((one) => this.hasAgent(one) || hasVersionWait(one)) &&
      this.listObstacles(missing, target).every(isLasting)
    );
  }

  /** Yields the obstacles of instances without an agent, once for those that need the same. */
  private *listObstacles(
    instances: readonly Instance[],
    version: Version,
    service = this.service,
  ): Generator<Obstacle> {
    const { deps } = this;
    const { places } = deps.serviceHost;
    const seen = new Set<string>();
    for (const instance of instances) {
      const id = getPlaceId(service, instance);
      const task = toNextTask(service, { index: instance.index, version: version.number });
      const demand = toPlaceDemand(deps, task);
      const key = places.getKept(id) ? id : demand.key;
      if (!seen.has(key)) yield places.findObstacle(id, demand);
      seen.add(key);
    }
  }

  /** Whether the place must ask for room, because no queued task does. */
  private needsRoom(instance: Instance): boolean {
    const { serviceHost } = this.deps;
    const { service } = this;
    const { chart, index, version, volatile } = instance;
    // A new leader first returns to each place what it had, and only then places any task.
    if (chart.isActive) return !serviceHost.isSettled() && !this.hasAgent(instance);
    if (hasEnded(instance)) return false;
    if (volatile.wait === undefined || hasVersionWait(instance)) return true;
    // The instance waits for something other than room. It still asks for room meanwhile, unless
    // one of its volumes is lost.
    const isLost = listVolumes(withImageVolumes(getVersion(service, version)), index)?.some(
      ({ name }) => serviceHost.volumes.explainLoss(name, service.owner),
    );
    return !isLost;
  }

  /** Instances that wait for a dependency must not keep the room without which it cannot start. */
  private isDependencyBlocked(): boolean {
    const { store } = this.deps;
    const names = collectDependencies(this.service.name, (name) => getDependencies(store, name));
    // The room that has been left must stay free while the dependency waits for batch work too.
    const isBlocking = (obstacle: Obstacle | undefined) =>
      obstacle === 'instances' ||
      (obstacle === 'batchWork' && this.service.volatile.yieldsToDependency === true);
    return [...names].some((name) => {
      const dependency = store.services.get(name);
      if (dependency && isBlocking(findCommandObstacle(this.deps, dependency))) return true;
      // A dependency may not have been applied yet, or may have been removed.
      if (dependency === undefined) return false;
      // Its instances that have an agent may not get ready without the others.
      const missing = listInstances(dependency).filter(
        (one) => !this.hasAgent(one) && !hasEnded(one),
      );
      const version = missing[0] && getVersion(dependency, missing[0].version);
      return (
        version !== undefined && this.listObstacles(missing, version, dependency).some(isBlocking)
      );
    });
  }

  /**
   * On a full cluster, no other agent has room when the retry is due. So a place on an agent where
   * the version keeps crashing asks for room elsewhere, and keeps what it has until it gets that.
   */
  private listAvoided(instance: Instance): string[] {
    const { deps, service } = this;
    const kept = deps.serviceHost.places.getKept(getPlaceId(service, instance));
    if (kept === undefined || isBound(service, getVersion(service, instance.version))) return [];
    const suspects = weighSuspects(deps, service, instance.version);
    return suspects.has(kept.agentId) ? [...suspects.keys()] : [];
  }

  /** Returns true if the successor would lack room even without its predecessor and batch work. */
  private skip(predecessor: Instance, version: Version): boolean {
    const { deps, service } = this;
    const { places } = deps.serviceHost;
    const successor = { index: predecessor.index, version: version.number };
    const id = getPlaceId(service, successor);
    const demand = toPlaceDemand(deps, toNextTask(service, successor), { predecessor });
    if (places.findSecuredAgent(id, demand) || !isLasting(places.findObstacle(id, demand)))
      return false;
    // The first one asks for room anyway, so that batch work does not take what another service frees.
    if (!this.hasSkipped) this.requestSuccessor(predecessor, version);
    this.hasSkipped = true;
    return true;
  }

  /** Returns whether the successor has room, and may start. */
  private requestSuccessor(predecessor: Instance, version: Version): boolean {
    const { deps, service } = this;
    const successor = { index: predecessor.index, version: version.number };
    const id = getPlaceId(service, successor);
    const task = toNextTask(service, successor);
    const demand = this.request(id, task, { predecessor });
    if (isRetired(predecessor)) return true;
    const wait = findWait(deps, task, VERSION_CONDITIONS);
    const agentId = deps.serviceHost.places.findSecuredAgent(id, demand);
    if (wait !== undefined) awaitSuccessor(predecessor, 'can start', wait.explain);
    else if (agentId) return isImageProvided(deps, service, version, agentId, predecessor);
    else awaitSuccessor(predecessor, 'has room', () => explainLackOfRoom(deps, task, id, demand));
    return false;
  }

  private request(id: string, task: IndexTask, options: DemandOptions) {
    const demand = toPlaceDemand(this.deps, task, options);
    // A successor that starts beside its predecessor has no agent to return to.
    const isAlone = !this.located.has(task.index);
    const lastAgentId = isAlone
      ? this.service.volatile.lastEnds.get(task.index)?.agentId
      : undefined;
    this.demands.set(id, { ...demand, lastAgentId });
    return demand;
  }

  private hasAgent({ chart, taskId }: Instance): boolean {
    const task = chart.outerState === 'waiting' ? undefined : this.deps.tasks.get(taskId!);
    return task?.attempt !== undefined && task.state !== 'TASK_QUEUED';
  }

  private getAgentState({ location }: Instance) {
    return location && this.deps.serviceHost.getAgent(location.agentId)?.state;
  }
}
