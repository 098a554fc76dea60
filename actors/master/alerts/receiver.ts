/** One URL that the leader calls: its sealed record, its requests, and the outcome of the last. */
import { z } from 'zod';
import { receiverMachine } from '#machines/scheduling/receiver.ts';
import type { ReceiverName, ReceiverView } from '#protocol/cluster/alert-api.ts';
import type { RecordStore } from '../../client/system/record-store.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Seal } from '../../shared/auth/seal.ts';

const TIMEOUT_MS = 10_000;
/** The next request starts at the first check after the pause, which makes 20 s and a minute. */
const pausesMs = { webhook: 17_000, heartbeat: 57_000 };

export const receiverRecord = z.object({
  sealedUrl: z.string(),
  /** The last request has succeeded. False for a new URL. */
  isWorking: z.boolean(),
  failure: z.string().optional(),
});
export type ReceiverRecord = z.output<typeof receiverRecord>;

export interface ReceiverDeps extends Pick<Ports, 'clock' | 'log' | 'inspection' | 'httpClient'> {
  readonly seal: Seal;
  readonly writes: { afterCommit(effect: () => void): void };
  readonly records: RecordStore;
}

export class Receiver {
  /** Undefined if another cluster's secret has sealed it. */
  readonly url: string | undefined;
  private readonly deps: ReceiverDeps;
  private readonly name: ReceiverName;
  private readonly lifecycle: Lifecycle<typeof receiverMachine>;
  private record: ReceiverRecord;

  constructor(deps: ReceiverDeps, name: ReceiverName, record: ReceiverRecord) {
    const { clock, inspection, seal } = deps;
    this.deps = deps;
    this.name = name;
    this.record = record;
    this.url = seal.unseal(record.sealedUrl)?.variables.url;
    const machine = receiverMachine.provide({ delays: { pause: pausesMs[name] } });
    this.lifecycle = new Lifecycle(machine, { id: `receiver.${name}`, clock, inspection });
  }

  get isIdle(): boolean {
    return this.lifecycle.matches('idle');
  }

  get isWorking(): boolean {
    return this.record.isWorking;
  }

  get view(): ReceiverView {
    return { isSet: true, failure: this.record.failure };
  }

  /** Call it only while `isIdle`. A failed request is not repeated: the caller builds a new one. */
  deliver(body?: string, onAccepted?: () => void): void {
    this.lifecycle.send({ type: 'REQUEST_SENT' });
    this.request(body, (failure) => {
      const type = failure === undefined ? 'ACCEPTED' : 'FAILED';
      // If the URL was replaced meanwhile, the new one must get these changes too.
      if (this.lifecycle.trySend({ type }) && type === 'ACCEPTED') onAccepted?.();
    });
  }

  /**
   * Sends a request regardless of any pause, and records its outcome. It waits for the commit of
   * earlier changes, so that a successor knows of every problem whose end the receiver expects.
   */
  request(body: string | undefined, done: (failure?: string) => void): void {
    const { url } = this;
    const { httpClient, writes } = this.deps;
    const finish = (failure?: string) => {
      if (!this.lifecycle.isDone()) this.recordOutcome(failure);
      done(failure);
    };
    if (url === undefined) finish("the cluster's secret does not decrypt the URL");
    else writes.afterCommit(() => httpClient?.send({ url, body, timeoutMs: TIMEOUT_MS }, finish));
  }

  remove(): void {
    this.lifecycle.send({ type: 'URL_REMOVED' });
    this.deps.records.delete(this.name);
  }

  /** Writes only a change, so that heartbeats leave an idle quorum quiescent. */
  private recordOutcome(failure: string | undefined): void {
    const isWorking = failure === undefined;
    if (isWorking === this.record.isWorking && failure === this.record.failure) return;
    if (!isWorking) this.deps.log.warn(`a request to the ${this.name} URL failed`, { failure });
    this.record = { ...this.record, isWorking, failure };
    this.deps.records.put(this.name, this.record);
  }
}
