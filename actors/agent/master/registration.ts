/**
 * Registration with the leading master, and fencing by epoch, a number that rises with each new
 * leader. The agent's statechart holds the state; this class implements its actions and tracks the
 * current leader. Once an epoch is checkpointed, messages with an older one are rejected, even
 * after a restart.
 */

import { agentMachine } from '#machines/agent/agent.ts';
import { sendInParts } from '#protocol/agents/batches.ts';
import type {
  AgentInfo,
  AgentMessageBody,
  AgentMessages,
  AttemptReport,
  MasterMessage,
  MasterMessages,
  StatusUpdate,
  Withdrawal,
} from '#protocol/agents/messages.ts';
import { isOlderMinorRelease, OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatVersions } from '#protocol/core/formats.ts';
import type { AgentId, Epoch, MasterId } from '#protocol/core/ids.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Ports, Storage, Timer } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import { type AgentIdentity, saveIdentity } from '../checkpoint/identity.ts';

export interface LeadingMaster {
  readonly masterId: MasterId;
  readonly epoch: Epoch;
  /** The leader has just recovered, and agents should spread their registrations over this time. */
  readonly spreadMs?: number;
}

/**
 * A leader that has announced itself or replied before is listening, so a missing reply most likely
 * means that it is busy. The backoff skips this many steps, because a retry would add to its work.
 */
const STEPS_SKIPPED_IF_LISTENING = 2;
/**
 * A newcomer is an agent whose host has rebooted, or whose disk is a copy (see `isNewcomer`). The
 * master ignores its registrations until the earlier process with its id has timed out. With the
 * usual backoff, the agent would then stay unregistered for seconds more.
 */
const NEWCOMER_BACKOFF_MAX_MS = 1_000;
const REJECTED_MESSAGE =
  'registration rejected: an operator has marked this agent as gone (start it with an empty data directory) or down for maintenance';

export interface RegistrationDeps extends Pick<Ports, 'clock' | 'log' | 'random'> {
  readonly inspection?: Inspection | undefined;
  readonly storage: Storage;
  readonly identity: AgentIdentity;
  readonly incarnation: string | undefined;
  readonly timing: {
    readonly registrationBackoffMinMs: number;
    readonly registrationBackoffMaxMs: number;
  };
  readonly info: () => AgentInfo;
  readonly reports: () => readonly AttemptReport[];
  readonly withdrawal: () => Withdrawal;
  /** Throws PAYLOAD_TOO_LARGE. */
  readonly send: (to: MasterId, message: AgentMessageBody) => void;
  /** `complete` is true if the registration carried all unacknowledged updates. */
  readonly onRegistered: (
    abandon: readonly AttemptReport['attemptId'][],
    complete: boolean,
  ) => void;
  readonly stateChanged: () => void;
  readonly onPing: (nextInMs: number | undefined) => void;
  readonly settleAttempts: () => void;
  /** Returns the instances of services that a shutdown waits for. */
  readonly listEndingInstances: () => AttemptReport['attemptId'][] | undefined;
  readonly leave: () => void;
}

type PingAnswers = Pick<AgentMessages['pong'], 'volumeUsageMiB' | 'ended'>;

export class Registration {
  readonly lifecycle: Lifecycle<typeof agentMachine>;
  /**
   * Whether the cluster has users, as a leader last reported. Undefined before the first report.
   */
  hasUsers: boolean | undefined;
  /** Set while the leader pings this agent less often than usual. */
  announcedPingIntervalMs: number | undefined;
  private readonly deps: RegistrationDeps;
  private identity: AgentIdentity;
  /** The highest accepted epoch, which may not be checkpointed yet. */
  private highestEpoch: Epoch;
  private leader: LeadingMaster | undefined;
  /** The epoch of the last registration. The agent has a current master if it matches `leader`. */
  private registeredEpoch: Epoch | undefined;
  private sentAllUpdates = true;
  /**
   * The leader rejected the last registration. The agent keeps retrying, because maintenance ends.
   */
  private isRejected = false;
  private attemptCount = 0;
  /**
   * Tells a reply to the current registration from a late reply to an earlier one. It rises with
   * each completed registration, from a value that differs between restarts.
   */
  private round: number;
  /** The value of `round` when the last launch was accepted. Earlier rounds' reports lack it. */
  private lastLaunchRound = 0;
  /** Set if the leader has announced the end of its recovery. */
  private spreadMs: number | undefined;
  private lastMessageAtMs = 0;
  /** The time of the last ping timeout, announcement, or message of any master. */
  private silentSinceMs = 0;
  private pingTimeoutMs = 10_000;
  private pingTimer: Timer | undefined;
  private lastReply: { readonly epoch: Epoch; readonly serial: number } | undefined;

