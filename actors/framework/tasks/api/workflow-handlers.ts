/** The handlers of the endpoints `mz.workflow.*`. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import type { EndpointHandlers, EndpointsIn } from '#actors/shared/scheduler/handlers.ts';
import { parseQualifiedName, toStoredName } from '#protocol/auth/owned-names.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { MasterRequest } from '#protocol/nats/endpoints.ts';
import { parseSubmission } from '#protocol/tasks/parse-submission.ts';
import { migratePoint } from '#protocol/workflows/migration.ts';
import type { RunReference, RunStatus, RunSummary } from '#protocol/workflows/run-views.ts';
import type { EventOutcome } from '#protocol/workflows/workflow-api.ts';
import { getFunctionKey, isRun, type RunTask } from '../model/calls.ts';
import { deriveTaskId } from '../model/identity.ts';
import { buildRunKey } from '../model/run-keys.ts';
import type { Task } from '../model/task.ts';
import { requireControl } from '../queries/authorization.ts';
import { selectPage } from '../queries/list.ts';
import type { DeclaredFunction } from '../store/function-store.ts';
import { findTask } from '../store/task-store.ts';
import { getRunStatus, toRunSummary, toRunView } from '../workflows/views.ts';
import { submitWithOwnKeys } from './call-handlers.ts';
import type { TaskComponents } from './components.ts';
import { resolveTaskId, resolveTaskNumbers } from './task-numbers.ts';

export function createWorkflowHandlers(
  components: TaskComponents,
): EndpointHandlers<EndpointsIn<'workflow'>> {
  const { taskStore, lifecycle, runs, deps } = components;
  const findOwn = (reference: RunReference, caller: Caller) =>
    requireRun(requireControl(caller, findNamed(components, reference, caller)));
  /** For a request that changes a run which has not ended. */
  const change =
    <Request extends RunReference>(act: (task: RunTask, request: Request) => void) =>
    (request: Request, caller: Caller) => {
      const task = findOwn(request, caller);
      if (task.chart.isFinal)
        throw new MesozooError(
          'TASK_ENDED',
          `the run (task ${task.order}) is ${getRunStatus(task)}`,
        );
      act(task, request);
      return toRunSummary(task, caller);
    };
  return {
    'workflow.start': {
      handle: ({ workflow, id, input, ...settings }, { caller, trace, respond }) => {
        const idempotencyKey = buildRunKey(toStoredName(workflow, caller.name), id);
        const owner = caller.name;
        // A function that is not declared yet is refused by the submission, which knows why.
        if (components.functions.all.has(toStoredName(workflow, owner)))
          requireWorkflow(components, workflow, caller);
        components.rejectIfOverloaded();
        const request = resolveTaskNumbers(
          taskStore,
          parseSubmission({ ...settings, function: workflow }),
        );
        const entries = [{ input, idempotencyKey }];
        respond(submitWithOwnKeys(components, { request, owner, trace }, entries, caller)[0]!);
      },
    },
    'workflow.send': {
      handle: ({ event, idempotencyKey, timeoutSeconds, ...reference }, { caller, respond }) => {
        const task = findOwn(reference, caller);
        const answer = (outcome: EventOutcome) =>
          respond({ outcome, run: toRunSummary(task, caller) });
        let { serial, isTaken } = runs.inbox.find(task, idempotencyKey) ?? {};
        if (isTaken !== undefined) return answer(isTaken ? 'taken' : 'ignored');
        if (task.chart.isFinal || task.run.ending !== undefined) return answer('ignored');
        if (serial === undefined)
          runs.send(task, () => {
            serial = runs.inbox.add(task, event, idempotencyKey);
          });
        runs.inbox.wait(task, serial!, timeoutSeconds * 1000, answer);
      },
      onDrained: () => runs.inbox.answerEverybody(),
    },
    'workflow.get': (reference, caller) =>
      toRunView(
        requireRun(findNamed(components, reference, caller)),
        caller,
        taskStore,
        deps.ports.clock.wallMs(),
      ),
    'workflow.list': {
      handle: (request, { caller, respond, refuse }) =>
        components.scans.answer(listRuns(components, request, caller), respond, refuse),
    },
    'workflow.describe': ({ workflow }, caller) => {
      const declared = requireWorkflow(components, workflow, caller);
      const listStates = createStateLister(declared);
      const states = new Map<string, number>();
      const byStatus: Partial<Record<RunStatus, number>> = {};
      for (const task of runs.index.list(toStoredName(workflow, caller.name))) {
        const status = getRunStatus(task);
        byStatus[status] = (byStatus[status] ?? 0) + 1;
        for (const state of listStates(task)) states.set(state, (states.get(state) ?? 0) + 1);
      }
      const { owner, service, declaration } = declared;
      const { definition } = declaration.workflow!;
      return {
        workflow,
        owner,
        service,
        definition,
        runs: byStatus,
        states: Object.fromEntries(states),
      };
    },
    'workflow.cancel': change((task) => lifecycle.kill(task, undefined)),
    'workflow.retry': change((task) => runs.retry(task)),
    'workflow.advance': change((task, { seconds }) => runs.advance(task, seconds * 1000)),
  };
}

