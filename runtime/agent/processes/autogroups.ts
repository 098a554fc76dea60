/**
 * Lowers the priority of tasks' autogroups, for an agent that could not raise its own. Each task is
 * a session, so with autogroups and without a cpu cgroup it has the weight of a whole server,
 * whatever its nice value. The kernel limits the rate of changes, so tasks wait in a queue; short
 * ones end before their turn.
 */
import { computeTaskNice, setAutogroupNice } from '../../basics/cpu-priority.ts';
import { read } from '../cgroups/files.ts';

const INTERVAL_MS = 110;
/** Other agents on the host share the rate limit. */
const ATTEMPTS_MAX = 20;

export interface TaskSession {
  readonly hasLeftWrapper: boolean;
  leader(): { readonly pid: number } | undefined;
}

export class AutogroupQueue {
  private readonly nice = computeTaskNice();
  private readonly isNeeded =
    this.nice > 0 && read('/proc/sys/kernel/sched_autogroup_enabled') === '1\n';
  /** The failed attempts of each waiting task. */
  private readonly waiting = new Map<TaskSession, number>();
  private timer: NodeJS.Timeout | undefined;

  add(task: TaskSession): void {
    if (!this.isNeeded) return;
    this.waiting.set(task, 0);
    this.timer ??= setInterval(() => this.lowerNext(), INTERVAL_MS).unref();
  }

  private lowerNext(): void {
    for (const [task, failures] of this.waiting) {
      this.waiting.delete(task);
      const leader = task.hasLeftWrapper ? undefined : task.leader();
      if (leader === undefined) continue;
      if (!setAutogroupNice(leader.pid, this.nice) && failures < ATTEMPTS_MAX)
        this.waiting.set(task, failures + 1);
      return;
    }
    clearInterval(this.timer);
    this.timer = undefined;
  }
}
