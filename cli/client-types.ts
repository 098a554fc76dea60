/** The interface that cli/client.ts implements, and its options. */

import type { Abortable } from '#actors/client/abort.ts';
import type { CallName, CallReply, CallRequest } from '#protocol/nats/calls.ts';
import type { TaskRequestName } from '#protocol/tasks/task-api.ts';
import type { TaskSummary } from '#protocol/tasks/task-completion.ts';
import type { TaskEnd } from '#protocol/tasks/task-ends.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { TaskEvent, TaskView } from '#protocol/tasks/task-views.ts';
import type { NatsLogin } from '#runtime/nats/login/address.ts';
import type { SharingOptions } from '#runtime/nats/shared-connection.ts';
import type { CallClient } from './calls/call-types.ts';
import type { RunClient } from './workflows/run-types.ts';

/** `nats`, `cluster`, `context` and `config` are the command line's options, with its defaults. */
export interface ConnectOptions extends NatsLogin, SharingOptions, Abortable {
  /** Comma-separated URLs, such as `nats://user:password@host:4222` or `tls://…`. */
  readonly nats?: string | undefined;
  readonly cluster?: string | undefined;
  readonly context?: string | undefined;
  readonly config?: string | undefined;
  /** How long a request is repeated while no master answers (default 60). */
  readonly retrySeconds?: number | undefined;
}

/** A task's id, its number, or an object with its id, such as the result of `submit`. */
export type TaskReference = string | number | { readonly taskId: string };
/** A subject without the cluster's name, such as `cron.add`. For `task.explain`, `explain` is enough. */
export type RequestName = CallName | TaskRequestName;
type FullName<Name> = Name extends CallName ? Name : Extract<`task.${Name & string}`, CallName>;
export type RequestOf<Name extends RequestName> = CallRequest<FullName<Name>>;
export type ReplyOf<Name extends RequestName> = CallReply<FullName<Name>>;

export interface SubmitOptions extends Abortable {
  /** Runs the task in this process's directory and environment, as `mesozoo submit` does. */
  readonly here?: boolean | undefined;
  /** W3C trace context for the task and its events, as a propagator injects it. Ignored if invalid. */
  readonly traceparent?: string | undefined;
  readonly tracestate?: string | undefined;
}

export interface WaitOptions extends Abortable {
  /** Default: no limit, also while no master answers. */
  readonly timeoutSeconds?: number | undefined;
}

export interface OutputOptions extends Abortable {
  readonly stream?: 'stdout' | 'stderr' | undefined;
  /** For a gang (default 0). */
  readonly rank?: number | undefined;
}

export type DownloadOptions = Omit<OutputOptions, 'stream'>;

export interface KillOptions extends Abortable {
  readonly graceSeconds?: number;
}

export interface EndsOptions extends Abortable {
  /** The `position` of an end, the result of `position()`, `'now'` or `'oldest'`. */
  readonly after: string;
}

export interface UploadedSource {
  readonly id: string;
  readonly files: number;
  readonly bytes: number;
  /** After compression; 0 if the cluster had the source. */
  readonly sentBytes: number;
}

export interface OutputChunk {
  readonly stream: 'stdout' | 'stderr';
  readonly data: Uint8Array;
  /** Set, with empty `data`, in place of output that the agent has already discarded. */
  readonly droppedBytes?: number;
  /**
   * Set, with empty `data`, when the task has started again: the number of the attempt whose output
   * follows. Each stream gets one such chunk.
   */
  readonly newAttempt?: number;
}

/**
 * Every method fails with a MesozooError, whose `definite` is false if the request may have had its
 * effect. Such an error has the request's `idempotencyKey`. Closing the client aborts its calls. An
 * abort does not affect the task.
 */
export interface Client extends CallClient, RunClient {
  /**
   * Resolves once the task is stored. However often the request is repeated, it makes one task. Its
   * `source` may be a local directory, which is uploaded first.
   */
  submit(request: SubmitInput, options?: SubmitOptions): Promise<ReplyOf<'submit'>>;
  /** Sends what the cluster lacks of a directory. Any number of tasks can have its `id` as `source`. */
  upload(directory: string, options?: Abortable): Promise<UploadedSource>;
  get(task: TaskReference, options?: Abortable): Promise<TaskView>;
  /** Resolves when the task has ended, in whatever state, with its report and labels. Rejects with TIMEOUT. */
  wait(task: TaskReference, options?: WaitOptions): Promise<TaskSummary>;
  /** Like `wait`. The results are in the order of `tasks`, without duplicates. */
  waitAll(tasks: readonly TaskReference[], options?: WaitOptions): Promise<TaskSummary[]>;
  /**
   * Returns what the last attempt has written to one stream (default: stdout) so far, as UTF-8. Fails
   * with NO_OUTPUT if a part is gone.
   */
  output(task: TaskReference, options?: OutputOptions): Promise<string>;
  /**
   * Yields the output of both streams, or of one, from its start until the task has ended. It then
   * fails with NO_OUTPUT if a part was gone. A chunk with `newAttempt` separates two attempts.
   */
  follow(task: TaskReference, options?: OutputOptions): AsyncIterable<OutputChunk>;
  /**
   * Yields a task's current state and then its changes, up to its final state. Without a task, it
   * yields the changes of all your tasks from this call until `close`. NATS may lose a change, but the final
   * state of a single task always arrives.
   */
  events(task?: TaskReference, options?: Abortable): AsyncIterable<TaskEvent>;
  /**
   * Yields every end of your tasks after a position, in commit order, until `close`. It waits while
   * no master answers. Fails with POSITION_EXPIRED or POSITION_INVALID instead of skipping an end.
   */
  events(options: EndsOptions): AsyncIterable<TaskEnd>;
  /**
   * Copies a file or directory of a task, as `mesozoo cp` does. `target` is its new local path.
   * Resolves with the files that it has written.
   */
  download(
    task: TaskReference,
    path: string,
    target: string,
    options?: DownloadOptions,
  ): Promise<{ readonly path: string; readonly bytes: number }[]>;
  /** Returns the position of the latest end. A new consumer stores it before it submits tasks. */
  position(options?: Abortable): Promise<string>;
  /** Yields all matching tasks, including archived ones. The filter can have `idempotencyKey` and `labels`. */
  list(filter?: Omit<RequestOf<'list'>, 'fields'>, options?: Abortable): AsyncIterable<TaskView>;
  /** Also resolves if the task has ended. `wait` tells when its process has. */
  kill(task: TaskReference, options?: KillOptions): Promise<void>;
  /**
   * Sends any request of docs/reference/subjects.md. After a lost reply it is repeated only if that is
   * harmless, as for a read or a request with an idempotency key; `idempotent` overrides this.
   */
  request<Name extends RequestName>(
    name: Name,
    request: RequestOf<Name>,
    options?: { readonly idempotent?: boolean } & Abortable,
  ): Promise<ReplyOf<Name>>;
  /** Tasks keep running. Until it is closed, the client keeps the process alive. */
  close(): Promise<void>;
}
