import type { LaunchHost } from '#actors/client/system/launch-host.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { Requirement } from '#protocol/resources/constraints.ts';
import { holdCauseTexts } from '#protocol/tasks/hold-causes.ts';
import { containerConstraints } from '#protocol/tasks/spec/container-request.ts';
import { markerFilePattern } from '#protocol/tasks/spec/task-info.ts';
import type { ExplainReply } from '#protocol/tasks/task-views.ts';
import { formatRequeue } from '#protocol/tasks/text/format-result.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import { findProducers } from '../files/files.ts';
import { listPrerequisites } from '../lifecycle/prerequisites.ts';
import type { Throttles } from '../lifecycle/throttles.ts';
import { formatMissingDirectory } from '../lifecycle/translation.ts';
import { toArrayView } from '../model/array-progress.ts';
import { type Call, isCall } from '../model/calls.ts';
import { formatChecks } from '../model/checks.ts';
import { describeRequeueLimit, findRequeue } from '../model/requeues.ts';
import { hasBorrowed } from '../model/revocable.ts';
import { getHoldCause, getSubmittedTask, isNonRetryable, type Task } from '../model/task.ts';
import { createRunnableFilter, summarizeDependencies } from '../store/dependencies.ts';
import {
  findElementRetry,
  findRetriedAtOnce,
  findSuccessor,
  getElementIndex,
} from '../store/retries.ts';
import type { TaskStore } from '../store/task-store.ts';
import { mayControlTask } from './authorization.ts';
import { explainThrottle } from './explain-throttle.ts';

export interface ExplainDeps {
  readonly taskStore: TaskStore;
  readonly launches: LaunchHost;
  readonly clock: Clock;
  readonly caller: Caller;
  readonly uses?: { hasLostArtifacts(task: Task): boolean } | undefined;
  readonly throttles: Pick<Throttles, 'explain'>;
  readonly explainCall: (task: Call, caller: Caller) => Explanation | undefined;
  /** Skips computing the queue position, which is expensive. */
  readonly skipQueuePosition?: boolean;
}
type Explanation = Omit<ExplainReply, 'taskId' | 'state'>;

export function explainTask(deps: ExplainDeps, task: Task): ExplainReply {
  const reply = addLostInputs(deps, task, explainCurrentState(deps, task));
  if (task.chart.isFinal) return { ...reply, ...describeRetries(deps.taskStore, task) };
  const requeue = findRequeue(task);
  if (requeue === undefined) return reply;
  const mayControl = mayControlTask(deps.caller, task);
  const cause = formatRequeue(mayControl ? requeue : { ...requeue, message: undefined });
  const summary = `it was requeued after attempt ${task.attempts} on ${task.attempt!.hostname}: ${cause}; ${reply.summary}`;
  return { ...reply, summary };
}

function describeRetries(
  taskStore: TaskStore,
  task: Task,
): Pick<ExplainReply, 'retriedAs' | 'alreadyRetried'> {
  const tasks = { find: (id: TaskId) => taskStore.findIfReadable(id) };
  const index = getElementIndex(task);
  const run = index === undefined ? undefined : findElementRetry(tasks, task, index);
  // A retry of the array may not have created the element yet.
  const element = run?.array && tasks.find(`${run.id}_${index}` as TaskId);
  const retriedAs = (element ?? run ?? findSuccessor(tasks, task))?.id;
  const alreadyRetried = task.array && findRetriedAtOnce(tasks, task)?.all.size;
  return { ...(retriedAs && { retriedAs }), ...(alreadyRetried ? { alreadyRetried } : {}) };
}

/** Tells a task that still has to fetch its inputs that an agent has evicted some of them. */
function addLostInputs({ taskStore, uses }: ExplainDeps, task: Task, reply: ExplainReply) {
  if (uses === undefined || task.chart.isFinal || (task.chart.isActive && !task.array))
    return reply;
  const lost = findProducers(taskStore, task)
    .map(({ taskId }) => taskStore.findIfReadable(taskId as TaskId))
    .find((producer) => producer && uses.hasLostArtifacts(producer));
  if (lost === undefined) return reply;
  return {
    ...reply,
    summary: `${reply.summary}; artifacts of ${lost.request.name} (task ${lost.order}), which it needs, were deleted for lack of disk space`,
    remedy: `run task ${lost.order} again, and submit this task with a dependency on the new run`,
  };
}

