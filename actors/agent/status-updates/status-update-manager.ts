/**
 * The status update manager, as in Mesos: numbers the updates of each attempt, checkpoints them
 * before they are first sent, and retries them in order until the master acknowledges them.
 *
 * Each batch of updates costs a quorum write, which is more than a short task costs. So updates
 * linger briefly while more are likely: the exit of a task that has just started, or the start of
 * one that is launching. Only the sending is delayed, not the checkpoint: an attempt whose start is
 * not durable would run again after a host crash. The exception is an attempt in a series, which
 * recovery reports as lost in that case (docs/design/scheduling.md#what-a-series-preserves).
 */

import type { StatusUpdate } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import type { Journal } from '../checkpoint/journal.ts';
import type { AgentTiming } from '../model/options.ts';
import type { Status } from '../model/status.ts';

export interface StatusUpdateManagerDeps {
  readonly journal: Journal;
  readonly clock: Clock;
  readonly timing: Pick<AgentTiming, 'updateLingerMs' | 'updateRetryMinMs' | 'updateRetryMaxMs'>;
  /** Returns the number of attempts that are about to start. */
  launching(): number;
  /** Returns false if the agent is not registered with a master. */
  send(updates: readonly StatusUpdate[]): boolean;
  /** Called when an attempt's terminal update has been acknowledged. */
  onAcknowledged(attemptId: AttemptId): void;
}

interface Queue {
  last?: StatusUpdate;
  history: readonly StatusUpdate[];
  unacknowledged: StatusUpdate[];
  savedUpTo: number;
  retryAtMs: number;
  retryDelayMs: number;
}

const RETRY_TICK_MS = 250;
/**
 * A series is a batch of short tasks that run one after another on the same resources. This is
 * longer than a series is meant to take, so that most series report only at their end.
 */
const CHECKPOINT_DELAY_MAX_MS = 250;
/**
 * With this many launches pending the agent needs no new work, so updates may linger up to
 * `waitsMax` times as long.
 */
const BUSY = { launching: 3, waitsMax: 5 } as const;

export class StatusUpdateManager {
  private readonly deps: StatusUpdateManagerDeps;
  private readonly queues = new Map<AttemptId, Queue>();
  /** The attempts whose latest update in the current batch is TASK_RUNNING. */
  private readonly justStarted = new Set<AttemptId>();
  /** The current batch: checkpointed but not yet sent. */
  private readonly batch: StatusUpdate[] = [];
  /** The updates whose checkpoint is deferred, in order. */
  private deferred: (readonly [Queue, StatusUpdate])[] = [];
  private checkpointTimer: Timer | undefined;
  private lingerTimer: Timer | undefined;
  private readonly open = new Set<AttemptId>();
  /** The number of updates created since the process started. */
  createdCount = 0;
  private tick: Timer | undefined;

  constructor(deps: StatusUpdateManagerDeps) {
    this.deps = deps;
  }

  /** Restores an attempt's update stream from the checkpoint. */
  restore(
    attemptId: AttemptId,
    unacknowledged: readonly StatusUpdate[],
    last: StatusUpdate | undefined,
  ): void {
    const queue = this.getQueue(attemptId);
    queue.unacknowledged = [...unacknowledged];
    queue.savedUpTo = last?.number ?? 0;
    for (const update of last ? [...unacknowledged, last] : unacknowledged) remember(queue, update);
    if (unacknowledged.length > 0) this.open.add(attemptId);
    this.arm();
  }

  /** With `canDefer`, the checkpoint waits a short time for others, to share their sync. */
  create(attemptId: AttemptId, status: Status, canDefer = false): void {
    const queue = this.getQueue(attemptId);
    const update = {
      attemptId,
      number: (queue.last?.number ?? 0) + 1,
      atMs: this.deps.clock.wallMs(),
      ...status,
    };
    remember(queue, update);
    this.createdCount += 1;
    queue.unacknowledged.push(update);
    this.open.add(attemptId);
    this.deps.journal.add({ kind: 'update', update });
    this.deferred.push([queue, update]);
    if (!canDefer) this.checkpoint();
    else
      this.checkpointTimer ??= this.deps.clock.after(CHECKPOINT_DELAY_MAX_MS, () =>
        this.sendWhenSaved(),
      );
  }

  /** Checkpoints all updates so far, and then sends them without lingering. */
  sendWhenSaved(): void {
    this.checkpoint();
    this.deps.journal.whenSaved(() => this.flushBatch());
  }

  /** Must be called before the journal's commit. */
  endTurn(): void {
    if (this.batch.length === 0) return;
    const { timing, launching } = this.deps;
    if (timing.updateLingerMs > 0 && (this.justStarted.size > 0 || launching() > 0))
      this.lingerTimer ??= this.linger(1);
    else this.flushBatch();
  }

  /** Acknowledges this update and all earlier ones. */
  acknowledge(attemptId: AttemptId, number: number): void {
    const queue = this.queues.get(attemptId);
    const first = queue?.unacknowledged[0];
    // We retry updates, so an acknowledgement may be a duplicate. It may also come for an attempt
    // that was abandoned or removed since.
    if (queue === undefined || first === undefined || first.number > number) return;
    queue.unacknowledged = queue.unacknowledged.filter((update) => update.number > number);
    queue.retryDelayMs = this.deps.timing.updateRetryMinMs;
    const isLast = queue.unacknowledged.length === 0;
    if (isLast) this.open.delete(attemptId);
    // The last acknowledgement needs no record: the attempt is removed, and the journal records
    // that.
    if (isLast && queue.last !== undefined && isFinal(queue.last.state))
      this.deps.onAcknowledged(attemptId);
    else this.deps.journal.add({ kind: 'acknowledged', attemptId, number });
  }

