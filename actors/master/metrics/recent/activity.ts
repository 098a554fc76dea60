/** What a framework has done under this leader: counts, and its last tasks. Nothing is decided by it. */

import { limits } from '../../../../protocol/core/limits.ts';
import type { FrameworkEvent, TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import { statusInForm } from '../../../../protocol/mesos/status-form.ts';
import type { ChangingCall } from '../../frameworks/calls/calls.ts';
import type { Framework } from '../../frameworks/framework.ts';
import type { Launch } from '../../launches/launch.ts';
import { completedOf, type ShownTask } from './shown-task.ts';

export class Counter extends Map<string, number> {
  add(name: string, count = 1): void {
    this.set(name, this.of(name) + count);
  }

  of(name: string): number {
    return this.get(name) ?? 0;
  }

  get sum(): number {
    return this.values().reduce((sum, count) => sum + count, 0);
  }
}

export class Activity {
  /** These three by type. */
  readonly calls = new Counter();
  readonly events = new Counter();
  readonly operations = new Counter();
  /** Of the calls that may be about nothing: those that were not. */
  readonly validCalls = new Counter();
  /** `sent`, `accepted`, `declined`. */
  readonly offers = new Counter();
  /** Tasks, by their final state. */
  readonly ends = new Counter();
  /** The same as `STATE/SOURCE/REASON`, where there is a reason. */
  readonly causes = new Counter();
  /** The oldest first. */
  readonly completed: (ShownTask & { readonly characters: number })[] = [];
  private characters = 0;

  called(call: ChangingCall): void {
    this.calls.add(call.type);
    if (call.type === 'DECLINE') this.offers.add('declined', call.decline.offer_ids.length);
    if (call.type !== 'ACCEPT') return;
    this.offers.add('accepted', call.accept.offer_ids.length);
    for (const { type } of call.accept.operations) this.operations.add(type);
  }

  told(event: FrameworkEvent, framework: Framework): void {
    this.events.add(event.type);
    if (event.type === 'OFFERS') this.offers.add('sent', event.offers.offers.length);
    if (event.type !== 'UPDATE') return;
    // A task that was refused has no launch: this status is all there is of it.
    if (event.update.status.uuid === undefined) this.ended(event.update.status, framework);
  }

  /** By the state that Mesos has for it. The answer to a reconciliation is no end. */
  ended(status: TaskStatus, framework: Framework): void {
    if (status.state === 'TASK_FINISHED' && status.uuid !== undefined) {
      this.ends.add(status.state);
      return;
    }
    const { state, source, reason } = statusInForm(
      status,
      framework.hasCapability('PARTITION_AWARE'),
    );
    if (reason === 'REASON_RECONCILIATION' && status.uuid === undefined) return;
    this.ends.add(state);
    if (reason !== undefined) this.causes.add(`${state}/${source}/${reason}`);
  }

  complete(launch: Launch): void {
    const task = completedOf(launch);
    this.completed.push(task);
    this.characters += task.characters;
    while (
      this.completed.length > limits.completedTasks ||
      this.characters > limits.completedTaskCharacters
    )
      this.characters -= this.completed.shift()!.characters;
  }

  addCountsOf(other: Activity): void {
    for (const kind of [
      'calls',
      'validCalls',
      'events',
      'operations',
      'offers',
      'ends',
      'causes',
    ] as const)
      for (const [name, count] of other[kind]) this[kind].add(name, count);
  }
}