/** Throws NO_FUNCTION or BAD_REQUEST. */
function requireWorkflow(
  { functions }: TaskComponents,
  name: string,
  caller: Caller,
): DeclaredFunction {
  const declared = functions.require(name, caller);
  if (declared.declaration.workflow !== undefined) return declared;
  throw new MesozooError('BAD_REQUEST', `workflow: "${name}" is a function: call it as a task`);
}

/** Throws NO_TASK, UNAVAILABLE or NO_HISTORY. */
function findNamed({ taskStore }: TaskComponents, reference: RunReference, caller: Caller): Task {
  const { workflow, id, taskId, owner = caller.name } = reference;
  if (taskId !== undefined) return findTask(taskStore, resolveTaskId(taskStore, taskId));
  const key = buildRunKey(toStoredName(workflow!, caller.name), id!);
  const task = taskStore.findStrictly(deriveTaskId(key, owner));
  if (task !== undefined) return task;
  throw new MesozooError(
    'NO_TASK',
    `${owner} has no run ${JSON.stringify(id)} of the workflow "${workflow}": start it; an ended run expires as a call does`,
  );
}

function requireRun(task: Task): RunTask {
  if (isRun(task)) return task;
  throw new MesozooError('BAD_REQUEST', `task ${task.order} is no run of a workflow`);
}

/** Returns a function that lists a run's active states under today's names, the outer ones too. */
function createStateLister({
  declaration,
}: DeclaredFunction): (task: RunTask) => readonly string[] {
  const { points, migrate = {} } = declaration.workflow!;
  const known = new Set(points);
  const expand = (state: string) =>
    migratePoint(state, migrate, (point) => known.has(point))
      .split('.')
      .map((_, depth, keys) => keys.slice(0, depth + 1).join('.'));
  const lists = new Map<string, readonly string[]>();
  return ({ run: { snapshot: { states = [] } = {} } }) =>
    lists.getOrInsertComputed(states.join('\n'), () => [...new Set(states.flatMap(expand))]);
}

function* listRuns(
  components: TaskComponents,
  {
    workflow,
    status,
    state,
    before = Number.MAX_SAFE_INTEGER,
    limit,
  }: MasterRequest<'workflow.list'>,
  caller: Caller,
): Steps<{ runs: RunSummary[]; more: boolean }> {
  const key = toStoredName(workflow, caller.name);
  const listStates = createStateLister(requireWorkflow(components, workflow, caller));
  const hasEnded = status === 'done' || status === 'cancelled';
  const candidates = hasEnded
    ? listEnded(components, key, status, before)
    : components.runs.index.list(key).reverse();
  const runs: RunSummary[] = [];
  let bytes = 0;
  for (const task of candidates) {
    if (task === undefined) yield;
    if (task === undefined || task.order >= before) continue;
    if (getRunStatus(task) !== (status ?? getRunStatus(task))) continue;
    if (state !== undefined && !listStates(task).includes(state)) continue;
    const summary = toRunSummary(task, caller);
    bytes += Buffer.byteLength(JSON.stringify(summary));
    if (runs.length === limit || bytes > limits.pageBytes) return { runs, more: true };
    runs.push(summary);
  }
  return { runs, more: false };
}

const ENDED_PER_STEP = 100;

/** Yields the ended runs, the newest first, and undefined where the caller should pause. */
function* listEnded(
  { taskStore }: TaskComponents,
  key: string,
  status: 'done' | 'cancelled',
  before: number,
): Generator<RunTask | undefined> {
  const states =
    status === 'done' ? (['TASK_FINISHED'] as const) : (['TASK_KILLED', 'TASK_ERROR'] as const);
  const query = {
    function: parseQualifiedName(key).name,
    states,
    order: 'newest',
    limit: ENDED_PER_STEP,
  } as const;
  for (let after = { id: '', number: before, position: 0 }; ; yield) {
    const page = yield* selectPage(taskStore, { ...query, after });
    for (const match of page) {
      const task = taskStore.findListed(match);
      if (task !== undefined && isRun(task) && getFunctionKey(task) === key) yield task;
    }
    if (page.length <= ENDED_PER_STEP) return;
    after = page.at(-1)!;
  }
}
