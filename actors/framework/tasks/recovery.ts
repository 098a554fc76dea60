/** What a new leader's framework reads from the tree: every task, bucket by bucket. */

import type { TaskId } from '../../../protocol/core/ids.ts';
import type { Steps } from '../../../protocol/mesos/codec/long-messages.ts';
import { taskBuckets, treePaths } from '../../../protocol/znodes/paths.ts';
import { type ReadRecord, TreeReader, type TreeReaderDeps } from '../../client/tree-reader.ts';
import { inSteps, SlicedWork } from '../../core/sliced-work.ts';
import { sharingParts } from '../../shared/shared-parts.ts';
import type { Accounts } from './history/accounts.ts';
import {
  decodeTaskNode,
  decodeTaskState,
  recoveredTask,
  type Task,
  type TaskNode,
  type TaskStateNode,
} from './model/task.ts';

/** It becomes a task once its array is there. */
interface FoundElement {
  readonly id: TaskId;
  readonly node: TaskNode;
  readonly state: TaskStateNode;
}

type Found = Task | FoundElement;

type TakeUp = (tasks: readonly Task[], orphans: readonly TaskId[]) => Steps<void>;

export class TaskRecovery {
  /** In the tree, but of no use. */
  readonly unreadable = new Set<string>();
  private readonly deps: TreeReaderDeps;
  private readonly reader: TreeReader;
  private readonly work: SlicedWork;
  /** With the arrays. */
  private readonly tasks: Task[] = [];
  private readonly arrays: Task[] = [];
  private readonly elements: FoundElement[] = [];

  constructor(deps: TreeReaderDeps) {
    this.deps = deps;
    this.reader = new TreeReader(deps);
    this.work = new SlicedWork(deps.clock);
  }

  /**
   * `takeUp` gets the tasks in the order of submission, and the ids of elements whose array is not there: nobody was
   * told of it. All is done in slices, between which the master keeps its session; then `done` is called.
   */
  start(accounts: Accounts, takeUp: TakeUp, done: () => void): void {
    const begin = () => {
      accounts.recover(this.reader, this.deps.log);
      readTasks(
        this.reader,
        (found) => this.take(found),
        (id, error) => this.noteUnreadable(id, error),
      );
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
    // Taken out: what was read would otherwise stay in memory for as long as this master leads.
    const tasks = this.tasks.splice(0);
    const arrays = new Map(this.arrays.splice(0).map((array) => [array.id, array]));
    const orphans: TaskId[] = [];
    yield* inSteps(this.elements.splice(0), ({ id, node, state }) => {
      const array = arrays.get(node.element!.array);
      try {
        if (array === undefined) orphans.push(id);
        else tasks.push(recoveredTask(id, node, state, array));
      } catch (error) {
        this.noteUnreadable(id, error);
      }
    });
    yield* takeUp(
      tasks.sort((a, b) => a.order - b.order),
      orphans,
    );
  }

  private take(found: Found): void {
    if ('node' in found) this.elements.push(found);
    else {
      this.tasks.push(found);
      if (found.array !== undefined) this.arrays.push(found);
    }
  }

  /** No master writes what is not readable: somebody with the system's secret did. It stays where it is. */
  private noteUnreadable(id: TaskId, error: unknown): void {
    this.unreadable.add(id);
    this.deps.log.error('task is not readable', { taskId: id, error: String(error) });
  }
}

/** Asks for all tasks. Who reads ahead needs no handlers: what is unreadable the leader meets again. */
export function readTasks(
  reader: TreeReader,
  found: (task: Found) => void = () => undefined,
  unreadable: (id: TaskId, error: unknown) => void = () => undefined,
): void {
  let last: TaskNode | undefined;
  const read: ReadRecord<Found> = (name, keep) => {
    const id = name as TaskId;
    const take = (node: TaskNode, state: TaskStateNode) => {
      if (node.element !== undefined) keep({ id, node, state });
      else {
        last = sharingParts(node, last);
        keep(recoveredTask(id, last, state, undefined));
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
    // The state says whether the rest must be read too.
    get(treePaths.taskState(id), (data) => {
      const state = decodeTaskState(data);
      if (state.task !== undefined) take(state.task, state);
      else get(treePaths.task(id), (node) => take(decodeTaskNode(node), state));
    });
  };
  for (const bucket of taskBuckets) reader.records(`${treePaths.tasks}/${bucket}`, read, found);
}
