/**
 * Delivers a stop signal from the top down (docs/design/services.md#the-stop-signal). The topmost
 * processes that handle it get it once, and stop their workers themselves. When they have exited,
 * the same rule applies to whatever is left, such as a `tee` or a background `sleep`. The tasks of
 * Slurm's steps get it at once, and their children never (docs/design/tasks.md#time-to-save).
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { findBelowApptainer } from './apptainer.ts';
import { isGone, type ProcessStat, readStat } from './proc.ts';
import { type Disposition, findAncestors, findTopmost, readDisposition } from './signal-targets.ts';
import { sendSignal } from './signals.ts';
import {
  excludeStepTasks,
  findStepTasks,
  isSrun,
  listDescendants,
  type StepProcesses,
} from './step-processes.ts';
import type { StopRecord } from './stop-record.ts';

const POLL_MS = 50;
/** How often to look for tasks that an srun was still starting. */
const STEP_POLL_MS = 500;

export interface TerminationDeps {
  /** Returns the task's live processes, the main one first. */
  listMembers(): readonly ProcessStat[];
  readonly record: StopRecord;
  /** Called before a process of the task gets the signal. */
  onSignal(recipient: ProcessStat): void;
  /** Aborted when the agent stops. The next agent process continues from `record`. */
  readonly closed: AbortSignal;
}

export class Termination {
  private readonly deps: TerminationDeps;
  private readonly signal: TaskSignal;
  /** The pids of the launchers whose tasks are being stopped. */
  private readonly launchers = new Set<number>();

  constructor(deps: TerminationDeps, signal: TaskSignal) {
    this.deps = deps;
    this.signal = signal;
  }

  /**
   * Sends the first signals synchronously. Resolves when no process is left. `isNew` is false if an
   * earlier agent process has begun the stop, and `record` has those that it has signalled.
   */
  async run(isNew = this.deps.record.isEmpty): Promise<void> {
    const { record, closed } = this.deps;
    for (let isFirst = isNew; !closed.aborted; isFirst = false) {
      const all = this.deps.listMembers();
      if (all.length === 0) return;
      const tasks = findStepTasks(all);
      for (const task of tasks) this.stopStepTask(task);
      const members = excludeStepTasks(all, tasks);
      const signalled = members.filter((member) => record.has(member));
      const targets = signalled.length > 0 ? signalled : this.signalTopmost(members, isFirst);
      // An srun that is still running may start more tasks, which need the signal too. So we do not
      // wait for its exit, and look again soon.
      if (targets.length === 0 || targets.some(isSrun)) await this.wait(STEP_POLL_MS);
      else
        for (const target of targets) while (isAlive(target) && !closed.aborted) await this.wait();
      // A reader of the targets' output gets time to see its end.
      await this.wait();
    }
  }

  private stopStepTask({ launcher, members, isRank }: StepProcesses): void {
    if (this.launchers.has(launcher.pid)) return;
    this.launchers.add(launcher.pid);
    const isNew = !this.deps.record.has(launcher);
    this.deps.record.add([launcher]);
    // This tells the launcher that the grace period has begun, in which its task outlives srun.
    sendSignal(launcher.pid, 'SIGTERM');
    // A rank of `submit --mpi` runs under srun too, but Slurm's rules do not apply to it. We stop
    // it from the top down, like any other task.
    if (isRank) {
      const listMembers = () => listDescendants(this.deps.listMembers(), launcher);
      void new Termination({ ...this.deps, listMembers }, this.signal).run(isNew);
    } else if (isNew) this.send(members[0]!);
  }

  /** Returns the processes whose exit ends this round. */
  private signalTopmost(members: readonly ProcessStat[], isFirst: boolean): ProcessStat[] {
    const pids = new Set(members.map(({ pid }) => pid));
    // A daemon that has left its parent may be stopped by a trap of the main process.
    const roots = isFirst ? members.slice(0, 1) : members.filter(({ parent }) => !pids.has(parent));
    const others = new Map<ProcessStat, Disposition['kind']>();
    const handlers = findTopmost(members, roots, (member) => {
      const { kind, handles } = readDisposition(member, this.signal);
      if (kind === 'launcher') return false;
      if (!handles) others.set(member, kind);
      return handles;
    });
    const targets = handlers.length > 0 ? handlers : [...others.keys()];
    this.deps.record.add(targets);
    // A shell above a handler would go on to its next command, or start the server again. Another
    // parent may read the server's output, and is spared unless the first round did not suffice.
    const ancestors = findAncestors(members, handlers);
    // Apptainer removes the image when its command ends, so a shell there is paused until a later round.
    const inImage = findBelowApptainer(members);
    for (const [other, kind] of others)
      if (ancestors.has(other.pid) && (kind === 'shell' || !isFirst))
        if (kind === 'shell' && inImage.has(other)) sendSignal(other.pid, 'SIGSTOP');
        else this.send(other);
    // An srun would pass the signal on to its tasks, which get it from their own agents already.
    for (const target of targets) if (!isSrun(target)) this.send(target);
    for (const target of targets) if (inImage.has(target)) sendSignal(target.pid, 'SIGCONT');
    return targets;
  }

  private send(recipient: ProcessStat): void {
    this.deps.onSignal(recipient);
    sendSignal(recipient.pid, this.signal);
  }

  private wait(delayMs = POLL_MS): Promise<void> {
    return pause(delayMs, undefined, { ref: false });
  }
}

function isAlive({ pid, startTime }: ProcessStat): boolean {
  const stat = readStat(pid);
  return !isGone(stat) && stat!.startTime === startTime;
}
