/**
 * Follows one task: its state changes, and its output with each byte delivered once and in order.
 *
 * The fast path is the chunks that the agent publishes while this client holds a follow lease. Gaps
 * (output from before the lease, lost chunks, or those that a slow reader had no room for) are filled
 * with `task.output` requests, and from the agent if a reply has a grant. Events can be lost too, so
 * the task is also polled.
 */

import { decodeEvent } from '#actors/client/request-client.ts';
import type { Timer } from '#actors/ports/actor.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { type ErrorCode, isTransient, MesozooError } from '#protocol/core/errors.ts';
import { createSubjects, outputTopic } from '#protocol/nats/subjects.ts';
import type { FileAccess } from '#protocol/tasks/spec/task-files.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { AttemptView, OutputChunk, TaskEvent, TaskView } from '#protocol/tasks/task-views.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { LineSplitter, type Lines } from '../format/line-splitter.ts';
import { decodeReplyData } from '../format/reply-bytes.ts';
import { sanitize } from '../format/sanitize.ts';
import type { AgentOutput } from './agent-output.ts';
import { findTail, type OutputRange } from './tail.ts';

export type Stream = 'stdout' | 'stderr';

/** Precedes a line where the output of several tasks is mixed. */
export const streamMarks = { stdout: '│', stderr: '┆' } as const;

export interface Restart {
  /** The number of the attempt that has started, from 1. */
  readonly attempt: number;
  /** The streams of which the previous attempt has delivered bytes. */
  readonly earlierStreams: readonly Stream[];
}

export interface TaskStreamHandlers {
  /** Called for the initial state and for each change. */
  changed?(task: TaskView): void;
  output?(stream: Stream, bytes: Uint8Array): void;
  lines?(stream: Stream, lines: Lines): void;
  /** Called between the output of two attempts. */
  restarted?(restart: Restart): void;
  /** Returns a promise if the reader is behind. No output is read until it resolves. */
  waitForReader?(): Promise<void> | undefined;
  /** Called for a gap: the agent has already discarded this many bytes. */
  dropped?(stream: Stream, bytes: number): void;
  /** Called if the task has run but its output could not be read on the last try. */
  missed?(error: MesozooError): void;
}

export interface TaskStreamOptions {
  /** If empty, only the state is followed. */
  readonly streams: readonly Stream[];
  /** Follow until the task ends. If false, stop after the output that exists now. */
  readonly untilEnd: boolean;
  /** The rank of a gang whose output is followed (default 0). */
  readonly rank?: number | undefined;
  /** Which attempt to read, counted from 1 (default: the last). Not allowed with `untilEnd`. */
  readonly attempt?: number | undefined;
  /** Skip all but this many lines of the output that the current attempt has already written. */
  readonly tail?: number | undefined;
  /**
   * The output is the caller's result: after the task finishes, wait for an unavailable agent or
   * master instead of giving up.
   */
  readonly waitsForOutput?: boolean;
  /** Shared by the followers that feed one reader. Only one of them reads long output at a time. */
  readonly longReads?: { last: Promise<unknown> };
  /** A view of the task that the caller has just read, which saves the first request. */
  readonly known?: TaskView;
  /** Stops following. The returned promise then never settles. */
  readonly signal?: AbortSignal;
}

const POLL_INTERVAL_MS = 1_000;
/** Long enough for a cluster restart. A master failover takes only seconds. */
const STATE_TIMEOUT_MS = 60_000;
/**
 * Replaces `STATE_TIMEOUT_MS` once the task has an attempt. The attempt survives a network
 * partition, so its client does not give up on one of five minutes either.
 */
const FOLLOW_TIMEOUT_MS = 310_000;
/** Long enough for an agent to restart. */
const OUTPUT_TIMEOUT_MS = 30_000;
/** Output can be read later, but following cannot continue without the task's state. */
const ONCE = { retryTimeoutMs: 0 };
/** Handlers turn lines into strings. Longer ones are freed late, and make the heap grow. */
const LINES_BYTES = 64 * 1024;

/** The message for the `dropped` handler. */
export function formatDroppedOutput(taskNumber: string, stream: Stream, bytes: number): string {
  return `mesozoo: ${bytes} bytes of the ${stream} of task ${taskNumber} were dropped: agents keep only the end of a service's output, and of a task that would have filled their disk`;
}

/** The message for the `missed` handler. */
export function formatMissedOutput(
  taskNumber: string,
  { message }: Pick<Error, 'message'>,
): string {
  return `mesozoo: cannot read the output of task ${taskNumber}: ${sanitize(message)}`;
}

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
    stream.flushLines();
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

