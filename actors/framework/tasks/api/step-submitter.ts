/** Creates the task of a run's step from the request that its machine has written. */

import { MesozooError } from '#protocol/core/errors.ts';
import { parseSubmission } from '#protocol/tasks/parse-submission.ts';
import { getFunctionKey, type RunTask } from '../model/calls.ts';
import type { RunStep } from '../model/run.ts';
import { buildStepKey } from '../model/run-keys.ts';
import type { Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { sealPayload } from '../submit/payload.ts';
import { quotePlaceholders } from '../submit/placeholders.ts';
import { resolveSourceOf } from '../submit/sources.ts';
import { getStepOwner } from '../workflows/transitions.ts';
import type { TaskComponents } from './components.ts';
import { resolveTaskNumbers } from './task-numbers.ts';

/** These need a client, or an answer from elsewhere before the task exists. */
const UNSUPPORTED_FIELDS = ['idempotencyKey', 'secrets', 'cwdMarker', 'lease', 'stdin', 'terminal'];

export function createStepSubmitter(
  components: TaskComponents,
  submit: (submission: Submission) => Task,
): (task: RunTask, step: RunStep) => Task {
  const { deps, taskStore } = components;
  return (task, step) => {
    const written = step.request as Record<string, unknown>;
    const unsupported = UNSUPPORTED_FIELDS.find((field) => written[field] !== undefined);
    if (unsupported !== undefined)
      throw new MesozooError('BAD_REQUEST', `${unsupported}: a step cannot have it: omit it`);
    const common = { owner: getStepOwner(task), trace: task.trace };
    const idempotencyKey = buildStepKey(task, step.serial);
    const parse = (more: object) =>
      resolveTaskNumbers(taskStore, parseSubmission({ ...more, ...written, idempotencyKey }));
    if (written.function !== undefined) return submit({ ...common, request: parse({}) });
    const hasOwnPlace = (written.source ?? written.sourceOf ?? written.cwd) !== undefined;
    const sourceOf = hasOwnPlace ? undefined : findSourceOf(components, task);
    const parsed = quotePlaceholders(parse({ name: task.request.name, sourceOf }));
    const request = resolveSourceOf({ ...common, request: parsed }, components.lookUpSource);
    return submit({ ...common, ...sealPayload(request, deps.seal, deps.ports.random) });
  };
}

/** Names the worker whose code has described the command, if that came from a source. */
function findSourceOf({ calls, functions, lookUpSource }: TaskComponents, task: RunTask) {
  const key = getFunctionKey(task);
  const worker = calls.registry.listServing(key).values().next().value?.task;
  const sourceOf = worker
    ? { task: worker.id }
    : { service: functions.all.get(key)?.service ?? '' };
  return lookUpSource(sourceOf).request.source === undefined ? undefined : sourceOf;
}
