/** Submits a job and tells what happens to its tasks: states as they are decided, output line by line. */

import type { MesozooError } from '../../../protocol/core/errors.ts';
import { AUTOMATIC_KEY_PREFIX } from '../../../protocol/tasks/history-api.ts';
import type { TaskEvent, TaskReplies, TaskView } from '../../../protocol/tasks/task-api.ts';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';
import { isFinal, type TaskState } from '../../../protocol/tasks/task-states.ts';
import { endInWords } from '../../../protocol/tasks/text/end-words.ts';
import { entropy } from '../../../runtime/basics/entropy.ts';
import type { AskOptions, Connection } from '../../../runtime/nats/client-connection.ts';
import { foreignText } from '../../format/foreign-text.ts';
import { LineCutter } from '../../format/line-cutter.ts';
import { droppedText, followTask, type Stream, watchTaskEvents } from '../stream.ts';
import type { Job } from './job.ts';
import { type SubmittedTask, submitJob } from './submit.ts';

export interface JobListener {
  submitted?(tasks: readonly SubmittedTask[]): void;
  /** Each change of state, in the order in which they were heard. */
  changed(
    event: Pick<
      TaskEvent,
      'name' | 'taskId' | 'state' | 'agentId' | 'exitCode' | 'signal' | 'reason' | 'message'
    >,
  ): void;
  /** A line without its end. */
  line(task: SubmittedTask, stream: Stream, text: string): void;
}

/** A leader may be elected meanwhile, and an answer may be lost: the key finds the task again. */
const SUBMIT: AskOptions = { repeatable: true, patienceMs: 30_000 };
/**
 * Of many at one time, on processors that the first of them keep busy already: what is answered late is not sent again,
 * which would only add to the work. What is lost with a leader is.
 */
const SUBMIT_MANY: AskOptions = {
  repeatable: true,
  patienceMs: 120_000,
  deadlineMs: 30_000,
  tellsBusy: true,
};
/** Followed at one time; the others' output is read when it is their turn. */
const FOLLOWED_AT_ONCE = 32;

export function submitTask(
  connection: Connection,
  request: SubmitInput,
  options = SUBMIT,
): Promise<TaskReplies['submit']> {
  return connection.ask(
    connection.subjects.task('submit'),
    request.idempotencyKey === undefined ? { ...request, idempotencyKey: newRun() } : request,
    options,
  );
}

/** Sends a whole job; see submitJob. */
export function submitTasks(
  connection: Connection,
  job: Job,
  signal?: AbortSignal,
): Promise<SubmittedTask[]> {
  return submitJob(job, newRun(), {
    owner: connection.owner,
    signal,
    submit: (request) => submitTask(connection, request, SUBMIT_MANY),
    kill: (taskId) =>
      connection
        .ask<void>(connection.subjects.task('kill'), { taskId }, { repeatable: true })
        .catch((error: MesozooError) => {
          if (error.code !== 'TASK_ENDED') throw error;
        }),
  });
}

/** Names one run of a job: its tasks' keys begin with it. */
export function newRun(): string {
  return `${AUTOMATIC_KEY_PREFIX}${Buffer.from(entropy(9)).toString('base64url')}`;
}

/** Resolves with the tasks as they ended, in the job's order. */
export async function runJob(
  connection: Connection,
  job: Job,
  listener: JobListener,
  sending?: AbortSignal,
): Promise<TaskView[]> {
  const teller = new Teller(listener);
  const watching = watchTaskEvents(connection, undefined, (event) => teller.heard(event));
  try {
    const tasks = await submitTasks(connection, job, sending);
    listener.submitted?.(tasks);
    teller.begin(tasks);
    return await inTurns(tasks, (task) =>
      teller.follow(task.taskId, followLines(connection, task, listener)),
    );
  } finally {
    watching.unsubscribe();
  }
}

type Change = Parameters<JobListener['changed']>[0];

/** Tells the changes of the job's tasks in the order in which they were heard; an end only after the task's output. */
class Teller {
  private readonly listener: JobListener;
  /** Events that came before the ids were known. */
  private early: Change[] | undefined = [];
  private ids: ReadonlySet<string> = new Set();
  private readonly states = new Map<string, TaskState>();
  private readonly followed = new Map<string, Promise<unknown>>();
  private before: Promise<unknown> = Promise.resolve();

  constructor(listener: JobListener) {
    this.listener = listener;
  }

  begin(tasks: readonly SubmittedTask[]): void {
    this.ids = new Set(tasks.map(({ taskId }) => taskId));
    const early = this.early ?? [];
    this.early = undefined;
    for (const event of early) this.heard(event);
  }

  heard(event: Change): void {
    if (this.early !== undefined) {
      this.early.push(event);
      return;
    }
    if (!this.ids.has(event.taskId)) return;
    this.before = this.before.then(async () => {
      if (isFinal(event.state)) await this.followed.get(event.taskId);
      this.tell(event);
    });
  }

  async follow(taskId: string, following: Promise<TaskView>): Promise<TaskView> {
    this.followed.set(
      taskId,
      following.catch(() => undefined),
    );
    const task = await following;
    await this.before;
    this.tell({ ...task, agentId: task.attempt?.agentId }); // in case the event was lost
    return task;
  }

  private tell(event: Change): void {
    const before = this.states.get(event.taskId);
    if (before === event.state || (before !== undefined && isFinal(before))) return;
    this.states.set(event.taskId, event.state);
    this.listener.changed(event);
  }
}

async function followLines(
  connection: Connection,
  task: SubmittedTask,
  listener: JobListener,
): Promise<TaskView> {
  const streams: readonly Stream[] = ['stdout', 'stderr'];
  const cutters = { stdout: new LineCutter(), stderr: new LineCutter() };
  const ended = await followTask(
    connection,
    task.taskId,
    { streams, untilEnd: true },
    {
      dropped: (stream, bytes) =>
        listener.line(task, 'stderr', droppedText(task.taskId, stream, bytes)),
      output: (stream, bytes) => {
        for (const line of cutters[stream].add(bytes)) listener.line(task, stream, line);
      },
    },
  );
  for (const stream of streams)
    for (const line of cutters[stream].rest()) listener.line(task, stream, line);
  return ended;
}

async function inTurns<Item, Result>(
  items: readonly Item[],
  run: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  let next = 0;
  const worker = async () => {
    while (next < items.length) {
      const index = next++;
      results[index] = await run(items[index] as Item);
    }
  };
  await Promise.all(Array.from({ length: Math.min(FOLLOWED_AT_ONCE, items.length) }, worker));
  return results;
}

/** Lines of a job for people: names lined up, states and output told apart. */
export function jobPrinter(
  job: Job,
  line: (text: string) => void,
  style: { state(state: TaskEvent['state']): string; dim(text: string): string },
): JobListener {
  const width = job.tasks.reduce((widest, { name }) => Math.max(widest, name.length), 0);
  return {
    changed: (event) => {
      const detail = detailOf(event) ?? '';
      const name = foreignText(event.name).padEnd(width);
      line(`${name}  ${style.state(event.state)} ${style.dim(foreignText(detail))}`.trimEnd());
    },
    line: (task, stream, text) =>
      line(`${task.name.padEnd(width)}  ${style.dim(stream === 'stdout' ? '│' : '┆')} ${text}`),
  };
}

function detailOf(event: Change): string | undefined {
  const { state, agentId, message, exitCode } = event;
  if (state === 'TASK_RUNNING' && agentId !== undefined) return `on ${agentId}`;
  return exitCode === 0 ? message : (endInWords(event) ?? message);
}
