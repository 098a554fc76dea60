/**
 * Orders the write of an instance whose task has just ended. It must follow the end of that task and
 * precede the creation of the next one. Otherwise a failover between two multis could leave a live
 * task that no instance names, and that nothing would stop.
 */

import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';

export interface DeferredPut {
  /** The task that the instance's record names. */
  readonly taskId: string | undefined;
  readonly group: WriteGroup;
}

/**
 * Yields each put just before the creation of its task, or else after all tasks. In `tasks`, an end
 * precedes the tasks that were submitted after it.
 */
export function* interleavePuts(
  tasks: Iterable<WriteGroup>,
  puts: readonly DeferredPut[],
): Generator<WriteGroup> {
  const byTaskPath = Map.groupBy(puts, ({ taskId }) => taskId && treePaths.task(taskId as TaskId));
  for (const writes of tasks) {
    for (const { op, path } of writes) {
      if (op !== 'create' || !byTaskPath.has(path)) continue;
      for (const { group } of byTaskPath.get(path)!) yield group;
      byTaskPath.delete(path);
    }
    yield writes;
  }
  for (const { group } of [...byTaskPath.values()].flat()) yield group;
}
