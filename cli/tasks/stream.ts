/**
 * Follows one task: its states as they are decided, and what it writes, each byte once and in order.
 *
 * Chunks that are published while the lease is held are the fast way; whatever they leave out (before the lease, or
 * lost on the way) is read with `task.output`. Events may be lost too, so the task is asked for now and then.
 */

import { readEvent } from '../../actors/client/request-client.ts';
import type { Timer } from '../../actors/ports/actor.ts';
import { LOCAL_USER } from '../../protocol/auth/owners.ts';
import { type ErrorCode, MesozooError } from '../../protocol/core/errors.ts';
import { outputTopic, subjectsOf } from '../../protocol/nats/subjects.ts';
import type {
  OutputChunk,
  TaskEvent,
  TaskReplies,
  TaskRequestName,
  TaskView,
} from '../../protocol/tasks/task-api.ts';
import { isFinal } from '../../protocol/tasks/task-states.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';

export type Stream = 'stdout' | 'stderr';

export interface TaskStreamHandlers {
  /** Each change of state; the first is the state as it was found. */
  changed?(task: TaskView): void;
  output?(stream: Stream, bytes: Uint8Array): void;
  /** So many bytes are left out here: the agent does not keep them any more. */
  dropped?(stream: Stream, bytes: number): void;
  /** It has run, and at the last look its output was not to be had. */
  missed?(error: MesozooError): void;
}

export interface TaskStreamOptions {
  /** None: only the states are followed. */
  readonly streams: readonly Stream[];
  /** Ends when the task has ended and all was told; otherwise when what is there by now was told. */
  readonly untilEnd: boolean;
  /** Of a gang: whose output (0). */
  readonly rank?: number | undefined;
  /** Which try, from 1, instead of the last; not with `untilEnd`. */
  readonly attempt?: number | undefined;
  /** What the present attempt has written before is left out. */
  readonly fromNow?: boolean;
  /** The output is the result: of a task that has finished it is waited for, should its agent or the leader be away. */
  readonly insists?: boolean;
  /** Ends the following, whose promise is then never settled. */
  readonly signal?: AbortSignal;
}

const LOOK_MS = 1_000;
/** A new master leads within seconds; a cluster that is being started again takes longer. */
const PATIENCE_MS = 60_000;
/** An agent that is started again is back by then. */
const INSIST_MS = 30_000;

/** For `dropped`. */
export function droppedText(taskId: string, stream: Stream, bytes: number): string {
  return `mesozoo: ${bytes} bytes of the ${stream} of ${taskId} were dropped: agents keep only the end of much output; -o FILE keeps all`;
}

/** Resolves with the task as it was last seen. Rejects with MesozooError, for example NO_TASK. */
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
    stream.close();
  }
}

/** What a task that is known to have run and ended has written: one request a stream, where that is little. */
export function readEnded(
  connection: Connection,
  taskId: string,
  streams: readonly Stream[],
  handlers: TaskStreamHandlers,
): Promise<void> {
  return new TaskStream(connection, taskId, { streams, untilEnd: false }, handlers).readAll();
}