/** How far the output of one attempt has been delivered. */
interface Progress {
  /** Undefined until an attempt is known. */
  readonly attemptId?: string;
  readonly offsets: Record<Stream, number>;
  readonly delivered: Set<Stream>;
  agentOutput?: AgentOutput;
}

function createProgress(attemptId?: string): Progress {
  return { attemptId, offsets: { stdout: 0, stderr: 0 }, delivered: new Set() };
}

class TaskStream {
  private readonly connection: Connection;
  private readonly taskId: string;
  private readonly options: TaskStreamOptions;
  private readonly rank: number;
  private readonly handlers: TaskStreamHandlers;
  private readonly subscriptions: { unsubscribe(): void }[] = [];
  private readonly lines = new Map<Stream, LineSplitter>();
  private current = createProgress();
  /** The last attempt whose command has started. `current` may be a later launch. */
  private started: Progress | undefined;
  /** Reads name the attempt, because the task may start again while a slow reader catches up. */
  private attemptNumber: number | undefined;
  /** Streams whose existing output has yet to be skipped (`tail`). */
  private readonly skipped = new Set<Stream>();
  private reportedState = '';
  private leaseUntilMs = Number.NEGATIVE_INFINITY;
  /** Ends the current sleep early, after an event or a gap in a stream. */
  private wake: (() => void) | undefined;
  private unavailableSinceMs: number | undefined;
  private isWakePending = false;
  private isCatchingUp = false;
  private timer: Timer | undefined;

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
    for (const stream of options.streams) {
      if (options.tail !== undefined) this.skipped.add(stream);
      if (handlers.lines !== undefined) this.lines.set(stream, new LineSplitter());
    }
    if (!options.untilEnd) return;
    const { transport } = connection.ports;
    const { subjects } = connection;
    this.subscriptions.push(watchTaskEvents(connection, taskId, () => this.wakeUp()));
    for (const stream of options.streams)
      this.subscriptions.push(
        transport.subscribe(
          subjects.taskLogs(outputTopic(taskId, this.rank) as never, stream),
          ({ payload }) => this.receiveChunk(stream, payload),
        ),
      );
  }

  private get offsets(): Record<Stream, number> {
    return this.current.offsets;
  }

  close(): void {
    for (const subscription of this.subscriptions) subscription.unsubscribe();
    this.timer?.cancel();
  }

  flushLines(): void {
    for (const [stream, splitter] of this.lines) this.deliverLines(stream, splitter.flush());
  }

  async readAll(): Promise<void> {
    for (const stream of this.options.streams) await this.readNewOutput(stream, true);
  }

  async run(): Promise<TaskView> {
    for (let { known } = this.options; ; known = undefined) {
      this.isWakePending = false;
      const retryTimeoutMs =
        this.attemptNumber === undefined ? STATE_TIMEOUT_MS : FOLLOW_TIMEOUT_MS;
      const task =
        known ??
        (await this.connection.call('task.get', { taskId: this.taskId }, { retryTimeoutMs }));
      await this.finishEarlierAttempts(task);
      this.trackAttempt(task.attempt, task.attempts);
      // The task has not started, so it has no old output to skip: all that it writes is new.
      if (task.attempt === undefined) this.skipped.clear();
      const ended = isFinal(task.state);
      // Skip before reporting the state: otherwise the response to newly typed input could be
      // skipped too.
      for (const stream of [...this.skipped]) await this.skipToTail(stream).catch(ignoreNoOutput);
      if (!ended) this.reportState(task);
      if (this.options.untilEnd && !ended) await this.holdLease();
      // Output is expected if the caller names an attempt, or if the task has started and this is
      // our last read. A failure to read it is then reported. Otherwise the next poll tries again.
      const isExpected =
        this.options.attempt !== undefined ||
        (task.attempt?.startedAtMs !== undefined && (ended || !this.options.untilEnd));
      const waitsForOutput =
        isExpected && this.options.waitsForOutput === true && task.state === 'TASK_FINISHED';
      if (task.attempt !== undefined || isExpected)
        for (const stream of this.options.streams)
          await this.readNewOutput(stream, isExpected, waitsForOutput);
      if (ended) this.reportState(task); // the final state follows the output
      if (ended || !this.options.untilEnd) return task;
      await this.sleep();
    }
  }

  /** The task may have started again, even several times, while we read or waited for the reader. */
  private async finishEarlierAttempts({ attempts, earlierAttempts }: TaskView): Promise<void> {
    for (let number = this.attemptNumber ?? attempts; number < attempts; number++) {
      const attempt = earlierAttempts?.at(number - attempts);
      if (attempt === undefined) continue;
      this.trackAttempt(attempt, number);
      // Its host may be lost, which is why the task has started again. Then nobody knows whether
      // it has written more, so only the bytes that its agent has counted are expected.
      const { used } = attempt.ranks?.[this.rank] ?? attempt;
      for (const stream of this.options.streams)
        await this.readNewOutput(stream, (used?.[`${stream}Bytes`] ?? 0) > this.offsets[stream]);
    }
  }

  /** The output of each attempt begins at offset 0. */
  private trackAttempt(attempt: AttemptView | undefined, number: number): void {
    if (attempt === undefined) return;
    const { attemptId, startedAtMs, exitCode } = attempt.ranks?.[this.rank] ?? attempt;
    this.attemptNumber = number;
    // An attempt that was given up becomes the last one again if it succeeds before another starts.
    if (attemptId !== this.current.attemptId)
      this.current =
        attemptId === this.started?.attemptId ? this.started : createProgress(attemptId);
    if (startedAtMs !== undefined || exitCode !== undefined) this.noteStart();
  }

  /** Reports the current attempt once, unless it is the first that we see running. */
  private noteStart(): void {
    const { started: previous, current } = this;
    this.started = current;
    if (previous === undefined || previous === current) return;
    this.flushLines();
    this.handlers.restarted?.({
      attempt: this.attemptNumber!,
      earlierStreams: [...previous.delivered],
    });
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

  private receiveChunk(stream: Stream, payload: Uint8Array): void {
    const hasRoom = !this.isCatchingUp && this.handlers.waitForReader?.() === undefined;
    const chunk = hasRoom ? decodeEvent<OutputChunk>(payload) : undefined;
    // The chunk belongs to another attempt than the one we know, or an earlier chunk was lost.
    // Delivering it would break the order, so we drop it and poll now, which reads what is missing.
    // A chunk for which the reader has no room is dropped too, and read later.
    if (
      !chunk ||
      chunk.attemptId !== this.current.attemptId ||
      chunk.offset > this.offsets[stream]
    ) {
      this.wakeUp();
      return;
    }
    this.deliver(stream, decodeReplyData(chunk), chunk.offset);
    if (chunk.end === true) this.wakeUp();
  }

  /** Passes on those of the bytes at `offset` that are new. */
  private deliver(stream: Stream, bytes: Uint8Array, offset: number): void {
    const fresh = bytes.subarray(this.offsets[stream] - offset);
    if (fresh.length === 0) return;
    this.noteStart();
    this.current.delivered.add(stream);
    this.offsets[stream] += fresh.length;
    this.handlers.output?.(stream, fresh);
    const splitter = this.lines.get(stream);
    for (let at = 0; splitter !== undefined && at < fresh.length; at += LINES_BYTES)
      this.deliverLines(stream, splitter.add(fresh.subarray(at, at + LINES_BYTES)));
  }

  private deliverLines(stream: Stream, all: readonly Lines[]): void {
    for (const lines of all) this.handlers.lines!(stream, lines);
  }

  /** Rejects while no output can be read. The stream then stays in `skipped` for the next try. */
  private async skipToTail(stream: Stream): Promise<void> {
    const read = (offset: number, length: number) => this.read(stream, offset, length);
    this.offsets[stream] = await findTail(read, this.options.tail!);
    this.skipped.delete(stream);
  }

  private async read(
    stream: Stream,
    offset: number,
    length?: number,
  ): Promise<OutputRange & { access?: FileAccess }> {
    const { attempt = this.attemptNumber } = this.options;
    const request = {
      taskId: this.taskId,
      stream,
      offset,
      rank: this.rank,
      ...(length && { length }),
      ...(attempt !== undefined && { attempt }),
    };
    const reply = await this.connection.call('task.output', request, ONCE);
    return { ...reply, data: decodeReplyData(reply) };
  }

  /**
   * Reads from the current offset to the present end, which a task that writes faster than we read
   * does not move. Chunks may arrive concurrently; overlapping bytes are delivered once.
   */
  private async readNewOutput(
    stream: Stream,
    isExpected: boolean,
    isResult = false,
  ): Promise<void> {
    const { clock } = this.connection.ports;
    let end = Number.POSITIVE_INFINITY;
    let waitsForOutput = isResult;
    while (this.offsets[stream] < end) {
      await this.handlers.waitForReader?.();
      if (this.options.signal?.aborted) return;
      try {
        if (this.skipped.has(stream)) await this.skipToTail(stream);
        const from = this.offsets[stream];
        const { data, offset, size, access } = await this.read(stream, from);
        if (size < (end === Number.POSITIVE_INFINITY ? from : end))
          throw new MesozooError(
            'NO_OUTPUT',
            `its ${stream} was shortened while it was being read`,
          );
        // The agent keeps only the end of rotated output, and has discarded the bytes we asked for.
        if (offset > this.offsets[stream]) {
          this.handlers.dropped?.(stream, offset - this.offsets[stream]);
          this.offsets[stream] = offset;
        }
        this.deliver(stream, data, offset);
        // A caller that has printed a part cannot start again.
        waitsForOutput ||= isExpected;
        end = Math.min(end, size);
        if (size > end) this.isWakePending = true;
        if (access !== undefined) await this.readInTurn(stream, end, access);
        this.unavailableSinceMs = undefined;
        if (data.length === 0) return;
      } catch (error) {
        if (!hasNoOutput(error)) throw error;
        // The task has finished, but its agent or the master is away, for example in a restart. The
        // output is the caller's result, so we keep trying for `OUTPUT_TIMEOUT_MS`.
        if (waitsForOutput) this.unavailableSinceMs ??= clock.monotonicMs();
        if (waitsForOutput && clock.monotonicMs() - this.unavailableSinceMs! < OUTPUT_TIMEOUT_MS) {
          this.isWakePending = false;
          await this.sleep();
          continue;
        }
        if (isExpected) this.handlers.missed?.(error);
        return;
      }
    }
  }

  private async readInTurn(stream: Stream, to: number, access: FileAccess): Promise<void> {
    const { longReads = { last: Promise.resolve() } } = this.options;
    const read = () => this.readFromAgent(stream, to, access);
    longReads.last = longReads.last.then(read, read);
    this.isCatchingUp = true;
    await longReads.last.finally(() => {
      this.isCatchingUp = false;
    });
  }

  private async readFromAgent(stream: Stream, to: number, access: FileAccess): Promise<void> {
    await this.handlers.waitForReader?.();
    // Most commands never get here, and start faster without this module.
    const { AgentOutput } = await import('./agent-output.ts');
    this.current.agentOutput ??= new AgentOutput(this.connection);
    let from = this.offsets[stream];
    for await (const data of this.current.agentOutput.read(access, stream, from, to)) {
      if (this.options.signal?.aborted) return;
      this.unavailableSinceMs = undefined;
      this.deliver(stream, data, from);
      from += data.length;
      await this.handlers.waitForReader?.();
    }
  }

  private wakeUp(): void {
    this.isWakePending = true;
    this.wake?.();
  }

  private sleep(): Promise<void> {
    if (this.isWakePending) return Promise.resolve();
    return new Promise((resolve) => {
      this.timer = this.connection.ports.clock.after(POLL_INTERVAL_MS, () => done());
      const done = () => {
        this.timer?.cancel();
        this.wake = undefined;
        resolve();
      };
      this.wake = done;
    });
  }
}

