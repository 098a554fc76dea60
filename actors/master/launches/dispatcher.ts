/**
 * Sends launch, kill, amend and promote messages to agents. A message leaves only after the change that causes it is committed, and is
 * resent until the agent reports on the attempt.
 */
import type { ExecutorName, MasterMessageBody } from '#protocol/agents/messages.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import type { Clock } from '../../ports/actor.ts';
import type { SecretManager } from '../auth/secrets/secret-manager.ts';
import type { UserStore } from '../auth/user-store.ts';
import type { MasterTiming } from '../config/options.ts';
import type { Agent } from '../model/agent.ts';
import {
  getKillGraceMs,
  getLaunchOwner,
  getWarningMs,
  type Launch,
  toAmendMessage,
} from '../model/launch.ts';
import type { WriteBatcher } from '../persistence/write-batcher.ts';
import type { SourceManager } from '../sources/source-manager.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { LaunchStore } from '../state/launch-store.ts';
import type { LeaderStatus } from '../state/leader-status.ts';
import type { VolumeManager } from '../volumes/volume-manager.ts';

export interface LaunchDispatcherDeps {
  readonly clock: Clock;
  readonly timing: MasterTiming;
  readonly leader: LeaderStatus;
  readonly writes: WriteBatcher;
  readonly agents: AgentRegistry;
  readonly launches: LaunchStore;
  readonly messenger: AgentMessenger;
  readonly volumes: VolumeManager;
  readonly users: UserStore;
  readonly secrets: SecretManager;
  readonly sources: SourceManager;
  readonly executor: ExecutorName;
}

type LaunchFields = Partial<Extract<MasterMessageBody, { type: 'launch' }>>;

export class LaunchDispatcher {
  private readonly deps: LaunchDispatcherDeps;

  constructor(deps: LaunchDispatcherDeps) {
    this.deps = deps;
  }

  /** Sends a new launch to its agent once the launch's znode is committed. */
  launch(launch: Launch): void {
    this.deps.writes.afterCommit(() => {
      // The launch may have ended during the commit, for example because its agent was removed.
      if (!launch.chart.isActive) return;
      launch.isCommitted = true;
      this.sendLaunch(launch);
    });
  }

  /** Sends a kill once the kill request is committed. */
  kill(launch: Launch): void {
    launch.isKillUncommitted = true;
    this.deps.writes.afterCommit(() => {
      launch.isKillUncommitted = undefined;
      // The launch may have ended during the commit. If it is unreachable, `resend` sends the kill
      // when its agent has returned.
      if (launch.chart.value === 'killing') this.sendKill(launch);
    });
  }

  /** Sends the launch's amendment once it is committed. */
  amend(launch: Launch): void {
    const message = toAmendMessage(launch);
    this.deps.writes.afterCommit(() => {
      launch.committedAmendment = message;
      this.sendAmendment(launch);
    });
  }

  /** Sends the launch's promotion once it is committed. */
  promote(launch: Launch): void {
    launch.isPromotionUncommitted = true;
    this.deps.writes.afterCommit(() => {
      launch.isPromotionUncommitted = undefined;
      this.sendPromotion(launch);
    });
  }

  /** Does nothing unless the launch has a committed promotion. The agent does not reply. */
  sendPromotion(launch: Launch | undefined): void {
    if (launch?.revocable !== 'promoted' || launch.isPromotionUncommitted) return;
    const { agentId, attemptId } = launch;
    if (this.canSendTo(agentId)) this.deps.messenger.send(agentId, { type: 'promote', attemptId });
  }

  private sendAmendment(launch: Launch): void {
    const { agentId, committedAmendment, confirmedRevision } = launch;
    if (committedAmendment === undefined || committedAmendment.revision === confirmedRevision)
      return;
    if (!launch.chart.isActive || !this.canSendTo(agentId)) return;
    launch.dispatchedAtMs = this.deps.clock.monotonicMs();
    this.deps.messenger.send(agentId, committedAmendment);
  }

