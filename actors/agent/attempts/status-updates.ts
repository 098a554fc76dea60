/**
 * Status updates: numbered for each attempt, on disk before they are first sent, sent in order and again until they
 * are acknowledged.
 *
 * Each batch of them costs a write of the quorum, which is more than a short task costs. So they wait a moment while more
 * are likely to follow: the end of what has just started, the start of what is being launched. Only the sending waits:
 * an attempt whose start is not on disk would be started again after a crash of the machine.
 */

import type { StatusUpdate } from '../../../protocol/agents/orders.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { isFinal } from '../../../protocol/tasks/task-states.ts';
import type { PlantedBugs } from '../../core/planted.ts';
import type { Clock, Timer } from '../../ports/actor.ts';
import type { AgentTiming } from '../options.ts';
import type { Journal } from './checkpoint/journal.ts';

export type Status = Omit<StatusUpdate, 'attemptId' | 'number' | 'atMs'> & {
  readonly atMs?: number;
};

export interface StatusUpdatesOptions {
  readonly journal: Journal;
  readonly clock: Clock;
  readonly timing: Pick<AgentTiming, 'updateGatherMs' | 'updateRetryMinMs' | 'updateRetryMaxMs'>;
  readonly planted: PlantedBugs;
  /** How many attempts are about to start. */
  launching(): number;
  /** False where there is nobody to send to now. */
  send(update: StatusUpdate): boolean;
  /** The last update of an attempt has been acknowledged. */
  settled(attemptId: AttemptId): void;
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
/** With so many still to start the agent has no need of new ones: its updates may wait several times as long. */
const BUSY = { launching: 3, waitsMax: 5 } as const;

export class StatusUpdates {
  private readonly options: StatusUpdatesOptions;
  private readonly queues = new Map<AttemptId, Queue>();
  /** Of the updates that are being gathered: the attempts whose last one says that they run. */
  private readonly justStarted = new Set<AttemptId>();
  /** On disk, and not sent yet. */
  private readonly gathered: StatusUpdate[] = [];
  private gatheringEnd: Timer | undefined;
  private readonly open = new Set<AttemptId>();
  /** Since this process began. */
  made = 0;
  private tick: Timer | undefined;

  constructor(options: StatusUpdatesOptions) {
    this.options = options;
  }

  /** What a former run of the agent left. */
  restore(
    attemptId: AttemptId,
    unacknowledged: readonly StatusUpdate[],
    last: StatusUpdate | undefined,
  ): void {
    const queue = this.queueOf(attemptId);
    queue.unacknowledged = [...unacknowledged];
    queue.savedUpTo = last?.number ?? 0;
    for (const update of last ? [...unacknowledged, last] : unacknowledged) remember(queue, update);
    if (unacknowledged.length > 0) this.open.add(attemptId);
    this.arm();
  }

  note(attemptId: AttemptId, status: Status): void {
    const queue = this.queueOf(attemptId);
    const update = {
      attemptId,
      number: (queue.last?.number ?? 0) + 1,
      atMs: this.options.clock.wallMs(),
      ...status,
    };
    remember(queue, update);
    this.made += 1;
    queue.unacknowledged.push(update);
    this.open.add(attemptId);
    this.options.journal.add({ kind: 'update', update }, () => this.saved(queue, update));
  }

  /** At the end of a turn, before the journal's commit. */
  endTurn(): void {
    if (this.gathered.length === 0) return;
    const { timing, launching } = this.options;
    if (timing.updateGatherMs > 0 && (this.justStarted.size > 0 || launching() > 0))
      this.gatheringEnd ??= this.gather(1);
    else this.endGathering();
  }

  /** The update and all before it are in the tree. */
  acknowledge(attemptId: AttemptId, number: number): void {
    const queue = this.queues.get(attemptId);
    const first = queue?.unacknowledged[0];
    if (queue === undefined || first === undefined || first.number > number) return;
    queue.unacknowledged = queue.unacknowledged.filter((update) => update.number > number);
    queue.retryDelayMs = this.options.timing.updateRetryMinMs;
    const isLast = queue.unacknowledged.length === 0;
    if (isLast) this.open.delete(attemptId);
    if (isLast && queue.last !== undefined && isFinal(queue.last.state))
      this.options.settled(attemptId);
    else this.options.journal.add({ kind: 'acknowledged', attemptId, number });
  }

