/** Builds the request for a run's next transition, and applies the result to its record. */

import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TransitionView } from '#protocol/workflows/run-views.ts';
import type {
  TransitionRequest,
  TransitionResult,
  Trigger,
} from '#protocol/workflows/transitions.ts';
import { getFunctionKey, type RunTask, withInput } from '../model/calls.ts';
import { deriveTaskId } from '../model/identity.ts';
import type { PendingTrigger, Run, RunStep, RunTimer } from '../model/run.ts';
import { buildStepKey } from '../model/run-keys.ts';
import type { Task } from '../model/task.ts';

type FindTask = (step: RunStep) => Task | undefined;

const NAME_CHARACTERS_MAX = 128;
/** Every change of a run stores its transitions again. */
const TRANSITION_CHARACTERS_MAX = 16 * 1024;

/** The workflow's code chooses the steps, so they belong to its owner, whoever has started the run. */
export function getStepOwner(task: RunTask): string {
  return parseQualifiedName(getFunctionKey(task)).owner;
}

export function createStep(task: RunTask, name: string, request: object): RunStep {
  const serial = ++task.run.serial;
  const taskId = deriveTaskId(buildStepKey(task, serial), getStepOwner(task));
  return { serial, name, taskId, request };
}

/** The run must have a pending trigger. */
export function buildTransitionRequest(task: RunTask, findTask: FindTask): TransitionRequest {
  const { run } = task;
  // A run that is cancelled may have dropped the step of its trigger, and ignores the result.
  const next = run.ending === undefined ? run.pending[0] : ({ kind: 'none' } as const);
  const isOther = ({ serial }: RunStep | RunTimer) => !isTriggerOf(next!, serial);
  const steps = run.steps.filter((step) => !step.isAbandoned && isOther(step));
  return {
    trigger: toTrigger(task, next!, findTask),
    snapshot: run.snapshot,
    steps: steps.map(({ name }) => name),
    timers: run.timers.filter(isOther).map(({ name }) => name),
    serial: (run.transitionsDropped ?? 0) + run.transitions.length,
  };
}

function isTriggerOf(pending: PendingTrigger, serial: number): boolean {
  return 'serial' in pending && pending.serial === serial;
}

function toTrigger(task: RunTask, pending: PendingTrigger, findTask: FindTask): Trigger {
  if (pending.kind === 'none') return pending;
  if (pending.kind === 'start') return { kind: 'start', input: withInput(task).input };
  if (pending.kind === 'event') return { kind: 'event', event: pending.event };
  if (pending.kind === 'timer') {
    const { name, event } = task.run.timers.find(({ serial }) => serial === pending.serial)!;
    return { kind: 'timer', name, event };
  }
  const step = task.run.steps.find(({ serial }) => serial === pending.serial)!;
  return describeEnd(step, findTask(step)!);
}

function describeEnd({ name, taskId }: RunStep, ended: Task): Trigger {
  const { chart, attempt, call, message, reason } = ended;
  const isCut = call === undefined && attempt?.reportTruncated === true;
  if (chart.state === 'TASK_FINISHED' && !isCut)
    return {
      kind: 'done',
      name,
      output: call ? attempt!.result : { taskId, report: attempt?.report },
    };
  if (chart.state === 'TASK_FAILED' && attempt?.error !== undefined)
    return { kind: 'error', name, error: attempt.error };
  const error =
    chart.state === 'TASK_FINISHED'
      ? { name: 'RangeError', message: `its report has more than ${limits.reportBytes} bytes` }
      : { name: chart.state, message: message ?? reason ?? '' };
  return { kind: 'error', name, error };
}

