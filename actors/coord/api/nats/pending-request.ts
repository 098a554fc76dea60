/**
 * Tracks requests from arrival to reply, and enforces their deadlines.
 *
 * Each request is answered exactly once, in the encoding it arrived in. At its deadline it fails
 * with TIMEOUT if it was submitted to the quorum and may still be applied, and with UNAVAILABLE if
 * it was not.
 */

import type { Delivery, Transport } from '#actors/ports/actor.ts';
import { publishReply } from '#actors/shared/replies.ts';
import { decodeUtf8, encode, type PayloadFormat } from '#protocol/core/codec.ts';
import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { isReplySubject } from '#protocol/nats/subjects.ts';

export class PendingRequest {
  readonly deadlineAtMs: number;
  /** Whether the write has been submitted to the quorum. */
  isSubmitted = false;
  isAnswered = false;
  /**
   * Returns the number of events published to the session. The reply includes it, so that the
   * client can detect a lost event.
   */
  events: (() => number) | undefined;
  /** The counter of pending requests that includes this one. */
  counter: { open: number } | undefined;
  private readonly transport: Transport;
  private readonly callers: { readonly reply: string; readonly format: PayloadFormat }[] = [];

  constructor(transport: Transport, deadlineAtMs: number) {
    this.transport = transport;
    this.deadlineAtMs = deadlineAtMs;
  }

  /** The subject on which the first caller expects the reply. */
  get replySubject(): string | undefined {
    return this.callers[0]?.reply;
  }

  /** Adds a recipient of the reply. Reply subjects other than inboxes are ignored. */
  addCaller(reply: string | undefined, format: PayloadFormat): void {
    if (reply !== undefined && isReplySubject(reply, this.transport.replyPrefixes))
      this.callers.push({ reply, format });
  }

  /** Hands this request's callers to `other`, of which it is a duplicate. */
  mergeInto(other: PendingRequest): void {
    other.callers.push(...this.callers.splice(0));
    this.end();
  }

  answer(body: object): void {
    this.answerPerEncoding(() => body);
  }

  /** Replies with a body that depends on the caller's encoding. */
  answerPerEncoding(build: (format: PayloadFormat) => object): void {
    this.settle((reply, format) =>
      this.publish(reply, encode(this.withEvents(build(format)), format)),
    );
  }

  answerData(data: Uint8Array, body: object): void {
    // A ZooKeeper client can write more data than one NATS message holds.
    if (data.length > this.transport.maxPayloadBytes) {
      const reason = `the znode's ${data.length} bytes do not fit into a NATS message`;
      this.fail(
        new MesozooError(
          'PAYLOAD_TOO_LARGE',
          `${reason}: read it with a ZooKeeper client, or raise the NATS server's max_payload`,
        ),
      );
      return;
    }
    const rest = this.withEvents(body);
    this.settle((reply, format) => {
      const isPacked = format === 'msgpack';
      const payload = isPacked ? encode({ data, ...rest }, format) : this.jsonWithData(data, rest);
      this.publish(reply, payload);
    });
  }

  fail(error: MesozooError): void {
    this.failWith(error.toBody());
  }

  failWith(error: ErrorBody, extra: object = {}): void {
    const body = this.withEvents({ error, ...extra });
    this.settle((reply, format) => this.publish(reply, encode(body, format), error));
  }

  expire(): void {
    this.fail(
      this.isSubmitted
        ? new MesozooError('TIMEOUT')
        : new MesozooError(
            'UNAVAILABLE',
            'the quorum did not respond in time; nothing was changed',
          ),
    );
  }

  private withEvents(body: object): object {
    return this.events === undefined ? body : { ...body, events: this.events() };
  }

  private settle(send: (reply: string, format: PayloadFormat) => void): void {
    // The result of a write can arrive after the request has failed at its deadline.
    if (this.isAnswered) return;
    this.end();
    for (const { reply, format } of this.callers) send(reply, format);
  }

  private end(): void {
    this.isAnswered = true;
    if (this.counter !== undefined) this.counter.open -= 1;
    this.counter = undefined;
  }

  private publish(reply: string, payload: Uint8Array, error?: ErrorBody): void {
    const options = { error, isApplied: this.isSubmitted, fields: this.withEvents({}) };
    publishReply(this.transport, reply, payload, options);
  }

  /**
   * Encodes data as text if possible. Uses base64 for binary data, and for text whose JSON escapes
   * would not fit into a message.
   */
  private jsonWithData(data: Uint8Array, rest: object): Uint8Array {
    const text = decodeUtf8(data);
    if (text !== undefined) {
      const payload = encode({ data: text, ...rest }, 'json');
      if (payload.length <= this.transport.maxPayloadBytes) return payload;
    }
    return encode({ dataBase64: Buffer.from(data).toString('base64'), ...rest }, 'json');
  }
}

/** The queue is compacted when it holds more answered requests than this. */
const ANSWERED_SLACK = 4096;

/**
 * Requests that could not be answered immediately, oldest first. All have the same timeout, so they
 * also expire in this order.
 */
export class PendingRequestTable {
  private readonly transport: Transport;
  private queue: PendingRequest[] = [];
  private head = 0;
  private readonly count = { open: 0 };

  constructor(transport: Transport) {
    this.transport = transport;
  }

  get size(): number {
    return this.count.open;
  }

  create(delivery: Delivery, format: PayloadFormat, nowMs: number): PendingRequest {
    const request = new PendingRequest(this.transport, nowMs + limits.requestDeadlineMs);
    request.addCaller(delivery.reply, format);
    return request;
  }

  /** Starts enforcing the request's deadline, unless it has been answered already. */
  track(request: PendingRequest): void {
    if (request.isAnswered) return;
    request.counter = this.count;
    this.count.open += 1;
    this.queue.push(request);
    // One slow request at the head can keep many answered ones in the queue.
    if (this.queue.length > 2 * this.count.open + ANSWERED_SLACK) {
      this.queue = this.queue.slice(this.head).filter(({ isAnswered }) => !isAnswered);
      this.head = 0;
    }
  }

  /** Fails overdue requests and drops answered ones. Returns whether any request expired. */
  sweep(nowMs: number): boolean {
    let expired = false;
    while (this.head < this.queue.length) {
      const request = this.queue[this.head]!;
      if (!request.isAnswered) {
        if (request.deadlineAtMs > nowMs) break;
        request.expire();
        expired = true;
      }
      this.head += 1;
    }
    // Removing from the front of an array is slow, so we advance `head`, and copy only once most of
    // the array lies before it.
    if (this.head > 1024 && this.head * 2 > this.queue.length) {
      this.queue = this.queue.slice(this.head);
      this.head = 0;
    }
    return expired;
  }

  failAll(error: MesozooError): void {
    for (const request of this.queue) request.fail(error);
    this.queue = [];
    this.head = 0;
  }
}
