/**
 * The entry point for programs that run tasks (`import … from 'mesozoo/client'`). It finds the
 * cluster, logs in, submits, waits and follows with the command line's own functions
 * (docs/design/actors.md#javascript).
 */

import { EventEmitter, on } from 'node:events';
import {
  type Abortable,
  awaitAbortable,
  listenForAbort,
  openAbortable,
} from '#actors/client/abort.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type CallName, requireCallName } from '#protocol/nats/calls.ts';
import type { TaskSummary } from '#protocol/tasks/task-completion.ts';
import type { TaskEnd } from '#protocol/tasks/task-ends.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskEvent, TaskView } from '#protocol/tasks/task-views.ts';
import { hasLabels } from '#protocol/tasks/text/task-label.ts';
import { parseTraceContext } from '#protocol/tasks/trace-context.ts';
import {
  type Connection,
  connectCluster,
  NoConnectionError,
} from '#runtime/nats/client-connection.ts';
import { createCallClient } from './calls/call-client.ts';
import type {
  Client,
  ConnectOptions,
  DownloadOptions,
  EndsOptions,
  KillOptions,
  OutputChunk,
  OutputOptions,
  ReplyOf,
  RequestName,
  RequestOf,
  SubmitOptions,
  TaskReference,
  WaitOptions,
} from './client-types.ts';
import { DEFAULT_URL, resolveAddress } from './core/config/address.ts';
import { getSourceDirectory } from './sources/fields.ts';
import { followEnds, readEnds } from './tasks/ends.ts';
import { followEvents, readOutput } from './tasks/follow.ts';
import { listTaskPages } from './tasks/lookup.ts';
import {
  createSubmitEnvironment,
  fetchOwnerAccount,
  getWorkingDirectory,
  type SubmitEnvironment,
} from './tasks/options/submit-environment.ts';
import { killUnlessEnded, SUBMIT, submitTask, waitForResults } from './tasks/requests.ts';
import { openTaskDirectory } from './tasks/task-directory.ts';
import { watchTaskEvents } from './tasks/task-events.ts';
import { createRunClient } from './workflows/run-client.ts';

/** A loop that is this far behind stops the reading of a task's output. */
const UNREAD_ITEMS_MAX = 8;

export {
  type CommandOutput,
  defineWorkflow,
  fromCommand,
  fromFunction,
  fromWorkflow,
  type StepOptions,
  type WorkflowDefinition,
  type WorkflowSettings,
} from '#actors/shared/workflows/definition.ts';
export type { ErrorCode } from '#protocol/core/errors.ts';
export type {
  CallContext,
  FunctionDefinition,
  FunctionSettings,
  StandardSchema,
} from '#protocol/tasks/calls/function-definition.ts';
export {
  defineFunction,
  NonRetryableError,
  RetryAfterError,
} from '#protocol/tasks/calls/function-definition.ts';
export type { TaskState } from '#protocol/tasks/task-states.ts';
export type { RunStatus, RunSummary, RunView } from '#protocol/workflows/run-views.ts';
export { CallError } from './calls/call-error.ts';
export type { Call, CallOptions, ResultOptions } from './calls/call-types.ts';
export type * from './client-types.ts';
export type {
  RunFilter,
  RunOptions,
  SendOptions,
  StartOptions,
  WorkflowReference,
} from './workflows/run-types.ts';
export type { Abortable, SubmitInput, TaskEnd, TaskEvent, TaskSummary, TaskView };
export { isFinal, MesozooError };

const RETRY_SECONDS = 60;
/** These reply only after the time that the request allows them. */
const LONG_POLLS: ReadonlySet<CallName> = new Set([
  'task.wait',
  'task.exec',
  'task.ends',
  'workflow.send',
]);

/**
 * Rejects with UNAVAILABLE if no NATS server answers, AUTH_FAILED if it refuses the login, and
 * BAD_ARGUMENT for an invalid option or configuration file.
 */
