/**
 * The owner of the bundled framework's launches. It launches a placement in the turn that made it,
 * reports each status with a call, and has the framework store a launch in its task's record.
 */

import type { Prerequisite } from '#protocol/agents/prerequisites.ts';
import { assert } from '#protocol/core/errors.ts';
import type { AgentId, AttemptId, RequestId, TaskId } from '#protocol/core/ids.ts';
import type { ResourcesRequest, TaskInfo } from '#protocol/frameworks/framework-api.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { resolveDefaults } from '#protocol/resources/defaults.ts';
import { getReservation } from '#protocol/resources/mesos-resources.ts';
import { fits } from '#protocol/resources/resources.ts';
import type { AttemptRelay } from '../../client/system/attempt-relay.ts';
import type { BundledFrameworkFactory } from '../../client/system/bundled-framework.ts';
import type {
  BackfillReservation,
  BatchTask,
  Explanation,
  LaunchHost,
  LaunchListener,
  LaunchObstacles,
  LaunchRecord,
  LendingFields,
  PlacementRequest,
  SuspectHosts,
  TaskPlacement,
} from '../../client/system/launch-host.ts';
import { DRY_RUN_ID } from '../frameworks/calls/call-handler.ts';
import { LAUNCH_BYTES_MAX, validateCommand } from '../frameworks/calls/launch.ts';
import { type Rejection, rejectAsInvalid, rejectAsLost } from '../frameworks/calls/rejections.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { joinSeries } from '../launches/series.ts';
import { buildStatus } from '../launches/status-sender.ts';
import type { Framework } from '../model/framework.ts';
import type { Launch, TransitionDetails } from '../model/launch.ts';
import { newLaunchChart } from '../model/launch-chart.ts';
import type { LaunchChange, LaunchOwner } from '../model/launch-owner.ts';
import { toMesosResources } from '../model/offer.ts';
import {
  type Allocation,
  attemptsPerAgentMax,
  type OpenAgent,
} from '../scheduling/ledger/ledger.ts';
import type { Loan } from '../scheduling/ledger/loans.ts';
import type { PlacedLoan } from '../scheduling/lending/lending-pass.ts';
import { countRanksIfEmpty } from '../scheduling/placement/absent-agents.ts';
import { Constraints } from '../scheduling/placement/constraints.ts';
import { type PendingRequest, type Placement, toKind } from '../scheduling/placement/request.ts';
import { toLaunchRecord } from './launch-record.ts';

type Placed = TaskPlacement & {
  readonly request: PendingRequest;
  readonly held: Allocation | Loan;
};

/** The launch's record has its reserved resources, and must fit into the task's state znode. */
const RESERVATION_BYTES_MAX = 128 * 1024;

export class BundledOwner implements LaunchOwner, LaunchHost {
  readonly relay: AttemptRelay;
  readonly obstacles: LaunchObstacles;
  readonly suspects: SuspectHosts;
  readonly framework: Framework;
  /** Set once the framework has been created, which needs this object. */
  listener!: LaunchListener;
  private readonly kernel: Kernel;
  /** The allocations and loans that the framework is given now, until a launch has taken them. */
  private readonly unused = new Set<Allocation | Loan>();

  constructor(kernel: Kernel, { id, info }: BundledFrameworkFactory) {
    this.kernel = kernel;
    this.relay = kernel.relay;
    this.obstacles = kernel.obstacles;
    this.suspects = kernel.suspects;
    this.framework = kernel.frameworks.addBundled(id, info, this);
    kernel.updates.onLateUpdate = (agentId, update) => this.listener.onLateUpdate(agentId, update);
  }

  request(requests: readonly PlacementRequest[], withdrawn: readonly TaskId[]): void {
    const { calls } = this.kernel;
    for (const id of withdrawn) calls.withdraw(this.framework, id as string as RequestId);
    for (const task of requests) calls.enqueue(this.framework, this.toPendingRequest(task));
  }

