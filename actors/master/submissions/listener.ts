/**
 * Listens on `mz.task.submit` and its per-user forms, whether this master leads or not, and retains
 * each request until a leader has committed a receipt for it (decision 95). A new leader serves
 * what remains. machines/scheduling/retention.ts owns the state.
 *
 * Plain messages have no sequence number, so equal requests are counted. Two masters count from the
 * same point because a marker reaches both in its place among the requests.
 */
import { hash } from 'node:crypto';
import { retentionMachine } from '../../../machines/scheduling/retention.ts';
import { pack } from '../../../protocol/core/codec.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { createSubjects } from '../../../protocol/nats/subjects.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { CoordClient } from '../../client/contract.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Delivery, Ports, Subscription, Timer } from '../../ports/actor.ts';
import { Seal } from '../../shared/auth/seal.ts';
import type { MasterOptions } from '../config/options.ts';
import { ExpectedOriginals, FORWARDED, listForwards } from './forwarding.ts';
import { type Message, type Messages, readMessage } from './messages.ts';
import { ReceiptFollower } from './receipt-follower.ts';
import { readReceipts, type StoredReceipts } from './receipts.ts';
import { type Answered, type Retained, RetainedRequests, SKEW_MS } from './retained-requests.ts';
import { Ticker } from './ticker.ts';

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
/** The pause between the markers that check the counts after a gap. */
const RECOUNT_MS = 20;
/** The pause between the markers that ask whether the leader has missed a request. */
const PROBE_MS = 2_000;
const DIGESTS_PER_MESSAGE = 10_000;

export class SubmissionListener {
  readonly requests = new RetainedRequests();
  /** The number of requests that were dropped or truncated, for the metric. */
  droppedCount = 0;
  /** True until this master has published a marker, leads, or knows that it need not listen. */
  isStarting = true;
  private readonly ports: Ports;
  private readonly options: MasterOptions;
  private readonly client: CoordClient;
  private readonly digestKey: string;
  private readonly peerSubject: string;
  private readonly follower: ReceiptFollower;
  private readonly originals: ExpectedOriginals;
  private readonly ticker: Ticker;
  private readonly lifecycle: Lifecycle<typeof retentionMachine>;
  private readonly subscriptions = new Map<string, Subscription>();
  /** By subject: dropped requests that may have no receipt. */
  private readonly dropped = new Map<string, number>();
  private loggedCount = 0;
  private sink: SubmissionSink | undefined;
  private reader: { cancel(): void } | undefined;
  private watch: { stop(): void } | undefined;
  private recountTimer: Timer | undefined;
  private markedAtMs = 0;

