/**
 * Delivers each byte of a task's output once and in order, attempt by attempt.
 *
 * The fast path is the chunks that the agent publishes while this client holds a follow lease. Gaps
 * (output from before the lease, lost chunks, or those that a slow reader had no room for) are filled
 * with `task.output` requests, and from the agent if a reply has a grant.
 */

import { decodeEvent } from '#actors/client/request-client.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { FileAccess } from '#protocol/tasks/spec/task-files.ts';
import type { AttemptView, OutputChunk, TaskView } from '#protocol/tasks/task-views.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { LineSplitter, type Lines } from '../format/line-splitter.ts';
import { decodeReplyData } from '../format/reply-bytes.ts';
import type { AgentOutput } from './agent-output.ts';
import { hasNoOutput, ignoreNoOutput } from './output-errors.ts';
import type { PollTimer } from './poll-timer.ts';
import type { Stream, TaskStreamHandlers, TaskStreamOptions } from './stream-options.ts';
import { findTail, type OutputRange } from './tail.ts';

/** Long enough for an agent to restart. */
const OUTPUT_TIMEOUT_MS = 30_000;
/** Output can be read later, but following cannot continue without the task's state. */
export const ONCE = { retryTimeoutMs: 0 };
/** Handlers turn lines into strings. Longer ones are freed late, and make the heap grow. */
const LINES_BYTES = 64 * 1024;

/** How far the output of one attempt has been delivered. */
interface Progress {
  /** Undefined until an attempt is known. */
  readonly attemptId?: string;
  readonly offsets: Record<Stream, number>;
  readonly delivered: Set<Stream>;
  agentOutput?: AgentOutput;
  hasReportedGap?: boolean;
}

function createProgress(attemptId?: string): Progress {
  return { attemptId, offsets: { stdout: 0, stderr: 0 }, delivered: new Set() };
}

export class OutputReader {
  /** Reads name the attempt, because the task may start again while a slow reader catches up. */
  attemptNumber: number | undefined;
  private readonly connection: Connection;
  private readonly taskId: string;
  private readonly options: TaskStreamOptions;
  private readonly rank: number;
  private readonly handlers: TaskStreamHandlers;
  private readonly poller: PollTimer;
  private readonly lines = new Map<Stream, LineSplitter>();
  private current = createProgress();
  /** The last attempt whose command has started. `current` may be a later launch. */
  private started: Progress | undefined;
  /** Streams whose existing output has yet to be skipped (`tail`). */
  private readonly skipped = new Set<Stream>();
  private unavailableSinceMs: number | undefined;
  private isCatchingUp = false;

  constructor(
    connection: Connection,
    taskId: string,
    options: TaskStreamOptions,
    handlers: TaskStreamHandlers,
    poller: PollTimer,
  ) {
    this.connection = connection;
    this.taskId = taskId;
    this.options = options;
    this.rank = options.rank ?? 0;
    this.handlers = handlers;
    this.poller = poller;
    for (const stream of options.streams) {
      if (options.tail !== undefined) this.skipped.add(stream);
      if (handlers.lines !== undefined) this.lines.set(stream, new LineSplitter());
    }
  }

  private get offsets(): Record<Stream, number> {
    return this.current.offsets;
  }

  flushLines(): void {
    for (const [stream, splitter] of this.lines) this.deliverLines(stream, splitter.flush());
  }

  /** Skips what `tail` leaves out. A task that has not started has no old output: all is new. */
  async skipOldOutput({ attempt }: TaskView): Promise<void> {
    if (attempt === undefined) this.skipped.clear();
    for (const stream of [...this.skipped]) await this.skipToTail(stream).catch(ignoreNoOutput);
  }

  /** The task may have started again, even several times, while we read or waited for the reader. */
  async finishEarlierAttempts({ attempts, earlierAttempts }: TaskView): Promise<void> {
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
  trackAttempt(attempt: AttemptView | undefined, number: number): void {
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

  receiveChunk(stream: Stream, payload: Uint8Array): void {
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
      this.poller.wakeUp();
      return;
    }
    this.deliver(stream, decodeReplyData(chunk), chunk.offset);
    if (chunk.end === true) this.poller.wakeUp();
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
  ): Promise<OutputRange & { access?: FileAccess; mayHaveGap?: true }> {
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
  async readNewOutput(stream: Stream, isExpected: boolean, isResult = false): Promise<void> {
    const { clock } = this.connection.ports;
    let end = Number.POSITIVE_INFINITY;
    let waitsForOutput = isResult;
    while (this.offsets[stream] < end) {
      await this.handlers.waitForReader?.();
      if (this.options.signal?.aborted) return;
      try {
        if (this.skipped.has(stream)) await this.skipToTail(stream);
        const from = this.offsets[stream];
        const { data, offset, size, access, mayHaveGap } = await this.read(stream, from);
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
        if (size > end) this.poller.skipNextSleep();
        if (access !== undefined) await this.readInTurn(stream, end, access);
        this.unavailableSinceMs = undefined;
        if (mayHaveGap && isExpected) this.reportGap();
        if (data.length === 0) return;
      } catch (error) {
        if (!hasNoOutput(error)) throw error;
        // The task has finished, but its agent or the master is away, for example in a restart. The
        // output is the caller's result, so we keep trying for `OUTPUT_TIMEOUT_MS`.
        if (waitsForOutput) this.unavailableSinceMs ??= clock.monotonicMs();
        if (waitsForOutput && clock.monotonicMs() - this.unavailableSinceMs! < OUTPUT_TIMEOUT_MS) {
          this.poller.beginRound();
          await this.poller.sleep();
          continue;
        }
        if (isExpected) this.handlers.missed?.(error);
        return;
      }
    }
  }

  private reportGap(): void {
    if (this.current.hasReportedGap) return;
    this.current.hasReportedGap = true;
    const message = 'a part may be missing, because the Docker engine was restarted while it ran';
    this.handlers.missed?.(new MesozooError('NO_OUTPUT', message));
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
}