export async function connect(options: ConnectOptions = {}): Promise<Client> {
  // With an existing connection, only the cluster's name is left to resolve.
  const { address, warnings } = await (options.connection === undefined
    ? resolveAddress(options, process.env)
    : resolveAddress(
        { nats: DEFAULT_URL, cluster: options.cluster },
        { MESOZOO_CLUSTER: process.env.MESOZOO_CLUSTER },
      ));
  for (const warning of warnings) process.emitWarning(warning);
  try {
    const connection = await openAbortable(options.signal, () =>
      connectCluster(address, undefined, options),
    );
    return new TaskClient(connection, options.retrySeconds ?? RETRY_SECONDS);
  } catch (cause) {
    if (!(cause instanceof NoConnectionError)) throw cause;
    throw new MesozooError('UNAVAILABLE', cause.message, { cause });
  }
}

class TaskClient implements Client {
  private readonly connection: Connection;
  private readonly retryTimeoutMs: number;
  private readonly calls = new Set<AbortController>();
  private readonly closed = new DOMException('the client has been closed', 'AbortError');
  /** Why no further call is possible. */
  private failure: Error | undefined;
  private readonly functions = createCallClient(
    (run) => this.write(run),
    (run) => this.read(run),
  );
  readonly call = this.functions.call;
  readonly result = this.functions.result;
  private readonly runs = createRunClient(this.write.bind(this), this.read.bind(this));
  readonly start = this.runs.start;
  readonly send = this.runs.send;
  readonly getRun = this.runs.getRun;
  readonly listRuns = this.runs.listRuns;
  readonly cancelRun = this.runs.cancelRun;

  constructor(connection: Connection, retrySeconds: number) {
    this.connection = connection;
    this.retryTimeoutMs = retrySeconds * 1000;
    void connection.loginRevoked?.then((error) => this.failCalls(error));
  }

  async submit(
    request: SubmitInput,
    { here, signal, traceparent, tracestate }: SubmitOptions = {},
  ) {
    const options = { ...SUBMIT, trace: parseTraceContext(traceparent, tracestate) };
    const account = here
      ? await this.read((connection) => fetchOwnerAccount(connection, process.env), signal)
      : undefined;
    const environment = here ? inheritEnvironment(options.trace !== undefined, account) : undefined;
    try {
      const local = environment?.apply(request) ?? request;
      const directory = getSourceDirectory(local);
      const complete =
        directory === undefined
          ? local
          : { ...local, source: (await this.upload(directory, { signal })).id };
      return await this.write((connection) => submitTask(connection, complete, options), signal);
    } finally {
      environment?.cleanUp();
    }
  }

  async upload(directory: string, { signal: outer }: Abortable = {}) {
    const { uploadDirectory } = await import('./sources/upload.ts');
    const { snapshot, sentBytes } = await this.read(
      ({ call }, signal) => uploadDirectory(call, directory, { env: process.env, signal }),
      outer,
    );
    return { id: snapshot.id, files: snapshot.items.length, bytes: snapshot.bytes, sentBytes };
  }

  get(task: TaskReference, { signal }: Abortable = {}) {
    return this.read((connection) => getTask(connection, task), signal);
  }

  async wait(task: TaskReference, options?: WaitOptions) {
    return (await this.waitAll([task], options))[0]!;
  }

  async waitAll(tasks: readonly TaskReference[], { timeoutSeconds, signal }: WaitOptions = {}) {
    const ids = [...new Set(tasks.map(toTaskId))];
    const reply = await this.read(
      (connection) => waitForResults(connection, ids, { timeoutSeconds }),
      signal,
    );
    if (reply.ended) return [...reply.tasks];
    const what = ids.length === 1 ? `task ${ids[0]} has` : `some of ${ids.length} tasks have`;
    throw new MesozooError('TIMEOUT', `${what} not ended within ${timeoutSeconds} s`);
  }

  async output(task: TaskReference, { stream = 'stdout', rank, signal }: OutputOptions = {}) {
    const parts: Uint8Array[] = [];
    const options = { streams: [stream], rank, untilEnd: false };
    await this.read(
      (connection) =>
        readOutput(connection, toTaskId(task), options, ({ data }) => parts.push(data)),
      signal,
    );
    return Buffer.concat(parts).toString();
  }

  follow(task: TaskReference, { stream, rank, signal: outer }: OutputOptions = {}) {
    const streams = stream ? [stream] : (['stdout', 'stderr'] as const);
    return this.iterate<OutputChunk>(async (emit, connection, signal, waitForReader) => {
      // Subjects contain the id, and not the number.
      const { taskId } = await getTask(connection, task);
      const options = { streams, rank, signal, untilEnd: true };
      await readOutput(connection, taskId, options, emit, waitForReader);
    }, outer);
  }

