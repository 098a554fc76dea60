/** The task requests of NATS clients: each endpoint with its schema and what it does. */

import type { z } from 'zod';
import { MesozooError } from '../../../protocol/errors.ts';
import type { AgentId, TaskId } from '../../../protocol/ids.ts';
import { limits } from '../../../protocol/limits.ts';
import type { Subjects } from '../../../protocol/subjects.ts';
import {
  type TaskReplies,
  type TaskRequestName,
  taskRequests,
} from '../../../protocol/task-api.ts';
import type { TaskRequest } from '../../../protocol/task-request.ts';
import type { Asker } from '../../asker.ts';
import type { Route } from '../../bundled.ts';
import { unpack } from './brought.ts';
import { changeTask } from './change.ts';
import { explainTask, findTask } from './explain.ts';
import { accessTo, inputsOf, requireRunsThere } from './files.ts';
import { checkFound } from './folders.ts';
import { holdTask } from './hold.ts';
import { freshId, idOfKey } from './identity.ts';
import { killTask, requeueTask } from './kill.ts';
import { listTasks } from './list.ts';
import { steerMany } from './many.ts';
import { planTask } from './plan.ts';
import { retryMany, retryTask } from './retry.ts';
import { retryFound, steerFound } from './search/deeds.ts';
import type { Found } from './search/scan.ts';
import type { Search } from './search/words.ts';
import { signalTask } from './signal.ts';
import { checkRepeat, type Submission, submitTask } from './submit.ts';
import { type Task, viewOf } from './task.ts';
import type { TasksFramework } from './tasks-framework.ts';
import { whenAndWhere } from './translation.ts';

type Request<Name extends TaskRequestName> = z.output<(typeof taskRequests)[Name]>;

