/** Submits the calls of one tick in few requests. A request costs far more than a call in it. */

import { awaitAbortable } from '#actors/client/abort.ts';
import { withKnownJson } from '#protocol/core/codec.ts';
import {
  AbortedError,
  type ErrorCode,
  IndefiniteError,
  MesozooError,
} from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { parseTraceContext, type TraceContext } from '#protocol/tasks/trace-context.ts';
import { createRunKey } from '../tasks/requests.ts';
import type { Call, CallOptions, RequestScope } from './call-types.ts';
import { encodeArgument } from './encode-argument.ts';

/** More would only wait in the master, and time out there. */
const REQUESTS_AT_ONCE = 16;
/** The refusals that one call, or the size of the request, may have caused. */
const PARTIAL_REFUSALS: ReadonlySet<ErrorCode> = new Set([
  'BAD_REQUEST',
  'DEPENDENCY_CYCLE',
  'IDEMPOTENCY_CONFLICT',
  'PAYLOAD_TOO_LARGE',
]);

interface Entry {
  /** Its item of `calls`, encoded at once: the caller may change its input afterwards. */
  readonly json: string;
  readonly key: string | undefined;
  readonly signal: AbortSignal | undefined;
  readonly resolve: (call: Call) => void;
  readonly reject: (error: unknown) => void;
  isSent: boolean;
}

interface Batch {
  /** Calls with the same identity can share a request. */
  readonly identity: string;
  /** The request's `call`, as JSON. */
  readonly common: string;
  readonly trace: TraceContext | undefined;
  readonly entries: Entry[];
  bytes: number;
}

export class CallBatcher {
  private readonly write: RequestScope;
  /** The batches that are not sent, oldest first. */
  private readonly queue = new Set<Batch>();
  /** By identity: those of them that can take further calls. */
  private readonly open = new Map<string, Batch>();
  private requests = 0;
  private isScheduled = false;

  constructor(write: RequestScope) {
    this.write = write;
  }

  async add(name: string, input: unknown, options: CallOptions = {}): Promise<Call> {
    const { signal, idempotencyKey: key, traceparent, tracestate, ...settings } = options;
    signal?.throwIfAborted();
    const json = encodeEntry(input, key);
    const common = JSON.stringify({ ...settings, function: name });
    const trace = parseTraceContext(traceparent, tracestate);
    const { entries } = this.findBatch(common, trace, key !== undefined, json);
    let entry: Entry | undefined;
    try {
      return await awaitAbortable<Call>(signal, (resolve, reject) => {
        entry = { json, key, signal, resolve, reject, isSent: false };
        entries.push(entry);
      });
    } catch (error) {
      throw entry?.isSent && signal?.aborted && error === signal.reason
        ? new AbortedError(error, key)
        : error;
    }
  }

  private findBatch(common: string, trace: Batch['trace'], hasKey: boolean, json: string): Batch {
    const identity = `${hasKey}${common}${trace ? JSON.stringify(trace) : ''}`;
    const bytes = Buffer.byteLength(json);
    let batch = this.open.get(identity);
    if (
      batch === undefined ||
      batch.entries.length >= limits.callsPerRequest ||
      batch.bytes + bytes > limits.callRequestInputBytes
    ) {
      batch = { identity, common, trace, entries: [], bytes: Buffer.byteLength(common) };
      this.open.set(identity, batch);
      this.queue.add(batch);
      this.schedule();
    }
    batch.bytes += bytes;
    return batch;
  }

  private schedule(): void {
    if (this.isScheduled || this.queue.size === 0) return;
    this.isScheduled = true;
    setImmediate(() => {
      this.isScheduled = false;
      this.flush();
    });
  }

  private flush(): void {
    for (const batch of this.queue) {
      if (this.requests >= REQUESTS_AT_ONCE) return;
      this.queue.delete(batch);
      if (this.open.get(batch.identity) === batch) this.open.delete(batch.identity);
      this.requests++;
      void this.submit(batch, batch.entries).then(() => {
        this.requests--;
        this.schedule();
      });
    }
  }

  /** Settles every entry. */
  private async submit(batch: Batch, all: readonly Entry[]): Promise<void> {
    const entries = all.filter(({ signal }) => !signal?.aborted);
    if (entries.length === 0) return;
    for (const entry of entries) entry.isSent = true;
    try {
      const options = { trace: batch.trace, hasLongReply: true };
      const request = buildRequest(batch.common, entries);
      const { calls } = await this.write(({ call }) => call('task.submitCalls', request, options));
      for (const [index, { resolve }] of entries.entries()) resolve(calls[index]!);
    } catch (error) {
      const isPartial =
        error instanceof MesozooError && error.definite && PARTIAL_REFUSALS.has(error.code);
      if (isPartial && entries.length > 1) {
        // The request has changed nothing, so its halves are tried, until the refused calls are alone.
        const half = Math.ceil(entries.length / 2);
        await this.submit(batch, entries.slice(0, half));
        await this.submit(batch, entries.slice(half));
      } else for (const { key, reject } of entries) reject(withOwnKey(error, key));
    }
  }
}

/** Throws BAD_ARGUMENT or PAYLOAD_TOO_LARGE. */
function encodeEntry(input: unknown, key: string | undefined): string {
  const json = encodeArgument(input, 'input', limits.callInputBytes);
  const keyField = key === undefined ? '' : `"idempotencyKey":${JSON.stringify(key)}`;
  return json === undefined ? `{${keyField}}` : `{"input":${json}${keyField && `,${keyField}`}}`;
}

/** The request is sent as this JSON, so the object needs no content. */
function buildRequest(common: string, entries: readonly Entry[]) {
  const keyField = entries[0]!.key === undefined ? `,"idempotencyKey":"${createRunKey()}"` : '';
  const calls = entries.map(({ json }) => json).join();
  const placeholder = { call: { function: '' }, calls: [] };
  return withKnownJson(placeholder, `{"call":${common},"calls":[${calls}]${keyField}}`);
}

/** The key of a shared request is of no use to one caller, but its own makes a repetition safe. */
function withOwnKey(error: unknown, idempotencyKey: string | undefined): unknown {
  if (!(error instanceof MesozooError) || error.definite || idempotencyKey === undefined)
    return error;
  return error instanceof AbortedError
    ? new AbortedError(error.cause, idempotencyKey)
    : new IndefiniteError(error.code, error.message, { cause: error, idempotencyKey });
}
