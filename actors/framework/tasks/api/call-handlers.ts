/** The handlers of the endpoints that only calls and functions have. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import type { EndpointHandlers } from '#actors/shared/scheduler/handlers.ts';
import { qualifyName } from '#protocol/auth/owned-names.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FunctionView } from '#protocol/tasks/calls/call-api.ts';
import { parseSubmission } from '#protocol/tasks/parse-submission.ts';
import type { PlanReply } from '#protocol/tasks/task-views.ts';
import { buildCallId, getFunctionKey } from '../model/calls.ts';
import { deriveTaskId, hashRequest } from '../model/identity.ts';
import type { Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { mayCall } from '../store/function-store.ts';
import { findTask } from '../store/task-store.ts';
import { type CallEntry, deriveSuffix, encodeInputs } from '../submit/calls.ts';
import { completePlan } from '../submit/plan.ts';
import { validateRepeat } from '../submit/submit.ts';
import type { TaskComponents } from './components.ts';
import { resolveTaskNumbers } from './task-numbers.ts';

type Submitted = { taskId: string; number: number };

export function createCallHandlers(
  components: TaskComponents,
): EndpointHandlers<'task.submitCalls' | 'task.functions'> {
  const { taskStore, lifecycle } = components;
  return {
    'task.submitCalls': {
      handle: ({ call, calls, idempotencyKey }, { caller, trace, respond, refuse }) => {
        const misplaced = ['input', 'idempotencyKey'].find((field) => field in call);
        if (misplaced !== undefined)
          throw new MesozooError('BAD_REQUEST', `call.${misplaced}: give it in "calls" instead`);
        const request = resolveTaskNumbers(taskStore, parseSubmission(call));
        components.rejectIfOverloaded(calls.length);
        const submission = { request, owner: caller.name, trace };
        const submit = () =>
          respond({
            calls:
              idempotencyKey === undefined
                ? submitWithOwnKeys(components, submission, calls, caller)
                : submitWithOneKey(components, submission, calls, caller, idempotencyKey),
          });
        lifecycle.leases.refresh([submission], submit, refuse);
      },
    },
    'task.functions': ({ after = '' }, caller) => listFunctions(components, caller, after),
  };
}

export function submitWithOwnKeys(
  components: TaskComponents,
  submission: Submission,
  entries: readonly CallEntry[],
  caller: Caller,
): Submitted[] {
  const tasks = new Map<string, Task>();
  const added = new Map<string, CallEntry>();
  for (const entry of entries) {
    const key = entry.idempotencyKey!;
    const earlier = added.get(key);
    if (earlier !== undefined) {
      const digest = hashRequest({ request: { ...submission.request, ...earlier } });
      const repeat = { request: { ...submission.request, ...entry } };
      validateRepeat({ id: deriveTaskId(key, submission.owner), digest }, repeat);
      continue;
    }
    const found = findRepeated(components, submission, entry);
    if (found === undefined) added.set(key, entry);
    else tasks.set(key, found);
  }
  if (added.size > 0)
    for (const task of components.callSubmitter.submit(
      'submit',
      submission,
      [...added.values()],
      caller,
    ))
      tasks.set(task.request.idempotencyKey!, task);
  return entries.map(({ idempotencyKey }) => toSubmitted(tasks.get(idempotencyKey!)!));
}

/** Only the first call has the key. The ids of the others follow from its number. */
function submitWithOneKey(
  components: TaskComponents,
  submission: Submission,
  entries: readonly CallEntry[],
  caller: Caller,
  idempotencyKey: string,
): Submitted[] {
  const keyed = entries.with(0, { ...entries[0], idempotencyKey });
  const getSuffix = (inputs: readonly (string | undefined)[]) =>
    deriveSuffix(submission.owner, idempotencyKey, inputs);
  const first = findRepeated(components, submission, keyed[0]!);
  if (first === undefined)
    return components.callSubmitter
      .submit('submit', submission, keyed, caller, getSuffix)
      .map(toSubmitted);
  const suffix = getSuffix(encodeInputs(entries));
  const all = entries.map((_, index) => {
    const number = first.order + index;
    return { taskId: index === 0 ? first.id : buildCallId(number, suffix), number };
  });
  if (components.taskStore.findStrictly(all.at(-1)!.taskId) !== undefined) return all;
  throw new MesozooError(
    'IDEMPOTENCY_CONFLICT',
    `the idempotency key ${JSON.stringify(idempotencyKey)} was used for other calls, from task ${first.order} on`,
  );
}

/** Returns the call that has the entry's key. Throws IDEMPOTENCY_CONFLICT, or as `findKeyRecord`. */
function findRepeated(
  { taskStore, health, uses, deps }: TaskComponents,
  { request, owner }: Submission,
  entry: CallEntry,
): Task | undefined {
  const id = deriveTaskId(entry.idempotencyKey!, owner);
  const live = taskStore.get(id);
  const before = live
    ? { id, digest: hashRequest(live) }
    : health.findKeyRecord(entry.idempotencyKey, owner);
  if (before === undefined) {
    uses.requireUnusedKey(entry.idempotencyKey, owner);
    return undefined;
  }
  validateRepeat(before, { request: { ...request, ...entry } }, deps.cipher);
  return live ?? findTask(taskStore, id);
}

function toSubmitted({ id, order }: Task): Submitted {
  return { taskId: id, number: order };
}

function listFunctions({ functions, calls }: TaskComponents, caller: Caller, after: string) {
  const found = [...functions.all]
    .map(([key, one]) => ({ key, one, position: qualifyName(one.declaration.name, one.owner, '') }))
    .filter(({ one, position }) => position > after && mayCall(caller, one))
    .sort((a, b) => (a.position < b.position ? -1 : 1));
  const views: FunctionView[] = [];
  let bytes = 0;
  for (const { key, one } of found) {
    const { owner, service } = one;
    const { workflow, ...declaration } = one.declaration;
    const view = {
      ...declaration,
      isWorkflow: workflow && (true as const),
      // Who else may call a function is its owner's business.
      callers: owner === caller.name || caller.may('operate') ? declaration.callers : undefined,
      owner,
      service,
      workers: [...calls.registry.listServing(key)].filter(({ isOpen }) => isOpen).length,
      queued: calls.slots.countQueued(key),
    };
    bytes += Buffer.byteLength(JSON.stringify(view));
    if (bytes > limits.pageBytes) break;
    views.push(view);
  }
  return { functions: views, more: views.length < found.length };
}

/** The dry run of a call. Throws as its submission would, unless a limit is reached. */
export function planCall(
  { callSubmitter, calls, taskStore, deps }: TaskComponents,
  submission: Submission,
  caller: Caller,
): PlanReply {
  const { template } = callSubmitter.check('plan', submission, [submission.request], caller);
  const key = getFunctionKey(submission);
  const worker = calls.registry
    .listServing(key)
    .values()
    .find(({ freeSlots }) => freeSlots > 0);
  const found =
    worker === undefined || calls.slots.countQueued(key) > 0
      ? ({ summary: 'it would wait for a worker', waitingFor: 'worker' } as const)
      : {
          summary: `it would run in a worker on ${worker.hostname}`,
          would_run_on: { agentId: worker.agentId, hostname: worker.hostname },
        };
  return completePlan({ taskStore, clock: deps.ports.clock }, template, found);
}
