/**
 * Membership: members' announcements, and dynamic reconfiguration.
 *
 * The member that receives a reconfig request sends it to the leader, which proposes a
 * configuration or rejects it. The member sees the configuration in the log, and replies once a
 * majority of the new members has stored the log up to that entry. Removed members can then be
 * stopped safely.
 *
 * An announcement is a periodic broadcast of a member's disk id, address and stored slot.
 * Quiescence is the idle mode, in which the leader sends about one round of heartbeats per second.
 */
import { type ErrorCode, errorCatalogue, MesozooError } from '#protocol/core/errors.ts';
import type { DiskId, MemberId, Slot } from '#protocol/core/ids.ts';
import type { Configuration, Identity, QuorumMember } from '#protocol/znodes/operations.ts';
import type { Ports } from '../../ports/actor.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import type { Paxos } from '../paxos/model/contract.ts';
import type {
  Announcement,
  PeerMessage,
  ReconfigRejected,
  ReconfigRequest,
} from '../peers/peer-messages.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import { type MembershipChange, withAddresses } from './change.ts';
import { PresenceTable } from './presence.ts';
import { LAG_SLOTS_MAX, validateReconfig } from './validation.ts';

export interface MembershipManagerDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly member: MemberId;
  readonly disk: DiskId;
  /** In the form of `QuorumMember.address`; empty if the ZooKeeper port is disabled. */
  readonly address: string;
  /** Makes request ids unique across restarts. */
  readonly runId: string;
  readonly paxos: Paxos;
  readonly tree: () => ZnodeState;
  readonly send: (to: MemberId | 'all', message: PeerMessage) => void;
  /** See `PeerTransport.evictStalledMember`. */
  readonly evictStalledMember: (member: MemberId) => void;
  /** How much longer a member may be silent, because this host is busy. */
  readonly allowanceMs: () => number;
}

export interface ReconfigArguments extends MembershipChange {
  /** Zxid of the configuration to change; -1 for any. */
  readonly version: number;
  readonly identities: readonly Identity[];
}

/**
 * Called once, or never if the member stops first. No error means that the new membership is in
 * effect. After an error that is not definite, it may still take effect.
 */
export type ReconfigDone = (error: MesozooError | undefined) => void;

interface PendingReconfig {
  readonly message: ReconfigRequest;
  readonly done: ReconfigDone;
  readonly untilMs: number;
  /** Undefined while the request waits for a leader. */
  sentTo: MemberId | undefined;
  decided: { readonly slot: Slot; readonly members: readonly QuorumMember[] } | undefined;
}

/** A request that times out may still take effect. */
const RECONFIG_TIMEOUT_MS = 10_000;
const REQUESTS_MAX = 64;

export class MembershipManager {
  private readonly deps: MembershipManagerDeps;
  private readonly presenceTable = new PresenceTable();
  private readonly pending = new Map<string, PendingReconfig>();
  private requestCount = 0;
  /** At the leader: requests from all members, including itself. */
  private requests: ReconfigRequest[] = [];
  /**
   * Ids of the latest requests, because the network can deliver one twice. The copy would be
   * rejected while the original is in progress, so the client would get a definite error for a
   * change that takes effect. A late copy could also undo a later change.
   */
  private readonly received = new BoundedMap<string, true>(REQUESTS_MAX);
  /** At the leader: the id of the request whose configuration is proposed and not yet decided. */
  private proposed: string | undefined;
  /**
   * Slot of an applied configuration. Other members wait for this one to announce that it is
   * stored.
   */
  private unannouncedSlot: Slot | undefined;
  private unsent: Announcement | undefined;

  constructor(deps: MembershipManagerDeps) {
    this.deps = deps;
  }

  // ── Announcements ───────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Called periodically. During quiescence voting members do not announce: the heartbeat rounds
   * show which are alive.
   */
  housekeep(nowMs: number, isQuiescent: boolean): void {
    const { member, paxos } = this.deps;
    this.evictSilentMembers(nowMs);
    // An observer acknowledges no heartbeats, so it must keep announcing.
    if (isQuiescent && paxos.status().role !== 'observing')
      this.presenceTable.renew(member, nowMs, 0);
    else this.announce(nowMs);
    this.completeRequests(nowMs);
    this.sendRequests();
    this.publishAddresses(nowMs);
  }

  /**
   * Announces a configuration as soon as it is stored, because other members may be waiting for
   * that.
   */
  tick(nowMs: number): void {
    const { paxos } = this.deps;
    if (this.unannouncedSlot === undefined || paxos.status().storedUpTo < this.unannouncedSlot)
      return;
    this.unannouncedSlot = undefined;
    this.announce(nowMs);
  }

  /**
   * Sends the announcement with the turn's other messages; alone it would wake NATS and every
   * member once more.
   */
  endTurn(): void {
    if (this.unsent !== undefined) this.deps.send('all', this.unsent);
    this.unsent = undefined;
  }

