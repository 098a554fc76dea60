/**
 * Chooses the processes that get a warning or a user's signal (docs/design/tasks.md#time-to-save).
 */
import type { Recipients } from '#actors/ports/processes.ts';
import { isInStep, type TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { isApptainer } from './apptainer.ts';
import { type ProcessStat, readEnvironment } from './proc.ts';
import { findHandlers, findTopmost } from './signal-targets.ts';
import {
  excludeStepTasks,
  findStepTasks,
  isSrun,
  listDescendants,
  type StepProcesses,
} from './step-processes.ts';

/** No process can pass SIGKILL or SIGSTOP on, and SIGCONT must undo the latter. */
const SIGNALS_FOR_ALL: readonly TaskSignal[] = ['SIGKILL', 'SIGSTOP', 'SIGCONT'];

/** `all` are the task's processes, the main one first. */
export function selectRecipients(
  all: readonly ProcessStat[],
  signal: TaskSignal,
  to: Recipients,
): readonly ProcessStat[] {
  if (to === 'command') return all.slice(0, 1);
  const isForAll = SIGNALS_FOR_ALL.includes(signal);
  if (to === 'steps' || typeof to === 'number') {
    const tasks = selectStepTasks(all, to);
    return [...new Set(tasks.flatMap((members) => (isForAll ? members : members.slice(0, 1))))];
  }
  if (isForAll) return all;
  const tasks = findStepTasks(all);
  const others = excludeStepTasks(all, tasks);
  if (to === 'console') return excludeApptainer(others);
  const select = (members: readonly ProcessStat[]) => {
    if (to === 'all') return excludeApptainer(members);
    const handlers = findHandlers(members, signal);
    return handlers.length > 0 || to === 'handlers' ? handlers : excludeApptainer(members);
  };
  const selected = new Set([
    ...(isSingleStep(all) ? all.slice(0, 1) : select(others)),
    ...tasks.flatMap(({ members, isRank }) => (isRank ? select(members) : members.slice(0, 1))),
  ]);
  return [...selected].filter((member) => !isSrun(member));
}

/** Whether the main process is itself a step's task, as in the job of a plain `srun PROGRAM`. */
export function isSingleStep([main]: readonly { pid: number }[]): boolean {
  return main !== undefined && isInStep(readEnvironment(main.pid), 'steps');
}

function excludeApptainer(members: readonly ProcessStat[]): ProcessStat[] {
  return members.filter((member) => !isApptainer(member));
}

/** Returns the processes of each task of the step, the task itself first. */
function selectStepTasks(all: readonly ProcessStat[], to: 'steps' | number) {
  const hasVariable = ({ pid }: ProcessStat) => isInStep(readEnvironment(pid), to);
  const matches = ({ step, members }: StepProcesses) =>
    step === undefined ? hasVariable(members[0]!) : to === 'steps' || to === step;
  const tasks = findStepTasks(all);
  const isTop = (member: ProcessStat) => isSrun(member) || hasVariable(member);
  const withoutLauncher = findTopmost(excludeStepTasks(all, tasks), all.slice(0, 1), isTop);
  return [
    ...tasks.filter(matches).map(({ members }) => members),
    ...withoutLauncher.filter(hasVariable).map((task) => [task, ...listDescendants(all, task)]),
  ];
}