function explainCurrentState(deps: ExplainDeps, task: Task): ExplainReply {
  if (task.array !== undefined && !task.chart.isFinal && task.chart.state !== 'TASK_BLOCKED')
    return explainArray(deps, task);
  const known = { ...explainState(deps, task), ...explainBorrowing(task) };
  const { chart } = task;
  const { directoryAgents, directoryMarker = '' } = getSubmittedTask(task);
  const path = task.request.cwd ?? '';
  const isWaiting = directoryAgents !== undefined && !chart.isFinal && !chart.isActive;
  const directory = isWaiting ? { path, agents: directoryAgents } : undefined;
  const mayControl = mayControlTask(deps.caller, task);
  const common = {
    taskId: task.id,
    state: chart.state,
    ...(mayControl && directory && { directory }),
  };
  const throttled = deps.throttles.explain(task);
  if (throttled) return { ...common, ...known, ...explainThrottle(task, throttled, mayControl) };
  if (isCall(task)) return { ...common, ...known, ...deps.explainCall(task, deps.caller) };
  const unreachableRank = task.attempt?.ranks?.find(({ state }) => state === 'TASK_UNREACHABLE');
  const reply =
    task.chart.value === 'queued'
      ? deps.launches.explainRequest(task.id, deps.skipQueuePosition)
      : task.chart.isActive
        ? deps.launches.explainLaunch((unreachableRank ?? task.attempt!).attemptId)
        : undefined;
  // The master has neither a request nor an active launch for the task. It is in another state, or
  // its request is not sent yet, or it is an element that waits for its turn in its array.
  if (reply === undefined) return { ...common, ...known };
  const remedy =
    mayControl && directoryAgents?.length === 0 && markerFilePattern.test(directoryMarker)
      ? `; if its marker file was deleted, run "touch ${directoryMarker}" there`
      : '';
  return {
    ...common,
    ...known,
    ...(mayControl ? reply : redactPath(reply, path)),
    ...(directory &&
      excludesAllAgents('directory', reply) && {
        summary: `no connected agent is known to share the directory ${mayControl ? `${path}, ` : ''}in which it was submitted${remedy}`,
      }),
    ...explainMissingRuntime(task, reply),
    ...explainSeparation(reply),
    ...(!chart.isActive && explainObstacles(deps, task, reply)),
    ...(known.lending && reply.lending && { lending: `${known.lending}. ${reply.lending}` }),
  };
}

/**
 * Names the hosts that lack a prerequisite of the task, such as its account or a mounted directory.
 * Every user may see the reasons, because they contain no path of a user.
 */
function explainObstacles(
  { launches }: ExplainDeps,
  task: Task,
  { faults = [], waitingFor, tooLarge, never, ruledOut = [] }: Partial<ExplainReply>,
): Partial<Explanation> {
  if (
    !ruledOut.some((one) => one.requirement === 'directory' || one.requirement === 'prerequisite')
  )
    return {};
  const prerequisites = listPrerequisites(launches, task);
  // The directory of this user is probed with the agent's account at the submission.
  if (task.owner === LOCAL_USER && task.request.source === undefined)
    prerequisites.push({ kind: 'directory', path: task.request.cwd });
  const found = launches.obstacles.listFaults(prerequisites, task.request.constraints);
  const [first] = found;
  if (first === undefined) return {};
  const isStuck = (waitingFor === 'constraints' && !task.request.singleton) || tooLarge || never;
  return {
    faults: [...found, ...faults],
    ...(isStuck && {
      summary: `it waits for a host that can prepare its launch; on ${first.hostname}, ${first.reason}`,
      waitingFor: 'agents',
      remedy: 'repair that host, or submit it from another directory',
      never: undefined,
    }),
  };
}

/** The master takes a host that lifecycle/lost-tasks.ts excludes for one that can never fit. */
function explainSeparation({ waitingFor, tooLarge, never, ruledOut }: Partial<ExplainReply>) {
  const isStuck = waitingFor === 'constraints' || tooLarge || never;
  if (!isStuck || !ruledOut?.some((one) => one.requirement === 'separation')) return undefined;
  const summary =
    'it waits for the end of another task that was lost with a host: either may be the cause, so they run apart';
  const cleared = { remedy: undefined, tooLarge: undefined, never: undefined };
  return { summary, waitingFor: 'resources', ...cleared } as const;
}

