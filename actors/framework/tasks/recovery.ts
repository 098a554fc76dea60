/** What a new leader's framework reads from the tree: every task, bucket by bucket. */

import type { TaskId } from '../../../protocol/ids.ts';
import type { Steps } from '../../../protocol/mesos/long-messages.ts';
import { taskBuckets, treePaths } from '../../../protocol/paths.ts';
import { TreeReader, type TreeReaderParts } from '../../client/tree-reader.ts';
import { sharingParts } from '../../shared-parts.ts';
import { inSteps, SlicedWork } from '../../sliced-work.ts';
import type { Accounts } from './history/accounts.ts';
import {
  decodeTaskNode,
  decodeTaskState,
  recoveredTask,
  type Task,
  type TaskNode,
  type TaskStateNode,
} from './task.ts';

interface Found {
  readonly id: TaskId;
  readonly node: TaskNode;
  readonly state: TaskStateNode;
}

type TakeUp = (tasks: readonly Task[], orphans: readonly TaskId[]) => Steps<void>;

export class TaskRecovery {
  /** In the tree, but of no use. */
  readonly unreadable = new Set<string>();
  private readonly parts: TreeReaderParts;
  private readonly reader: TreeReader;
  private readonly work: SlicedWork;
  /** Tasks and arrays. */
  private readonly found: Found[] = [];
  private readonly elements: Found[] = [];

  constructor(parts: TreeReaderParts) {
    this.parts = parts;
    this.reader = new TreeReader(parts);
    this.work = new SlicedWork(parts.clock);
  }

  /**
   * `takeUp` gets the tasks in the order of submission, and the ids of elements whose array is not there: nobody was
   * told of it. All is done in slices, between which the master keeps its session; then `done` is called.
   */
  start(accounts: Accounts, takeUp: TakeUp, done: () => void): void {
    const begin = () => {
      accounts.recover(this.reader, this.parts.log);
      for (const bucket of taskBuckets)
        this.reader.children(`${treePaths.tasks}/${bucket}`, (id) => this.readTask(id as TaskId));
    };
    this.reader.start(treePaths.tasks, begin, () =>
      this.work.begin('tasks', this.make(takeUp), done),
    );
  }

  cancel(): void {
    this.reader.cancel();
    this.work.end();
  }

  private *make(takeUp: TakeUp): Steps<void> {
    const tasks: Task[] = [];
    const arrays = new Map<TaskId, Task>();
    const orphans: TaskId[] = [];
    const make = ({ id, node, state }: Found) => {
      const array = node.element && arrays.get(node.element.array);
      if (node.element !== undefined && array === undefined) {
        orphans.push(id);
        return;
      }
      const task = this.readable(id, () => recoveredTask(id, node, state, array));
      if (task !== undefined) tasks.push(task);
      if (task?.array !== undefined) arrays.set(id, task);
    };
    // Taken out: what was read would otherwise stay in memory for as long as this master leads.
    yield* inSteps(this.found.splice(0), make);
    yield* inSteps(this.elements.splice(0), make);
    yield* takeUp(
      tasks.sort((a, b) => a.order - b.order),
      orphans,
    );
  }

  /** The state says whether the rest must be read too. */
  private readTask(id: TaskId): void {
    this.reader.get(treePaths.taskState(id), (data) => {
      const state = data && this.readable(id, () => decodeTaskState(data));
      if (state === undefined) return;
      if (state.task !== undefined) this.take(id, state.task, state);
      else
        this.reader.get(treePaths.task(id), (found) => {
          const node = found && this.readable(id, () => decodeTaskNode(found));
          if (node !== undefined) this.take(id, node, state);
        });
    });
  }

  private take(id: TaskId, node: TaskNode, state: TaskStateNode): void {
    const alike = node.element === undefined ? this.found : this.elements;
    alike.push({ id, node: sharingParts(node, alike.at(-1)?.node), state });
  }

  /** No master writes what is not readable: somebody with the system's secret did. It stays where it is. */
  private readable<Value>(id: TaskId, decode: () => Value): Value | undefined {
    try {
      return decode();
    } catch (error) {
      this.unreadable.add(id);
      this.parts.log.error('task is not readable', { taskId: id, error: String(error) });
      return undefined;
    }
  }
}
