/** The task requests of NATS clients: each endpoint with its schema and what it does. */

import type { z } from 'zod';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { AgentId, TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { Subjects } from '../../../../protocol/nats/subjects.ts';
import {
  type TaskEvent,
  type TaskReplies,
  type TaskRequestName,
  taskRequests,
} from '../../../../protocol/tasks/task-api.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import { demand } from '../../../shared/auth/caller.ts';
import type { Route } from '../../../shared/scheduler/bundled.ts';
import { changeTask } from '../actions/change.ts';
import { holdTask } from '../actions/hold.ts';
import { killTask, requeueTask } from '../actions/kill.ts';
import { type RetryDeps, retryMany, retryTask } from '../actions/retry.ts';
import { signalTask } from '../actions/signal.ts';
import { accessTo, inputsOf, requireRunsThere } from '../files/files.ts';
import type { Task } from '../model/task.ts';
import { retryFound, steerFound } from '../search/deeds.ts';
import type { Found } from '../search/scan.ts';
import type { Search } from '../search/words.ts';
import type { Unpacked } from '../submit/brought.ts';
import { checkFound } from '../submit/directories.ts';
import { freshId, idOfKey } from '../submit/identity.ts';
import { planTask } from '../submit/plan.ts';
import { unpackWithSecrets } from '../submit/secrets.ts';
import { checkRepeat, type Submission, submitTask } from '../submit/submit.ts';
import { whenAndWhere } from '../submit/translation.ts';
import type { TasksFramework } from '../tasks-framework.ts';
import { explainTask, findTask } from './explain.ts';
import { listTasks } from './list.ts';
import { meantBy, steerMany } from './many.ts';
import { checkMove, checkSubmission, enteredBy, openTo, viewFor } from './rights.ts';

type Request<Name extends TaskRequestName> = z.output<(typeof taskRequests)[Name]>;

export function routesOf(framework: TasksFramework, subjects: Subjects): readonly Route[] {
  const { book, life, keeper, output, scheduler, directories, deps, archive, health } = framework;
  const { clock, random } = deps.ports;
  const holding = { clock, life, arrays: framework.arrays };
  /** The master is in this process, and answers at once. */
  const whyNever = (
    wanted: Pick<Task, 'request' | 'owner'>,
    directoryAgents?: readonly AgentId[],
  ) => {
    let why: string | undefined;
    scheduler.explain({ request: whenAndWhere(wanted, directoryAgents) }, (result) => {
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
      caller: Caller,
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
    const { owner, request, directoryAgents } = submission;
    const past = health.recordOfKey(request.idempotencyKey, owner);
    if (past !== undefined) {
      checkRepeat(past, submission);
      return { taskId: past.id, state: past.state };
    }
    const { id, chart } = submitTask(
      {
        clock,
        random,
        book,
        life,
        checkVolumes: deps.checkVolumes,
        whyNever: (wanted) => whyNever({ request: wanted, owner }, directoryAgents),
      },
      submission,
    );
    return { taskId: id, state: chart.state };
  };
  const retrying = (caller: Caller, refuse: (error: MesozooError) => void): RetryDeps => ({
    book,
    client: deps.client,
    caller,
    refuse,
    submit: (submission) => {
      checkSubmission(deps, book, submission);
      return submit(submission);
    },
  });
  const granting = {
    clock,
    seal: deps.seal,
    subjects,
    accountOf: deps.accountOf,
    passwordMarkOf: deps.passwordMarkOf,
  };
  const refuseWhenFull = () => {
    if (deps.backlog() >= limits.operationsWaiting)
      throw new MesozooError('TOO_MANY_REQUESTS', 'too many changes wait for the quorum');
    keeper.count('submissions');
  };
  /** Throws NO_TASK, NOT_ALLOWED. */
  const inside = (caller: Caller, taskId: string) => enteredBy(caller, findTask(book, taskId));
  const own = (caller: Caller, taskId: string) => openTo(caller, findTask(book, taskId));
  const stateOf = ({ id, chart }: Task) => ({ taskId: id, state: chart.state });
  return [
    route(
      'submit',
      'Submits a task; answered when the tree has it.',
      (given, respond, refuse, { name: owner }) => {
        const request = given as TaskRequest;
        checkSubmission(deps, book, { request, owner });
        refuseWhenFull();
        const goOn = (directoryAgents?: readonly AgentId[], asked?: number, problem?: string) => {
          checkFound(request.cwd, directoryAgents, asked, problem);
          const take = (unpacked: Unpacked) =>
            respond(submit({ ...unpacked, owner, directoryAgents }));
          unpackWithSecrets(deps, { request, owner }, take, refuse);
        };
        const { idempotencyKey: key } = request;
        // A repeat need not find the directory again, which may be gone by now.
        if (key !== undefined && (book.get(idOfKey(key, owner)) ?? health.recordOfKey(key, owner)))
          goOn();
        else directories.whoHas({ request, owner }, goOn, refuse);
      },
      (input, error, caller) => tellRefusal(framework, input, error, caller.name),
      largeRequests,
    ),
    route('get', 'One task.', ({ taskId }, respond, _, caller) =>
      respond(viewFor(caller, findTask(book, taskId))),
    ),
    route('list', 'Tasks in pages, by filter.', (filter, respond, _, caller) => {
      const warnings = health.warnings();
      respond({ ...listTasks(book, filter, caller), ...(warnings.length > 0 && { warnings }) });
    }),
    route('search', 'Tasks by words, counted and sorted.', (request, respond, refuse, caller) => {
      const warnings = health.warnings();
      const tell = (reply: TaskReplies['search']) =>
        respond({ ...reply, ...(warnings.length > 0 && { warnings }) });
      framework.searches.answer(request, caller, tell, refuse);
    }),
    route('usage', 'What ended tasks have used.', (wanted, respond) =>
      respond(archive.accounts.usage(book.ended(), wanted)),
    ),
    route('history', 'The copies of the history.', ({ acceptLoss }, respond, _, caller) => {
      if (acceptLoss) {
        demand(caller, 'operate');
        archive.acceptLoss();
      }
      respond(health.view());
    }),
    route('kill', 'Kills a task.', ({ taskId, graceSeconds, elements }, respond, _, caller) => {
      const task = own(caller, taskId);
      const kill = (one: Task) => void killTask({ clock, life }, one, graceSeconds);
      if (elements === undefined) kill(task);
      else framework.arrays.stopSome(task, elements, kill);
      respond(stateOf(task));
    }),
    route('retry', 'Runs an ended task again.', (request, respond, refuse, caller) => {
      refuseWhenFull();
      retryTask(retrying(caller, refuse), findTask(book, request.taskId), request, respond);
    }),
    route('many', 'The same with many tasks.', (given, respond, refuse, caller) => {
      const request = meantBy(caller, given);
      checkMove(caller, request.changes);
      const steering = { ...holding, book, afterwards: deps.afterwards, caller };
      const isRetry = request.do === 'retry';
      if (isRetry) refuseWhenFull();
      if (request.search !== undefined) {
        const act = (found: Found, search: Search) =>
          isRetry
            ? retryFound(retrying(caller, refuse), request, found, search, respond)
            : steerFound(steering, request, found, respond);
        framework.searches.act(request.search, caller.name, act, refuse);
      } else if (isRetry) retryMany(retrying(caller, refuse), request, respond);
      else steerMany(steering, request, respond);
    }),
    route('hold', 'Holds a task.', ({ taskId }, respond, _, caller) =>
      respond(stateOf(holdTask(holding, own(caller, taskId), true))),
    ),
    route('release', 'Releases a held task.', ({ taskId }, respond, _, caller) =>
      respond(stateOf(holdTask(holding, own(caller, taskId), false))),
    ),
    route('change', 'Changes a task that waits.', ({ taskId, changes }, respond, _, caller) => {
      checkMove(caller, changes);
      respond(stateOf(changeTask(holding, own(caller, taskId), changes)));
    }),
    route('requeue', 'A running task starts again.', ({ taskId }, respond, _, caller) =>
      respond(stateOf(requeueTask(holding, own(caller, taskId)))),
    ),
    route('signal', 'Signals a running task.', (request, respond, refuse, caller) =>
      signalTask(scheduler, own(caller, request.taskId), request, respond, refuse),
    ),
    route('explain', 'Why a task is where it is.', ({ taskId }, respond, _, caller) =>
      explainTask({ book, scheduler, clock, caller }, findTask(book, taskId), respond),
    ),
    route(
      'wait',
      'Answered when tasks have ended.',
      (request, respond, refuse, caller) => framework.waits.add(request, caller, respond, refuse),
      undefined,
      { bytesMax: limits.submissionBytes, drained: () => framework.waits.dismiss() },
    ),
    route(
      'plan',
      'What would become of a request.',
      (given, respond, refuse, { name: owner }) => {
        const wanted = { request: given as TaskRequest, owner };
        checkSubmission(deps, book, wanted);
        if (given.volumes !== undefined) deps.checkVolumes(given.volumes, owner);
        const plan = (directoryAgents?: readonly AgentId[]) =>
          planTask({ book, scheduler, clock }, wanted, respond, directoryAgents);
        directories.whoHas(wanted, plan, refuse);
      },
      undefined,
      largeRequests,
    ),
    route('output', 'A piece of what a task has written.', (request, respond, refuse, caller) =>
      output.read(own(caller, request.taskId), request, respond as never, refuse),
    ),
    route(
      'attach',
      'Where the agent of a running task hears a client.',
      ({ taskId, rank }, respond, refuse, caller) =>
        output.attach(inside(caller, taskId), { rank, visitor: caller.name }, respond, refuse),
    ),
    route(
      'exec',
      'A command inside a running task.',
      ({ taskId, ...what }, respond, refuse, caller) =>
        output.exec(inside(caller, taskId), { ...what, visitor: caller.name }, respond, refuse),
    ),
    route('files', 'A grant for the files of a task.', ({ taskId, rank }, respond, _, caller) =>
      respond(accessTo(granting, inside(caller, taskId), rank, caller.name)),
    ),
    route('inputs', 'Who has the files that a task gets.', ({ taskId, from }, respond, _, caller) =>
      respond(inputsOf(granting, book, own(caller, taskId), from)),
    ),
    route(
      'inputs',
      'The same for the agent of a joined machine, of a task that it is to start.',
      ({ taskId, from }, respond, _, caller) =>
        respond(inputsOf(granting, book, own(caller, taskId), from)),
      undefined,
      {
        name: 'inputs-of-machine',
        subject: subjects.agentAsks('inputs'),
        admit: ({ taskId }, reply) => requireRunsThere(book, taskId, reply),
      },
    ),
    route(
      'follow',
      'Lease on the live output of a task.',
      ({ taskId, rank }, respond, refuse, caller) =>
        output.follow(
          own(caller, taskId),
          { rank, follower: caller.name },
          respond as never,
          refuse,
        ),
    ),
  ];
}

/** Only the values of an array, dependencies, and what a task brings along, may need more than all others. */
const largeRequests: Partial<Route> = {
  bytesMax: limits.arrayRequestBytes,
  bytesMaxOf: ({ array, sealedEnv, secrets, files, dependsOn }) => {
    if (array !== undefined) return limits.arrayRequestBytes;
    return (sealedEnv ?? secrets ?? files ?? dependsOn) === undefined
      ? limits.taskRequestBytes
      : limits.submissionBytes;
  },
};

/** A submission that nobody waits for: its refusal is an event, on the id that the task would have had. */
function tellRefusal(
  framework: TasksFramework,
  input: Readonly<Record<string, unknown>>,
  error: MesozooError,
  owner: string,
): void {
  const { book, deps } = framework;
  const { clock, random } = deps.ports;
  const named = taskRequests.submit.shape.name.safeParse(input.name);
  const name = named.success ? named.data : 'refused';
  const { idempotencyKey } = input;
  const taskId =
    typeof idempotencyKey === 'string' && idempotencyKey.length > 0
      ? idOfKey(idempotencyKey, owner)
      : freshId(name, random);
  // A task of the same key lives on: what is refused is the second request.
  const existing = book.findIfReadable(taskId as TaskId);
  const event: TaskEvent = {
    taskId,
    name,
    state: existing?.chart.state ?? 'TASK_ERROR',
    atMs: clock.wallMs(),
    reason: 'REASON_TASK_INVALID',
    message: `${error.code}: ${error.message}`,
  };
  framework.publishEvent(event, owner);
}

function logRefusal(framework: TasksFramework, name: string): NonNullable<Route['refused']> {
  return (_, error) =>
    framework.deps.ports.log.info('request without a reply subject refused', {
      name,
      error: error.message,
    });
}
