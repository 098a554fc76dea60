/** Recovery after a failover: reads all tasks from the tree, bucket by bucket. */

import type { TaskId } from '../../../protocol/core/ids.ts';
import type { Steps } from '../../../protocol/mesos/codec/incremental-writer.ts';
import { taskBuckets, treePaths } from '../../../protocol/znodes/paths.ts';
import { type ReadRecord, TreeReader, type TreeReaderDeps } from '../../client/tree-reader.ts';
import { forEachInSteps, TimeSlicer } from '../../core/time-slicer.ts';
import { internSubtrees } from '../../shared/interning.ts';
import type { Accounting } from './history/accounting.ts';
import type { Task } from './model/task.ts';
import {
  decodeTaskNode,
  decodeTaskState,
  restoreTask,
  type TaskNode,
  type TaskStateNode,
} from './model/task-codec.ts';

/** An array element that is turned into a task once its array has been read. */
interface RecoveredElement {
  readonly id: TaskId;
  readonly node: TaskNode;
  readonly state: TaskStateNode;
}

type RecoveredRecord = Task | RecoveredElement;

type Restore = (tasks: readonly Task[], orphans: readonly TaskId[]) => Steps<void>;

export class TaskRecovery {
  /** The ids of tasks whose znodes could not be decoded. */
  readonly unreadable = new Set<string>();
  private readonly deps: TreeReaderDeps;
  private readonly reader: TreeReader;
  private readonly work: TimeSlicer;
  /** Includes the arrays. */
  private readonly tasks: Task[] = [];
  private readonly arrays: Task[] = [];
  private readonly elements: RecoveredElement[] = [];

  constructor(deps: TreeReaderDeps) {
    this.deps = deps;
    this.reader = new TreeReader(deps);
    this.work = new TimeSlicer(deps.clock);
  }

  /**
   * Passes the tasks in submission order to `restore`, with the ids of orphaned elements, whose
   * array was never committed. Works in time slices, so that the master keeps its session, and then
   * calls `done`.
   */
  start(accounting: Accounting, restore: Restore, done: () => void): void {
    const begin = () => {
      accounting.recover(this.reader, this.deps.log);
      readTasks(
        this.reader,
        (found) => this.collect(found),
        (id, error) => this.markUnreadable(id, error),
      );
    };
    this.reader.start(treePaths.tasks, begin, () =>
      this.work.begin('tasks', this.buildTasks(restore), done),
    );
  }

  cancel(): void {
    this.reader.cancel();
    this.work.end();
  }

  private *buildTasks(restore: Restore): Steps<void> {
    // Empty the lists, which would otherwise keep the records in memory for the whole leadership.
    const tasks = this.tasks.splice(0);
    const arrays = new Map(this.arrays.splice(0).map((array) => [array.id, array]));
    const orphans: TaskId[] = [];
    yield* forEachInSteps(this.elements.splice(0), ({ id, node, state }) => {
      const array = arrays.get(node.element!.array);
      try {
        if (array === undefined) orphans.push(id);
        else tasks.push(restoreTask(id, node, state, array));
      } catch (error) {
        this.markUnreadable(id, error);
      }
    });
    yield* restore(
      tasks.sort((a, b) => a.order - b.order),
      orphans,
    );
  }

  private collect(found: RecoveredRecord): void {
    if ('node' in found) this.elements.push(found);
    else {
      this.tasks.push(found);
      if (found.array !== undefined) this.arrays.push(found);
    }
  }

  /**
   * Masters never write invalid records, so this one was modified externally. It is left in the
   * tree.
   */
  private markUnreadable(id: TaskId, error: unknown): void {
    this.unreadable.add(id);
    this.deps.log.error('cannot decode task', { taskId: id, error: String(error) });
  }
}

/**
 * Reads all tasks. A warm standby passes no handlers: decoding errors recur when it becomes the
 * leader.
 */
export function readTasks(
  reader: TreeReader,
  found: (task: RecoveredRecord) => void = () => undefined,
  unreadable: (id: TaskId, error: unknown) => void = () => undefined,
): void {
  let last: TaskNode | undefined;
  const read: ReadRecord<RecoveredRecord> = (name, keep) => {
    const id = name as TaskId;
    const collect = (node: TaskNode, state: TaskStateNode) => {
      if (node.element !== undefined) keep({ id, node, state });
      else {
        last = internSubtrees(node, last);
        keep(restoreTask(id, last, state, undefined));
      }
    };
    const get = (path: string, use: (data: Uint8Array) => void) =>
      reader.get(path, (data) => {
        try {
          if (data !== undefined) use(data);
        } catch (error) {
          unreadable(id, error);
        }
      });
    // The state znode of an ended task includes the task znode's data.
    get(treePaths.taskState(id), (data) => {
      const state = decodeTaskState(data);
      if (state.task !== undefined) collect(state.task, state);
      else get(treePaths.task(id), (node) => collect(decodeTaskNode(node), state));
    });
  };
  for (const bucket of taskBuckets) reader.records(`${treePaths.tasks}/${bucket}`, read, found);
}
