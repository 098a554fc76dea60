/** Read access to the tasks in the history. */

import {
  type HistoryStore,
  type ListPosition,
  parseQualifiedId,
  qualifyId,
} from '#actors/ports/history-store.ts';
import type { RecordCipher } from '#actors/shared/auth/record-cipher.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { getLastNumber, type Task } from '../model/task.ts';
import { decodeTaskState, restoreTask, type TaskStateNode } from '../model/task-codec.ts';

/** Returns the id and number under which the history has a task, whose own id may be qualified. */
export function toStoredId({ id, order }: Task): Pick<ListPosition, 'id' | 'number'> {
  const parsed = id.startsWith('key-') ? parseQualifiedId(id) : undefined;
  return parsed?.number === order ? parsed : { id, number: order };
}

/**
 * Reads tasks from the history. The results are read-only copies that are not in the task store.
 */
export class ArchivedTasks {
  readonly history: HistoryStore;
  private readonly cipher: RecordCipher;
  private readonly getLive: (id: TaskId) => Task | undefined;
  /**
   * Caches recently read arrays: each element needs its array, whose values may take a megabyte.
   */
  private readonly arrays = new Map<TaskId, Task>();

  constructor(
    history: HistoryStore,
    cipher: RecordCipher,
    getLive: (id: TaskId) => Task | undefined,
  ) {
    this.history = history;
    this.cipher = cipher;
    this.getLive = getLive;
  }

  /** Throws NO_HISTORY. */
  get(id: TaskId): Task | undefined {
    const task = this.arrays.get(id) ?? this.read(id);
    if (task?.array !== undefined) this.arrays.set(id, task);
    return task;
  }

  /** Returns the highest task number; 0 if the history is empty or cannot be read. */
  findLastNumber(): number {
    try {
      const [newest] = this.history.list({ order: 'newest', limit: 1 });
      const task = newest && this.read(qualifyId(newest) as TaskId);
      return task === undefined ? 0 : getLastNumber(task);
    } catch (error) {
      if (error instanceof MesozooError) return 0;
      throw error;
    }
  }

  tick(): void {
    this.arrays.clear();
  }

  private read(id: TaskId): Task | undefined {
    const record = this.history.get(id);
    if (record === undefined || !('body' in record)) return undefined;
    try {
      const task = this.restore(id, decodeTaskState(Buffer.from(record.body)), id !== record.id);
      if (task !== undefined && record.isCompacted) task.isCompacted = true;
      return task;
    } catch (cause) {
      // A record that release 1.0 wrote has no checksum, so a flipped bit is noticed only here.
      const message = `the history's record of task ${id} is damaged: check the leading master's disk`;
      throw new MesozooError('NO_HISTORY', message, { cause });
    }
  }

  private restore(id: TaskId, state: TaskStateNode, isQualified: boolean): Task | undefined {
    const node = this.cipher.decrypt(state.task!);
    if (node.element === undefined) return restoreTask(id, node, state, undefined);
    const arrayId = node.element.array;
    const array = isQualified
      ? this.get(qualifyId({ id: arrayId, number: node.order }) as TaskId)
      : (this.getLive(arrayId) ?? this.get(arrayId));
    // The array may have been pruned just before this element, or a later task has its id.
    return array?.order === node.order ? restoreTask(id, node, state, array) : undefined;
  }
}
