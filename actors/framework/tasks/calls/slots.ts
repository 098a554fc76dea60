/**
 * Chooses the workers for the queued calls. The allocator has placed and charged each worker, so a
 * call needs only one of its slots.
 */

import type { Call } from '../model/calls.ts';
import { getFunctionKey } from '../model/calls.ts';
import { TaskQueue } from '../model/task-queue.ts';
import type { Worker } from './worker.ts';

export class SlotAllocator {
  /** By qualified name, the function that was served longest ago first. No queue is empty. */
  private readonly queues = new Map<string, TaskQueue<Call>>();
  private readonly listServing: (functionKey: string) => ReadonlySet<Worker>;

  constructor(listServing: (functionKey: string) => ReadonlySet<Worker>) {
    this.listServing = listServing;
  }

  countQueued(functionKey: string): number {
    return this.queues.get(functionKey)?.size ?? 0;
  }

  /** A call that is queued already moves to its new priority. */
  enqueue(task: Call): void {
    this.queues.getOrInsertComputed(getFunctionKey(task), () => new TaskQueue()).add(task);
  }

  dequeue(task: Call): void {
    const key = getFunctionKey(task);
    const queue = this.queues.get(key);
    queue?.delete(task);
    if (queue?.size === 0) this.queues.delete(key);
  }

  /**
   * Fills the free slots. The functions take turns, so that a backlog of one delays no other.
   * `assign` must dequeue the call, and add it to the worker.
   */
  allocate(assign: (task: Call, worker: Worker) => void): void {
    /** Workers that get no call in this turn, so that they become idle for one that runs alone. */
    const reserved = new Set<Worker>();
    const candidates = new Map<string, Generator<Call, undefined>>();
    const served = new Set<string>();
    for (const [key, queue] of this.queues)
      if (this.listServing(key).size > 0) candidates.set(key, queue.values());
    while (candidates.size > 0)
      for (const [key, calls] of candidates) {
        const workers = this.listServing(key);
        const worker = findLeastBusy(workers, reserved);
        const task = worker && calls.next().value;
        if (worker === undefined || task === undefined) candidates.delete(key);
        else if (!task.runsAlone || worker.calls.size === 0) {
          assign(task, worker);
          served.add(key);
        }
        // One worker of a function is enough to wait for; the others go on with the next calls.
        else if (reserved.isDisjointFrom(workers)) reserved.add(worker);
      }
    for (const key of served) {
      const queue = this.queues.get(key);
      if (queue !== undefined && this.queues.delete(key)) this.queues.set(key, queue);
    }
  }
}

function findLeastBusy(
  workers: ReadonlySet<Worker>,
  reserved: ReadonlySet<Worker>,
): Worker | undefined {
  let best: Worker | undefined;
  for (const worker of workers)
    if (worker.calls.size < (best?.calls.size ?? Infinity))
      if (worker.freeSlots > 0 && !reserved.has(worker)) best = worker;
  return best;
}
