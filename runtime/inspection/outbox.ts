/**
 * The queue of inspection events to publish. Observing a transition only appends an entry. Entries
 * are encoded and published in later event loop iterations, in bounded batches, so that the actors
 * have priority.
 */
import type { EventObject } from 'xstate';
import type { Transport } from '#actors/ports/actor.ts';
import type { InspectionDetail, InspectionEvent } from '#protocol/cluster/inspection-api.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import { type ActorCapture, type EventBuilder, encodeEvent } from './events.ts';

export type OutboxEntry =
  | {
      readonly what: 'begun';
      readonly capture: ActorCapture;
      readonly detail: InspectionDetail;
      /** The number of entries lost in an overflow, if the actor is sent again because of one. */
      readonly dropped?: number;
    }
  | {
      readonly what: 'changed';
      readonly capture: ActorCapture;
      readonly event: EventObject;
      readonly detail: InspectionDetail;
    }
  | { readonly what: 'gone'; readonly capture: ActorCapture };

export interface OutboxOptions {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly builder: EventBuilder;
  /** Runs a function in a later iteration of the event loop. */
  readonly defer: (run: () => void) => void;
  /**
   * Called with the number of dropped entries when the queue overflows. All queued entries are
   * dropped.
   */
  onOverflow(dropped: number): void;
  onError(error: unknown): void;
}

/**
 * The batch size per event loop iteration. With a long queue, a batch takes a share of it instead.
 */
const BATCH_EVENTS = 200;
const BATCH_SHARE = 1 / 4;
const BATCH_BYTES = 256 * 1024;

export class Outbox {
  private readonly options: OutboxOptions;
  private queue: OutboxEntry[] = [];
  /** The index of the first unpublished entry. */
  private next = 0;
  private isScheduled = false;

  constructor(options: OutboxOptions) {
    this.options = options;
  }

  get size(): number {
    return this.queue.length - this.next;
  }

  push(entry: OutboxEntry): void {
    if (this.size >= limits.inspectWaiting) {
      const dropped = this.size + 1;
      this.clear();
      this.options.onOverflow(dropped);
      return;
    }
    this.queue.push(entry);
    this.scheduleBatch();
  }

  clear(): void {
    this.queue = [];
    this.next = 0;
  }

  /** Publishes all entries immediately, at shutdown. */
  flush(): void {
    while (this.size > 0) this.publishBatch(limits.inspectWaiting, Number.POSITIVE_INFINITY);
  }

  private scheduleBatch(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.options.defer(() => {
      this.isScheduled = false;
      try {
        this.publishBatch(Math.max(BATCH_EVENTS, Math.ceil(this.size * BATCH_SHARE)), BATCH_BYTES);
      } catch (error) {
        this.options.onError(error);
      }
      if (this.size > 0) this.scheduleBatch();
    });
  }

  private publishBatch(events: number, bytes: number): void {
    let remainingBytes = bytes;
    const end = Math.min(this.queue.length, this.next + events);
    while (this.next < end && remainingBytes > 0) {
      const entry = this.queue[this.next]!;
      this.next += 1;
      remainingBytes -= this.publish(entry);
    }
    if (this.next === this.queue.length) this.clear();
    else if (this.next > limits.inspectWaiting) {
      this.queue = this.queue.slice(this.next);
      this.next = 0;
    }
  }

  /** Returns the number of bytes published. */
  private publish(entry: OutboxEntry): number {
    const { transport, subjects } = this.options;
    const { kind, id } = entry.capture;
    const subject = subjects.inspect(kind, id);
    let bytes = 0;
    for (const event of this.buildEvents(entry)) {
      const payload = encodeEvent(event, transport.maxPayloadBytes);
      transport.publish(subject, payload);
      bytes += payload.length;
    }
    return bytes;
  }

  private buildEvents(entry: OutboxEntry): readonly InspectionEvent[] {
    const { builder } = this.options;
    const { capture } = entry;
    switch (entry.what) {
      case 'begun':
        return [builder.actor(capture, entry.detail, entry.dropped)];
      case 'changed': {
        const { event, detail } = entry;
        // Build the event first, so that it gets the smaller id.
        const trigger = detail === 'full' ? [builder.event(capture, event)] : [];
        return [...trigger, builder.snapshot(capture, event, detail)];
      }
      case 'gone':
        return [builder.removed(capture)];
      default:
        return entry satisfies never;
    }
  }
}