class TaskStream {
  private readonly connection: Connection;
  private readonly taskId: string;
  private readonly options: TaskStreamOptions;
  private readonly rank: number;
  private readonly handlers: TaskStreamHandlers;
  private readonly subscriptions: { unsubscribe(): void }[] = [];
  private readonly offsets: Record<Stream, number> = { stdout: 0, stderr: 0 };
  private attemptId: string | undefined;
  /** Streams of which the past is left out still. */
  private readonly skipped = new Set<Stream>();
  private toldState = '';
  private leaseUntilMs = Number.NEGATIVE_INFINITY;
  /** Ends the sleep: something was heard, or a stream has a gap. */
  private wake: (() => void) | undefined;
  private awaySinceMs: number | undefined;
  private awake = false;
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
    if (options.fromNow === true) for (const stream of options.streams) this.skipped.add(stream);
    if (!options.untilEnd) return;
    const { transport } = connection.ports;
    const { subjects } = connection;
    this.subscriptions.push(watchTaskEvents(connection, taskId, () => this.rouse()));
    for (const stream of options.streams)
      this.subscriptions.push(
        transport.subscribe(
          subjects.taskLogs(outputTopic(taskId, this.rank) as never, stream),
          ({ payload }) => this.receiveChunk(stream, readEvent<OutputChunk>(payload)),
        ),
      );
  }

  close(): void {
    for (const subscription of this.subscriptions) subscription.unsubscribe();
    this.timer?.cancel();
  }

  async readAll(): Promise<void> {
    for (const stream of this.options.streams) await this.readOn(stream, true);
  }

  async run(): Promise<TaskView> {
    for (;;) {
      this.awake = false;
      const task = await this.ask('get', { taskId: this.taskId });
      this.noteAttempt(task);
      if (task.attempt === undefined) this.skipped.clear();
      const ended = isFinal(task.state);
      // Before anybody hears that it runs and types something: the answer to that is not of the past.
      for (const stream of [...this.skipped]) await this.readOn(stream, false);
      if (!ended) this.tellState(task);
      if (this.options.untilEnd && !ended) await this.holdLease();
      const isOwed =
        this.options.attempt !== undefined ||
        (task.attempt?.startedAtMs !== undefined && (ended || !this.options.untilEnd));
      const insists = isOwed && this.options.insists === true && task.state === 'TASK_FINISHED';
      if (task.attempt !== undefined || isOwed)
        for (const stream of this.options.streams) await this.readOn(stream, isOwed, insists);
      if (ended) this.tellState(task); // after what it wrote
      if (ended || !this.options.untilEnd) return task;
      await this.sleep();
    }
  }

  private noteAttempt(task: TaskView): void {
    const attemptId = (task.attempt?.parts?.[this.rank] ?? task.attempt)?.attemptId;
    if (attemptId === undefined || attemptId === this.attemptId) return;
    this.attemptId = attemptId;
    this.offsets.stdout = 0;
    this.offsets.stderr = 0;
  }

  private tellState(task: TaskView): void {
    const state = `${task.state} ${task.attempts}`;
    if (state === this.toldState) return;
    this.toldState = state;
    this.handlers.changed?.(task);
  }

  private async holdLease(): Promise<void> {
    const { clock } = this.connection.ports;
    if (this.options.streams.length === 0 || clock.monotonicMs() < this.leaseUntilMs) return;
    try {
      const { leaseMs } = await this.ask('follow', { taskId: this.taskId, rank: this.rank });
      this.leaseUntilMs = clock.monotonicMs() + leaseMs / 3;
    } catch (error) {
      if (!hasNoOutput(error)) throw error;
    }
  }

  private receiveChunk(stream: Stream, chunk: OutputChunk): void {
    const offset = this.offsets[stream];
    if (chunk.attemptId !== this.attemptId || chunk.offset > offset) {
      this.rouse();
      return;
    }
    const fresh = bytesOf(chunk).subarray(offset - chunk.offset);
    if (fresh.length > 0) {
      this.offsets[stream] += fresh.length;
      this.handlers.output?.(stream, fresh);
    }
    if (chunk.end === true) this.rouse();
  }

  /** Reads what has been written since. Chunks may come meanwhile: what both bring is told once. */
  private async readOn(stream: Stream, isOwed: boolean, insists = false): Promise<void> {
    const { clock } = this.connection.ports;
    for (;;) {
      const attemptId = this.attemptId;
      let reply: TaskReplies['output'];
      try {
        reply = await this.ask('output', {
          taskId: this.taskId,
          stream,
          offset: this.offsets[stream],
          ...(this.options.attempt !== undefined && { attempt: this.options.attempt }),
          rank: this.rank,
        });
        if (this.skipped.delete(stream)) {
          this.offsets[stream] = reply.size;
          return;
        }
      } catch (error) {
        if (!hasNoOutput(error)) throw error;
        if (insists) this.awaySinceMs ??= clock.monotonicMs();
        if (insists && clock.monotonicMs() - this.awaySinceMs! < INSIST_MS) {
          this.awake = false;
          await this.sleep();
          continue;
        }
        if (isOwed) this.handlers.missed?.(error);
        return;
      }
      if (attemptId !== this.attemptId) return;
      this.awaySinceMs = undefined;
      if (reply.offset > this.offsets[stream]) {
        this.handlers.dropped?.(stream, reply.offset - this.offsets[stream]);
        this.offsets[stream] = reply.offset;
      }
      const read = bytesOf(reply);
      const bytes = read.subarray(this.offsets[stream] - reply.offset);
      if (bytes.length > 0) {
        this.offsets[stream] += bytes.length;
        this.handlers.output?.(stream, bytes);
      }
      if (this.offsets[stream] >= reply.size || read.length === 0) return;
    }
  }

  private rouse(): void {
    this.awake = true;
    this.wake?.();
  }

  private sleep(): Promise<void> {
    if (this.awake) return Promise.resolve();
    return new Promise((resolve) => {
      this.timer = this.connection.ports.clock.after(LOOK_MS, () => done());
      const done = () => {
        this.timer?.cancel();
        this.wake = undefined;
        resolve();
      };
      this.wake = done;
    });
  }

  private ask<Name extends TaskRequestName & keyof TaskReplies>(
    name: Name,
    request: object,
  ): Promise<TaskReplies[Name]> {
    return this.connection.ask(this.connection.subjects.task(name), request, {
      repeatable: true,
      // What is written can be read later; without the task's state there is nothing to go on with.
      patienceMs: name === 'get' ? PATIENCE_MS : 0,
    });
  }
}

/** Not now, or never: the task has not begun, or its agent does not answer. */
function hasNoOutput(error: unknown): error is MesozooError {
  return error instanceof MesozooError && noOutput.has(error.code);
}
const noOutput: ReadonlySet<ErrorCode> = new Set([
  'NO_OUTPUT',
  'NO_AGENT',
  'TASK_ENDED',
  'UNAVAILABLE',
  'NOT_LEADER',
  'TIMEOUT',
  'CONNECTION_LOST',
]);

export function bytesOf(reply: {
  readonly data?: string | Uint8Array;
  readonly dataBase64?: string;
}): Uint8Array {
  if (reply.data instanceof Uint8Array) return reply.data;
  if (reply.dataBase64 !== undefined) return Buffer.from(reply.dataBase64, 'base64');
  return Buffer.from(reply.data ?? '');
}

/** Told of every change of state of every task, or of one: of one's own, and with `hearsAll`, which is for operators, of everybody's. */
export function watchTaskEvents(
  connection: Connection,
  taskId: string | undefined,
  handler: (event: TaskEvent) => void,
  hearsAll = connection.owner === LOCAL_USER,
): { unsubscribe(): void } {
  const { cluster, owner, ports } = connection;
  const listen = (whose: string) =>
    ports.transport.subscribe(
      subjectsOf(cluster, whose).taskEvents((taskId ?? '*') as never),
      ({ payload }) => handler(readEvent<TaskEvent>(payload)),
    );
  const all = (hearsAll ? [LOCAL_USER, '*'] : [owner]).map(listen);
  return {
    unsubscribe() {
      for (const each of all) each.unsubscribe();
    },
  };
}