  /** Returns the checkpointed updates that are not acknowledged, in order. */
  unacknowledged(attemptId: AttemptId): readonly StatusUpdate[] {
    const queue = this.queues.get(attemptId);
    return queue?.unacknowledged.filter((update) => update.number <= queue.savedUpTo) ?? [];
  }

  /** Returns all unacknowledged updates, including those not yet checkpointed. */
  pending(attemptId: AttemptId): readonly StatusUpdate[] {
    return this.queues.get(attemptId)?.unacknowledged ?? [];
  }

  last(attemptId: AttemptId): StatusUpdate | undefined {
    return this.queues.get(attemptId)?.last;
  }

  /**
   * Returns the latest update of each state, in order. After a restart, only from the last
   * acknowledged one on.
   */
  history(attemptId: AttemptId): readonly StatusUpdate[] {
    return this.queues.get(attemptId)?.history ?? [];
  }

  /** Resends immediately, because a message from the master shows that it has missed an update. */
  resend(attemptId: AttemptId): void {
    const queue = this.queues.get(attemptId);
    // An attempt has no queue before its first update, and after it was abandoned.
    if (queue === undefined) return;
    const waiting = this.unacknowledged(attemptId);
    // All updates may be acknowledged already, as when the master's message was a late duplicate.
    // We then repeat the last one. An update that is not durable yet goes out after its checkpoint.
    if (waiting.length > 0) this.sendAll(waiting);
    else if (queue.last !== undefined && queue.last.number <= queue.savedUpTo)
      this.deps.send([queue.last]);
  }

  /**
   * Resets the retry backoff after a registration. If the registration carried the updates, the
   * first retry waits the normal delay.
   */
  restartRetries(sendNow: boolean): void {
    const now = this.deps.clock.monotonicMs();
    for (const attemptId of this.open) {
      const queue = this.queues.get(attemptId)!;
      queue.retryDelayMs = this.deps.timing.updateRetryMinMs;
      queue.retryAtMs = sendNow ? now : now + queue.retryDelayMs;
    }
    this.arm();
  }

  forget(attemptId: AttemptId): void {
    this.queues.delete(attemptId);
    this.open.delete(attemptId);
  }

  get openCount(): number {
    return this.open.size;
  }

  stop(): void {
    this.tick?.cancel();
    this.checkpointTimer?.cancel();
    this.lingerTimer?.cancel();
  }

  private checkpoint(): void {
    const { deferred } = this;
    this.deferred = [];
    this.checkpointTimer?.cancel();
    this.checkpointTimer = undefined;
    this.deps.journal.whenSaved(() => {
      for (const [queue, update] of deferred) this.saved(queue, update);
    });
  }

  private linger(waits: number): Timer {
    const { clock, timing, launching } = this.deps;
    return clock.after(timing.updateLingerMs, () => {
      if (waits < BUSY.waitsMax && launching() >= BUSY.launching)
        this.lingerTimer = this.linger(waits + 1);
      else this.flushBatch();
    });
  }

  private flushBatch(): void {
    this.lingerTimer?.cancel();
    this.lingerTimer = undefined;
    this.justStarted.clear();
    // We send the new updates without waiting for earlier ones to be acknowledged. If one of those
    // was lost, the master accepts the gap and acknowledges both. We skip an update that was
    // acknowledged or forgotten while it lingered.
    this.sendAll(
      this.batch.splice(0).filter((update) => this.pending(update.attemptId).includes(update)),
    );
  }

  private saved(queue: Queue, update: StatusUpdate): void {
    queue.savedUpTo = update.number;
    queue.retryAtMs = this.deps.clock.monotonicMs() + queue.retryDelayMs;
    this.batch.push(update);
    if (update.state === 'TASK_RUNNING') this.justStarted.add(update.attemptId);
    else this.justStarted.delete(update.attemptId);
  }

  private sendAll(updates: readonly StatusUpdate[]): void {
    const now = this.deps.clock.monotonicMs();
    for (const { attemptId } of updates) {
      const queue = this.getQueue(attemptId);
      queue.retryAtMs = now + queue.retryDelayMs;
    }
    this.deps.send(updates);
    this.arm();
  }

  private arm(): void {
    if (this.tick !== undefined || this.open.size === 0) return;
    this.tick = this.deps.clock.after(RETRY_TICK_MS, () => {
      this.tick = undefined;
      this.retry();
      this.arm();
    });
  }

  private retry(): void {
    const now = this.deps.clock.monotonicMs();
    for (const attemptId of [...this.open]) {
      const queue = this.queues.get(attemptId);
      if (queue === undefined || queue.retryAtMs > now) continue;
      queue.retryDelayMs = Math.min(2 * queue.retryDelayMs, this.deps.timing.updateRetryMaxMs);
      queue.retryAtMs = now + queue.retryDelayMs;
      this.sendAll(this.unacknowledged(attemptId));
    }
  }

  private getQueue(attemptId: AttemptId): Queue {
    let queue = this.queues.get(attemptId);
    if (queue === undefined) {
      const { updateRetryMinMs } = this.deps.timing;
      queue = {
        history: [],
        unacknowledged: [],
        savedUpTo: 0,
        retryAtMs: this.deps.clock.monotonicMs() + updateRetryMinMs,
        retryDelayMs: updateRetryMinMs,
      };
      this.queues.set(attemptId, queue);
    }
    return queue;
  }
}

function remember(queue: Queue, update: StatusUpdate): void {
  queue.last = update;
  queue.history = [...queue.history.filter(({ state }) => state !== update.state), update];
}