  constructor(deps: RegistrationDeps) {
    this.deps = deps;
    this.identity = deps.identity;
    this.highestEpoch = deps.identity.epoch;
    this.round = deps.clock.wallMs();
    const machine = agentMachine.provide({
      actions: {
        register: () => this.register(),
        resetBackoff: () => {
          this.attemptCount = 0;
        },
        watchPings: () => this.watchPings(),
        ignorePings: () => this.pingTimer?.cancel(),
        announceDraining: () => this.announceDraining(),
        settleAttempts: deps.settleAttempts,
        leave: deps.leave,
      },
      delays: { registrationBackoff: () => this.backoffMs() },
    });
    this.lifecycle = new Lifecycle(machine, {
      id: `agent.${this.agentId}`,
      clock: deps.clock,
      inspection: deps.inspection,
    });
  }

  get agentId(): AgentId {
    return this.identity.agentId;
  }

  /** The highest checkpointed epoch. */
  get epoch(): Epoch {
    return this.identity.epoch;
  }

  /**
   * Whether the checkpoint is from another incarnation, which may still run. An incarnation names
   * the boot, the network namespace and the path of the data directory. So it differs after a
   * reboot and on a copied disk, but not after a restart of the agent.
   */
  get isNewcomer(): boolean {
    const { incarnation } = this.identity;
    return incarnation !== undefined && incarnation !== this.deps.incarnation;
  }

  /** Whether the agent is registered and was not rejected. */
  get isAdmitted(): boolean {
    return this.lifecycle.matches('registered') && !this.isRejected;
  }

  /** The leading master, if the agent is registered with it. Status updates and usage go there. */
  get currentMaster(): LeadingMaster | undefined {
    return this.leader?.epoch === this.registeredEpoch ? this.leader : undefined;
  }

  // ── Leader detection ─────────────────────────────────────────────────────────────────────────────────────────────

  onLeaderDetected(leader: LeadingMaster): void {
    this.silentSinceMs = this.deps.clock.monotonicMs();
    // An announcement may lag behind an epoch that a master's message has already shown.
    const known = Math.max(this.highestEpoch, this.leader?.epoch ?? 0);
    if (leader.epoch < known) return;
    const isKnown = this.leader?.epoch === leader.epoch;
    // A leader announces itself again, with `spreadMs`, when it has recovered its state. It has
    // ignored the registrations that arrived before that, so we start over although we know it.
    const hasRecovered = leader.spreadMs !== undefined && this.lifecycle.matches('registering');
    if (isKnown && !hasRecovered) return;
    this.spreadMs = leader.spreadMs;
    this.leader = leader;
    this.deps.log.info('leading master detected', { ...leader });
    this.lifecycle.trySend({ type: 'LEADER_DETECTED' });
    this.deps.stateChanged();
  }

  /** Ends the recovery state. A leader may have been detected during it. */
  recovered(): void {
    this.lifecycle.send({ type: 'RECOVERED' });
    if (this.leader !== undefined) this.lifecycle.send({ type: 'LEADER_DETECTED' });
    this.deps.stateChanged();
  }