/** Returns the trigger that the transition has consumed. */
export function applyTransition(
  task: RunTask,
  result: TransitionResult,
  findTask: FindTask,
  atMs: number,
): PendingTrigger {
  const { run } = task;
  const [consumed] = run.pending;
  const entry = describeTrigger(run, consumed!, findTask);
  const isOther = ({ serial }: RunStep | RunTimer) => !isTriggerOf(consumed!, serial);
  const begun = replaceSteps(task, result.steps, isOther);
  run.timers = replaceTimers(run, result.timers, isOther, atMs);
  // What was awaited in a state that has now been left must not reach the machine.
  const awaited = [...run.timers, ...run.steps.filter(({ isAbandoned }) => !isAbandoned)];
  run.pending = run.pending
    .slice(1)
    .filter(
      (one) => one.kind === 'event' || awaited.some(({ serial }) => isTriggerOf(one, serial)),
    );
  const { states, context, history } = result.snapshot;
  run.snapshot = { states, context, history };
  run.points = result.points;
  run.crashes = undefined;
  if (result.isDone) run.ending = 'done';
  if (entry.kind === 'none') return consumed!;
  const steps = begun.map(({ name, taskId }) => ({ name, taskId }));
  recordTransition(run, {
    atMs,
    ...entry,
    ...(!result.isTaken && { isIgnored: true }),
    states,
    ...(steps.length > 0 && { steps }),
  });
  return consumed!;
}

/** Returns the new steps. The consumed one counts as abandoned: it has ended, so it is soon dropped. */
function replaceSteps(
  task: RunTask,
  listed: TransitionResult['steps'],
  isOther: (step: RunStep) => boolean,
): RunStep[] {
  const { run } = task;
  const newNames = new Map(listed.map(({ continues, name }) => [continues, name]));
  for (const step of run.steps) {
    const name = step.isAbandoned || !isOther(step) ? undefined : newNames.get(step.name);
    if (name === undefined) step.isAbandoned = true;
    else step.name = name;
  }
  const begun = listed.flatMap(({ name, request }) =>
    request ? createStep(task, name, request) : [],
  );
  run.steps.push(...begun);
  return begun;
}

function replaceTimers(
  run: Run,
  listed: TransitionResult['timers'],
  isOther: (timer: RunTimer) => boolean,
  atMs: number,
): RunTimer[] {
  const earlier = new Map(run.timers.filter(isOther).map((timer) => [timer.name, timer]));
  return listed.flatMap(({ name, continues, delayMs = 0, event }) => {
    if (continues === undefined)
      return { serial: ++run.serial, name, dueAtMs: atMs + delayMs, event };
    const timer = earlier.get(continues);
    return timer === undefined ? [] : { ...timer, name };
  });
}

function describeTrigger(
  run: Run,
  pending: PendingTrigger,
  findTask: FindTask,
): Pick<TransitionView, 'kind' | 'name'> {
  if (pending.kind === 'start' || pending.kind === 'none') return pending;
  if (pending.kind === 'event')
    return { kind: 'event', name: pending.event.type.slice(0, NAME_CHARACTERS_MAX).toWellFormed() };
  const isPending = ({ serial }: RunStep | RunTimer) => serial === pending.serial;
  if (pending.kind === 'timer') {
    const { name, event } = run.timers.find(isPending)!;
    return { kind: 'timer', name: event?.type ?? name };
  }
  const step = run.steps.find(isPending)!;
  return { kind: describeEnd(step, findTask(step)!).kind, name: step.name };
}

function recordTransition(run: Run, entry: TransitionView): void {
  const { transitions } = run;
  transitions.push(entry);
  let characters = 0;
  const lastDropped = transitions.findLastIndex((one, at) => {
    characters += measure(one);
    const count = transitions.length - at;
    return (
      count > limits.transitionsPerRun || (count > 1 && characters > TRANSITION_CHARACTERS_MAX)
    );
  });
  if (lastDropped < 0) return;
  run.transitionsDropped =
    (run.transitionsDropped ?? 0) + transitions.splice(0, lastDropped + 1).length;
}

function measure({ name = '', states, steps = [] }: TransitionView): number {
  const names = [name, ...states, ...steps.map((step) => step.name + step.taskId)];
  return names.reduce((sum, { length }) => sum + length, 0);
}
