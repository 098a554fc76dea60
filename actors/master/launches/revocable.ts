/**
 * Runs the revocable launches (docs/design/scheduling.md#lending). Such a launch starts on a *loan*
 * of cpus that other tasks hold but do not use, and is *promoted* when it gets an allocation on the
 * same agent. We evict one for its role's limits. Its agent evicts it when an ordinary launch needs
 * its memory.
 */
import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import { createTimeLimit } from '../../core/time-slicer.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Launch } from '../model/launch.ts';
import { toMesosResources } from '../model/offer.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { Loan } from '../scheduling/ledger/loans.ts';
import type { LendingPass } from '../scheduling/lending/lending-pass.ts';
import { selectLoansOverLimits } from '../scheduling/lending/limits.ts';
import type { Placement } from '../scheduling/placement/request.ts';
import type { Role } from '../scheduling/roles/role.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { FrameworkStore } from '../state/framework-store.ts';
import type { LaunchStore } from '../state/launch-store.ts';
import type { LeaderStatus } from '../state/leader-status.ts';
import type { LaunchDispatcher } from './dispatcher.ts';
import type { LaunchLifecycle } from './lifecycle.ts';
import { updateRunTime } from './series.ts';

const LENDING_MS_PER_TURN = 20;

export interface RevocableLaunchesDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly leader: LeaderStatus;
  readonly ledger: Ledger;
  readonly lending: LendingPass;
  readonly offers: OfferManager;
  readonly agents: AgentRegistry;
  readonly launches: LaunchStore;
  readonly frameworkStore: FrameworkStore;
  readonly dispatcher: LaunchDispatcher;
  readonly launchLifecycle: LaunchLifecycle;
}

export class RevocableLaunches {
  private readonly deps: RevocableLaunchesDeps;

  constructor(deps: RevocableLaunchesDeps) {
    this.deps = deps;
  }

  /** Call after recovery: the revocable launches of earlier leaders compete for resources again. */
  begin(): void {
    const { ledger, launchLifecycle } = this.deps;
    for (const launch of this.listOn(ledger.loans.agentIds)) launchLifecycle.queuePromotion(launch);
  }

  /** Runs the lending pass. Call when nothing more can be allocated. Returns whether it could lend more. */
  lend(isTick: boolean): boolean {
    const { clock, lending, frameworkStore } = this.deps;
    const { placed, more } = lending.run(isTick, createTimeLimit(clock, LENDING_MS_PER_TURN));
    for (const one of placed) frameworkStore.get(one.request.frameworkId)!.launchOwner.onLent!(one);
    return more;
  }

  /** Exchanges a launch's loan for the allocation that its promotion has got. */
  promote({ request, allocation }: Placement): void {
    const { ledger, launches, dispatcher } = this.deps;
    const launch = launches.get(request!.requestId as string as AttemptId)!;
    // The attempt may use all that it gets, which the agent's last estimate does not know.
    const estimate = ledger.loans.getEstimate(launch.agentId);
    const cpus = Math.max(0, (estimate?.cpus ?? 0) - launch.resources.cpus);
    ledger.loans.setEstimate(launch.agentId, { ...estimate, cpus });
    ledger.endLoan(launch.loan!);
    launch.loan = undefined;
    launch.revocable = 'promoted';
    launch.allocations = [allocation];
    if (allocation.pool.reservation !== undefined)
      launch.info = { ...launch.info, resources: [...toMesosResources(allocation)] };
    updateRunTime(ledger, launch);
    launches.markDirty(launch);
    dispatcher.promote(launch);
    launch.framework.launchOwner.onPromoted!(launch);
  }

  /** Call on each tick: evicts the revocable launches for which their roles' limits leave no room. */
  enforceLimits(): void {
    const { ledger, offers, agents, leader, clock, launchLifecycle, log } = this.deps;
    if (ledger.loans.isEmpty) return;
    const isEnding = (loan: Loan) => this.findLaunch(loan)?.chart.context.killRequested ?? true;
    const offered = [...offers.all()].flatMap(({ allocations, withheld }) => [
      ...allocations,
      ...withheld,
    ]);
    // Some limits are fractions of the cluster's total, which is too small after a failover or
    // while an agent restarts. We would evict tasks for no reason, so those roles wait for the
    // agents.
    const { relative } = ledger.roles;
    const isTotalLow = relative.size > 0 && (!leader.isSettled() || agents.isAnyReturning());
    const isSpared = (role: Role) => isTotalLow && relative.has(role);
    const selected = selectLoansOverLimits(ledger, { isEnding, isSpared, offered });
    for (const launch of new Set(
      selected.flatMap((loan) => this.withExecutor(this.findLaunch(loan)!)),
    )) {
      if (!launch.chart.isActive || launch.chart.context.killRequested) continue;
      log.info('revocable task is evicted', { attemptId: launch.attemptId, role: launch.role });
      launch.killGraceMs = 0;
      launch.evictionReason = 'REASON_CONTAINER_PREEMPTED';
      const details = { atMs: clock.wallMs(), reason: launch.evictionReason };
      launchLifecycle.send(launch, 'KILL_REQUESTED', details);
    }
  }

  /** As in Mesos, an executor and its tasks are evicted together. */
  private withExecutor(launch: Launch): readonly Launch[] {
    const { launches } = this.deps;
    const executor = launch.membership?.executor ?? launch.attemptId;
    return [...launches.getExecutorTasks(executor), launches.get(executor) ?? launch];
  }

  private findLaunch(loan: Loan): Launch | undefined {
    return this.listOn([loan.pool.agentId]).find((launch) => launch.loan === loan);
  }

  private listOn(agentIds: Iterable<AgentId>): Launch[] {
    return [...agentIds]
      .flatMap((agentId) => [...(this.deps.agents.get(agentId)?.attempts.values() ?? [])])
      .filter(({ loan }) => loan !== undefined);
  }
}