  amendRequest(task: PlacementRequest): void {
    this.kernel.allocator.amend(this.toPendingRequest(task));
  }

  listBackfillReservations(): readonly BackfillReservation[] {
    return this.kernel.allocator.reservations.all
      .filter(({ request }) => request.isBundled && request.instance === undefined)
      .map(({ request: { requestId, constraints }, plan }) => {
        const hostnames = [...plan.claims.keys()].flatMap((pool) => pool.lastKnown?.hostname ?? []);
        return { requestId, constraints, hostnames };
      });
  }

  private toPendingRequest(task: PlacementRequest): PendingRequest {
    const { calls, allocator, volumes } = this.kernel;
    const id = task.id as string as RequestId;
    let request = calls.createRequest(this.framework, id, task.requested, task);
    const placeId = allocator.instances.listener?.findPlaceId(id);
    const names = task.requested.volumes;
    const hold = names && volumes.findHold(names, request.user, placeId !== undefined);
    if (hold) request = { ...request, constraints: [hold, ...request.constraints] };
    const instance = placeId === undefined ? undefined : { placeId, isTask: true };
    return instance === undefined ? request : { ...request, instance, revocable: undefined };
  }

  onPlaced(placements: readonly Placement[]): boolean {
    this.listener.onPlaced(
      placements.map(({ request, allocation, prefetched }) =>
        this.toPlaced(request!, allocation, prefetched),
      ),
    );
    // The framework has launched nothing on these, for example because the task was killed after
    // its request was queued.
    for (const allocation of this.unused) this.kernel.ledger.release(allocation as Allocation);
    this.unused.clear();
    return false;
  }

  onLent({ request, loan }: PlacedLoan): void {
    this.listener.onPlaced([{ ...this.toPlaced(request, loan), isRevocable: true }]);
    if (this.unused.delete(loan)) this.kernel.ledger.endLoan(loan);
  }

  onPromoted({ attemptId }: Launch): void {
    this.listener.onPromoted(attemptId);
  }

  listRanks({ attemptId }: Launch): readonly Launch[] {
    return this.listener.listRanks(attemptId).flatMap((id) => this.find(id) ?? []);
  }

  hasGangEnded({ attemptId }: Launch): boolean | undefined {
    return this.listener.hasGangEnded(attemptId);
  }

  listPrerequisites({ attemptId }: Launch): readonly Prerequisite[] {
    return this.listener.listPrerequisites(attemptId);
  }

  awaitsOtherRanks({ attemptId }: Launch): boolean {
    return this.listener.awaitsOtherRanks(attemptId);
  }

  getAccount(owner: string): string | undefined {
    return this.kernel.users.getAccount(owner);
  }

  private toPlaced(
    request: PendingRequest,
    held: Allocation | Loan,
    prefetched: readonly PendingRequest[] = [],
  ): Placed {
    const getId = ({ requestId }: PendingRequest) => requestId as string as TaskId;
    const { agentId } = held.pool;
    const { hostname, machineName, attributes } = this.kernel.agents.get(agentId)!.info!;
    this.unused.add(held);
    return {
      taskId: getId(request),
      agentId,
      hostname,
      machineName,
      nodeName: attributes.nodeName,
      resources: held.resources,
      prefetched: prefetched.map(getId),
      request,
      held,
    };
  }