/**
 * Whether the error only means that no output is available: the task has not started, or its agent
 * is unreachable.
 */
export function hasNoOutput(error: unknown): error is MesozooError {
  if (!(error instanceof MesozooError) || error.code === 'TOO_MANY_REQUESTS') return false;
  return isTransient(error) || noOutput.has(error.code);
}

function ignoreNoOutput(error: unknown): undefined {
  if (!hasNoOutput(error)) throw error;
}

const noOutput: ReadonlySet<ErrorCode> = new Set(['NO_OUTPUT', 'NO_AGENT', 'TASK_ENDED']);

/**
 * Subscribes to the state changes of one task or of all tasks. Covers only the caller's own tasks,
 * unless the last argument selects all users (operators only).
 */
export function watchTaskEvents(
  connection: Connection,
  taskId: string | undefined,
  handler: (event: TaskEvent) => void,
  includesAllUsers = connection.owner === LOCAL_USER,
): { unsubscribe(): void } {
  const { cluster, owner, ports } = connection;
  const listen = (user: string) =>
    ports.transport.subscribe(
      createSubjects(cluster, user).taskEvents((taskId ?? '*') as never),
      ({ payload }) => handler(decodeEvent<TaskEvent>(payload)),
    );
  const all = (includesAllUsers ? [LOCAL_USER, '*'] : [owner]).map(listen);
  return {
    unsubscribe() {
      for (const each of all) each.unsubscribe();
    },
  };
}
