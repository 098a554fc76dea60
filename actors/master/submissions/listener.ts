/**
 * Listens on `mz.task.submit` and its per-user forms, whether this master leads or not, and retains
 * each request until a leader has committed a receipt for it
 * (docs/design/tasks.md#requests-during-a-failover). A new leader serves what remains.
 * machines/scheduling/retention.ts owns the state.
 *
 * A *receipt* has the digest of a handled request. Receipts are numbered, stored in the tree and
 * announced to the standbys, and a master's *position* is the number of the next one that it
 * expects. Leaders write none until the cluster has had a standby.
 *
 * Plain messages have no sequence number, so equal requests are counted: each receipt cancels one.
 * A receipt that finds none puts an equal request in doubt, and a leader holds the task of that one.
 */
import { hash } from 'node:crypto';
import { retentionMachine } from '#machines/scheduling/retention.ts';
import { pack } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { CoordClient } from '../../client/contract.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Delivery, Ports, Subscription } from '../../ports/actor.ts';
import { Seal } from '../../shared/auth/seal.ts';
import type { MasterOptions } from '../config/options.ts';
import { listForwards } from './forwarding.ts';
import { type Message, type Messages, readMessage } from './messages.ts';
import { ReceiptFollower } from './receipt-follower.ts';
import { readReceipts, type StoredReceipts } from './receipts.ts';
import { type Answered, hasKey, type Retained, RetainedRequests } from './retained-requests.ts';
import {
  LATE_TICKS,
  STANDBY_DOUBT_TICKS,
  TICK_MS,
  type UnmatchedReceipts,
} from './unmatched-receipts.ts';

/** The leadership that serves the requests. */
export interface SubmissionSink {
  readonly mayServe: boolean;
  /** The requests that it has not begun to handle. */
  readonly waiting: Set<Retained>;
  /** Called once, when only unhandled requests are retained. `stored` is undefined without receipts. */
  takeOver(stored: StoredReceipts | undefined): void;
  add(request: Retained): void;
  answerAgain(requests: readonly Answered[]): void;
  /** Whether a receipt from the index `position` on may have this digest. */
  hasHandledSince(digest: string, position: number): boolean;
}

/** 64 bits: the key is secret, and a digest is compared with those of two minutes. */
const DIGEST_DIGITS = 16;
const DIGESTS_PER_MESSAGE = 10_000;

export class SubmissionListener {
  readonly requests = new RetainedRequests();
  readonly unmatched: UnmatchedReceipts;
  /** The number of requests that were dropped or truncated, for the metric. */
  droppedCount = 0;
  /** The monotonic time at which that number last grew. */
  droppedAtMs = Number.NEGATIVE_INFINITY;
  /** True until this master follows the receipts, leads, or knows that it need not listen. */
  isStarting = true;
  private readonly ports: Ports;
  private readonly options: MasterOptions;
  private readonly client: CoordClient;
  private readonly follower: ReceiptFollower;
  private readonly digestKey: string;
  private readonly peerSubject: string;
  private readonly lifecycle: Lifecycle<typeof retentionMachine>;
  private readonly subscriptions = new Map<string, Subscription>();
  /** By subject: dropped requests that may have no receipt. */
  private readonly dropped = new Map<string, number>();
  /** For the next announcement. */
  private readonly late: { standby: string; digest: string }[] = [];
  /** Monotonic: since then this master has heard every request, unless NATS has lost one. */
  private listeningSinceMs = 0;
  private loggedCount = 0;
  private sink: SubmissionSink | undefined;
  private reader: { cancel(): void } | undefined;
  private watch: { stop(): void } | undefined;
  private isTickScheduled = false;

  constructor(ports: Ports, options: MasterOptions, client: CoordClient) {
    const { clock, transport, inspection } = ports;
    this.ports = ports;
    this.options = options;
    this.client = client;
    this.follower = new ReceiptFollower(this.requests, clock);
    this.unmatched = this.follower.unmatched;
    this.digestKey = new Seal(options.digest).deriveName('the digests of task requests');
    this.peerSubject = createSubjects(options.cluster).submissions();
    const actions = {
      stopListening: () => this.stopListening(),
      readReceipts: () => this.read(),
    };
    const id = `retention.${options.masterId}`;
    this.lifecycle = new Lifecycle(retentionMachine.provide({ actions }), {
      id,
      clock,
      inspection,
    });
    transport.onConnection((connected) => connected && this.onReconnected());
  }

