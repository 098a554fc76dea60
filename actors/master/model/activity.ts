/**
 * Per-framework counters and completed tasks under this leader. They are only reported, and never
 * affect scheduling.
 */

import { limits } from '#protocol/core/limits.ts';
import type { FrameworkEvent, TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { toWireStatus } from '#protocol/mesos/status-format.ts';
import type { MutatingCall } from './calls.ts';
import type { Framework } from './framework.ts';
import type { Launch } from './launch.ts';
import { snapshotCompletedTask, type TaskSnapshot } from './task-snapshot.ts';

export class Counter extends Map<string, number> {
  add(name: string, count = 1): void {
    this.set(name, this.count(name) + count);
  }

  count(name: string): number {
    return this.get(name) ?? 0;
  }

  get sum(): number {
    return this.values().reduce((sum, count) => sum + count, 0);
  }
}

export class Activity {
  /** Calls, events and operations are counted by type. */
  readonly calls = new Counter();
  readonly events = new Counter();
  readonly operations = new Counter();
  /** Calls that referred to an existing object, for the types that may refer to an unknown one. */
  readonly validCalls = new Counter();
  /** `sent`, `accepted`, `declined`. */
  readonly offers = new Counter();
  /** Tasks by terminal state. */
  readonly terminalStates = new Counter();
  /** Tasks by `STATE/SOURCE/REASON`, if the terminal status has a reason. */
  readonly causes = new Counter();
  /** Completed tasks, oldest first. */
  readonly completed: (TaskSnapshot & { readonly characters: number })[] = [];
  private characters = 0;

  recordCall(call: MutatingCall): void {
    this.calls.add(call.type);
    if (call.type === 'DECLINE') this.offers.add('declined', call.decline.offer_ids.length);
    if (call.type !== 'ACCEPT') return;
    this.offers.add('accepted', call.accept.offer_ids.length);
    for (const { type } of call.accept.operations) this.operations.add(type);
  }

  recordEvent(event: FrameworkEvent, framework: Framework): void {
    this.events.add(event.type);
    if (event.type === 'OFFERS') this.offers.add('sent', event.offers.offers.length);
    if (event.type !== 'UPDATE') return;
    // A rejected task has no launch, so this status is its only trace.
    if (event.update.status.uuid === undefined)
      this.recordTerminalStatus(event.update.status, framework);
  }

  /**
   * Counts a terminal status under the state that Mesos would report. Reconciliation replies are
   * not counted.
   */
  recordTerminalStatus(status: TaskStatus, framework: Framework): void {
    if (status.state === 'TASK_FINISHED' && status.uuid !== undefined) {
      this.terminalStates.add(status.state);
      return;
    }
    const { state, source, reason } = toWireStatus(
      status,
      framework.hasCapability('PARTITION_AWARE'),
    );
    if (reason === 'REASON_RECONCILIATION' && status.uuid === undefined) return;
    this.terminalStates.add(state);
    if (reason !== undefined) this.causes.add(`${state}/${source}/${reason}`);
  }

  addCompleted(launch: Launch): void {
    const task = snapshotCompletedTask(launch);
    this.completed.push(task);
    this.characters += task.characters;
    while (
      this.completed.length > limits.completedTasks ||
      this.characters > limits.completedTaskCharacters
    )
      this.characters -= this.completed.shift()!.characters;
  }

  addCounts(other: Activity): void {
    for (const kind of [
      'calls',
      'validCalls',
      'events',
      'operations',
      'offers',
      'terminalStates',
      'causes',
    ] as const)
      for (const [name, count] of other[kind]) this[kind].add(name, count);
  }
}
