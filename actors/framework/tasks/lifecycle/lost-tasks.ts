/**
 * Keeps the tasks that were lost with their hosts apart, and lists those that are held at a limit
 * of requeues (docs/design/tasks.md#bounds-of-requeues).
 *
 * A task that crashes its host takes its neighbours along, and the scheduler would put them side by
 * side again. So a *suspect*, a task with `limits.lossesUntilApart` losses, shares no host with any
 * other task that has had a loss. Further losses then single out the cause.
 */
import type { Problem } from '#protocol/cluster/problems.ts';
import { limits } from '#protocol/core/limits.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import { describeRequeueLimit } from '../model/requeues.ts';
import type { Task } from '../model/task.ts';

export class LostTasks {
  /** The live tasks that have had a loss. */
  private readonly lost = new Set<Task>();
  private readonly held = new Set<Task>();
  /** Where those tasks run. Undefined after one of them has changed. */
  private hosts: { readonly ofAll: string[]; readonly ofSuspects: string[] } | undefined;
  /** The hosts at the last call of `takeOutdated`, as JSON. */
  private lastHosts = '';

  onTaskChanged(task: Task): void {
    if (task.requeues === undefined) return;
    this.hosts = undefined;
    if (task.requeues.losses === undefined || task.chart.isFinal) this.lost.delete(task);
    else this.lost.add(task);
    if (describeRequeueLimit(task) === undefined) this.held.delete(task);
    else this.held.add(task);
  }

  listExcludedHosts(task: Task): readonly string[] {
    if (!this.lost.has(task)) return [];
    return isSuspect(task) ? this.getHosts().ofAll : this.getHosts().ofSuspects;
  }

  /** Returns the tasks whose excluded hosts may have changed since the last call. */
  takeOutdated(): Iterable<Task> {
    if (this.lost.size === 0) return [];
    const before = this.lastHosts;
    this.lastHosts = JSON.stringify(this.getHosts());
    return this.lastHosts === before ? [] : this.lost;
  }

  /** Every user may see the numbers, names and owners of all tasks, but not their messages. */
  listProblems(): Problem[] {
    return Array.from(this.held, (task) => {
      const number = formatTaskNumber({ taskId: task.id, number: task.order });
      return {
        code: 'TASK_HELD',
        severity: 'warning',
        object: `task/${number}`,
        owner: task.owner,
        message: `task ${number} (${task.request.name}) of ${task.owner} is held, because ${describeRequeueLimit(task)}`,
        remedy: `see "mesozoo explain ${number}"; its owner can run "mesozoo release ${number}" to try it again`,
      };
    });
  }

  private getHosts() {
    this.hosts ??= {
      ofAll: listHosts([...this.lost]),
      ofSuspects: listHosts([...this.lost].filter(isSuspect)),
    };
    return this.hosts;
  }
}

function isSuspect({ requeues }: Task): boolean {
  return requeues!.losses! >= limits.lossesUntilApart;
}

function listHosts(tasks: readonly Task[]): string[] {
  const hosts = tasks
    .filter(({ chart }) => chart.isActive)
    .flatMap(({ attempt }) => (attempt!.ranks ?? [attempt!]).map(({ hostname }) => hostname));
  return [...new Set(hosts)].sort();
}
