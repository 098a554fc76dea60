/** The handlers of the endpoints `mz.task.*`. */

import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { AgentId, TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { Subjects } from '../../../../protocol/nats/subjects.ts';
import {
  type TaskEvent,
  type TaskReplies,
  taskRequests,
} from '../../../../protocol/tasks/task-api.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import type {
  BundledEndpoint,
  EndpointHandlers,
  EndpointsIn,
} from '../../../shared/scheduler/handlers.ts';
import { meantBy, steerMany } from '../actions/bulk.ts';
import { changeTask } from '../actions/change.ts';
import { holdTask } from '../actions/hold.ts';
import { killTask, requeueTask } from '../actions/kill.ts';
import { type RetryDeps, retryMany, retryTask } from '../actions/retry.ts';
import { signalTask } from '../actions/signal.ts';
import { accessTo, inputsOf, requireRunsThere } from '../files/files.ts';
import { whenAndWhere } from '../lifecycle/translation.ts';
import { freshId, idOfKey } from '../model/identity.ts';
import type { Submission, Unpacked } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import {
  checkMove,
  checkSubmission,
  enteredBy,
  openTo,
  viewFor,
} from '../queries/authorization.ts';
import { explainTask } from '../queries/explain.ts';
import { listTasks } from '../queries/list.ts';
import { retryFound, steerFound } from '../search/bulk-actions.ts';
import type { Search } from '../search/query.ts';
import type { Found } from '../search/scan.ts';
import { findTask } from '../store/task-store.ts';
import { checkFound } from '../submit/directories.ts';
import { planTask } from '../submit/plan.ts';
import { unpackWithSecrets } from '../submit/secrets.ts';
import { checkRepeat, submitTask } from '../submit/submit.ts';
import type { TaskServices } from './services.ts';

