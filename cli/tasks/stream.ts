/**
 * Follows one task: its state changes, and its output with each byte delivered once and in order.
 *
 * Events can be lost, so the task is also polled. output-reader.ts delivers the output.
 */

import { outputTopic } from '#protocol/nats/subjects.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { ignoreNoOutput } from './output-errors.ts';
import { ONCE, OutputReader } from './output-reader.ts';
import { PollTimer } from './poll-timer.ts';
import type { Stream, TaskStreamHandlers, TaskStreamOptions } from './stream-options.ts';
import { watchTaskEvents } from './task-events.ts';

/** Long enough for a cluster restart. A master failover takes only seconds. */
const STATE_TIMEOUT_MS = 60_000;
/**
 * Replaces `STATE_TIMEOUT_MS` once the task has an attempt. The attempt survives a network
 * partition, so its client does not give up on one of five minutes either.
 */
const FOLLOW_TIMEOUT_MS = 310_000;

/** Resolves with the task as last seen. Rejects with MesozooError, for example NO_TASK. */
export async function followTask(
  connection: Connection,
  taskId: string,
  options: TaskStreamOptions,
  handlers: TaskStreamHandlers,
): Promise<TaskView> {
  const stream = new TaskStream(connection, taskId, options, handlers);
  options.signal?.addEventListener('abort', () => stream.close());
  try {
    return await stream.run();
  } finally {
    stream.output.flushLines();
    stream.close();
  }
}

/**
 * Reads the output of a task that is known to have run and ended. Small output takes one request
 * per stream.
 */
export function readEndedOutput(
  connection: Connection,
  taskId: string,
  streams: readonly Stream[],
  handlers: TaskStreamHandlers,
): Promise<void> {
  return new TaskStream(connection, taskId, { streams, untilEnd: false }, handlers).readAll();
}

class TaskStream {
  readonly output: OutputReader;
  private readonly connection: Connection;
  private readonly taskId: string;
  private readonly options: TaskStreamOptions;
  private readonly rank: number;
  private readonly handlers: TaskStreamHandlers;
  private readonly subscriptions: { unsubscribe(): void }[] = [];
  private readonly poller: PollTimer;
  private reportedState = '';
  private leaseUntilMs = Number.NEGATIVE_INFINITY;

  constructor(
    connection: Connection,
    taskId: string,
    options: TaskStreamOptions,
    handlers: TaskStreamHandlers,
  ) {
    this.connection = connection;
    this.taskId = taskId;
    this.options = options;
    this.rank = options.rank ?? 0;
    this.handlers = handlers;
    this.poller = new PollTimer(connection.ports.clock);
    this.output = new OutputReader(connection, taskId, options, handlers, this.poller);
    if (!options.untilEnd) return;
    const { transport } = connection.ports;
    const { subjects } = connection;
    this.subscriptions.push(watchTaskEvents(connection, taskId, () => this.poller.wakeUp()));
    for (const stream of options.streams)
      this.subscriptions.push(
        transport.subscribe(
          subjects.taskLogs(outputTopic(taskId, this.rank) as never, stream),
          ({ payload }) => this.output.receiveChunk(stream, payload),
        ),
      );
  }

  close(): void {
    for (const subscription of this.subscriptions) subscription.unsubscribe();
    this.poller.cancel();
  }

  async readAll(): Promise<void> {
    for (const stream of this.options.streams) await this.output.readNewOutput(stream, true);
  }

  async run(): Promise<TaskView> {
    let hasSeenItRun = false;
    for (let { known } = this.options; ; known = undefined) {
      this.poller.beginRound();
      const retryTimeoutMs =
        this.output.attemptNumber === undefined ? STATE_TIMEOUT_MS : FOLLOW_TIMEOUT_MS;
      const task =
        known ??
        (await this.connection.call('task.get', { taskId: this.taskId }, { retryTimeoutMs }));
      await this.output.finishEarlierAttempts(task);
      this.output.trackAttempt(task.attempt, task.attempts);
      const ended = isFinal(task.state);
      // Skip before reporting the state: otherwise the response to newly typed input could be
      // skipped too.
      await this.output.skipOldOutput(task);
      if (!ended) this.reportState(task);
      if (this.options.untilEnd && !ended) await this.holdLease();
      // Output is expected if the caller names an attempt, or if the task has started and this is
      // our last read. A failure to read it is then reported. Otherwise the next poll tries again.
      const isExpected =
        this.options.attempt !== undefined ||
        (task.attempt?.startedAtMs !== undefined && (ended || !this.options.untilEnd));
      // An agent that returns reports its tasks' ends a moment before it serves their output.
      const needsOutput = this.options.waitsForOutput === true || hasSeenItRun;
      const waitsForOutput = isExpected && needsOutput && task.state === 'TASK_FINISHED';
      hasSeenItRun ||= !ended;
      if (task.attempt !== undefined || isExpected)
        for (const stream of this.options.streams)
          await this.output.readNewOutput(stream, isExpected, waitsForOutput);
      if (ended) this.reportState(task); // the final state follows the output
      if (ended || !this.options.untilEnd) return task;
      await this.poller.sleep();
    }
  }

  private reportState(task: TaskView): void {
    const state = `${task.state} ${task.attempts}`;
    if (state === this.reportedState) return;
    this.reportedState = state;
    this.handlers.changed?.(task);
  }

  /**
   * The agent publishes chunks only while a client holds a follow lease. We renew ours after a
   * third of its time, and try again at the next poll if that fails.
   */
  private async holdLease(): Promise<void> {
    const { clock } = this.connection.ports;
    if (this.options.streams.length === 0 || clock.monotonicMs() < this.leaseUntilMs) return;
    const request = { taskId: this.taskId, rank: this.rank };
    const lease = await this.connection.call('task.follow', request, ONCE).catch(ignoreNoOutput);
    if (lease) this.leaseUntilMs = clock.monotonicMs() + lease.leaseMs / 3;
  }
}