  /** Whether a member may be about to count as silent. */
  isAnyQuietSince(sinceMs: number): boolean {
    return this.presenceTable.isAnyQuietSince(sinceMs);
  }

  /** `extraDelayMs`: how much later than usual the next announcement will be. */
  onAnnouncement(message: Announcement, extraDelayMs = 0): void {
    const nowMs = this.deps.clock.monotonicMs();
    this.presenceTable.record(message, nowMs, extraDelayMs);
    this.completeRequests(nowMs);
  }

  /** At the leader: a member has acknowledged a round of quiescence. */
  onRoundAcknowledged(member: MemberId, extraDelayMs: number): void {
    this.presenceTable.renew(member, this.deps.clock.monotonicMs(), extraDelayMs);
  }

  /** At the other members: the leader continues quiescence only while all members respond. */
  onQuiescenceContinued(extraDelayMs: number): void {
    this.presenceTable.renewAll(this.deps.clock.monotonicMs(), extraDelayMs);
  }

  /**
   * Based on the member's last announcement. A member that lags far behind is connected but not
   * synced.
   */
  getPresence(member: MemberId): { readonly isConnected: boolean; readonly isSynced: boolean } {
    const { paxos, clock } = this.deps;
    const presence = this.presenceTable.find(member, clock.monotonicMs());
    const needed = paxos.status().decidedUpTo - LAG_SLOTS_MAX;
    const isSynced = presence !== undefined && presence.storedUpTo >= needed;
    return { isConnected: presence !== undefined, isSynced };
  }

  /** Counts the members that are not silent and still have the disk that holds their vote. */
  countLiveVoters(): number {
    const { paxos, clock } = this.deps;
    return paxos
      .status()
      .configuration.members.filter(
        ({ id, disk }) => this.presenceTable.find(id, clock.monotonicMs())?.disk === disk,
      ).length;
  }

  get highestStoredSlot(): number {
    return this.presenceTable.highestStoredSlot;
  }

  /**
   * A member that hangs stays connected to NATS, and keeps getting its share of the clients'
   * requests. The leader therefore makes NATS disconnect ("evict") members that have gone silent.
   *
   * Silence is judged as of the leader's own last announcement: a leader that was paused has not
   * yet read what the others sent since then, and would evict them all.
   */
  private evictSilentMembers(nowMs: number): void {
    const { member, paxos, evictStalledMember, allowanceMs } = this.deps;
    if (paxos.status().role !== 'leading') return;
    const own = this.presenceTable.find(member, nowMs);
    // We count as silent ourselves, because we have just started or were paused for long.
    if (own === undefined) return;
    for (const silent of this.presenceTable.takeSilent(own.lastSeenMs - allowanceMs()))
      evictStalledMember(silent);
  }

  private announce(nowMs: number): void {
    const { member: from, disk, address, paxos } = this.deps;
    const { storedUpTo } = paxos.status();
    this.presenceTable.record({ from, disk, address, storedUpTo }, nowMs);
    this.unsent = { type: 'announcement', from, disk, address, storedUpTo };
    this.completeRequests(nowMs);
  }

  /** The leader proposes the members' client addresses as soon as it knows all of them. */
  private publishAddresses(nowMs: number): void {
    const { paxos, clock, log } = this.deps;
    if (!this.mayPropose()) return;
    const updated = withAddresses(
      paxos.status().configuration,
      (id) => this.presenceTable.find(id, nowMs)?.address || undefined,
    );
    if (updated === undefined) return;
    log.info('proposing member addresses', { ...updated });
    this.propose({ ...updated, wallMs: Math.floor(clock.wallMs()) });
  }

  // ── At the member that got the request ────────────────────────────────────────────────────────────────────────