  /** On disk and not acknowledged, in order. */
  unacknowledged(attemptId: AttemptId): readonly StatusUpdate[] {
    const queue = this.queues.get(attemptId);
    return queue?.unacknowledged.filter((update) => update.number <= queue.savedUpTo) ?? [];
  }

  /** All that were made and not acknowledged, whether on disk or on the way there. */
  pending(attemptId: AttemptId): readonly StatusUpdate[] {
    return this.queues.get(attemptId)?.unacknowledged ?? [];
  }

  last(attemptId: AttemptId): StatusUpdate | undefined {
    return this.queues.get(attemptId)?.last;
  }

  /** The latest of each state, in order; after a restart only from the last acknowledged one on. */
  history(attemptId: AttemptId): readonly StatusUpdate[] {
    return this.queues.get(attemptId)?.history ?? [];
  }

  /** Sends again at once: the master asks for what it should know already. */
  repeat(attemptId: AttemptId): void {
    const queue = this.queues.get(attemptId);
    if (queue === undefined) return;
    const waiting = this.unacknowledged(attemptId);
    if (waiting.length > 0) this.sendAll(queue, waiting);
    else if (queue.last !== undefined && queue.last.number <= queue.savedUpTo)
      this.options.send(queue.last);
  }

  /** A newly registered master has been told in the report: what it does not acknowledge is sent after the usual time. */
  restartRetries(sendNow: boolean): void {
    const now = this.options.clock.monotonicMs();
    for (const attemptId of this.open) {
      const queue = this.queues.get(attemptId)!;
      queue.retryDelayMs = this.options.timing.updateRetryMinMs;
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
    this.gatheringEnd?.cancel();
  }

  private gather(waits: number): Timer {
    const { clock, timing, launching } = this.options;
    return clock.after(timing.updateGatherMs, () => {
      if (waits < BUSY.waitsMax && launching() >= BUSY.launching)
        this.gatheringEnd = this.gather(waits + 1);
      else this.endGathering();
    });
  }

  private endGathering(): void {
    this.gatheringEnd?.cancel();
    this.gatheringEnd = undefined;
    this.justStarted.clear();
    for (const update of this.gathered.splice(0)) {
      const queue = this.queues.get(update.attemptId);
      // An earlier one may have been lost on its way: the master accepts the jump, and acknowledges both.
      if (queue?.unacknowledged.includes(update)) this.sendAll(queue, [update]);
    }
  }

  private saved(queue: Queue, update: StatusUpdate): void {
    queue.savedUpTo = update.number;
    queue.retryAtMs = this.options.clock.monotonicMs() + queue.retryDelayMs;
    this.gathered.push(update);
    if (update.state === 'TASK_RUNNING') this.justStarted.add(update.attemptId);
    else this.justStarted.delete(update.attemptId);
  }

  private sendAll(queue: Queue, updates: readonly StatusUpdate[]): void {
    queue.retryAtMs = this.options.clock.monotonicMs() + queue.retryDelayMs;
    for (const update of updates) {
      const sent = this.options.send(update);
      if (sent && this.options.planted.has('update-forgotten-before-acknowledgement'))
        this.acknowledge(update.attemptId, update.number);
    }
    this.arm();
  }

  private arm(): void {
    if (this.tick !== undefined || this.open.size === 0) return;
    this.tick = this.options.clock.after(RETRY_TICK_MS, () => {
      this.tick = undefined;
      this.retry();
      this.arm();
    });
  }

  private retry(): void {
    const now = this.options.clock.monotonicMs();
    for (const attemptId of [...this.open]) {
      const queue = this.queues.get(attemptId);
      if (queue === undefined || queue.retryAtMs > now) continue;
      queue.retryDelayMs = Math.min(2 * queue.retryDelayMs, this.options.timing.updateRetryMaxMs);
      this.sendAll(queue, this.unacknowledged(attemptId));
    }
  }

  private queueOf(attemptId: AttemptId): Queue {
    let queue = this.queues.get(attemptId);
    if (queue === undefined) {
      const { updateRetryMinMs } = this.options.timing;
      queue = {
        history: [],
        unacknowledged: [],
        savedUpTo: 0,
        retryAtMs: this.options.clock.monotonicMs() + updateRetryMinMs,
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