  async download(
    task: TaskReference,
    path: string,
    target: string,
    { rank, signal }: DownloadOptions = {},
  ) {
    const { copyTo } = await import('./tasks/files/copy.ts');
    return this.read(async (connection) => {
      const { taskId } = await getTask(connection, task);
      const requestFile = await openTaskDirectory(connection, taskId, rank);
      return copyTo({ taskId, path, requestFile }, target, (text) => process.emitWarning(text));
    }, signal);
  }

  async position({ signal }: Abortable = {}) {
    const read = ({ call }: Connection) => call('task.ends', { after: 'now' });
    return (await this.read(read, signal)).position;
  }

  events(options: EndsOptions): AsyncIterable<TaskEnd>;
  events(task?: TaskReference, options?: Abortable): AsyncIterable<TaskEvent>;
  events(task?: TaskReference | EndsOptions, options: Abortable = {}): AsyncIterable<TaskEvent> {
    if ('after' in options)
      throw new MesozooError('BAD_ARGUMENT', 'after: pass it alone, as in events({ after })');
    if (typeof task === 'object' && !('taskId' in task))
      return this.iterateEnds({ ...options, ...task });
    return this.iterate<TaskEvent>(
      async (emit, connection, signal) => {
        if (task !== undefined)
          return followEvents(connection, (await getTask(connection, task)).taskId, emit, signal);
        const subscription = watchTaskEvents(connection, undefined, emit);
        signal.addEventListener('abort', () => subscription.unsubscribe());
        return new Promise(() => undefined);
      },
      options.signal,
      task === undefined,
    );
  }

  async *list(filter: RequestOf<'list'> = {}, { signal }: Abortable = {}) {
    const call: Connection['call'] = (name, request) =>
      this.read((connection) => connection.call(name, request), signal);
    for await (const { tasks } of listTaskPages({ call }, filter))
      for (const task of tasks) {
        signal?.throwIfAborted();
        // The last task of a page may be only its cursor.
        if (hasLabels(task.request, filter.labels)) yield task;
      }
  }

  kill(task: TaskReference, { signal, ...options }: KillOptions = {}) {
    return this.write((connection) => killUnlessEnded(connection, toTaskId(task), options), signal);
  }

  async request<Name extends RequestName>(
    name: Name,
    request: RequestOf<Name>,
    { signal, ...options }: { readonly idempotent?: boolean } & Abortable = {},
  ) {
    const fullName = requireCallName(name.includes('.') ? name : `task.${name}`);
    const { timeoutSeconds = 30 } = request as { timeoutSeconds?: number };
    const deadlineMs = LONG_POLLS.has(fullName) ? (timeoutSeconds + 5) * 1000 : undefined;
    const send = ({ call }: Connection) =>
      call(fullName, request as never, { ...options, deadlineMs });
    return this.write(send, signal) as Promise<ReplyOf<Name>>;
  }

  close() {
    this.failCalls(this.closed);
    return this.connection.close();
  }

  private iterateEnds({ after, signal }: EndsOptions): AsyncIterable<TaskEnd> {
    // A consumer that has not stored a position yet may pass undefined. Treating that as "now"
    // would silently skip the ends before this call, so it is refused.
    if (typeof after !== 'string')
      throw new MesozooError(
        'BAD_ARGUMENT',
        'after: expected a position, "now" or "oldest"; for all changes, call events(undefined, { signal })',
      );
    const owner = this.connection.owner === LOCAL_USER ? undefined : this.connection.owner;
    const ends = followEnds(after, (page) =>
      this.read((connection) => readEnds(connection, { ...page, owner }), signal),
    );
    return this.untilClosed(ends, signal);
  }

  private async *untilClosed<Item>(items: AsyncIterable<Item>, signal: AbortSignal | undefined) {
    try {
      for await (const item of items) {
        if (this.failure !== undefined) throw this.failure;
        signal?.throwIfAborted();
        yield item;
      }
    } catch (error) {
      if (error !== this.closed) throw error;
    }
  }

  private failCalls(error: Error): void {
    this.failure ??= error;
    for (const call of this.calls) call.abort(error);
  }

