/**
 * Runs a job: submits its tasks, then reports their state changes and their output line by line.
 */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import type { TaskEvent, TaskView } from '#protocol/tasks/task-views.ts';
import { formatExit } from '#protocol/tasks/text/format-result.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { Connection, RequestOptions } from '#runtime/nats/client-connection.ts';
import { type Lines, prefixLines } from '../../format/line-splitter.ts';
import { sanitize } from '../../format/sanitize.ts';
import { formatDroppedOutput, formatMissedOutput } from '../output-errors.ts';
import { createRunKey, killUnlessEnded, submitTask } from '../requests.ts';
import { followTask } from '../stream.ts';
import {
  type Stream,
  streamMarks,
  type TaskStreamHandlers,
  type TaskStreamOptions,
} from '../stream-options.ts';
import { watchTaskEvents } from '../task-events.ts';
import { FollowDelays } from './follow-delays.ts';
import type { Job } from './job.ts';
import { type SubmittedTask, submitJob } from './submit.ts';

export interface JobListener {
  submitted?(tasks: readonly SubmittedTask[]): void;
  /** Called for each state change, in the order received. */
  changed(
    event: Pick<
      TaskEvent,
      'name' | 'taskId' | 'state' | 'agentId' | 'exitCode' | 'signal' | 'reason' | 'message'
    >,
  ): void;
  lines(task: SubmittedTask, stream: Stream, lines: Lines): void;
  /** Called between the lines of two attempts. */
  restarted?(task: SubmittedTask, attempt: number): void;
  waitForReader?: TaskStreamHandlers['waitForReader'];
  /** Called if a part of a task's output is gone, or cannot be read. */
  gap(message: string): void;
}

/**
 * For concurrent submissions, which may overload the master. The deadline is long, because
 * resending a request that is merely slow adds load. Requests lost in a failover are still resent.
 */
const SUBMIT_PIPELINED: RequestOptions = {
  retryTimeoutMs: 120_000,
  deadlineMs: 30_000,
  failIfBusy: true,
};
/** How many tasks are followed concurrently. The output of the others is read later. */
const FOLLOWED_AT_ONCE = 32;

/** Submits all tasks of a job; see `submitJob`. */
export function submitTasks(
  connection: Connection,
  job: Job,
  signal?: AbortSignal,
): Promise<SubmittedTask[]> {
  return submitJob(job, createRunKey(), {
    owner: connection.owner,
    signal,
    submit: (request) => submitTask(connection, request, SUBMIT_PIPELINED),
    kill: (taskId) => killUnlessEnded(connection, taskId),
  });
}

/** Resolves with the ended tasks, in the job's order. */
export async function runJob(
  connection: Connection,
  job: Job,
  listener: JobListener,
  sending?: AbortSignal,
): Promise<TaskView[]> {
  const delays = new FollowDelays(connection.ports.clock);
  const reporter = new StateReporter(listener, delays);
  const subscription = watchTaskEvents(connection, undefined, (event) => reporter.onEvent(event));
  try {
    const tasks = await submitTasks(connection, job, sending);
    listener.submitted?.(tasks);
    reporter.begin(tasks);
    const longReads = { last: Promise.resolve() };
    const follow = async (task: SubmittedTask, index: number) => {
      // Following begins with the current attempt, so it would miss the output of a quick failure.
      if (job.tasks[index]!.request.retry === undefined) await delays.wait(task);
      return followLines(connection, task, listener, longReads);
    };
    return await mapConcurrently(tasks, (task, index) =>
      reporter.follow(task.taskId, follow(task, index)),
    );
  } finally {
    subscription.unsubscribe();
  }
}

type Change = Parameters<JobListener['changed']>[0];

/**
 * Reports the state changes of a job's tasks in the order received, but a final state only after
 * the task's output.
 */
class StateReporter {
  private readonly listener: JobListener;
  private readonly delays: FollowDelays;
  /** Events that arrived before the task ids were known. */
  private earlyEvents: Change[] | undefined = [];
  private ids: ReadonlySet<string> = new Set();
  private readonly states = new Map<string, TaskState>();
  private readonly followed = new Map<string, Promise<unknown>>();
  private before: Promise<unknown> = Promise.resolve();

