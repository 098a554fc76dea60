/** Lists the tasks that the cluster holds because their fate is unknown, as one problem per cause. */
import type { Problem } from '#protocol/cluster/problems.ts';
import { pluralize } from '#protocol/core/format.ts';
import { formatReleaseCommand, holdCauses, holdCauseTexts } from '#protocol/tasks/hold-causes.ts';
import { getHoldCause, getSubmittedTask, type Task } from '../model/task.ts';

export class HeldTasks {
  private readonly byCause = new Map(holdCauses.map((cause) => [cause, new Set<Task>()]));

  onTaskChanged(task: Task): void {
    const current = getHoldCause(task);
    for (const [cause, tasks] of this.byCause)
      if (cause === current) tasks.add(task);
      else tasks.delete(task);
  }

  *listProblems(): Generator<Problem> {
    for (const [cause, tasks] of this.byCause) {
      // An array and its elements count as one task.
      const { size } = new Set(tasks.values().map(getSubmittedTask));
      if (size === 0) continue;
      yield {
        code: 'TASK_HELD',
        severity: 'warning',
        object: `hold/${cause}`,
        message: `${pluralize(size, 'task is', 'tasks are')} held that ${holdCauseTexts[cause]}`,
        remedy: `see "mesozoo ps", kill those that must not run, and run "${formatReleaseCommand(cause)}"`,
      };
    }
  }
}
