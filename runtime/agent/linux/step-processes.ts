/**
 * Finds the steps of a Slurm job among its processes (docs/design/tasks.md#time-to-save). The agent
 * of each node signals their tasks itself, and leaves out srun, which would pass the signal on a
 * second time.
 */
import { SRUN_VARIABLE } from '#protocol/tasks/spec/mpi.ts';
import { compareByAge, type ProcessStat, readEnvironment, readProc } from './proc.ts';

/** Begins the process title of an srun while it passes signals on. */
export const SRUN_TITLE = 'srun: ';
/** The title of cli/slurm/steps/launch-task.pl. */
const LAUNCHER_TITLE = /^mesozoo-step (\d+)/;

/** One task of a step. */
export interface StepProcesses {
  readonly launcher: ProcessStat;
  readonly step: number;
  /** The task, and then all that it has started. Never empty. */
  readonly members: readonly ProcessStat[];
  /** The task is a rank of `submit --mpi`, to which Slurm's rules do not apply. */
  readonly isRank: boolean;
}

export function findStepTasks(all: readonly ProcessStat[]): StepProcesses[] {
  return all.flatMap((launcher) => {
    const title = LAUNCHER_TITLE.exec(readTitle(launcher));
    const members = title === null ? [] : listDescendants(all, launcher);
    if (members.length === 0) return [];
    const step = Number(title![1]);
    const isRank = `\0${readEnvironment(members[0]!.pid)}`.includes(`\0${SRUN_VARIABLE}=`);
    return [{ launcher, step, members, isRank }];
  });
}

export function excludeStepTasks(
  all: readonly ProcessStat[],
  tasks: readonly StepProcesses[],
): ProcessStat[] {
  const excluded = new Set(tasks.flatMap(({ launcher, members }) => [launcher, ...members]));
  return all.filter((member) => !excluded.has(member));
}

export function isSrun(member: ProcessStat): boolean {
  return readTitle(member).startsWith(SRUN_TITLE);
}

/** The oldest child comes first. A launcher's other children are orphans that it has adopted. */
export function listDescendants(all: readonly ProcessStat[], { pid }: ProcessStat): ProcessStat[] {
  const children = Map.groupBy(all, ({ parent }) => parent);
  const found = new Set(children.get(pid)?.sort(compareByAge));
  for (const member of found) for (const child of children.get(member.pid) ?? []) found.add(child);
  return [...found];
}

export function readTitle({ pid }: { pid: number }): string {
  return readProc(`/proc/${pid}/cmdline`) ?? '';
}