  constructor(ports: Ports, options: MasterOptions, client: CoordClient) {
    const { clock, transport, inspection } = ports;
    this.ports = ports;
    this.options = options;
    this.client = client;
    this.digestKey = new Seal(options.digest).deriveName('the digests of task requests');
    this.peerSubject = createSubjects(options.cluster).submissions();
    this.follower = new ReceiptFollower(this.requests, clock, () =>
      this.lifecycle.trySend({ type: 'MARKER_HANDLED' }),
    );
    this.originals = new ExpectedOriginals(clock);
    this.ticker = new Ticker(clock, {
      onTick: () => this.tick(),
      onStalled: () => this.follower.gap.onStalled(),
    });
    const actions = {
      stopListening: () => this.stopListening(),
      readReceipts: () => this.read(),
      publishMarker: () => {
        if (!options.injectedBugs?.has('standby-not-aligned')) this.follower.beginAlignment();
        this.publishMarker();
      },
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

  onReceiptsEnabled(): void {
    this.follower.startAt(0);
    // No receipt precedes this position, so there is no gap.
    this.follower.endGap();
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

  /** Tells all masters that the leader has committed and answered these requests. */
  announce(handled: readonly Omit<Answered, 'index'>[]): void {
    if (!this.hasReceipts) return;
    let at = 0;
    do {
      const some = handled.slice(at, at + DIGESTS_PER_MESSAGE);
      const from = this.follower.addOwn(some);
      this.send({ type: 'handled', from, digests: some.map(({ request }) => request.digest) });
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
      const subscription = this.ports.transport.subscribe(subject, (delivery) => {
        this.ticker.detectStall();
        handler(delivery);
      });
      this.subscriptions.set(subject, subscription);
    };
    // NATS may still have the permissions of release 1.0 while there are no receipts.
    if (this.hasReceipts) subscribe(this.peerSubject, ({ payload }) => this.receive(payload));
    for (const subjects of [createSubjects(cluster), createSubjects(cluster, '*')])
      subscribe(subjects.task('submit'), (delivery) => this.hear(delivery));
  }

  private stopListening(): void {
    for (const subscription of this.subscriptions.values()) subscription.unsubscribe();
    this.subscriptions.clear();
    this.follower.startAt(undefined);
    this.requests.clear();
  }

  private hear(delivery: Delivery): void {
    const { subject, reply, messageId, payload } = delivery;
    const header = JSON.stringify([subject, reply, messageId]);
    const body = Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString('latin1');
    // An HMAC takes ten times as long, and a truncated hash cannot be extended either.
    const digest = hash('sha256', this.digestKey + header + body).slice(0, DIGEST_DIGITS);
    if (this.originals.take(digest) || this.follower.takeEarlyReceipt(digest)) return;
    this.retain(delivery, digest);
  }

  private retain(delivery: Delivery, digest: string, wasTruncated = false): void {
    const { subject, reply, messageId } = delivery;
    // A serving leader refuses what is too much, and its sender learns of that.
    const overflows = this.sink?.mayServe !== true && this.requests.isFull;
    if (overflows && !this.requests.hasRoomForTruncated) {
      this.countDropped(subject);
      return;
    }
    if (overflows) this.droppedCount += 1;
    // A view would keep the connection's whole read buffer.
    const payload = Buffer.from(overflows ? delivery.payload.subarray(0, 1) : delivery.payload);
    const isTruncated = overflows || wasTruncated;
    this.add({ subject, reply, messageId, payload, digest, isMarker: false, isTruncated });
  }

  private add(heard: Omit<Retained, 'order' | 'heardAtMs'>): void {
    const request = this.requests.add(heard, this.ports.clock.monotonicMs());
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
    else if (message.type === 'missed') this.onForwarded(message);
    else {
      const empty = { subject: this.peerSubject, payload: new Uint8Array(), isTruncated: false };
      const { id: digest, isLeaders, isProbe } = message;
      this.add({ ...empty, digest, isMarker: true, isLeaders, isProbe });
    }
  }

  private onAnnounced({ from, digests }: Messages['handled']): void {
    this.follower.confirm(from + digests.length);
    // A leader hears its own announcements, and perhaps its successor's before it is deposed.
    if (this.lifecycle.matches('leading')) return;
    const isApplied = this.follower.applyAnnounced(from, digests);
    if (!isApplied && !this.lifecycle.matches('standby.reading')) this.suspectGap();
    if (this.requests.all.size === 0) this.dropped.clear();
    this.scheduleTick();
    if (this.lifecycle.matches('standby.following'))
      this.forward(this.follower.leaderGap.takeCounts());
    if (this.follower.gap.recountsLeft > 0)
      this.recountTimer ??= this.ports.clock.after(RECOUNT_MS, () => {
        this.recountTimer = undefined;
        if (this.follower.gap.recountsLeft > 0) this.lifecycle.trySend({ type: 'COUNTS_DOUBTED' });
      });
  }

  /** Takes a request that only a standby has heard, unless its count may be out of date. */
  private onForwarded(missed: Messages['missed']): void {
    const { digest, position, count, isCertain, isTruncated } = missed;
    this.follower.leaderGap.onForwarded(digest);
    if (this.sink?.mayServe !== true || this.requests.has(digest)) return;
    if (this.sink.hasHandledSince(digest, position)) return;
    for (
      let left = Math.min(count, FORWARDED.requests);
      left > 0 && !this.requests.isFull;
      left--
    ) {
      this.retain(missed, digest, isTruncated);
      if (!isCertain) this.originals.add(digest);
    }
  }

  /** The leader's markers make the standbys forward what it has missed. */
  private onReconnected(): void {
    const { sink } = this;
    this.follower.onReconnected();
    if (this.suspectGap() || sink === undefined || !this.hasReceipts) return;
    sink.answerAgain(this.follower.unconfirmed);
    this.publishMarker();
    this.ports.clock.after(SKEW_MS, () => this.sink === sink && this.publishMarker());
  }

  /** Returns false unless this master is a standby that listens. */
  private suspectGap(): boolean {
    this.follower.beginGap();
    return this.lifecycle.trySend({ type: 'GAP_SUSPECTED' });
  }

  private read(): void {
    const { client } = this;
    if (this.sink && this.options.injectedBugs?.has('last-receipts-not-read'))
      this.follower.startAt(undefined);
    const from = this.follower.position;
    this.reader?.cancel();
    if (client.state !== 'connected' && client.state !== 'suspended') return;
    this.reader = readReceipts({ ...this.ports, client }, from, (stored) => {
      if (stored?.requested !== undefined) this.follower.applyStored(from!, stored.requested);
      else this.restart(stored?.next);
      this.scheduleTick();
      if (this.sink !== undefined) this.takeOver(this.sink, stored);
      else if (stored === undefined) {
        this.lifecycle.send({ type: 'RECEIPTS_MISSING' });
        this.beginSession();
      } else if (stored.requested === undefined) this.suspectGap();
      else {
        this.follower.endGap();
        this.lifecycle.send({ type: 'RECEIPTS_READ' });
      }
    });
  }

  /** Follows the receipts from `position` on. Earlier requests may have been handled. */
  private restart(position: number | undefined): void {
    if (this.hasReceipts) {
      this.ports.log.warn('the receipts of retained task requests are gone; dropping the requests');
      for (const { subject, isMarker } of this.requests.all)
        if (!isMarker && this.sink !== undefined) this.countDropped(subject);
      this.requests.clear();
    }
    this.follower.startAt(position);
    if (position !== undefined) this.listen();
  }

  private takeOver(sink: SubmissionSink, stored: StoredReceipts | undefined): void {
    const wasAligned =
      this.lifecycle.matches('standby.following') || this.lifecycle.matches('standby.recounting');
    this.follower.endFollowing();
    this.lifecycle.send({ type: 'ELECTED' });
    sink.takeOver(stored);
    sink.answerAgain(this.follower.unconfirmed);
    // Another standby may have listened for longer.
    if (this.hasReceipts && !wasAligned) this.publishMarker();
  }

  private publishMarker({ isProbe } = { isProbe: false }): void {
    const id = Buffer.from(this.ports.random.bytes(DIGEST_DIGITS / 2)).toString('hex');
    this.send({ type: 'marker', id, isLeaders: this.lifecycle.matches('leading'), isProbe });
    this.markedAtMs = this.ports.clock.monotonicMs();
    this.isStarting = false;
  }

  private send(message: Message): void {
    this.ports.transport.publish(this.peerSubject, pack(message));
  }

  private scheduleTick(): void {
    if (!this.requests.isEmpty || !this.follower.leaderGap.isEmpty) this.ticker.schedule();
  }

  private tick(): void {
    const { clock, log } = this.ports;
    const oldestMs = clock.monotonicMs() - limits.retainedMs;
    const waiting = this.lifecycle.matches('leading') ? this.sink!.waiting : this.requests.all;
    for (const request of waiting) {
      if (request.heardAtMs >= oldestMs) break;
      this.requests.remove(request);
      waiting.delete(request);
      if (!request.isMarker) this.countDropped(request.subject);
    }
    this.follower.expire(oldestMs);
    if (this.droppedCount > this.loggedCount)
      log.error('dropped task requests that no leader has confirmed', {
        count: this.droppedCount - this.loggedCount,
      });
    this.loggedCount = this.droppedCount;
    if (this.follower.isMarkerOverdue) this.suspectGap();
    if (this.lifecycle.matches('standby.following'))
      this.forward(this.requests.listMissed(clock.monotonicMs() - SKEW_MS));
    if (this.lifecycle.matches('standby') && this.needsProbe())
      this.publishMarker({ isProbe: true });
    this.scheduleTick();
  }

  /** A leader that stays connected cannot notice that a route has dropped a request. */
  private needsProbe(): boolean {
    const nowMs = this.ports.clock.monotonicMs();
    const oldest = this.requests.all.values().find(({ isMarker }) => !isMarker);
    return nowMs - (oldest?.heardAtMs ?? nowMs) >= SKEW_MS && nowMs - this.markedAtMs >= PROBE_MS;
  }

  private forward(counts: Iterable<[digest: string, count: number]>): void {
    const { maxPayloadBytes } = this.ports.transport;
    if (this.options.injectedBugs?.has('missed-requests-not-forwarded')) return;
    for (const message of listForwards(counts, this.requests, this.follower, maxPayloadBytes))
      this.send(message);
  }
}
