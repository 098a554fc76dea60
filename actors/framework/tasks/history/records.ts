/** Tasks as the history keeps them, and back. */

import type { TaskId } from '../../../../protocol/core/ids.ts';
import { AUTOMATIC_KEY_PREFIX } from '../../../../protocol/tasks/history-api.ts';
import type { HistoryStore, TaskRecord } from '../../../ports/history-store.ts';
import { columnsOf } from '../api/filter.ts';
import {
  nodeOf,
  recoveredTask,
  stateNodeOf,
  type Task,
  type TaskStateNode,
} from '../model/task.ts';
import type { SealedBrought } from '../submit/brought.ts';
import { digestOf } from '../submit/identity.ts';

/** Much longer than any client repeats a request. */
const AUTOMATIC_KEY_MS = 3_600_000;

/** Whether somebody has chosen the key, and counts on it. */
export function isLasting(key: string | undefined): boolean {
  return key !== undefined && !key.startsWith(AUTOMATIC_KEY_PREFIX);
}

/** `brought`: with its content. A key's time counts from now, since the task's end was told by another machine's clock. */
export function recordOf(
  task: Task,
  brought: SealedBrought | undefined,
  { epoch, serial, nowMs, keptMs }: Record<'epoch' | 'serial' | 'nowMs' | 'keptMs', number>,
): TaskRecord {
  const key = task.request.idempotencyKey;
  const body: TaskStateNode = { ...stateNodeOf(task), task: { ...nodeOf(task), brought } };
  return Object.assign(columnsOf(task), {
    epoch,
    serial,
    digest: key === undefined ? '' : digestOf(task),
    keyUntilMs: key === undefined ? 0 : nowMs + (isLasting(key) ? keptMs : AUTOMATIC_KEY_MS),
    body: JSON.stringify(body),
  });
}

/** What it gives are copies that no book has: they are for reading. */
export class PastTasks {
  readonly store: HistoryStore;
  private readonly present: (id: TaskId) => Task | undefined;
  /** Read lately: the values of one may be a megabyte, and each of its elements needs it. */
  private readonly arrays = new Map<TaskId, Task>();

  constructor(store: HistoryStore, present: (id: TaskId) => Task | undefined) {
    this.store = store;
    this.present = present;
  }

  /** Throws NO_HISTORY. */
  get(id: TaskId): Task | undefined {
    const task = this.arrays.get(id) ?? this.read(id);
    if (task?.array !== undefined) this.arrays.set(id, task);
    return task;
  }

  tick(): void {
    this.arrays.clear();
  }

  private read(id: TaskId): Task | undefined {
    const record = this.store.get(id);
    if (record === undefined || !('body' in record)) return undefined;
    const state = JSON.parse(record.body) as TaskStateNode;
    const node = state.task!;
    if (node.element === undefined) return recoveredTask(id, node, state, undefined);
    const array = this.present(node.element.array) ?? this.get(node.element.array);
    // Its array may have gone a moment before it.
    return array?.order === node.order ? recoveredTask(id, node, state, array) : undefined;
  }
}