  /** Call only after the launch is committed. A launch that was killed meanwhile is not sent. */
  private sendLaunch(launch: Launch): void {
    // A default executor has no process: the agent runs the tasks of its group itself.
    if (launch.chart.value === 'killing' || launch.executor?.type === 'DEFAULT') return;
    const { agentId, attemptId } = launch;
    const { launchOwner } = launch.framework;
    // Rank 0 of some gangs waits until the other ranks run, so that the user's command has not
    // started if another host rejects its rank. `resend` sends it later.
    if (!this.canSendTo(agentId) || launchOwner.awaitsOtherRanks?.(launch)) return;
    launch.dispatchedAtMs = this.deps.clock.monotonicMs();
    const { messenger, executor, secrets, sources } = this.deps;
    const info = launch.framework.isBundled
      ? secrets.withValues(sources.withGrant(launch.info, agentId), attemptId)
      : launch.info;
    // The secrets are not available yet; the launch is retried like a lost message.
    if (info === undefined) return;
    const owner = getLaunchOwner(launch);
    const ownerAccount = this.deps.users.getAccount(owner);
    const frameworkAccount = launch.framework.info.user;
    messenger.send(agentId, {
      type: 'launch',
      attemptId,
      info,
      executor,
      prerequisites: launchOwner.listPrerequisites?.(launch),
      ...((launch.revocable === 'lent' || launch.isPromotionUncommitted) && { revocable: true }),
      ...(owner !== LOCAL_USER && { owner }),
      ...(ownerAccount && { ownerAccount }),
      ...(frameworkAccount && { frameworkAccount }),
      ...(getImage(info.container) && { mayUseDocker: this.deps.users.may(owner, 'docker') }),
      ...this.buildMessageFields(launch),
    });
  }

  private sendKill(launch: Launch): void {
    const { agentId, attemptId } = launch;
    if (!this.canSendTo(agentId) || launch.executor?.type === 'DEFAULT') return;
    launch.dispatchedAtMs = this.deps.clock.monotonicMs();
    const hasGangEnded = launch.framework.launchOwner.hasGangEnded?.(launch);
    const mayStillSave = launch.evictionReason !== undefined && !hasGangEnded;
    const warningMs = mayStillSave && getWarningMs(launch, this.deps.timing.warningMsMax);
    const isPreempted = launch.evictionReason === 'REASON_CONTAINER_PREEMPTED';
    this.deps.messenger.send(agentId, {
      type: 'kill',
      attemptId,
      graceMs: getKillGraceMs(launch),
      ...(warningMs && { warningMs }),
      ...(isPreempted && { cause: 'preemption' }),
      ...(launch.isRequeued && { cause: 'requeue' }),
      ...(hasGangEnded !== undefined && { gang: hasGangEnded ? 'ended' : 'running' }),
    });
  }

  /**
   * Resends the agent's unanswered launch, kill and amend messages that are due; with `atOnce`, all of
   * them. Returns how many were due.
   */
  resend(agent: Agent, atOnce = false): number {
    let count = 0;
    const { clock, timing } = this.deps;
    const before = clock.monotonicMs() - timing.resendMs;
    // A promotion turns an attempt on lent cpus into an ordinary one. An agent that was away may
    // have missed it, and would evict that attempt to make room for a launch. So promotions go
    // first.
    if (atOnce) for (const launch of agent.attempts.values()) this.sendPromotion(launch);
    for (const launch of agent.attempts.values()) {
      // A kill is not resent before it is committed. If we failed in between, the next leader would
      // see the attempt end without a kill, and retry the task.
      if (!launch.isCommitted || launch.isKillUncommitted) continue;
      if (!atOnce && (launch.dispatchedAtMs ?? before) > before) continue;
      if (launch.chart.value === 'killing') this.sendKill(launch);
      else if (launch.updateNumber === 0) this.sendLaunch(launch);
      else if (launch.amendment !== undefined) this.sendAmendment(launch);
      else continue;
      count += 1;
    }
    return count;
  }

  private canSendTo(agentId: AgentId): boolean {
    return this.deps.agents.isActive(agentId) && this.deps.leader.isReachable();
  }

  /** Returns the fields of a launch message other than the TaskInfo. */
  private buildMessageFields(launch: Launch): LaunchFields | undefined {
    const { framework, role, membership } = launch;
    const fields = this.buildExecutorFields(launch);
    if (framework.isBundled)
      return role === DEFAULT_ROLE ? fields : { ...fields, origin: { role } };
    const above =
      membership?.isCustom === false ? this.deps.launches.get(membership.executor) : undefined;
    // These go into every launch message, so the large fields are omitted.
    const executor = above?.executor && {
      ...above.executor,
      data: undefined,
      container: undefined,
    };
    const described = { ...framework.info, id: { value: framework.id }, labels: undefined };
    return { ...fields, origin: { role, framework: described, executor } };
  }

  private buildExecutorFields(launch: Launch): LaunchFields | undefined {
    const { membership, executor, framework } = launch;
    const volumes = this.deps.volumes.listForLaunch(launch);
    if (executor !== undefined) {
      const framework_info = { ...framework.info, id: { value: framework.id } };
      return { volumes, program: { executor_info: executor, framework_info } };
    }
    if (membership === undefined) return volumes.length > 0 ? { volumes } : undefined;
    // A default executor has no sandbox, so its volumes are given to each of its tasks.
    const shared = membership.isCustom ? undefined : this.deps.launches.get(membership.executor);
    if (shared !== undefined) volumes.push(...this.deps.volumes.listForLaunch(shared));
    return { volumes, membership };
  }
}