  // ── Master messages ────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Fencing by epoch: returns whether to handle the message. One with an older epoch is answered
   * with `refused`. A newer epoch reveals a new leader: the agent registers with it, and accepts
   * its messages once the epoch is checkpointed.
   */
  passesEpochFence(message: MasterMessage): boolean {
    this.silentSinceMs = this.deps.clock.monotonicMs();
    if (message.epoch < this.highestEpoch) {
      this.deps.log.warn('rejecting message with stale epoch', {
        messageType: message.type,
        masterId: message.masterId,
        epoch: message.epoch,
        newest: this.highestEpoch,
      });
      this.send(message.masterId, {
        type: 'refused',
        epoch: this.highestEpoch,
        messageType: message.type,
      });
      return false;
    }
    if (message.epoch > (this.leader?.epoch ?? this.highestEpoch))
      this.onLeaderDetected({ masterId: message.masterId, epoch: message.epoch });
    const isFromLeader = message.epoch === this.leader?.epoch;
    if (isFromLeader && this.hasMissedPings()) {
      // The leader speaks again after more than the ping timeout, and may have given up our
      // attempts meanwhile. If we were paused, the ping timer has not fired yet, so we time out
      // here. If we are registering already, a ping shows that the leader has regained its quorum
      // or its connection, so the backoff starts again.
      if (message.type === 'ping' && this.lifecycle.matches('registering'))
        this.lifecycle.send({ type: 'LEADER_DETECTED' });
      else this.pingsMissed();
    }
    if (isFromLeader) this.lastMessageAtMs = this.deps.clock.monotonicMs();
    if (message.type === 'launch') {
      if (!this.mayLaunch() || this.isOvertaken(message)) return false;
      this.lastLaunchRound = this.round;
    }
    // An order from before our restart may be for volumes that we have removed since.
    if (message.type === 'copyVolumes' && (!this.mayLaunch() || this.isOvertaken(message)))
      return false;
    // These answer a registration, so they arrive before the leader's epoch is checkpointed.
    if (['registered', 'registerAgain', 'duplicate'].includes(message.type)) return isFromLeader;
    return message.epoch <= this.epoch;
  }

  /**
   * A launch that was in flight while the agent was partitioned or paused may have been abandoned
   * since. So none is accepted before the reply to the next registration, and the master resends
   * the launches that it still wants.
   */
  mayLaunch(): boolean {
    if (this.hasMissedPings()) return false;
    return this.lifecycle.matches('registered') || this.lifecycle.matches('leaving');
  }

  /**
   * Whether a later reply to a registration has arrived before this launch, as can happen after a
   * reconnection. That reply could not abandon the attempt, because our report did not list it.
   */
  private isOvertaken({ epoch, afterSerial = Infinity }: MasterMessage): boolean {
    return this.lastReply?.epoch === epoch && afterSerial < this.lastReply.serial;
  }

  registered(message: MasterMessages['registered']): void {
    const { epoch, pingTimeoutMs } = message;
    this.pingTimeoutMs = pingTimeoutMs;
    this.lastReply = { epoch, serial: message.serial ?? 0 };
    if (message.isRejected && !this.isRejected) this.deps.log.warn(REJECTED_MESSAGE);
    this.isRejected = message.isRejected === true;
    this.hasUsers = message.hasUsers === true;
    const { incarnation } = this.deps;
    const isStored = epoch <= this.epoch && this.identity.incarnation === incarnation;
    this.identity = { ...this.identity, incarnation };
    this.raiseClusterVersion(message.clusterVersion);
    if (isStored) {
      this.onEpochStored(message);
      return;
    }
    // On a full disk, the save below waits for space, and the registration stays incomplete. We
    // report the fault now, so that the master can say why.
    const withdrawal = this.deps.withdrawal();
    if (withdrawal.fault) this.send(message.masterId, { type: 'pong', epoch, ...withdrawal });
    // The epoch may already be on its way to disk. Save again anyway, because this reply has the
    // newer `abandon` list.
    this.highestEpoch = epoch;
    saveIdentity(this.deps.storage, { ...this.identity, epoch }, () => {
      if (epoch > this.identity.epoch) this.identity = { ...this.identity, epoch };
      this.onEpochStored(message);
    });
  }

