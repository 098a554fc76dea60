/**
 * Delays the writes of an array's elements until the array exists. A master writes the elements
 * first, possibly in an earlier multi, and its successor discards those that have no array.
 */
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';

const taskPath = new RegExp(`^${treePaths.tasks}/[0-9a-f]{2}/([^/]+?)(_\\d+)?(/state)?$`);

export class ElementBuffer {
  private readonly existing = new Set<string>();
  /** The latest write of each path, by the id of the missing array. */
  private readonly delayed = new Map<string, Map<string, ZnodeOperation>>();

  *reorder(operations: Iterable<ZnodeOperation>): Generator<ZnodeOperation> {
    for (const operation of operations) {
      const [path, taskId, index] = taskPath.exec(operation.path) ?? [];
      if (taskId === undefined || this.existing.has(taskId)) yield operation;
      else if (index === undefined) {
        this.existing.add(taskId);
        yield operation;
        yield* this.delayed.get(taskId)?.values() ?? [];
      } else {
        const writes = this.delayed.getOrInsertComputed(taskId, () => new Map());
        if (operation.kind === 'delete') writes.delete(path!);
        else writes.set(path!, operation);
      }
    }
  }
}
