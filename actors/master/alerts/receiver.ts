/** One URL that a master calls: its sealed record, its requests, and the outcome of the last. */
import { z } from 'zod';
import { receiverMachine } from '#machines/scheduling/receiver.ts';
import type { ReceiverName, ReceiverView, WebhookFormat } from '#protocol/cluster/alert-api.ts';
import type { RecordStore } from '../../client/system/record-store.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Seal } from '../../shared/auth/seal.ts';
import { type Failure, findFailure } from './failures.ts';
import { buildPost, type PostContent } from './post.ts';
import { addressPost, detectFormat } from './post-formats.ts';

const TIMEOUT_MS = 10_000;
/** The next request starts at the first check after the pause, which makes 20 s and a minute. */
const pausesMs = { webhook: 17_000, heartbeat: 57_000 };
/** A receiver's wrong `Retry-After` must not end all alerts. */
const RETRY_AFTER_MS_MAX = 86_400_000;

export const receiverRecord = z.object({
  /** Its variables are `url`, and `format` if an operator has written one. */
  sealedUrl: z.string(),
  /** The last request has succeeded. False for a new URL. */
  isWorking: z.boolean(),
  failure: z.string().optional(),
  remedy: z.string().optional(),
});
export type ReceiverRecord = z.output<typeof receiverRecord>;

export interface ReceiverDeps extends Pick<Ports, 'clock' | 'log' | 'inspection' | 'httpClient'> {
  readonly seal: Seal;
  /** Only a leader has these two. */
  readonly writes?: { afterCommit(effect: () => void): void };
  readonly records?: RecordStore;
}

export class Receiver {
  /** Undefined if another cluster's secret has sealed it. */
  readonly url: string | undefined;
  readonly writtenFormat: WebhookFormat | undefined;
  private readonly deps: ReceiverDeps;
  private readonly name: ReceiverName;
  private readonly lifecycle: Lifecycle<typeof receiverMachine>;
  private record: ReceiverRecord;
  /** Finite from a refusal of a body, until the receiver has got all changes. */
  private bytesMax = Infinity;
  /** The monotonic end of the pause that the last response has asked for. */
  private notBeforeMs = 0;

  constructor(deps: ReceiverDeps, name: ReceiverName, record: ReceiverRecord) {
    const { clock, inspection, seal } = deps;
    this.deps = deps;
    this.name = name;
    this.record = record;
    const variables = seal.unseal(record.sealedUrl)?.variables;
    this.url = variables?.url;
    this.writtenFormat = variables?.format as WebhookFormat | undefined;
    const machine = receiverMachine.provide({ delays: { pause: pausesMs[name] } });
    this.lifecycle = new Lifecycle(machine, { id: `receiver.${name}`, clock, inspection });
  }

  get isIdle(): boolean {
    return this.lifecycle.matches('idle') && this.deps.clock.monotonicMs() >= this.notBeforeMs;
  }

  get isWorking(): boolean {
    return this.record.isWorking;
  }

  get view(): ReceiverView {
    return { isSet: true, failure: this.record.failure, remedy: this.record.remedy };
  }

  /** Call it only while `isIdle`. A failed request is not repeated: the caller builds a new one. */
  deliver(content?: PostContent, onAccepted?: (changeCount: number) => void): void {
    this.lifecycle.send({ type: 'REQUEST_SENT' });
    this.request(content, onAccepted, (failure) =>
      this.lifecycle.trySend({ type: failure === undefined ? 'ACCEPTED' : 'FAILED' }),
    );
  }

  /**
   * Sends a request regardless of any pause, and records its outcome. It waits for the commit of
   * earlier changes, so that a successor knows of every problem whose end the receiver expects.
   */
  request(
    content: PostContent | undefined,
    onAccepted: ((changeCount: number) => void) | undefined,
    done: (failure?: Failure) => void,
  ): void {
    const { url, writtenFormat, bytesMax } = this;
    const { clock, httpClient, writes } = this.deps;
    const finish = (failure?: Failure, changeCount = 0) => {
      // If the URL was replaced meanwhile, the new one must get these changes too.
      if (!this.lifecycle.isDone()) {
        this.recordOutcome(failure);
        if (failure === undefined) onAccepted?.(changeCount);
      }
      done(failure);
    };
    if (url === undefined) {
      finish({ cause: "the cluster's secret does not decrypt the URL", remedy: 'set it again' });
      return;
    }
    const format = content ? (writtenFormat ?? detectFormat(url)) : 'json';
    const post = content && buildPost(content, { format, isGuessed: !writtenFormat, bytesMax });
    const request = { ...addressPost(url, format), body: post?.body, timeoutMs: TIMEOUT_MS };
    const send = () =>
      httpClient?.send(request, (outcome) => {
        const failure = findFailure(outcome);
        const askedMs = (failure && 'status' in outcome && outcome.retryAfterMs) || 0;
        this.notBeforeMs = clock.monotonicMs() + Math.min(askedMs, RETRY_AFTER_MS_MAX);
        if (post && failure?.isOfBody) this.shrink(Buffer.byteLength(post.body), bytesMax);
        else if (!failure && post?.changeCount === content?.changes.length)
          this.bytesMax = Infinity;
        finish(failure, post?.changeCount);
      });
    if (writes === undefined) send();
    else writes.afterCommit(send);
  }

  remove(): void {
    this.lifecycle.send({ type: 'URL_REMOVED' });
    this.deps.records?.delete(this.name);
  }

  /** Only the smallest post exceeds its limit. If that is refused too, the size is not the cause. */
  private shrink(refusedBytes: number, bytesMax: number): void {
    this.bytesMax = refusedBytes > bytesMax ? Infinity : refusedBytes / 2;
  }

  /** Writes only a change, so that heartbeats leave an idle quorum quiescent. */
  private recordOutcome(outcome: Failure | undefined): void {
    const isWorking = outcome === undefined;
    const { cause: failure, remedy } = outcome ?? {};
    if (isWorking === this.record.isWorking && failure === this.record.failure) return;
    if (!isWorking) this.deps.log.warn(`a request to the ${this.name} URL failed`, { failure });
    this.record = { ...this.record, isWorking, failure, remedy };
    this.deps.records?.put(this.name, this.record);
  }
}