export function createTaskHandlers(
  framework: TaskServices,
  subjects: Subjects,
): EndpointHandlers<Exclude<BundledEndpoint, EndpointsIn<'cron'>>> {
  const { book, life, keeper, output, scheduler, directories, deps, archive, health } = framework;
  const { clock, random } = deps.ports;
  const holding = { clock, life };
  /** The master runs in this process and replies synchronously. */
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
  const submit = (submission: Submission) => {
    const { owner, request, directoryAgents } = submission;
    const past = health.recordOfKey(request.idempotencyKey, owner);
    if (past !== undefined) {
      checkRepeat(past, submission);
      return { taskId: past.id, state: past.state };
    }
    const { id, order, chart } = submitTask(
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
    return { taskId: id, number: order, state: chart.state };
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
    accountOf: deps.getAccount,
    getCredentialVersion: deps.getCredentialVersion,
  };
  const refuseWhenFull = () => {
    if (deps.backlog() >= limits.operationsWaiting)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        'too many writes are waiting for the quorum: try again later',
      );
    keeper.count('submissions');
  };
  /** Both throw NO_TASK or NOT_ALLOWED. */
  const inside = (caller: Caller, taskId: string) => enteredBy(caller, findTask(book, taskId));
  const own = (caller: Caller, taskId: string) => openTo(caller, findTask(book, taskId));
  const stateOf = ({ id, chart }: Task) => ({ taskId: id, state: chart.state });
  return {
    'task.submit': {
      handle: (given, { caller: { name: owner }, respond, refuse }) => {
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
        // A repeated submission skips the directory probe, because the marker file may be gone.
        if (key !== undefined && (book.get(idOfKey(key, owner)) ?? health.recordOfKey(key, owner)))
          goOn();
        else directories.whoHas({ request, owner }, goOn, refuse);
      },
      onRefused: (input, error, caller) => tellRefusal(framework, input, error, caller.name),
    },
    'task.get': ({ taskId }, caller) => viewFor(caller, findTask(book, taskId)),
    'task.list': (filter, caller) => {
      const warnings = health.warnings();
      return { ...listTasks(book, filter, caller), ...(warnings.length > 0 && { warnings }) };
    },
    'task.search': {
      handle: (request, { caller, respond, refuse }) => {
        const warnings = health.warnings();
        const tell = (reply: TaskReplies['search']) =>
          respond({ ...reply, ...(warnings.length > 0 && { warnings }) });
        framework.searches.answer(request, caller, tell, refuse);
      },
    },
    'task.usage': (wanted) => archive.accounts.usage(book.ended(), wanted),
    'task.history': ({ acceptLoss }) => {
      if (acceptLoss) archive.acceptLoss();
      return health.view();
    },
    'task.kill': ({ taskId, graceSeconds, elements }, caller) => {
      const task = own(caller, taskId);
      const kill = (one: Task) => void killTask({ life }, one, graceSeconds);
      if (elements === undefined) kill(task);
      else life.arrays.stopSome(task, elements, kill);
      return stateOf(task);
    },
    'task.retry': {
      handle: (request, { caller, respond, refuse }) => {
        refuseWhenFull();
        retryTask(retrying(caller, refuse), findTask(book, request.taskId), request, respond);
      },
    },
    'task.bulk': {
      handle: (given, { caller, respond, refuse }) => {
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
      },
    },
    'task.hold': ({ taskId }, caller) => stateOf(holdTask(holding, own(caller, taskId), true)),
    'task.release': ({ taskId }, caller) => stateOf(holdTask(holding, own(caller, taskId), false)),
    'task.change': ({ taskId, changes }, caller) => {
      checkMove(caller, changes);
      return stateOf(changeTask(holding, own(caller, taskId), changes));
    },
    'task.requeue': ({ taskId }, caller) => stateOf(requeueTask(holding, own(caller, taskId))),
    'task.signal': {
      handle: (request, { caller, respond, refuse }) =>
        signalTask(scheduler, own(caller, request.taskId), request, respond, refuse),
    },
    'task.explain': {
      handle: ({ taskId }, { caller, respond }) =>
        explainTask({ book, scheduler, clock, caller }, findTask(book, taskId), respond),
    },
    'task.wait': {
      handle: (request, { caller, respond, refuse }) =>
        framework.waits.add(request, caller, respond, refuse),
      onDrained: () => framework.waits.dismiss(),
    },
    'task.plan': {
      handle: (given, { caller: { name: owner }, respond, refuse }) => {
        const wanted = { request: given as TaskRequest, owner };
        checkSubmission(deps, book, wanted);
        if (given.volumes !== undefined) deps.checkVolumes(given.volumes, owner);
        const plan = (directoryAgents?: readonly AgentId[]) =>
          planTask({ book, scheduler, clock }, wanted, respond, directoryAgents);
        directories.whoHas(wanted, plan, refuse);
      },
    },
    'task.output': {
      handle: (request, { caller, respond, refuse }) =>
        output.read(own(caller, request.taskId), request, respond as never, refuse),
    },
    'task.follow': {
      handle: ({ taskId, rank }, { caller, respond, refuse }) =>
        output.follow(
          own(caller, taskId),
          { rank, follower: caller.name },
          respond as never,
          refuse,
        ),
    },
    'task.attach': {
      handle: ({ taskId, rank }, { caller, respond, refuse }) =>
        output.attach(inside(caller, taskId), { rank, visitor: caller.name }, respond, refuse),
    },
    'task.exec': {
      handle: ({ taskId, ...what }, { caller, respond, refuse }) =>
        output.exec(inside(caller, taskId), { ...what, visitor: caller.name }, respond, refuse),
    },
    'task.files': ({ taskId, rank }, caller) =>
      accessTo(granting, inside(caller, taskId), rank, caller.name),
    'task.inputs': ({ taskId, from }, caller) =>
      inputsOf(granting, book, own(caller, taskId), from),
    'agent.ask.inputs': {
      admit: ({ taskId }, reply) => requireRunsThere(book, taskId, reply),
      handle: ({ taskId, from }, { caller, respond }) =>
        respond(inputsOf(granting, book, own(caller, taskId), from)),
    },
  };
}

/**
 * Reports a rejected submission that had no reply subject as an event, under the id that the task
 * would have had.
 */
function tellRefusal(
  framework: TaskServices,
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
  // An existing task with the same key keeps its state; only the second request is rejected.
  const existing = book.findIfReadable(taskId as TaskId);
  const event: TaskEvent = {
    taskId,
    name,
    state: existing?.chart.state ?? 'TASK_ERROR',
    atMs: clock.wallMs(),
    reason: 'REASON_TASK_INVALID',
    message: `${error.code}: ${error.message}`,
  };
  framework.events.publishNow(event, owner);
}
