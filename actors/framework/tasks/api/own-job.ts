/**
 * Serves the requests that agents relay for tasks without a login
 * (docs/design/access.md#a-task-without-a-login). A task's own job is the task with all of its
 * ranks. An element of an array is a job by itself, and sees of its array only what every user
 * sees.
 */

import type { Caller } from '#actors/shared/auth/caller.ts';
import {
  type DeferredHandler,
  type EndpointHandlers,
  type Handler,
  toDeferred,
} from '#actors/shared/scheduler/handlers.ts';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { OWN_JOB_ONLY, type RelayedRequestName } from '#protocol/agents/task-relay.ts';
import { decode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { parseRequest } from '#protocol/core/validation.ts';
import type { MasterRequest } from '#protocol/nats/endpoints.ts';
import { type TaskReplies, taskRequests } from '#protocol/tasks/task-api.ts';
import { listLaunched } from '../lifecycle/launches.ts';
import { getElementNumber, getSubmittedTask, type Task } from '../model/task.ts';
import { toTaskView } from '../model/task-view.ts';
import { toAuthorizedView } from '../queries/authorization.ts';
import { listTasks } from '../queries/list.ts';
import type { TaskComponents } from './components.ts';
import { resolveTaskId } from './task-numbers.ts';

type Relayed = MasterRequest<'agent.request.task'>;
type Filter = MasterRequest<'task.list'>;

/** Owns no task, so it gets redacted views. */
const NOBODY: Caller = { name: '', from: '', may: () => false };

/** Adds the handler of relayed requests, which passes those that it permits on to `handlers`. */
export function acceptOwnJobRequests<
  Handlers extends EndpointHandlers<`task.${RelayedRequestName}`>,
>(
  framework: TaskComponents,
  handlers: Handlers,
): Handlers & EndpointHandlers<'agent.request.task'> {
  const { taskStore, scans } = framework;
  const relay: DeferredHandler<Relayed, object> = {
    identifyCaller(relayed) {
      const { owner, order } = findCallingTask(framework, relayed);
      // The owner's grants do not pass to the task.
      return { ...NOBODY, name: owner, from: `task ${order} on ${getAgentName(relayed.agentId)}` };
    },
    handle(relayed, context) {
      const own = findCallingTask(framework, relayed);
      const request = parseBody(relayed);
      if (!('taskId' in request)) {
        if (!selectsOwnJob(own, request)) throw new MesozooError('NOT_ALLOWED', OWN_JOB_ONLY);
        const respond = (page: TaskReplies['list']) => context.respond(revealOwnJob(own, page));
        // One job needs no projection, so `fields` has no effect.
        const toView = (task: Task) => toAuthorizedView(NOBODY, task);
        return scans.answer(listTasks(taskStore, request, toView), respond, context.refuse);
      }
      const { elements, ...fields } = { elements: undefined, ...request };
      const taskId = resolveTaskId(taskStore, request.taskId);
      if (relayed.name === 'get' && taskId === own.element?.array.id)
        return context.respond(toAuthorizedView(NOBODY, own.element.array));
      if ((elements === undefined ? taskId : `${taskId}_${elements}`) !== own.id)
        throw new MesozooError('NOT_ALLOWED', OWN_JOB_ONLY);
      const handler = handlers[`task.${relayed.name}`] as Handler<unknown, object>;
      // A user's requeue gives up unreachable ranks at once. A job that requeues itself does not
      // know whether they have ended, and could run twice, so the wait for their agents continues.
      const wait = relayed.name === 'requeue' && { waitsForAgents: true };
      toDeferred(handler).handle({ ...fields, ...wait, taskId: own.id }, context);
    },
  };
  return { ...handlers, 'agent.request.task': relay };
}

/**
 * Throws AUTH_FAILED. The signature proves the host: a reply subject would not, because a host that
 * needs no reply can name any.
 */
function findCallingTask({ taskStore, deps }: TaskComponents, relayed: Relayed): Task {
  const { agentId, attemptId, signature } = relayed;
  if (!deps.seal.forAgent(agentId).verifyAttempt(attemptId, signature))
    throw new MesozooError('AUTH_FAILED', `the request was not signed by the agent ${agentId}`);
  const task = taskStore.get(attemptId.split('.')[0] as TaskId);
  const current = task && listLaunched(task).find((one) => one.attemptId === attemptId);
  if (task !== undefined && current?.agentId === agentId) return task;
  throw new MesozooError(
    'AUTH_FAILED',
    `the caller is not the current attempt of a task on ${getAgentName(agentId)}: the task has ended or was requeued`,
  );
}

/** Throws as the endpoint itself does for an invalid request. */
function parseBody({ name, body }: Relayed) {
  const { value } = decode(Buffer.from(body));
  return parseRequest(taskRequests[name], value);
}

/**
 * A wider filter is refused and not narrowed, because a script would conclude that the missing jobs
 * have ended.
 */
function selectsOwnJob(own: Task, { array, numbers, fromNumber, limit, after }: Filter): boolean {
  const isOwn = (number: number) => number === own.order || number === getElementNumber(own);
  if (array !== undefined) return array === own.element?.array.id;
  if (numbers !== undefined) return numbers.every(isOwn);
  // This is how a client finds the array for an element's number.
  return fromNumber !== undefined && isOwn(fromNumber) && limit === 1 && after === undefined;
}

function revealOwnJob(own: Task, { tasks, more }: TaskReplies['list']): TaskReplies['list'] {
  // With `fromNumber`, a filter that the array does not match finds an older task.
  const related = tasks.filter(({ number }) => number === own.order);
  return {
    tasks: related.map((view) => (view.taskId === own.id ? toTaskView(own) : view)),
    more: more && related.some(({ taskId }) => taskId !== getSubmittedTask(own).id),
  };
}