export function routesOf(framework: TasksFramework, subjects: Subjects): readonly Route[] {
  const { book, life, keeper, output, scheduler, folders, parts, archive, health } = framework;
  const { clock, random } = parts.ports;
  const holding = { clock, life, arrays: framework.arrays };
  /** The master is in this process, and answers at once. */
  const whyNever = (request: TaskRequest, folderAgents?: readonly AgentId[]) => {
    let why: string | undefined;
    scheduler.explain({ request: whenAndWhere(request, folderAgents) }, (result) => {
      if (result.ok && result.reply.never === true) why = result.reply.why;
    });
    return why;
  };
  const route = <Name extends TaskRequestName>(
    name: Name,
    description: string,
    handle: (
      request: Request<Name>,
      respond: ((value: TaskReplies[Name]) => void) & { readonly form: 'json' | 'msgpack' },
      refuse: (error: MesozooError) => void,
      asker: Asker,
    ) => void,
    refused?: Route['refused'],
    more?: Partial<Route>,
  ): Route => ({
    service: 'mesozoo-tasks',
    bytesMax: limits.taskRequestBytes,
    name,
    subject: subjects.task(name),
    description,
    schema: taskRequests[name],
    handle: handle as Route['handle'],
    refused: refused ?? logRefusal(framework, name),
    ...more,
  });
  const submit = (submission: Submission) => {
    const past = health.recordOfKey(submission.request.idempotencyKey);
    if (past !== undefined) {
      checkRepeat(past, submission);
      return { taskId: past.id, state: past.state };
    }
    const { id, chart } = submitTask(
      {
        ...{ clock, random, book, life },
        checkVolumes: parts.checkVolumes,
        whyNever: (wanted) => whyNever(wanted, submission.folderAgents),
      },
      submission,
    );
    return { taskId: id, state: chart.state };
  };
  const granting = { clock, seal: parts.seal, subjects };
  const refuseWhenFull = () => {
    if (parts.backlog() >= limits.operationsWaiting)
      throw new MesozooError('TOO_MANY_REQUESTS', 'too many changes wait for the quorum');
    keeper.count('submissions');
  };
  return [
    route(
      'submit',
      'Submits a task; answered when the tree has it.',
      (given, respond, refuse) => {
        refuseWhenFull();
        const request = given as TaskRequest;
        const goOn = (folderAgents?: readonly AgentId[], asked?: number) => {
          checkFound(request.cwd, folderAgents, asked);
          respond(submit({ ...unpack(request, parts.seal, random), folderAgents }));
        };
        const { idempotencyKey: key } = request;
        // A repeat need not find the folder again, which may be gone by now.
        if (key !== undefined && (book.get(idOfKey(key)) ?? health.recordOfKey(key))) goOn();
        else folders.whoHas(request, goOn, refuse);
      },
      (input, error) => tellRefusal(framework, input, error),
      largeRequests,
    ),
    route('get', 'One task.', ({ taskId }, respond) => respond(viewOf(findTask(book, taskId)))),
    route('list', 'Tasks in pages, by filter.', (filter, respond) => {
      const warnings = health.warnings();
      respond({ ...listTasks(book, filter), ...(warnings.length > 0 && { warnings }) });
    }),
    route('search', 'Tasks by words, counted and sorted.', (request, respond, refuse, asker) => {
      const warnings = health.warnings();
      const tell = (reply: TaskReplies['search']) =>
        respond({ ...reply, ...(warnings.length > 0 && { warnings }) });
      framework.searches.answer(request, asker.name, tell, refuse);
    }),
    route('usage', 'What ended tasks have used.', (wanted, respond) =>
      respond(archive.accounts.usage(book.ended(), wanted)),
    ),
    route('history', 'The copies of the history.', ({ acceptLoss }, respond) => {
      if (acceptLoss) archive.acceptLoss();
      respond(health.view());
    }),
    route('kill', 'Kills a task.', ({ taskId, graceSeconds, elements }, respond) => {
      const task = findTask(book, taskId);
      const kill = (one: Task) => void killTask({ clock, life }, one, graceSeconds);
      if (elements === undefined) kill(task);
      else framework.arrays.stopSome(task, elements, kill);
      respond({ taskId: task.id, state: task.chart.state });
    }),
    route('retry', 'Runs an ended task again.', (request, respond, refuse) => {
      refuseWhenFull();
      retryTask(
        { book, client: parts.client, submit, refuse },
        findTask(book, request.taskId),
        request,
        respond,
      );
    }),
    route('many', 'The same with many tasks.', (request, respond, refuse, asker) => {
      const steering = { ...holding, book, afterwards: parts.afterwards };
      const retrying = { book, client: parts.client, submit, refuse };
      const isRetry = request.do === 'retry';
      if (isRetry) refuseWhenFull();
      if (request.search !== undefined) {
        const act = (found: Found, search: Search) =>
          isRetry
            ? retryFound(retrying, request, found, search, respond)
            : steerFound(steering, request, found, respond);
        framework.searches.find(request.search, asker.name, act, refuse);
      } else if (isRetry) retryMany(retrying, request, respond);
      else steerMany(steering, request, respond);
    }),
    route('hold', 'Holds a task.', ({ taskId }, respond) => {
      const { id, chart } = holdTask(holding, findTask(book, taskId), true);
      respond({ taskId: id, state: chart.state });
    }),
    route('release', 'Releases a held task.', ({ taskId }, respond) => {
      const { id, chart } = holdTask(holding, findTask(book, taskId), false);
      respond({ taskId: id, state: chart.state });
    }),
    route('change', 'Changes a task that waits.', ({ taskId, changes }, respond) => {
      const { id, chart } = changeTask(holding, findTask(book, taskId), changes);
      respond({ taskId: id, state: chart.state });
    }),
    route('requeue', 'A running task starts again.', ({ taskId }, respond) => {
      const { id, chart } = requeueTask(holding, findTask(book, taskId));
      respond({ taskId: id, state: chart.state });
    }),
    route('signal', 'Signals a running task.', (request, respond, refuse) =>
      signalTask(scheduler, findTask(book, request.taskId), request, respond, refuse),
    ),
    route('explain', 'Why a task is where it is.', ({ taskId }, respond) =>
      explainTask({ book, scheduler, clock }, findTask(book, taskId), respond),
    ),
    route(
      'wait',
      'Answered when tasks have ended.',
      (request, respond, refuse) => framework.waits.add(request, respond, refuse),
      undefined,
      { bytesMax: limits.submissionBytes, drained: () => framework.waits.dismiss() },
    ),
    route(
      'plan',
      'What would become of a request.',
      (given, respond, refuse) => {
        const request = given as TaskRequest;
        if (request.volumes !== undefined) parts.checkVolumes(request.volumes);
        const plan = (folderAgents?: readonly AgentId[]) =>
          planTask({ book, scheduler, clock }, request, respond, folderAgents);
        folders.whoHas(request, plan, refuse);
      },
      undefined,
      largeRequests,
    ),
    route('output', 'A piece of what a task has written.', (request, respond, refuse) =>
      output.read(findTask(book, request.taskId), request, respond as never, refuse),
    ),
    route(
      'attach',
      'Where the agent of a running task hears a client.',
      (request, respond, refuse) =>
        output.attach(findTask(book, request.taskId), request.rank, respond, refuse),
    ),
    route('exec', 'A command inside a running task.', ({ taskId, ...what }, respond, refuse) =>
      output.exec(findTask(book, taskId), what, respond, refuse),
    ),
    route('files', 'A grant for the files of a task.', ({ taskId, rank }, respond) =>
      respond(accessTo(granting, findTask(book, taskId), rank)),
    ),
    route('inputs', 'Who has the files that a task gets.', ({ taskId, from }, respond) =>
      respond(inputsOf(granting, book, findTask(book, taskId), from)),
    ),
    route(
      'inputs',
      'The same for the agent of a joined machine, of a task that it is to start.',
      ({ taskId, from }, respond) =>
        respond(inputsOf(granting, book, findTask(book, taskId), from)),
      undefined,
      {
        ...{ name: 'inputs-of-machine', subject: subjects.agentAsks('inputs') },
        admit: ({ taskId }, reply) => requireRunsThere(book, taskId, reply),
      },
    ),
    route('follow', 'Lease on the live output of a task.', ({ taskId, rank }, respond, refuse) =>
      output.follow(findTask(book, taskId), rank, respond as never, refuse),
    ),
  ];
}

