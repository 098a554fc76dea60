/**
 * Runs the launch lifecycle: sends an event to a launch's chart, executes the resulting actions,
 * and reports the new state to the launch's owner. Nothing leaves the master before it is committed
 * (persistence/write-batcher.ts).
 */

import { launchMachine } from '#machines/scheduling/launch.ts';
import { assert } from '#protocol/core/errors.ts';
import type { RequestId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { countPorts, type ResourceRequest } from '#protocol/resources/resources.ts';
import type { CommitSlicer } from '../../core/commit-slicer.ts';
import { InspectedCollection } from '../../core/inspected-collection.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { Framework } from '../model/framework.ts';
import {
  type EvictionReason,
  getKillGraceMs,
  getTimeLimitMs,
  getWarningMs,
  type Launch,
  type TransitionDetails,
} from '../model/launch.ts';
import { type LaunchAction, type LaunchEventType, launchChart } from '../model/launch-chart.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { EventBus } from '../state/event-bus.ts';
import type { FrameworkStore } from '../state/framework-store.ts';
import type { LaunchStore } from '../state/launch-store.ts';
import type { LaunchDispatcher } from './dispatcher.ts';
import { leaveSeries, passOnAllocations, recordRunTime, updateRunTime } from './series.ts';
import type { StatusSender } from './status-sender.ts';

export interface LaunchLifecycleDeps {
  readonly slicer: CommitSlicer;
  readonly clock: Clock;
  readonly launches: LaunchStore;
  readonly ledger: Ledger;
  readonly allocator: Pick<
    Allocator,
    'runTimes' | 'shortTasks' | 'instances' | 'enqueue' | 'dequeue'
  >;
  readonly agents: AgentRegistry;
  readonly statuses: StatusSender;
  readonly inspection?: Inspection | undefined;
  readonly dispatcher: LaunchDispatcher;
  readonly eventBus: EventBus;
  readonly frameworkStore: FrameworkStore;
}

export class LaunchLifecycle {
  private readonly deps: LaunchLifecycleDeps;
  private inspected: InspectedCollection<Launch> | undefined;

  constructor(deps: LaunchLifecycleDeps) {
    this.deps = deps;
  }

  /** Call after recovery: shows the launches in the inspector. */
  startInspection(): void {
    const { inspection, launches } = this.deps;
    if (inspection === undefined) return;
    const inspected = new InspectedCollection<Launch>(inspection, {
      kind: 'launch',
      machine: launchMachine,
      store: launches,
      describe: ({ attemptId, chart, sinceMs, stagedAtMs }) => ({
        id: attemptId,
        snapshot: chart.snapshot,
        sinceMs: sinceMs ?? stagedAtMs,
      }),
    });
    this.inspected = inspected;
    launches.onAdded = (launch) => inspected.added(launch);
  }

  /** Adds a new launch, and sends it to its agent once it is committed. */
  start(launch: Launch): void {
    const { ledger, launches, agents, eventBus, dispatcher } = this.deps;
    updateRunTime(ledger, launch);
    launches.add(launch);
    agents.assign(launch.agentId, launch.attemptId, launch);
    eventBus.onLaunched(launch);
    dispatcher.launch(launch);
    if (launch.loan !== undefined) this.queuePromotion(launch);
  }

  /**
   * A revocable launch runs on a loan of cpus that other tasks do not use. This queues its
   * *promotion*: a request for an allocation on its agent, with the position that its own request
   * had in the queue. Withdraws the promotion of a launch that is being killed or has ended.
   */
  queuePromotion(launch: Launch): void {
    const { allocator } = this.deps;
    const { framework, role, user, kind, priority = 0, resources, loan, requestOrder } = launch;
    const requestId = launch.attemptId as string as RequestId;
    allocator.dequeue(requestId);
    // The loan is gone once the launch has ended or is promoted. A launch on revocable resources
    // from an offer has no request, and so no `requestOrder`; it is never promoted.
    if (loan === undefined || requestOrder === undefined || launch.chart.context.killRequested)
      return;
    allocator.enqueue({
      requestId,
      frameworkId: framework.id,
      role,
      user,
      kind,
      priority,
      order: requestOrder,
      resources: { ...resources, ports: countPorts(resources.ports) } as ResourceRequest,
      constraints: [],
      timeLimitMs: getTimeLimitMs(launch.info),
      promotes: loan,
    });
  }

  accepts(launch: Launch, event: LaunchEventType): boolean {
    return launchChart.canHandle(launch.chart, event);
  }

  /** Throws InvariantError if the launch's state does not accept the event. */
  send(launch: Launch, event: LaunchEventType, details: TransitionDetails): void {
    const before = launch.chart;
    const { next, actions } = launchChart.advance(before, event);
    if (before.isActive && !next.isActive)
      recordRunTime(this.deps.allocator.shortTasks, launch, details.atMs);
    launch.chart = next;
    if (next.value !== before.value) launch.sinceMs = details.atMs;
    this.inspected?.changed(launch, event);
    for (const action of actions) this.runAction(action, launch);
    if (launch.revocable === 'lent' && (event === 'KILL_REQUESTED' || !next.isActive))
      this.queuePromotion(launch);
    if (next.isFinal) return;
    this.deps.launches.markDirty(launch);
    // A launch can be an executor instead of a task. Its framework gets no status updates for it,
    // and is told only of its exit.
    if (launch.executor !== undefined && next.outerState === 'ended')
      this.deps.statuses.sendExecutorExit(launch, details);
    const isReported = !launch.framework.isTornDown && launch.executor === undefined;
    if (isReported && next.state !== before.state)
      launch.framework.launchOwner.onStatus(launch, details);
    this.forgetIfOver(launch);
  }

  /** Sends a status without a state change, for new check results or executor data. */
  sendStatus(launch: Launch, details: TransitionDetails): void {
    this.deps.launches.markDirty(launch);
    launch.framework.launchOwner.onStatus(launch, details);
  }

  /** Replaces the time limit of an active launch, and suspends or resumes it. Idempotent. */
  amend(launch: Launch, limit: Launch['info']['max_completion_time'], isSuspended?: boolean): void {
    const { info, amendment } = launch;
    const hasLimit = limit?.nanoseconds === info.max_completion_time?.nanoseconds;
    if (hasLimit && isSuspended === amendment?.isSuspended) return;
    launch.info = { ...info, max_completion_time: limit };
    updateRunTime(this.deps.ledger, launch);
    if (launch.loan !== undefined) this.queuePromotion(launch);
    launch.amendment = { revision: (amendment?.revision ?? 0) + 1, isSuspended };
    this.deps.launches.markDirty(launch);
    this.deps.dispatcher.amend(launch);
  }

  /** Kills an active launch for its framework. A repeated call can only shorten the grace period. */
  kill(launch: Launch, graceMs: number | undefined, isRequeued: boolean | undefined): void {
    // An evicted task may have got its warning signal, and now has time to save its work. The
    // framework's kill ends that wait, even if its grace period is not shorter.
    const isWarned = launch.evictionReason !== undefined && getWarningMs(launch, Infinity) > 0;
    // The framework's own kill takes precedence over a drain or preemption as the reported reason.
    // That of a gang's last ranks does not, because the eviction may have caused the gang's end.
    const hasGangEnded = launch.framework.launchOwner.hasGangEnded?.(launch);
    if (!hasGangEnded) launch.evictionReason = undefined;
    launch.isRequeued = isRequeued;
    if (!launch.chart.context.killRequested) {
      if (graceMs !== undefined) launch.killGraceMs = graceMs;
      const atMs = this.deps.clock.wallMs();
      this.send(launch, 'KILL_REQUESTED', { atMs, reason: 'REASON_TASK_KILLED' });
    } else if (isWarned) this.shortenKill(launch, graceMs ?? getKillGraceMs(launch));
    else if (graceMs !== undefined && graceMs < getKillGraceMs(launch))
      this.shortenKill(launch, graceMs);
    else if (hasGangEnded) this.deps.dispatcher.kill(launch);
  }

  /**
   * Kills a launch for a drain or preemption, unless it is being killed. The other ranks of a gang
   * are evicted with it, because they can save their work only together.
   */
  evict(launch: Launch, reason: EvictionReason, message: string): void {
    const isSpared = (one: Launch) =>
      one.chart.context.killRequested || !this.accepts(one, 'KILL_REQUESTED');
    if (isSpared(launch)) return;
    for (const rank of [launch, ...(launch.framework.launchOwner.listRanks?.(launch) ?? [])]) {
      if (isSpared(rank)) continue;
      rank.evictionReason = reason;
      if (rank !== launch) rank.evictedWith = launch.agentId;
      updateRunTime(this.deps.ledger, rank);
      this.send(rank, 'KILL_REQUESTED', { atMs: this.deps.clock.wallMs(), reason, message });
    }
  }

  /** Shortens the grace period of a kill that is in progress, and ends the wait after a warning. */
  shortenKill(launch: Launch, graceMs: number): void {
    launch.killGraceMs = graceMs;
    this.deps.launches.markDirty(launch);
    this.deps.dispatcher.kill(launch);
  }

  /**
   * Call when the framework has acknowledged a status. Forgets the launch if that was its terminal
   * status.
   */
  onAcknowledged(launch: Launch): void {
    this.deps.launches.markDirty(launch);
    this.forgetIfOver(launch);
  }

  /**
   * Kills all launches of a torn-down framework, in slices. Their status updates need no
   * acknowledgement. A new leader repeats this.
   */
  killAll(framework: Framework): void {
    this.deps.slicer.run(framework, this.killEach(framework));
  }

  private *killEach(framework: Framework): Steps<void> {
    const { clock, launches } = this.deps;
    const executors = [...framework.executors.values()].flatMap((some) => [...some.values()]);
    for (const launch of [...framework.launches.values(), ...executors]) {
      // The loop spans several turns, so a launch may have ended and been forgotten meanwhile.
      if (launches.get(launch.attemptId) !== launch) continue;
      launch.pending.length = 0;
      if (this.accepts(launch, 'KILL_REQUESTED') && !launch.chart.context.killRequested)
        this.send(launch, 'KILL_REQUESTED', {
          atMs: clock.wallMs(),
          reason: 'REASON_FRAMEWORK_REMOVED',
        });
      else this.onAcknowledged(launch);
      yield;
    }
  }

  private forgetIfOver(launch: Launch): void {
    if (launch.chart.outerState === 'ended' && launch.pending.length === 0)
      this.send(launch, 'END_ACKNOWLEDGED', { atMs: this.deps.clock.wallMs() });
  }

  private runAction(action: LaunchAction, launch: Launch): void {
    switch (action) {
      case 'sendKill':
        this.deps.dispatcher.kill(launch);
        return;
      case 'freeResources':
        this.freeResources(launch);
        return;
      case 'forget':
        launch.framework.endedLaunches -= 1;
        this.deps.launches.remove(launch);
        this.deps.eventBus.onLaunchForgotten(launch);
        // A torn-down framework is complete when its last launch is gone.
        if (launch.framework.isTornDown) this.deps.frameworkStore.markDirty(launch.framework);
        return;
      default:
        action satisfies never;
    }
  }

  private freeResources(launch: Launch): void {
    const { ledger, agents } = this.deps;
    const { agentId, attemptId, allocations, framework } = launch;
    framework.endedLaunches += 1;
    agents.unassign(agentId, attemptId);
    if (launch.loan !== undefined) {
      ledger.endLoan(launch.loan);
      launch.loan = undefined;
      return;
    }
    // A series is several short tasks that run one after another in one allocation, which passes to
    // the next when one ends. It has the name of the first task and the run time of them all, so it
    // must not feed the prediction of run times.
    const isAlone = launch.series === undefined;
    const next = leaveSeries(launch);
    if (next !== undefined) {
      passOnAllocations(ledger, launch, next);
      updateRunTime(ledger, next);
      return;
    }
    assert(allocations.length > 0, `attempt ${attemptId} must hold resources until it ends`);
    // The time of the agent's status is not used, because its clock may differ from the master's.
    const runMs = this.deps.clock.wallMs() - launch.stagedAtMs;
    const isComplete = launch.chart.state === 'TASK_FINISHED';
    const { runTimes, instances } = this.deps.allocator;
    // An instance has no run time to predict, and a promoted task has run at idle priority.
    const isTypical = isAlone && !allocations[0]!.isInstance && launch.revocable === undefined;
    if (isTypical) runTimes.record(allocations[0]!, runMs, isComplete);
    launch.allocations = [];
    for (const allocation of allocations) {
      // The instance of a service keeps its resources for its next task, or batch work would take
      // them.
      if (allocation.isInstance) instances.onTaskEnded(attemptId, allocation);
      else ledger.release(allocation);
    }
  }
}
