/** Recovery after a failover: reads all tasks from the tree, bucket by bucket. */

import { assert } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { type ReadRecord, TreeReader, type TreeReaderDeps } from '../../client/tree-reader.ts';
import { forEachInSteps, TimeSlicer } from '../../core/time-slicer.ts';
import type { RecordCipher } from '../../shared/auth/record-cipher.ts';
import { internSubtrees } from '../../shared/interning.ts';
import type { Task } from './model/task.ts';
import {
  decodeTaskNode,
  decodeTaskState,
  restoreTask,
  type TaskNode,
  type TaskStateNode,
} from './model/task-codec.ts';
import { requireConsistent } from './model/task-consistency.ts';
import type { Orphan } from './store/task-store.ts';

/** An array element that is turned into a task once its array has been read. */
interface RecoveredElement {
  readonly id: TaskId;
  readonly node: TaskNode;
  readonly state: TaskStateNode | undefined;
}

type RecoveredRecord = Task | RecoveredElement;

type Restore = (tasks: readonly Task[], orphans: readonly Orphan[]) => Steps<void>;

export class TaskRecovery {
  /** The ids of tasks whose records were skipped. */
  readonly unreadable = new Set<TaskId>();
  private readonly reader: TreeReader;
  private readonly work: TimeSlicer;
  /** Includes the arrays. */
  private readonly tasks: Task[] = [];
  private readonly arrays: Task[] = [];
  private readonly elements: RecoveredElement[] = [];
  private readonly listBuckets: () => Iterable<string>;
  private readonly cipher: RecordCipher;

  constructor(deps: TreeReaderDeps, cipher: RecordCipher, listBuckets: () => Iterable<string>) {
    this.cipher = cipher;
    this.listBuckets = listBuckets;
    this.reader = new TreeReader(deps);
    this.work = new TimeSlicer(deps.clock);
  }

  /**
   * Passes the tasks in submission order to `restore`, with the orphaned elements, whose
   * array was never committed. Works in time slices, so that the master keeps its session, and then
   * calls `done`.
   */
  start(
    stores: readonly { recover(reader: TreeReader): void }[],
    replayCalls: () => Steps<readonly Task[]>,
    restore: Restore,
    done: () => void,
  ): void {
    const begin = () => {
      for (const store of stores) store.recover(this.reader);
      readTasks(
        this.reader,
        this.cipher,
        this.listBuckets(),
        (found) => this.collect(found),
        (...args) => this.skip(...args),
      );
    };
    this.reader.start(treePaths.tasks, begin, () =>
      this.work.begin('tasks', this.buildTasks(replayCalls, restore), done),
    );
  }

  private *buildTasks(replayCalls: () => Steps<readonly Task[]>, restore: Restore): Steps<void> {
    // Empty the lists, which would otherwise keep the records in memory for the whole leadership.
    const tasks = this.tasks.splice(0).concat(yield* replayCalls());
    const arrays = new Map(this.arrays.splice(0).map((array) => [array.id, array]));
    const orphans: Orphan[] = [];
    yield* forEachInSteps(this.elements.splice(0), ({ id, node, state }) => {
      const arrayId = node.element!.array;
      const array = arrays.get(arrayId);
      try {
        assert(id.replace(/_\d+$/, '') === arrayId, `it is no element of the array ${arrayId}`);
        assert(!this.unreadable.has(arrayId), `the record of its array ${arrayId} is ignored`);
        if (array === undefined)
          orphans.push({ id, hasStateZnode: state !== undefined, ends: state?.ends });
        else tasks.push(requireConsistent(restoreTask(id, node, state, array), state));
      } catch (error) {
        this.skip(id, error, state !== undefined);
      }
    });
    // We have skipped the damaged records of these tasks. An array takes an element that is missing
    // for one that has finished and was archived, and would end as a success. So we count such an
    // element as unsuccessful.
    for (const id of this.unreadable) {
      const [, arrayId, index] = /^(.+)_(\d+)$/.exec(id) ?? [];
      const progress = arrays.get(arrayId as TaskId)?.array;
      const position = progress?.elements.positionOf(Number(index));
      if (position !== undefined) progress!.unsuccessful.add(position);
    }
    yield* restore(sortByNumber(tasks), orphans);
  }

  private collect(found: RecoveredRecord): void {
    if ('node' in found) this.elements.push(found);
    else {
      this.tasks.push(found);
      if (found.array !== undefined) this.arrays.push(found);
    }
  }

  private skip(id: TaskId, error: unknown, hasState: boolean): void {
    this.unreadable.add(id);
    this.reader.skip(treePaths.task(id), error, hasState ? [treePaths.taskState(id)] : []);
  }
}

/**
 * A stable sort. It packs each task's number and index into one key, because a comparison function
 * would fetch the tasks from memory millions of times.
 */
export function sortByNumber<Item extends Pick<Task, 'order'>>(tasks: readonly Item[]): Item[] {
  const { length } = tasks;
  const keys = new Float64Array(length);
  for (let index = 0; index < length; index++) keys[index] = tasks[index]!.order * length + index;
  keys.sort();
  if (!Number.isSafeInteger(keys.at(-1))) return tasks.toSorted((a, b) => a.order - b.order);
  return tasks.map((_, position) => tasks[keys[position]! % length]!);
}

/**
 * Reads all tasks. A warm standby passes no handlers: decoding errors recur when it becomes the
 * leader.
 */
export function readTasks(
  reader: TreeReader,
  cipher: RecordCipher,
  buckets: Iterable<string>,
  found: (task: RecoveredRecord) => void = () => undefined,
  unreadable: (id: TaskId, error: unknown, hasState: boolean) => void = () => undefined,
): void {
  let last: TaskNode | undefined;
  const read: ReadRecord<RecoveredRecord> = (name, keep) => {
    const id = name as TaskId;
    const collect = (node: TaskNode, state: TaskStateNode | undefined) => {
      if (node.element !== undefined) keep({ id, node, state });
      else {
        last = internSubtrees(node, last);
        keep(requireConsistent(restoreTask(id, last, state, undefined), state));
      }
    };
    reader.get(treePaths.taskState(id), (state) =>
      reader.get(treePaths.task(id), (node) => {
        try {
          assert(node !== undefined, `the znode ${treePaths.task(id)} is missing`);
          collect(cipher.decrypt(decodeTaskNode(node)), state && decodeTaskState(state));
        } catch (error) {
          unreadable(id, error, state !== undefined);
        }
      }),
    );
  };
  for (const bucket of buckets) {
    const parent = `${treePaths.tasks}/${bucket}`;
    const readIfTask: typeof read = (name, keep) => {
      const path = `${parent}/${name}`;
      if (path === treePaths.task(name as TaskId)) read(name, keep);
      else reader.skip(path, `a task with this id belongs in ${treePaths.task(name as TaskId)}`);
    };
    reader.records(parent, readIfTask, found);
  }
}