  constructor(listener: JobListener, delays: FollowDelays) {
    this.listener = listener;
    this.delays = delays;
  }

  begin(tasks: readonly SubmittedTask[]): void {
    this.ids = new Set(tasks.map(({ taskId }) => taskId));
    const earlyEvents = this.earlyEvents ?? [];
    this.earlyEvents = undefined;
    for (const event of earlyEvents) this.onEvent(event);
  }

  onEvent(event: Change): void {
    if (this.earlyEvents !== undefined) {
      this.earlyEvents.push(event);
      return;
    }
    if (!this.ids.has(event.taskId)) return;
    this.delays.onChanged(event.taskId, event.state);
    this.before = this.before.then(async () => {
      if (isFinal(event.state)) await this.followed.get(event.taskId);
      this.reportChange(event);
    });
  }

  async follow(taskId: string, following: Promise<TaskView>): Promise<TaskView> {
    this.followed.set(
      taskId,
      following.catch(() => undefined),
    );
    const task = await following;
    await this.before;
    this.reportChange({ ...task, agentId: task.attempt?.agentId }); // in case the event was lost
    return task;
  }

  private reportChange(event: Change): void {
    const before = this.states.get(event.taskId);
    if (before === event.state || (before !== undefined && isFinal(before))) return;
    this.states.set(event.taskId, event.state);
    this.listener.changed(event);
  }
}

function followLines(
  connection: Connection,
  task: SubmittedTask,
  listener: JobListener,
  longReads: TaskStreamOptions['longReads'],
): Promise<TaskView> {
  return followTask(
    connection,
    task.taskId,
    { streams: ['stdout', 'stderr'], untilEnd: true, waitsForOutput: true, longReads },
    {
      dropped: (stream, bytes) =>
        listener.gap(formatDroppedOutput(formatTaskNumber(task), stream, bytes)),
      missed: (error) => listener.gap(formatMissedOutput(formatTaskNumber(task), error)),
      lines: (stream, lines) => listener.lines(task, stream, lines),
      restarted: ({ attempt }) => listener.restarted?.(task, attempt),
      waitForReader: () => listener.waitForReader?.(),
    },
  );
}

async function mapConcurrently<Item, Result>(
  items: readonly Item[],
  run: (item: Item, index: number) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  let next = 0;
  const worker = async () => {
    while (next < items.length) {
      const index = next++;
      results[index] = await run(items[index] as Item, index);
    }
  };
  await Promise.all(Array.from({ length: Math.min(FOLLOWED_AT_ONCE, items.length) }, worker));
  return results;
}

/**
 * Returns a listener that prints a job's state changes and output, each line prefixed with the
 * task's name.
 */
export function createJobPrinter(
  job: Job,
  print: (output: string | Uint8Array) => void,
  formatState: (state: TaskEvent['state']) => string,
): Omit<JobListener, 'gap'> {
  const width = job.tasks.reduce((widest, { name }) => Math.max(widest, name.length), 0);
  return {
    changed: (event) => {
      const detail = formatDetail(event) ?? '';
      const name = sanitize(event.name).padEnd(width);
      const line = `${name}  ${formatState(event.state)} ${sanitize(detail)}`;
      print(`${line.trimEnd()}\n`);
    },
    lines: (task, stream, lines) =>
      print(prefixLines(`${task.name.padEnd(width)}  ${streamMarks[stream]} `, lines)),
    restarted: (task, attempt) =>
      print(`${sanitize(task.name).padEnd(width)}  started again: attempt ${attempt}\n`),
  };
}

function formatDetail(event: Change): string | undefined {
  const { state, agentId, message, exitCode } = event;
  if (state === 'TASK_RUNNING' && agentId !== undefined) return `on ${getAgentName(agentId)}`;
  return exitCode === 0 ? message : (formatExit(event) ?? message);
}