  /** Whether a successor can tell which requests were handled. */
  get hasReceipts(): boolean {
    return this.follower.position !== undefined;
  }

  /** After `leave`: true when every request that NATS has sent here is handled. */
  get isIdle(): boolean {
    return this.subscriptions.size === 0 && this.requests.all.size === 0;
  }

  /** Called for each new session. A master that lost its last one may have been cut off. */
  beginSession(): void {
    if (this.suspectGap()) return;
    this.watch = this.client.follow('exists', treePaths.receipts, (answer) => {
      if (answer.ok && answer.value.kind === 'exists' && answer.value.exists) {
        this.watch?.stop();
        this.lifecycle.trySend({ type: 'RECEIPTS_FOUND' });
      } else this.isStarting = false;
    });
  }

  endSession(): void {
    this.watch?.stop();
    this.reader?.cancel();
  }

  /** No earlier leader can commit anything more, so listening is safe even without receipts. */
  beginLeadership(sink: SubmissionSink): void {
    this.sink = sink;
    this.isStarting = false;
    this.watch?.stop();
    this.listen();
    this.read();
  }

  endLeadership(): void {
    this.sink = undefined;
    this.reader?.cancel();
    if (this.hasReceipts) this.lifecycle.trySend({ type: 'DEPOSED' });
    else if (!this.lifecycle.trySend({ type: 'RECEIPTS_MISSING' })) this.stopListening();
  }

  onReceiptsEnabled(position: number): void {
    this.follower.startAt(position);
    this.listen();
  }

  /** For shutdown: takes no new requests, but still those that NATS has already sent. */
  leave(): void {
    for (const [subject, subscription] of this.subscriptions)
      subscription.drain(() => this.subscriptions.delete(subject));
  }

  stop(): void {
    this.lifecycle.trySend({ type: 'STOPPED' });
  }

  /**
   * Tells all masters that the leader has committed and answered these requests. Call it before they
   * are released.
   */
  announce(handled: readonly Omit<Answered, 'index'>[]): void {
    if (!this.hasReceipts) return;
    let at = 0;
    do {
      const some = handled.slice(at, at + DIGESTS_PER_MESSAGE);
      const from = this.follower.addOwn(some);
      const digests = some.map(({ request }) => request.digest);
      this.send({ type: 'handled', from, digests, late: this.late.splice(0) });
      at += DIGESTS_PER_MESSAGE;
    } while (at < handled.length);
  }

  /** Returns, by subject, how many requests were dropped since the last call. */
  takeDropped(): readonly [subject: string, count: number][] {
    if (this.dropped.size === 0) return [];
    const counts = [...this.dropped];
    this.dropped.clear();
    return counts;
  }

  private listen(): void {
    const { cluster } = this.options;
    const subscribe = (subject: string, handler: (delivery: Delivery) => void) => {
      if (this.subscriptions.has(subject)) return;
      this.subscriptions.set(subject, this.ports.transport.subscribe(subject, handler));
    };
    if (this.subscriptions.size === 0) this.noteGap();
    if (this.hasReceipts) subscribe(this.peerSubject, ({ payload }) => this.receive(payload));
    for (const subjects of [createSubjects(cluster), createSubjects(cluster, '*')])
      subscribe(subjects.endpoint('task.submit'), (delivery) => this.hear(delivery));
  }

  private stopListening(): void {
    for (const subscription of this.subscriptions.values()) subscription.unsubscribe();
    this.subscriptions.clear();
    this.follower.startAt(undefined);
    this.doubtAll();
  }

  private noteGap(): void {
    this.listeningSinceMs = this.ports.clock.monotonicMs();
    this.follower.addGap(this.listeningSinceMs);
  }

  /** Any retained request may have been handled, with no receipt that we could read. */
  private doubtAll(): void {
    for (const request of this.requests.all)
      if (!hasKey(request)) this.unmatched.add(request.digest);
  }

  private hear(delivery: Delivery): void {
    const { subject, reply, messageId, payload } = delivery;
    const header = JSON.stringify([subject, reply, messageId]);
    const body = Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString('latin1');
    // An HMAC takes ten times as long, and a truncated hash cannot be extended either.
    const digest = hash('sha256', this.digestKey + header + body).slice(0, DIGEST_DIGITS);
    this.retain(delivery, digest);
  }