/** Says that the task runs on lent cpus, or why it no longer does. */
function explainBorrowing(task: Task): Pick<Explanation, 'lending'> {
  const { chart, attempt, attempts, reason, message } = task;
  if (chart.isFinal || !hasBorrowed(task)) return {};
  if (chart.isActive)
    return {
      lending: attempt!.revocable
        ? 'It is revocable: it runs at idle priority on cpus that other tasks do not use, until its agent has room for it'
        : 'It has started on lent cpus, and is an ordinary task now',
    };
  // These messages come from mesozoo alone, so every user may see them.
  const isRevoked =
    reason === 'REASON_CONTAINER_PREEMPTED' ||
    (task.needsOwnCpus && reason === 'REASON_MAX_COMPLETION_TIME_REACHED');
  return isRevoked ? { lending: `Attempt ${attempts} has used no retry (${message})` } : {};
}

/** Summarizes the states of the array's elements, and explains why the next one is waiting. */
function explainArray(deps: ExplainDeps, array: Task): ExplainReply {
  const { elements, running, finished, unsuccessful, waiting } = toArrayView(array.array!);
  const counts = `${elements} elements: ${finished} finished, ${unsuccessful} failed or killed, ${running} running, ${waiting} waiting`;
  const common = { taskId: array.id, state: array.chart.state };
  const next = findNextElement(array);
  if (array.array!.held)
    return { ...common, summary: `${counts}; ${describeHold(array)}`, waitingFor: 'release' };
  if (next === undefined) {
    const { summary, waitingFor } = explainUncreated(deps.taskStore, array);
    return { ...common, summary: summary === '' ? counts : `${counts}; ${summary}`, waitingFor };
  }
  const { taskId, state, summary, ...reply } = explainTask({ ...deps, uses: undefined }, next);
  return { ...reply, ...common, summary: `${counts}; next element: ${summary}` };
}

/** Says why an array creates no further elements. The summary is empty if there is no reason. */
export function explainUncreated(taskStore: TaskStore, { request, array }: Task): Explanation {
  if (toArrayView(array!).waiting === 0) return { summary: '', waitingFor: 'end' };
  try {
    createRunnableFilter(taskStore, request);
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    const summary = `it cannot look up the array that it depends on: ${error.message}`;
    return { summary, waitingFor: 'dependencies' };
  }
  const { atOnce } = request.array!;
  return { summary: atOnce === undefined ? '' : `it runs ${atOnce} at a time`, waitingFor: 'end' };
}

/**
 * Returns the element whose wait explains the array's. A parked element is held, or was created
 * ahead of its turn, and requests no resources. It is chosen only if no other element waits. One
 * that has run and is not queued again, as in its retry delay, comes last.
 */
export function findNextElement({ array }: Task): Task | undefined {
  const { live, parked } = array!;
  const areAllParked = toArrayView(array!).waiting <= parked.size;
  const find = (isWaiting: (element: Task) => boolean) =>
    live.values().find((element) => isWaiting(element) && (areAllParked || !parked.has(element)));
  return (
    find(({ attempts, chart }) => attempts === 0 || chart.value === 'queued') ??
    find(({ chart }) => !chart.isActive)
  );
}

/**
 * Redacts the directory path, which the master repeats from the reason of the directory constraint.
 */
function redactPath(reply: Partial<ExplainReply>, path: string): Partial<ExplainReply> {
  const redact = (text: string) =>
    text.replaceAll(formatMissingDirectory(path), 'it is not known to share its directory');
  const { summary, ruledOut, agents } = reply;
  return {
    ...reply,
    ...(summary !== undefined && { summary: redact(summary) }),
    ...(ruledOut && { ruledOut: ruledOut.map((one) => ({ ...one, reason: redact(one.reason) })) }),
    ...(agents && { agents: agents.map((one) => ({ ...one, lacks: one.lacks.map(redact) })) }),
  };
}

function explainMissingRuntime({ request }: Task, reply: Partial<ExplainReply>) {
  if (excludesAllAgents('permission', reply))
    return { remedy: "the permission docker, or an agent that runs as its owner's account" };
  const [needed] = containerConstraints(request);
  if (needed === undefined || !excludesAllAgents('runtime', reply)) return undefined;
  const runtime = request.image === undefined ? 'bubblewrap' : 'Docker engine';
  return {
    summary: `there is no ${runtime} on any agent`,
    remedy: `an agent that has it installed; each agent logs at startup why it lacks ${needed.attribute}`,
  };
}

function excludesAllAgents(
  requirement: Requirement,
  { ruledOut = [], agentsSeen }: Partial<ExplainReply>,
): boolean {
  const lacking = ruledOut.find((one) => one.requirement === requirement);
  return lacking !== undefined && lacking.agents === agentsSeen;
}