  launch(placement: TaskPlacement, info: TaskInfo): TaskStatus | undefined {
    const { clock, launchLifecycle } = this.kernel;
    const { request, held, agentId, resources, isRevocable } = placement as Placed;
    const first = info.series === undefined ? undefined : this.find(info.series as AttemptId);
    const launch: Launch = {
      framework: this.framework,
      attemptId: info.task_id.value as AttemptId,
      info: held.pool.reservation
        ? { ...info, resources: [...toMesosResources(held as Allocation)] }
        : info,
      agentId,
      resources,
      role: held.account.role.name,
      user: held.user,
      kind: first === undefined ? held.kind : toKind(held.user, info.name),
      priority: request.priority,
      stagedAtMs: clock.wallMs(),
      chart: newLaunchChart(),
      updateNumber: 0,
      statusCount: 0,
      pending: [],
      isCommitted: false,
      allocations: first === undefined && !isRevocable ? [held as Allocation] : [],
      ...(isRevocable && { revocable: 'lent', requestOrder: request.order, loan: held }),
    };
    const rejection = this.validate(launch, first);
    if (rejection !== undefined) {
      const { state, ...cause } = rejection;
      const status = buildStatus(launch, state, { ...cause, atMs: launch.stagedAtMs });
      this.framework.activity.recordTerminalStatus(status, this.framework);
      return status;
    }
    if (first !== undefined) joinSeries(launch, first);
    else assert(this.unused.delete(held), `attempt ${launch.attemptId} has no placement`);
    launchLifecycle.start(launch);
    return undefined;
  }

  onStatus(launch: Launch, details: TransitionDetails): void {
    const status = buildStatus(launch, launch.chart.state!, details);
    const loss = this.kernel.hostFailures.classifyLoss(launch, details);
    this.listener.onStatus(this.kernel.statuses.record(launch, status), details.revocation, loss);
    // In a gang whose other ranks only serve steps, as for MPI, the launch of rank 0 is held back
    // until they all run. This rank may be the last, so we try now and not at the next resend.
    const [first] = status.state === 'TASK_RUNNING' ? this.listRanks(launch) : [];
    if (first?.updateNumber === 0 && first.dispatchedAtMs === undefined)
      this.kernel.dispatcher.resend(this.kernel.agents.get(first.agentId)!);
  }

  kill(attemptId: AttemptId, graceMs: number, isRequeued: boolean): void {
    const launch = this.find(attemptId);
    if (launch !== undefined) this.kernel.launchLifecycle.kill(launch, graceMs, isRequeued);
  }

  giveUp(attemptId: AttemptId): void {
    const launch = this.find(attemptId);
    if (launch?.chart.value !== 'unreachable') return;
    launch.isGivenUp = true;
    this.listener.persist(attemptId);
  }

  findBatchTask({ attemptId }: Launch): BatchTask | undefined {
    return this.listener.findBatchTask(attemptId);
  }

  amend(attemptId: AttemptId, limit: TaskInfo['max_completion_time'], isSuspended?: boolean): void {
    const launch = this.find(attemptId);
    if (launch !== undefined) this.kernel.launchLifecycle.amend(launch, limit, isSuspended);
  }

  persist(launch: Launch, change: LaunchChange): void {
    // The terminal status has already changed the task.
    if (change !== 'removed') this.listener.persist(launch.attemptId);
  }

  isActive(attemptId: AttemptId): boolean {
    return this.find(attemptId) !== undefined;
  }

  getRecord(attemptId: AttemptId): LaunchRecord | undefined {
    const launch = this.find(attemptId);
    return launch && toLaunchRecord(launch);
  }

  explainRequest(requestId: string, skipQueuePosition?: boolean): Explanation | undefined {
    return this.kernel.explain.explainPending(requestId as RequestId, skipQueuePosition);
  }

  explainLaunch(attemptId: AttemptId): Explanation | undefined {
    return this.find(attemptId) && this.kernel.explain.explainTask(this.framework, attemptId);
  }

  couldFit(requested: ResourcesRequest, agentIds: readonly AgentId[]): boolean {
    const couldFit = this.toFitCheck(requested);
    return agentIds.some((agentId) => {
      const info = this.kernel.agents.get(agentId)?.info;
      return info && couldFit({ ...info, agentId });
    });
  }

  listFitting(requested: ResourcesRequest): ReturnType<LaunchHost['listFitting']> {
    const { agents, hosts } = this.kernel;
    const known = new Map<AgentId, OpenAgent>(
      hosts.listAbsentAgents().map((one) => [one.agentId, one]),
    );
    for (const { id: agentId, info } of agents.all()) {
      if (info !== undefined) known.set(agentId, { ...info, agentId });
      else if (!known.has(agentId)) return undefined;
    }
    return known.values().filter(this.toFitCheck(requested)).toArray();
  }