  private retain(delivery: Delivery, digest: string, forward?: Messages['missed']): void {
    const { subject, reply, messageId, trace } = delivery;
    // Too many requests are waiting for a leader. We keep only the first byte of this one, which
    // tells its format, so that a leader can at least refuse it. Without room even for that, we
    // only count it. A serving leader does neither: it refuses what is too much at once.
    const overflows = this.sink?.mayServe !== true && this.requests.isFull;
    if (overflows && !this.requests.hasRoomForTruncated) {
      this.countDropped(subject);
      return;
    }
    if (overflows) this.droppedCount += 1;
    // A view would keep the connection's whole read buffer.
    const payload = Buffer.from(overflows ? delivery.payload.subarray(0, 1) : delivery.payload);
    const isTruncated = overflows || forward?.isTruncated === true;
    const heard = { subject, reply, messageId, trace, payload, digest, isTruncated };
    const request = this.requests.add(heard, this.ports.clock.monotonicMs());
    if (forward?.doubt !== undefined) this.unmatched.add(digest);
    this.sink?.add(request);
    this.scheduleTick();
  }

  private countDropped(subject: string): void {
    this.droppedCount += 1;
    this.dropped.set(subject, (this.dropped.get(subject) ?? 0) + 1);
  }

  private receive(bytes: Uint8Array): void {
    let message: Message;
    try {
      message = readMessage(bytes);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.ports.log.warn('cannot parse a message about task requests', { error });
      return;
    }
    if (message.type === 'handled') this.onAnnounced(message);
    else this.onForwarded(message);
  }

  /**
   * A standby has retained a request for long without a receipt, and forwards it: we may have
   * missed it while we reconnected to NATS. We take it unless we have an equal one, or have handled
   * one since the standby's position. In that case the standby may only lack the receipt.
   * Copies in doubt become held tasks, unless they have followed their receipts at once and we have
   * listened all that time: then they are late ones.
   */
  private onForwarded(missed: Messages['missed']): void {
    const { digest, count, doubt } = missed;
    const { position } = doubt ?? missed;
    const listenedMs = this.ports.clock.monotonicMs() - this.listeningSinceMs;
    if (this.sink?.mayServe !== true || this.requests.findOldest(digest) !== undefined) return;
    // This causes an announcement, from which the standby learns that it lacks receipts.
    if (this.sink.hasHandledSince(digest, position)) this.sink.answerAgain([]);
    else if (doubt?.ageMs !== undefined && listenedMs > doubt.ageMs + limits.requestDelayMs) {
      this.late.push({ standby: doubt.standby, digest });
      this.sink.answerAgain([]);
    } else
      for (let copy = 0; copy < count && !this.requests.isFull; copy++)
        this.retain({ ...missed, trace: missed.traces?.[copy] ?? undefined }, digest, missed);
  }

  private onAnnounced(announcement: Messages['handled']): void {
    const { from, digests, late = [] } = announcement;
    const { gap } = this.follower;
    gap.newerFrom = Math.min(gap.newerFrom, from);
    this.follower.confirm(from + digests.length);
    // A leader hears its own announcements, and perhaps its successor's before it is deposed.
    if (this.lifecycle.matches('leading')) return;
    const isApplied = this.follower.applyAnnounced(from, digests);
    if (!isApplied && !this.lifecycle.matches('standby.reading')) this.suspectGap();
    // Another standby may have doubted for a shorter time than we, and have missed what we retain.
    for (const { standby, digest } of late)
      if (isApplied && standby === this.options.masterId) this.removeLate(digest);
    if (this.requests.all.size === 0) this.dropped.clear();
    this.scheduleTick();
  }

  private removeLate(digest: string): void {
    const beforeMs = this.ports.clock.monotonicMs() - limits.requestDelayMs;
    let copy = this.requests.findOldest(digest);
    const takeReceipt = () => this.follower.overtaking.take(digest) && this.unmatched.take(digest);
    while (copy !== undefined && copy.heardAtMs < beforeMs && takeReceipt()) {
      this.requests.remove(copy);
      copy = this.requests.findOldest(digest);
    }
  }

