/**
 * Submits tasks with a fixed number in flight, and times each from submission to its final state
 * event.
 */
import { connect } from 'nats';
import type { Login } from '#protocol/auth/logins.ts';
import { getLoginOwner } from '#protocol/auth/logins.ts';
import { getInboxPrefix } from '#protocol/auth/owners.ts';
import { decode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import { Histogram } from './histogram.ts';
import { sendRequest } from './znode-load.ts';

export interface TaskLoadOptions {
  readonly url: string;
  readonly cluster: string;
  /** Credentials of the submitting user. Defaults to `local`. */
  readonly login?: Login | undefined;
  readonly tasks: number;
  readonly outstanding: number;
}

export interface TaskLoadResult {
  readonly tasksPerSecond: number;
  readonly latency: Histogram;
  readonly states: Readonly<Record<string, number>>;
}

export async function connectLoad({
  url,
  cluster,
  login,
}: Pick<TaskLoadOptions, 'url' | 'cluster' | 'login'>) {
  const owner = getLoginOwner(login);
  const inboxPrefix = getInboxPrefix(owner);
  const connection = await connect({
    servers: url,
    user: login?.user,
    pass: login?.password,
    inboxPrefix,
  });
  return { connection, subjects: createSubjects(cluster, owner) };
}

export async function runTaskLoad(options: TaskLoadOptions): Promise<TaskLoadResult> {
  const { connection, subjects } = await connectLoad(options);
  const latency = new Histogram();
  const states: Record<string, number> = {};
  const submittedAt = new Map<string, number>();
  const endedEarly = new Map<string, string>();
  let submitted = 0;
  let ended = 0;
  let finish: () => void = () => undefined;
  let fail: (error: unknown) => void = () => undefined;
  const finished = new Promise<void>((resolve, reject) => {
    finish = resolve;
    fail = reject;
  });

  const end = (taskId: string, state: string): void => {
    latency.add(performance.now() - (submittedAt.get(taskId) as number));
    submittedAt.delete(taskId);
    states[state] = (states[state] ?? 0) + 1;
    ended++;
    if (ended === options.tasks) finish();
    else submit();
  };
  const submit = (): void => {
    if (submitted === options.tasks) return;
    submitted++;
    const sentAt = performance.now();
    sendRequest(
      connection,
      subjects.endpoint('task.submit'),
      {
        name: 'bench',
        command: 'true',
        resources: { cpus: 0.001, mem: 0.001 },
        limits: { mem: 32 },
      },
      60_000,
    ).then((reply) => {
      const taskId = reply.taskId as string;
      submittedAt.set(taskId, sentAt);
      const state = endedEarly.get(taskId);
      if (state === undefined) return;
      endedEarly.delete(taskId);
      end(taskId, state);
    }, fail);
  };
  connection.subscribe(subjects.taskEvents('*'), {
    callback: (_, message) => {
      const event = decode(message.data).value as unknown as TaskEvent;
      if (!isFinal(event.state)) return;
      if (submittedAt.has(event.taskId)) end(event.taskId, event.state);
      else endedEarly.set(event.taskId, event.state);
    },
  });
  await connection.flush();
  const startedAt = performance.now();
  for (let index = 0; index < Math.min(options.outstanding, options.tasks); index++) submit();
  await finished;
  const seconds = (performance.now() - startedAt) / 1000;
  await connection.close();
  return { tasksPerSecond: options.tasks / seconds, latency, states };
}
