/** Encrypts the variables of the tasks that a release up to 1.4 has written to the tree. */

import type { BundledDeps, WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { TreeReader } from '#actors/client/tree-reader.ts';
import { hasPrivateFields } from '#actors/shared/auth/private-fields.ts';
import { encodeRecord } from '#protocol/core/codec.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Task } from '../model/task.ts';
import { decodeTaskNode } from '../model/task-codec.ts';
import type { TaskStore } from './task-store.ts';

const BATCH_TASKS = 200;

export class TaskEncryption {
  private readonly deps: BundledDeps;
  private readonly taskStore: TaskStore;
  private unread: Task[] = [];
  private readonly encrypted = new Map<Task, Uint8Array>();

  constructor(deps: BundledDeps, taskStore: TaskStore) {
    this.deps = deps;
    this.taskStore = taskStore;
  }

  start(): void {
    this.unread = [...this.taskStore.all()];
    this.deps.afterCommit(() => this.readBatch());
  }

  /** Call before the archiver removes tasks, and write the result before its deletions. */
  takeChanges(): WriteGroup[] {
    const groups: WriteGroup[] = [];
    for (const [task, data] of this.encrypted)
      if (this.taskStore.get(task.id) === task)
        groups.push([{ op: 'set', path: treePaths.task(task.id), data }]);
    this.encrypted.clear();
    return groups;
  }

  /** Reads the znodes, because only they still have the payload of a task that has ended. */
  private readBatch(): void {
    const { client, ports, afterCommit } = this.deps;
    const tasks = this.unread.splice(-BATCH_TASKS);
    if (tasks.length === 0) return;
    const reader = new TreeReader({ client, ...ports });
    const read = () => {
      for (const task of tasks)
        if (task.element === undefined && hasPrivateFields(task.request))
          reader.get(treePaths.task(task.id), (data) => data && this.encrypt(task, data));
    };
    reader.start(treePaths.tasks, read, () => afterCommit(() => this.readBatch()));
  }

  private encrypt(task: Task, data: Uint8Array): void {
    const { cipher, getRecordBytesMax, ports } = this.deps;
    try {
      const node = decodeTaskNode(data);
      if ('encrypted' in node) return;
      const stored = encodeRecord(cipher.encrypt(node));
      if (stored.length <= getRecordBytesMax()) this.encrypted.set(task, stored);
      else ports.log.warn('task is too large to encrypt its variables', { taskId: task.id });
    } catch (error) {
      ports.log.error('cannot decode task', { taskId: task.id, error: String(error) });
    }
  }
}
