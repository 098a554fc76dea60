/**
 * The client process of separate-requests.ts. It sends a JSON request for each task, and learns of
 * the task's end from its events. Prints "ready", waits for a line, and prints "done" with a JSON
 * object of further figures.
 */
import { once } from 'node:events';
import type { Login } from '#protocol/auth/logins.ts';
import { decode } from '#protocol/core/codec.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import { connectLoad } from '../../load/task-load.ts';
import { loads } from './loads.ts';

export interface ClientOptions {
  readonly url: string;
  readonly load: string;
  readonly requests: number;
  /** One for each user of the load. */
  readonly logins: readonly Login[];
}

const REPLY_TIMEOUT_MS = 60_000;

const options: ClientOptions = JSON.parse(process.env.BENCH_CLIENT!);
const load = loads[options.load]!;
const users = await Promise.all(options.logins.map(connectUser));
console.log('ready');
await once(process.stdin, 'data');
const runs = users.map((user) => user.run());
await Promise.race(runs);
// Until now, every user has had tasks waiting.
const served = users.map((user) => user.getServedCpus());
await Promise.all(runs);
const fairness = Math.min(...served) / Math.max(...served);
console.log(`done ${JSON.stringify(users.length > 1 ? { fairness } : {})}`);

async function connectUser(login: Login, userIndex: number) {
  const { connection, subjects } = await connectLoad({ url: options.url, cluster: 'mz', login });
  const ends = new Map<string, PromiseWithResolvers<string>>();
  const getEnd = (taskId: string) =>
    ends.get(taskId) ?? ends.set(taskId, Promise.withResolvers()).get(taskId)!;
  connection.subscribe(subjects.taskEvents('*'), {
    callback: (_, { data }) => {
      const { taskId, state } = decode(data).value as unknown as TaskEvent;
      if (isFinal(state)) getEnd(taskId).resolve(state);
    },
  });
  await connection.flush();

  let seed = 1 + userIndex;
  const random = () => {
    seed = (seed * 48_271) % 0x7fff_ffff;
    return seed / 0x7fff_ffff;
  };
  let nextIndex = userIndex;
  let servedCpus = 0;
  const runInSequence = async () => {
    while (nextIndex < options.requests) {
      const request = load.buildRequest(nextIndex, random);
      nextIndex += options.logins.length;
      const reply = await connection.request(
        subjects.endpoint('task.submit'),
        JSON.stringify(request),
        {
          timeout: REPLY_TIMEOUT_MS,
        },
      );
      const { taskId } = reply.json<{ taskId?: string }>();
      if (taskId === undefined) throw new Error(`a request was refused: ${reply.string()}`);
      const state = await getEnd(taskId).promise;
      if (state !== 'TASK_FINISHED') throw new Error(`task ${taskId} ended as ${state}`);
      servedCpus += request.resources?.cpus ?? 1;
    }
  };
  return {
    run: () => Promise.all(Array.from({ length: load.inFlight[login.user]! }, runInSequence)),
    getServedCpus: () => servedCpus,
  };
}