  /** Throws TOO_MANY_REQUESTS. */
  requestReconfig(
    { version, identities, joining, leaving, newMembers }: ReconfigArguments,
    done: ReconfigDone,
  ): void {
    const { member: from, runId, clock, tree } = this.deps;
    if (this.pending.size >= REQUESTS_MAX)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        'too many reconfig requests are pending; retry later',
      );
    this.requestCount += 1;
    const request = `${from}-${runId}-${this.requestCount}`;
    const change = { joining, leaving, newMembers, version, identities };
    this.pending.set(request, {
      message: { type: 'reconfigRequest', from, request, ...change, after: tree().slot },
      done,
      untilMs: clock.monotonicMs() + RECONFIG_TIMEOUT_MS,
      sentTo: undefined,
      decided: undefined,
    });
    this.sendRequests();
  }

  private sendRequests(): void {
    const { member, paxos, send } = this.deps;
    const { leader } = paxos.status();
    if (leader === undefined) return;
    for (const pending of this.pending.values()) {
      if (pending.sentTo !== undefined) continue;
      pending.sentTo = leader;
      if (leader === member) this.onReconfigRequest(pending.message);
      else send(leader, pending.message);
    }
  }

  onReconfigRejected({ from, request, code, reason }: ReconfigRejected): void {
    const pending = this.pending.get(request);
    // A rejection is stale if we have asked another leader since, or have seen the change in the
    // log.
    if (pending?.sentTo !== from || pending.decided !== undefined) return;
    // Nothing was proposed, so it is safe to ask the next leader.
    if (code === 'NOT_LEADER') pending.sentTo = undefined;
    else this.finish(pending, new MesozooError(toErrorCode(code), reason));
  }

  onConfigurationApplied(slot: Slot, { request, members }: Configuration): void {
    this.unannouncedSlot = slot;
    // A configuration has no `request` if no client asked for it, as when it admits a disk. A
    // request is not pending here if another member has received it, or if it has timed out.
    const pending = request === undefined ? undefined : this.pending.get(request);
    if (pending !== undefined) pending.decided = { slot, members };
  }

  private completeRequests(nowMs: number): void {
    for (const pending of this.pending.values()) {
      const { decided, untilMs } = pending;
      if (
        decided !== undefined &&
        this.presenceTable.isStored(decided.members, decided.slot, nowMs)
      )
        this.finish(pending, undefined);
      else if (nowMs >= untilMs)
        this.finish(
          pending,
          new MesozooError('TIMEOUT', 'reconfig timed out; it may still take effect'),
        );
    }
  }

  private finish({ message, done }: PendingReconfig, error: MesozooError | undefined): void {
    this.pending.delete(message.request);
    done(error);
  }

  // ── At the leader ───────────────────────────────────────────────────────────────────────────────────────────

  onReconfigRequest(message: ReconfigRequest): void {
    const { received } = this;
    if (received.has(message.request)) return;
    received.set(message.request, true);
    if (this.requests.length < REQUESTS_MAX) this.requests.push(message);
    else
      this.reject(
        message,
        'TOO_MANY_REQUESTS',
        'too many reconfig requests are pending; retry later',
      );
  }

  /** Called in each turn. */
  decideRequests(): void {
    // Our proposal is decided, or we have lost the leadership. If we kept its id, we would take the
    // next admission of a disk for a client's reconfig, and refuse the requests that arrive then.
    if (this.proposed !== undefined && !this.deps.paxos.status().isReconfiguring)
      this.proposed = undefined;
    if (this.requests.length === 0) return;
    const requests = this.requests;
    this.requests = [];
    for (const message of requests) if (!this.decide(message)) this.requests.push(message);
  }

  /** Proposes or rejects the request. Returns false if it has to wait. */
  private decide(message: ReconfigRequest): boolean {
    const { paxos, tree, log, clock } = this.deps;
    const { role, isReconfiguring } = paxos.status();
    if (role !== 'leading') {
      // The sender asks again, and this member may lead by then.
      this.received.delete(message.request);
      this.reject(message, 'NOT_LEADER', 'this member is not the leader');
      return true;
    }
    // Only another client's request is a reason to refuse. The leader also proposes configurations
    // by itself, for example to publish addresses, and a request waits for those.
    if (isReconfiguring && this.proposed !== undefined) {
      this.reject(message, 'RECONFIG_IN_PROGRESS', 'another reconfig is in progress');
      return true;
    }
    // The sender may have applied more than we have, such as the ACL or the configuration version
    // that its client relies on. We would wrongly reject the request, so it waits.
    if (tree().slot < message.after || !this.mayPropose()) return false;
    try {
      const servers = validateReconfig(
        message,
        paxos.status(),
        tree(),
        this.presenceTable,
        clock.monotonicMs(),
      );
      log.info('members proposed', { ...servers, request: message.request });
      const wallMs = Math.floor(clock.wallMs());
      this.propose({ ...servers, wallMs, request: message.request });
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.reject(message, error.code, error.message);
    }
    return true;
  }

  /**
   * Whether this member leads, has applied the latest decided configuration, and has no other in
   * flight.
   */
  private mayPropose(): boolean {
    const { paxos, tree } = this.deps;
    const { role, isReconfiguring, configurationSlot } = paxos.status();
    if (role !== 'leading' || isReconfiguring || paxos.freeSlots() === 0) return false;
    // We compare slots, because a reconfig that changes no server still changes the version.
    return tree().slot >= configurationSlot;
  }

  private propose(configuration: Configuration): void {
    if (this.deps.paxos.propose({ kind: 'configuration', configuration }))
      this.proposed = configuration.request;
  }

  private reject({ from, request }: ReconfigRequest, code: ErrorCode, reason: string): void {
    const { member, send } = this.deps;
    const rejection = { type: 'reconfigRejected', from: member, request, code, reason } as const;
    if (from === member) this.onReconfigRejected(rejection);
    else send(from, rejection);
  }
}

/** The code comes from another member, whose version may know more codes. */
function toErrorCode(code: string): ErrorCode {
  return Object.hasOwn(errorCatalogue, code) ? (code as ErrorCode) : 'INTERNAL';
}