  private onReconnected(): void {
    this.noteGap();
    if (!this.suspectGap() && this.hasReceipts) this.sink?.answerAgain(this.follower.unconfirmed);
  }

  /** Returns false unless this master is a standby that listens. */
  private suspectGap(): boolean {
    return this.lifecycle.trySend({ type: 'GAP_SUSPECTED' });
  }

  private read(): void {
    const { client } = this;
    const { position: from, gap } = this.follower;
    this.reader?.cancel();
    // We have no session at the moment. `beginSession` is called for the next one, and reads then.
    if (client.state !== 'connected' && client.state !== 'suspended') return;
    // A master that starts reads all receipts, because it may still hear their requests.
    this.reader = readReceipts({ ...this.ports, client }, from ?? 0, (stored) => {
      if (stored === undefined) this.restart(undefined);
      else this.applyStored(stored, from);
      gap.newerFrom = Math.min(gap.newerFrom, stored?.next ?? 0);
      this.scheduleTick();
      // A standby's first read began before it listened for announcements, so it may have missed
      // receipts in between. It therefore reads once more.
      if (this.sink !== undefined) this.takeOver(this.sink, stored);
      else if (stored === undefined) {
        this.lifecycle.send({ type: 'RECEIPTS_MISSING' });
        this.beginSession();
      } else if (from === undefined) this.suspectGap();
      else {
        this.isStarting = false;
        this.lifecycle.send({ type: 'RECEIPTS_READ' });
      }
    });
  }

  /** `from` was the position when the read began. Announcements may have advanced it since. */
  private applyStored({ next, latest }: StoredReceipts, from: number | undefined): void {
    const first = next - latest.length;
    // We start over at the oldest stored receipt if this is our first read, if the tree has fewer
    // receipts than we have seen, or if those at our position are deleted or damaged.
    if (from === undefined || from > next || this.follower.position! < first) {
      this.restart(first);
      // These answers may belong to earlier equal requests.
      this.follower.confirm(next);
    }
    this.follower.applyStored(first, latest);
  }

  /**
   * Follows the receipts from `position` on. If we followed them before, some that we have not seen
   * are gone.
   */
  private restart(position: number | undefined): void {
    if (this.hasReceipts) {
      this.ports.log.warn('receipts are gone; retained task requests without a key may be repeats');
      this.doubtAll();
    }
    this.follower.startAt(position);
    if (position !== undefined) this.listen();
  }

  private takeOver(sink: SubmissionSink, stored: StoredReceipts | undefined): void {
    this.lifecycle.send({ type: 'ELECTED' });
    sink.takeOver(stored);
    sink.answerAgain(this.follower.unconfirmed);
  }

  private send(message: Message): void {
    this.ports.transport.publish(this.peerSubject, pack(message));
  }

  private scheduleTick(): void {
    const isInDoubt = !this.unmatched.isEmpty || !this.follower.overtaking.isEmpty;
    if (this.isTickScheduled || (this.requests.all.size === 0 && !isInDoubt)) return;
    this.isTickScheduled = true;
    this.ports.clock.after(TICK_MS, () => {
      this.isTickScheduled = false;
      this.tick();
    });
  }

  private tick(): void {
    const { clock, log } = this.ports;
    const oldestMs = clock.monotonicMs() - limits.retainedMs;
    const isLeading = this.lifecycle.matches('leading');
    const waiting = isLeading ? this.sink!.waiting : this.requests.all;
    for (const request of waiting) {
      if (request.heardAtMs >= oldestMs) break;
      this.requests.remove(request);
      this.unmatched.take(request.digest);
      waiting.delete(request);
      this.countDropped(request.subject);
    }
    this.follower.expire(oldestMs);
    this.unmatched.tick(isLeading ? LATE_TICKS : STANDBY_DOUBT_TICKS, this.requests);
    this.follower.overtaking.tick(LATE_TICKS, this.requests);
    const count = this.droppedCount - this.loggedCount;
    if (count > 0) {
      log.error('dropped task requests that no leader has confirmed', { count });
      this.droppedAtMs = clock.monotonicMs();
    }
    this.loggedCount = this.droppedCount;
    if (this.lifecycle.matches('standby.following'))
      for (const message of listForwards(
        this.requests,
        this.follower,
        this.ports,
        this.options.masterId,
      ))
        this.send(message);
    this.scheduleTick();
  }
}