function explainState(deps: ExplainDeps, task: Task): Explanation {
  const { attempt } = task;
  const mayControl = mayControlTask(deps.caller, task);
  const where =
    attempt && `attempt ${task.attempts} on agent ${attempt.agentId} (${attempt.hostname})`;
  // The hold comes before a dependency or a begin time, because the owner does not expect it.
  if (getHoldCause(task) !== undefined)
    return { summary: describeHold(task), waitingFor: 'release' };
  switch (task.chart.value) {
    case 'blocked':
      return explainBlocked(deps, task);
    case 'scheduled': {
      const seconds = Math.max(
        0,
        Math.ceil((task.request.beginAtMs! - deps.clock.wallMs()) / 1000),
      );
      const remaining =
        seconds < 120
          ? `${seconds} s`
          : seconds < 7200
            ? `${Math.round(seconds / 60)} minutes`
            : `${Math.round(seconds / 3600)} hours`;
      return {
        summary: `it is scheduled to begin in ${remaining}`,
        waitingFor: 'begin',
        expectedStartMs: task.request.beginAtMs,
      };
    }
    case 'requeueing':
      return {
        summary: `${where} is being killed, and the task will be requeued`,
        waitingFor: 'end',
      };
    case 'held':
      return { summary: describeHold(task), waitingFor: 'release' };
    case 'queued':
      return { summary: 'it waits for its turn', waitingFor: 'queue' };
    case 'retrying': {
      const seconds = Math.max(0, Math.ceil(((task.retryAtMs ?? 0) - deps.clock.wallMs()) / 1000));
      if (findRequeue(task) !== undefined)
        return { summary: `the next attempt is due in ${seconds} s`, waitingFor: 'retry' };
      const summary = `attempt ${task.attempts} of ${task.request.retry.attempts} did not finish; the next is due in ${seconds} s`;
      return { summary: summary + describeBackoff(task), waitingFor: 'retry' };
    }
    case 'staging':
      return {
        summary: `${where} was launched; the agent has not reported its start yet`,
        waitingFor: 'agent',
      };
    case 'starting':
      return {
        summary: `${where} is starting; ${(task.request.source && task.message) ?? 'the artifacts of its dependencies are fetched first'}`,
        waitingFor: 'agent',
      };
    case 'running':
      return {
        summary: `${where} is ${attempt?.suspendedAtMs === undefined ? 'running' : 'suspended'}${mayControl ? formatChecks(task) : ''}`,
        waitingFor: 'end',
      };
    case 'killing':
      return { summary: `${where} is being killed`, waitingFor: 'end' };
    case 'unreachable':
      return {
        summary: `agent ${attempt?.agentId} is unreachable; the attempt is lost unless the agent reconnects`,
        waitingFor: 'agent',
      };
    default: {
      const reason = (mayControl ? task.message : undefined) ?? task.reason;
      const isPermanent =
        task.chart.value === 'failed' && isNonRetryable(task.request, task.exitCode);
      const note = isPermanent ? `; exit code ${task.exitCode} is not retried` : '';
      return { summary: `it has ended${reason === undefined ? '' : `: ${reason}`}${note}` };
    }
  }
}

function describeBackoff({ request }: Task): string {
  const { backoffFactor = 1, maxDelaySeconds } = request.retry;
  if (backoffFactor === 1) return '';
  const limit = maxDelaySeconds === undefined ? '' : `, up to ${maxDelaySeconds} s`;
  return ` (the delay grows by a factor of ${backoffFactor}${limit})`;
}

export function describeHold(task: Task): string {
  const { heldBy, holdCause } = task;
  const limit = describeRequeueLimit(task);
  const number = formatTaskNumber({ taskId: task.id, number: task.order });
  if (holdCause !== undefined)
    return `it is held, because it ${holdCauseTexts[holdCause]}; "mesozoo release ${number}" lets it run`;
  if (limit !== undefined && heldBy === undefined)
    return `it is held, because ${limit}; "mesozoo release ${number}" tries it again`;
  return heldBy === undefined
    ? 'it is held until it is released'
    : `it is held by ${heldBy} until an operator or a manager of its role releases it`;
}

function explainBlocked({ taskStore }: ExplainDeps, { request }: Task): Explanation {
  const { summary, dependencies } = summarizeDependencies(taskStore, request);
  return { summary, waitingFor: 'dependencies', dependencies };
}