/** Only the values of an array, dependencies, and what a task brings along, may need more than all others. */
const largeRequests: Partial<Route> = {
  bytesMax: limits.arrayRequestBytes,
  bytesMaxOf: ({ array, sealedEnv, files, dependsOn }) => {
    if (array !== undefined) return limits.arrayRequestBytes;
    return (sealedEnv ?? files ?? dependsOn) === undefined
      ? limits.taskRequestBytes
      : limits.submissionBytes;
  },
};

/** A submission that nobody waits for: its refusal is an event, on the id that the task would have had. */
function tellRefusal(
  framework: TasksFramework,
  input: Readonly<Record<string, unknown>>,
  error: MesozooError,
): void {
  const { book, parts } = framework;
  const { clock, random } = parts.ports;
  const named = taskRequests.submit.shape.name.safeParse(input.name);
  const name = named.success ? named.data : 'refused';
  const { idempotencyKey } = input;
  const taskId =
    typeof idempotencyKey === 'string' && idempotencyKey.length > 0
      ? idOfKey(idempotencyKey)
      : freshId(name, random);
  // A task of the same key lives on: what is refused is the second request.
  const existing = book.findIfReadable(taskId as TaskId);
  framework.publishEvent({
    taskId,
    name,
    state: existing?.chart.state ?? 'TASK_ERROR',
    atMs: clock.wallMs(),
    reason: 'REASON_TASK_INVALID',
    message: `${error.code}: ${error.message}`,
  });
}

function logRefusal(framework: TasksFramework, name: string): NonNullable<Route['refused']> {
  return (_, error) =>
    framework.parts.ports.log.info('request without a reply subject refused', {
      name,
      error: error.message,
    });
}
