/**
 * The pending requests and the watches of a session. Routes requests to the write queue or the read queue, limits how
 * many may be pending, and delivers their results in order with watch events.
 */
import { pack } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ZnodeRequest, ZnodeRequestName } from '#protocol/znodes/znode-api.ts';
import type { Logger, Ports } from '../../ports/actor.ts';
import type { RequestMultiplexer } from '../request-multiplexer.ts';
import { CallbackQueue } from '../watches/callback-queue.ts';
import { WatchManager, type WatchManagerDeps } from '../watches/watch-manager.ts';
import { toWatch, type WatchKind } from '../watches/watch-table.ts';
import type { OwnerConnection } from './owner-connection.ts';
import { ReadQueue } from './read-queue.ts';
import type { QueueSession, Settle } from './request-queue.ts';
import { requestBytes, writeNames } from './validation.ts';
import { WriteQueue } from './write-queue.ts';

export interface RequestPipelineDeps {
  readonly ports: Ports;
  readonly log: Logger;
  readonly owner: OwnerConnection;
  /** Only called while the session is attached. */
  readonly requests: () => RequestMultiplexer;
  readonly readUrgently: WatchManagerDeps['readUrgently'];
}

export class RequestPipeline {
  readonly watches: WatchManager;
  writes: WriteQueue;
  reads: ReadQueue;
  private readonly deps: RequestPipelineDeps;
  private readonly callbacks = new CallbackQueue();
  private pendingBytes = 0;

  constructor(deps: RequestPipelineDeps) {
    this.deps = deps;
    [this.writes, this.reads] = this.createQueues();
    this.watches = new WatchManager({
      callbacks: this.callbacks,
      isAttached: () => deps.owner.session !== undefined,
      readUrgently: deps.readUrgently,
    });
  }

  get length(): number {
    return this.writes.length + this.reads.length;
  }

  /** Send time of the oldest request that the current owner has not answered, or now if there is none. */
  get oldestSentAtMs(): number {
    const nowMs = this.deps.ports.clock.monotonicMs();
    return Math.min(this.writes.oldestSentAtMs ?? nowMs, this.reads.oldestSentAtMs ?? nowMs);
  }

  /** Returns an error if the request would exceed a limit of the session. */
  checkLimits(request: ZnodeRequest<ZnodeRequestName>): MesozooError | undefined {
    const { length } = this;
    if (length >= limits.clientWaiting || this.pendingBytes >= limits.clientWaitingBytes)
      return new MesozooError(
        'TOO_MANY_REQUESTS',
        `the session already has ${length} pending requests`,
      );
    if (setsWatch(request) && this.watches.size >= limits.watchesPerSession)
      return new MesozooError(
        'TOO_MANY_REQUESTS',
        `the session already has ${limits.watchesPerSession} watches`,
      );
    return undefined;
  }

  add(name: ZnodeRequestName, request: ZnodeRequest<ZnodeRequestName>, done: Settle): void {
    const bytes = requestBytes(request as Record<string, unknown>);
    this.pendingBytes += bytes;
    const settle: Settle = (result) => {
      this.pendingBytes -= bytes;
      done(result);
    };
    if (writeNames.has(name)) {
      this.writes.add(name, request, (result) => this.callbacks.enqueue(() => settle(result)));
      return;
    }
    this.reads.add(
      name,
      request,
      (result, overtakenBy) => {
        // Results wait in `callbacks` while we check for missed watch events, because an event must
        // arrive before any reply that shows its change. Only data, NO_NODE and NO_AUTH can show
        // one. Other errors are delivered at once, or they would be held beyond their deadline.
        if (!result.ok && result.error.code !== 'NO_NODE' && result.error.code !== 'NO_AUTH') {
          settle(result);
          return;
        }
        const { resyncCount } = this.watches;
        this.callbacks.enqueue(() => {
          const watch = setsWatch(request)
            ? toWatch(name as WatchKind, request.path, result)
            : undefined;
          this.watches.settleRead(watch, () => settle(result), overtakenBy, resyncCount);
        });
      },
      { after: this.writes.last, deadlineMs: limits.requestDeadlineMs },
    );
  }

  handleAttached(lastWriteNumber: number): void {
    // The order matters: missed events must be delivered before any reply that shows the change.
    this.watches.resync();
    this.reads.handleAttached();
    this.writes.handleAttached(lastWriteNumber);
  }

  handleDetached(): void {
    this.writes.handleDetached();
    this.reads.handleDetached();
  }

  /** Starts afresh after the session has ended. Returns the old queues, whose requests the caller must fail. */
  reset(): { writes: WriteQueue; reads: ReadQueue } {
    // Deliver the replies and events that were held back, before their watches are dropped.
    // The requests that their callbacks make still belong to the old session.
    this.callbacks.flush();
    this.watches.clear();
    const { writes, reads } = this;
    [this.writes, this.reads] = this.createQueues();
    return { writes, reads };
  }

  private createQueues(): [WriteQueue, ReadQueue] {
    const { ports, log, owner, requests } = this.deps;
    const session: QueueSession = {
      get requests() {
        return requests();
      },
      get resendMs() {
        return owner.timing.resendMs;
      },
      log,
      get payloadBytesMax() {
        return ports.transport.maxPayloadBytes;
      },
      nowMs: () => ports.clock.monotonicMs(),
      subject: (name) => owner.subject(name),
      encode: (_name, request, number) =>
        pack({ ...request, sessionId: owner.session, ...(number !== undefined && { number }) }),
      onReply: (value) => {
        owner.recordReply();
        owner.checkEventCount(value?.events);
      },
      onOwnerLost: (reason) => owner.handleOwnerLost(reason),
    };
    const reads: ReadQueue = new ReadQueue(session, () => writes.answeredUpTo);
    const writes = new WriteQueue(session, () => reads.pump());
    return [writes, reads];
  }
}

function setsWatch(request: object): request is { readonly path: string; readonly watch: true } {
  return 'watch' in request && request.watch === true;
}