  private toFitCheck(requested: ResourcesRequest): (agent: OpenAgent) => boolean {
    const request = this.kernel.calls.createRequest(this.framework, DRY_RUN_ID, requested);
    const rules = new Constraints(request.constraints);
    return (agent) =>
      rules.allow(agent) && fits(agent.total, resolveDefaults(agent.total, request));
  }

  lacksMemory(agentId: AgentId, memMiB: number): boolean {
    const { info, used } = this.kernel.agents.get(agentId) ?? {};
    return info !== undefined && used !== undefined && used.mem + memMiB > info.total.mem;
  }

  couldRun(requested: ResourcesRequest): boolean {
    const { calls, agents, hosts, maintenance, ledger } = this.kernel;
    const request = calls.createRequest(this.framework, DRY_RUN_ID, requested);
    const rules = new Constraints(request.constraints);
    let ranksLeft = request.gang?.ranks ?? 1;
    const isEnough = (agentId: AgentId, info: Omit<OpenAgent, 'agentId'>) => {
      if (maintenance.get(agentId) !== undefined) return false;
      const total = ledger.reservations.getUnreserved(agentId, info.total);
      const agent = { ...info, agentId, total, avoided: agents.avoided.get(agentId) };
      ranksLeft -= countRanksIfEmpty(request, rules, agent);
      return ranksLeft <= 0;
    };
    for (const { id, chart, info, fault } of agents.all()) {
      const isOpen = agents.isActive(id) && !chart.context.isStopping && fault?.scope !== 'host';
      if (isOpen && info && isEnough(id, info)) return true;
    }
    // After a failover, the bad host may register and report its failures before the others are
    // back. So a host counts until it is known to be down.
    return hosts
      .listAbsentAgents()
      .some((one) => one.downSinceMs === undefined && isEnough(one.agentId, one));
  }

  dryRun(requested: ResourcesRequest, lending?: LendingFields): Explanation {
    const { calls, explain } = this.kernel;
    return explain.dryRun(calls.createRequest(this.framework, DRY_RUN_ID, requested, lending));
  }

  /**
   * Returns undefined if the launch has ended, was rejected before it started, or was not recovered
   * by this leader. The framework may still name it, for example as one rank of a gang.
   */
  private find(attemptId: AttemptId): Launch | undefined {
    const launch = this.framework.launches.get(attemptId);
    return launch?.chart.isActive ? launch : undefined;
  }

  private validate(launch: Launch, first: Launch | undefined): Rejection | undefined {
    const { agents, volumes } = this.kernel;
    const { info, agentId, user } = launch;
    const isFull = agents.get(agentId)!.attempts.size >= attemptsPerAgentMax;
    // A series is several short tasks that run one after another in the allocation of the first. If
    // that one was not launched or the agent is full, the task goes back to the queue.
    if (info.series !== undefined && (first === undefined || isFull))
      return rejectAsLost(
        'REASON_INSUFFICIENT_RESOURCES',
        `it cannot join the series ${info.series}`,
      );
    if (info.resources.some(getReservation) && measureJson(info.resources) > RESERVATION_BYTES_MAX)
      return rejectAsInvalid(
        `its reservation on the agent ${agentId} is too large to store: give the reservation fewer labels`,
      );
    if (measureJson(info) > LAUNCH_BYTES_MAX)
      return rejectAsInvalid(`the task is larger than ${LAUNCH_BYTES_MAX} bytes`);
    const error = validateCommand(launch) ?? volumes.validate(agentId, info, user);
    return error === undefined ? undefined : rejectAsInvalid(error);
  }
}

function measureJson(value: object): number {
  return Buffer.byteLength(JSON.stringify(value));
}