  registerAgain(): void {
    this.registeredEpoch = undefined;
    this.lifecycle.trySend({ type: 'REREGISTRATION_REQUESTED' });
    this.deps.stateChanged();
  }

  ping(message: MasterMessages['ping'], answers: PingAnswers = {}): void {
    this.hasUsers = message.hasUsers === true;
    this.raiseClusterVersion(message.clusterVersion);
    this.send(message.masterId, {
      type: 'pong',
      epoch: message.epoch,
      ...this.deps.withdrawal(),
      ...answers,
    });
    this.announcedPingIntervalMs = message.nextInMs;
    this.deps.onPing(message.nextInMs);
    if (this.lifecycle.matches('leaving')) this.announceDraining();
  }

  announceDraining(): void {
    const instances = this.deps.listEndingInstances();
    this.sendToMaster((epoch) => ({
      type: 'draining',
      epoch,
      ...(instances?.length && { instances }),
    }));
  }

  /** Sends a message to the current master. Returns false if there is none. */
  sendToMaster(message: (epoch: Epoch) => AgentMessageBody): boolean {
    const { currentMaster } = this;
    if (currentMaster === undefined) return false;
    this.send(currentMaster.masterId, message(currentMaster.epoch));
    return true;
  }

  /** Sends status updates to the current master. Returns false if there is none. */
  sendUpdates(all: readonly StatusUpdate[]): boolean {
    if (all.length > 1)
      sendInParts(all, (updates) =>
        this.sendToMaster((epoch) => ({ type: 'statuses', epoch, updates })),
      );
    else
      for (const update of all) this.sendToMaster((epoch) => ({ type: 'status', epoch, update }));
    return this.currentMaster !== undefined;
  }

  send(to: MasterId, message: AgentMessageBody): void {
    // No master has been heard for a whole ping timeout since we began to register, so perhaps we
    // can send but not receive. Our messages would keep us connected in the master's view, and the
    // launches placed here would never start. So we send nothing, and the master times us out. We
    // go on asking for the leader (presence.ts), and the first answer ends the silence.
    const silentMs = this.deps.clock.monotonicMs() - this.silentSinceMs;
    if (silentMs > this.pingTimeoutMs && this.lifecycle.matches('registering')) return;
    this.deps.send(to, message);
  }

  stop(): void {
    this.pingTimer?.cancel();
    this.lifecycle.stop();
  }

  // ── Statechart actions ──────────────────────────────────────────────────────────────────────────────────

  private register(): void {
    const { leader, round, isNewcomer } = this;
    if (leader === undefined) return;
    const info = { ...this.deps.info(), protocolVersion: formatVersions.agentProtocol };
    const attempts = this.deps.reports();
    const { epoch } = leader;
    // A registration can be delayed, and then lacks the attempts that were launched since. The
    // serial of the last reply tells the master how recent our list is, so that it does not give
    // those attempts up.
    const afterSerial = this.lastReply?.epoch === epoch ? this.lastReply.serial : 0;
    const fields = { info, epoch, afterSerial, round, ...(isNewcomer && { isNewcomer }) };
    try {
      this.send(leader.masterId, { type: 'register', ...fields, attempts });
      this.sentAllUpdates = true;
    } catch (error) {
      if (!(error instanceof MesozooError) || error.code !== 'PAYLOAD_TOO_LARGE') throw error;
      // The master needs the states now. The updates are sent separately after the registration.
      const brief = attempts.map((attempt) => ({ ...attempt, unacknowledged: [] }));
      this.send(leader.masterId, { type: 'register', ...fields, attempts: brief });
      this.sentAllUpdates = false;
    }
  }

  /**
   * Stores the version to which the cluster's upgrade was finalized, unless we have it or a later
   * one. A message without a version stands for the oldest.
   */
  private raiseClusterVersion(clusterVersion = OLDEST_CLUSTER_VERSION): void {
    const { clusterVersion: known = OLDEST_CLUSTER_VERSION } = this.identity;
    if (!isOlderMinorRelease(known, clusterVersion)) return;
    this.identity = { ...this.identity, format: formatVersions.agentFiles, clusterVersion };
    // A newer epoch may be on its way to disk, and must not be overwritten.
    saveIdentity(this.deps.storage, { ...this.identity, epoch: this.highestEpoch }, () => {
      this.deps.log.info('cluster version stored', { clusterVersion });
    });
  }

