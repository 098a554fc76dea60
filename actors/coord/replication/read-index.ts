/**
 * Read index, for linearizable reads. After a read has arrived, the leader confirms its ballot with
 * a majority and returns a slot; the read is served once that slot is applied. Followers ask the
 * leader. All reads of one turn share a request. The leader's side is in paxos/roles/heartbeat.ts.
 */
import type { MemberId, Slot } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ConfirmationPurpose, Paxos } from '../paxos/model/contract.ts';

export interface ReadIndexDeps {
  readonly paxos: () => Paxos;
  readonly sendRequest: (leader: MemberId, id: number) => void;
  readonly sendReply: (member: MemberId, id: number, slot: Slot) => void;
  /** Must differ between restarts, so that a late reply to an earlier process does not match. */
  readonly firstId: number;
  readonly resendMs: number;
}

interface ReadBatch {
  readonly callbacks: (() => void)[];
  readonly sinceMs: number;
  sentMs: number;
}

/** Most read index requests in flight per member; further reads join the next request. */
const IN_FLIGHT_MAX = 64;

export class ReadIndex {
  private readonly deps: ReadIndexDeps;
  private nextId: number;
  private unsent: (() => void)[] = [];
  private readonly inFlight = new Map<number, ReadBatch>();
  /**
   * Callbacks of `whenConfirmed`, by the id given to the Paxos core. Most serve requests of other
   * members.
   */
  private readonly confirmationCallbacks = new Map<number, (slot: Slot) => void>();
  /** Reads that have their read index and wait for that slot to be applied. */
  private awaitingApply: { readonly slot: Slot; readonly callbacks: readonly (() => void)[] }[] =
    [];

  constructor(deps: ReadIndexDeps) {
    this.deps = deps;
    this.nextId = deps.firstId;
  }

  get hasUnsent(): boolean {
    return this.unsent.length > 0;
  }

  request(callback: () => void): void {
    this.unsent.push(callback);
  }

  /** Called at the end of a turn: sends one request for all reads of the turn. */
  flush(nowMs: number): void {
    if (this.unsent.length === 0 || this.inFlight.size >= IN_FLIGHT_MAX) return;
    const id = this.takeId();
    const batch = { callbacks: this.unsent, sinceMs: nowMs, sentMs: nowMs };
    this.unsent = [];
    this.inFlight.set(id, batch);
    this.requestIndex(id);
  }

  /** Resends unanswered requests and drops those whose clients have timed out. */
  resend(nowMs: number): void {
    for (const [id, batch] of this.inFlight) {
      if (nowMs - batch.sinceMs > 2 * limits.requestDeadlineMs) this.inFlight.delete(id);
      else if (nowMs - batch.sentMs >= this.deps.resendMs) {
        batch.sentMs = nowMs;
        this.requestIndex(id);
      }
    }
  }

  /** Handles another member's read index request. It is ignored unless this member leads. */
  onRequest(member: MemberId, id: number): void {
    this.whenConfirmed((slot) => this.deps.sendReply(member, id, slot));
  }

  /**
   * Calls `done` once a majority has confirmed that this member still leads; never if it does not
   * lead.
   */
  whenConfirmed(done: (slot: Slot) => void, purpose: ConfirmationPurpose = 'read'): void {
    const paxos = this.deps.paxos();
    if (paxos.status().role !== 'leading') return;
    const id = this.takeId();
    this.confirmationCallbacks.set(id, done);
    paxos.confirmLeadership(id, purpose);
  }

  /** Handles a confirmation by this member's Paxos core. */
  onConfirmed(id: number, slot: Slot): void {
    const callback = this.confirmationCallbacks.get(id);
    // The id belongs to this leader's own reads, which `requestIndex` passes to the core directly.
    if (callback === undefined) {
      this.onReply(id, slot);
      return;
    }
    this.confirmationCallbacks.delete(id);
    callback(slot);
  }

  /** Leadership was lost before the confirmation. The requester resends after its timeout. */
  onUnconfirmed(id: number): void {
    this.confirmationCallbacks.delete(id);
  }

  onReply(id: number, slot: Slot): void {
    const batch = this.inFlight.get(id);
    // A resent request can get two replies, and `resend` drops one whose clients have timed out.
    if (batch === undefined) return;
    this.inFlight.delete(id);
    this.awaitingApply.push({ slot, callbacks: batch.callbacks });
  }

  onApplied(slot: Slot): void {
    if (this.awaitingApply.length === 0) return;
    const ready = this.awaitingApply.filter((one) => one.slot <= slot);
    if (ready.length === 0) return;
    this.awaitingApply = this.awaitingApply.filter((one) => one.slot > slot);
    for (const { callbacks } of ready) for (const callback of callbacks) callback();
  }

  private requestIndex(id: number): void {
    const paxos = this.deps.paxos();
    const { role, leader } = paxos.status();
    if (role === 'leading') paxos.confirmLeadership(id, 'read');
    // Without a leader nothing is sent, and `resend` tries again.
    else if (leader !== undefined) this.deps.sendRequest(leader, id);
  }

  private takeId(): number {
    this.nextId += 1;
    return this.nextId;
  }
}