  /** Like `write`, for a call that changes nothing: an abort rejects with its reason. */
  private read<Result>(
    run: (connection: Connection, signal: AbortSignal) => Promise<Result>,
    outer?: AbortSignal,
  ): Promise<Result> {
    return this.write(
      (connection, signal) =>
        awaitAbortable(signal, (resolve, reject) => run(connection, signal).then(resolve, reject)),
      outer,
    );
  }

  /**
   * Gives `run` a connection with this client's patience, and a signal that aborts when the call
   * has settled. The connection then refuses requests, which ends any loop that is left.
   */
  private async write<Result>(
    run: (connection: Connection, signal: AbortSignal) => Promise<Result>,
    outer?: AbortSignal,
  ): Promise<Result> {
    if (this.failure !== undefined) throw this.failure;
    outer?.throwIfAborted();
    const call = new AbortController();
    const { signal } = call;
    const send: Connection['call'] = async (name, request, options = {}) => {
      // The call has ended, but one of its polling loops is still sending requests. The abort's
      // reason may be a transient error, which that loop would retry forever, so we throw another.
      if (signal.aborted) throw new DOMException('the call has ended', 'AbortError');
      // A long poll repeats itself, and watches its own time limit.
      const retryTimeoutMs = options.isLongRunning ? 0 : this.retryTimeoutMs;
      return this.connection.call(name, request, {
        ...options,
        retryTimeoutMs,
        signal,
        failIfDisconnected: true,
      });
    };
    const abort = () => call.abort(outer?.reason);
    const listener = listenForAbort(outer, abort);
    this.calls.add(call);
    try {
      return await run({ ...this.connection, call: send }, signal);
    } finally {
      listener.stop();
      this.calls.delete(call);
      abort();
    }
  }

  /** Starts `run` at once, and buffers what it emits. Leaving the loop aborts it. */
  private iterate<Item>(
    run: (
      emit: (item: Item) => void,
      connection: Connection,
      signal: AbortSignal,
      waitForReader: () => Promise<void> | undefined,
    ) => Promise<void>,
    outer: AbortSignal | undefined,
    endsWithClient = false,
  ): AsyncIterable<Item> {
    // An error after the loop has been left must not be thrown as unhandled.
    const emitter = new EventEmitter().on('error', () => undefined);
    let paused: Promise<void> | undefined;
    // `on` calls these two when too many items wait, and when they have been taken.
    const pause = () => {
      paused = new Promise((resolve) => emitter.once('resume', resolve));
    };
    const resume = () => {
      paused = undefined;
      emitter.emit('resume');
    };
    const items = on(Object.assign(emitter, { pause, resume }), 'item', {
      close: ['end'],
      highWaterMark: UNREAD_ITEMS_MAX,
      lowWaterMark: 2,
    });
    const left = new AbortController();
    const emit = (item: Item) => void emitter.emit('item', item);
    this.read(
      (connection, signal) => run(emit, connection, signal, () => paused),
      AbortSignal.any(outer ? [outer, left.signal] : [left.signal]),
    ).then(
      () => emitter.emit('end'),
      (error) => emitter.emit(endsWithClient && error === this.closed ? 'end' : 'error', error),
    );
    return (async function* () {
      try {
        for await (const [item] of items) {
          outer?.throwIfAborted();
          yield item;
        }
      } finally {
        left.abort();
      }
    })();
  }
}

function inheritEnvironment(hasTrace: boolean, account: string | undefined): SubmitEnvironment {
  // An inherited TRACEPARENT would override the one that the caller has given.
  const env = {
    ...process.env,
    ...(hasTrace && { TRACEPARENT: undefined, TRACESTATE: undefined }),
  };
  const workingDirectory = () => getWorkingDirectory(process);
  // The process's signals belong to the application.
  const onInterrupt = () => ({ stop: () => undefined });
  return createSubmitEnvironment(
    { env, stderr: process.stderr, workingDirectory, onInterrupt },
    {},
    account,
  );
}

function toTaskId(task: TaskReference): string {
  return typeof task === 'object' ? task.taskId : String(task);
}

function getTask({ call }: Connection, task: TaskReference): Promise<TaskView> {
  return call('task.get', { taskId: toTaskId(task) });
}