  private onEpochStored({ epoch, abandon, serial, round }: MasterMessages['registered']): void {
    const { leader } = this;
    // A newer leader was detected while this epoch was being written, and we register with that
    // one.
    if (leader?.epoch !== epoch) return;
    if (this.lifecycle.matches('registering')) {
      // This is a late reply to an earlier registration. Launches that the master has abandoned
      // since may be on their way behind it, and we would run them if we counted as registered now.
      if (round !== undefined && round !== this.round) return;
      this.round += 1;
    }
    const first = this.registeredEpoch !== epoch || !this.lifecycle.matches('registered');
    this.registeredEpoch = epoch;
    this.spreadMs = undefined;
    this.deps.onRegistered(abandon, this.sentAllUpdates);
    this.lifecycle.trySend({ type: 'REGISTERED' });
    // This answers a retry of a registration that an earlier reply has completed, and we have
    // accepted a launch since. The master may have given that launch up between the two replies.
    // It does not know that the attempt runs here, and would start its replacement beside it if we
    // confirmed. If it is waiting for the confirmation, it will ask us for a new report.
    if (round !== undefined && round < this.lastLaunchRound) return;
    // Report this before the master offers the agent; the first ping comes later.
    const withdrawal = this.deps.withdrawal();
    if (withdrawal.externallyUsed || withdrawal.fault)
      this.send(leader.masterId, { type: 'pong', epoch, ...withdrawal });
    this.send(leader.masterId, { type: 'epochAccepted', epoch, ...(serial && { serial }) });
    // The shutdown began while the agent was registering.
    if (this.lifecycle.matches('leaving')) this.announceDraining();
    if (first && !this.isRejected) this.deps.log.info('registered', { ...leader });
    this.deps.stateChanged();
  }

  private backoffMs(): number {
    const { registrationBackoffMinMs: min, registrationBackoffMaxMs } = this.deps.timing;
    const max = this.isNewcomer ? NEWCOMER_BACKOFF_MAX_MS : registrationBackoffMaxMs;
    const { spreadMs } = this;
    const attempt = this.attemptCount++;
    const jitter = this.deps.random.next();
    // The first attempt is sent early. Later ones give the master time to reply.
    if (attempt === 0) return Math.min(max, spreadMs ?? min) * jitter;
    const isListening = spreadMs !== undefined || this.currentMaster !== undefined;
    const steps = attempt + (isListening ? STEPS_SKIPPED_IF_LISTENING : 0);
    const upTo = Math.max(min * 2 ** steps, (spreadMs ?? 0) * 2 ** attempt);
    return Math.min(max, upTo) * (0.5 + jitter / 2);
  }

  private watchPings(): void {
    this.lastMessageAtMs = this.deps.clock.monotonicMs();
    this.armPingTimer();
  }

  private armPingTimer(): void {
    this.pingTimer?.cancel();
    const silentMs = this.deps.clock.monotonicMs() - this.lastMessageAtMs;
    this.pingTimer = this.deps.clock.after(Math.max(1, this.pingTimeoutMs - silentMs), () => {
      if (this.hasMissedPings()) this.pingsMissed();
      else this.armPingTimer();
    });
  }

  private hasMissedPings(): boolean {
    return this.deps.clock.monotonicMs() - this.lastMessageAtMs >= this.pingTimeoutMs;
  }

  private pingsMissed(): void {
    this.silentSinceMs = this.deps.clock.monotonicMs();
    if (!this.lifecycle.trySend({ type: 'PINGS_MISSED' }) || this.isRejected) return;
    this.deps.log.warn('ping timeout: registering with the master again', {
      ...this.leader,
      pingTimeoutMs: this.pingTimeoutMs,
    });
    this.deps.stateChanged();
  }
}
