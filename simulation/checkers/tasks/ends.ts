/** Compares the replies of `mz.task.ends` with the ends that the quorum has committed. */

import type { TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { EndsReply } from '#protocol/tasks/task-ends.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { Violations } from '../../core/violations.ts';

interface CommittedTask {
  readonly node: TaskStateNode;
  /** How often a write has made the state final. One write can contain several ends. */
  readonly endCount: number;
}

export class EndChecker {
  private readonly violations: Violations;
  private readonly tasks = new Map<string, CommittedTask>();
  /** The end that was first delivered after each position, and after `oldest`. */
  private readonly successors = new Map<string, string>();
  /** The positions that were delivered, by task. */
  private readonly delivered = new Map<string, Set<string>>();

  /** The highest committed number, by term. */
  private readonly lastNumbers = new Map<string | undefined, number>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  onState(taskId: string, node: TaskStateNode): void {
    const before = this.tasks.get(taskId);
    const isEnd = isFinal(node.state) && !(before && isFinal(before.node.state));
    this.tasks.set(taskId, { node, endCount: (before?.endCount ?? 0) + Number(isEnd) });
    // The oracle may report an element's write late.
    if (/_\d+$/.test(taskId)) return;
    for (const { number, term } of node.ends ?? []) {
      if (number === undefined || before?.node.ends?.some((end) => end.number === number)) continue;
      const last = this.lastNumbers.get(term) ?? 0;
      if (number <= last) this.report(`end ${number} of ${taskId} is committed after end ${last}`);
      this.lastNumbers.set(term, number);
    }
  }

  onPage(after: string, { ends }: EndsReply): void {
    let previous = after;
    for (const { taskId, state, atMs, exitCode, position } of ends) {
      const end = JSON.stringify({ position, taskId, state, atMs, exitCode });
      const number = toNumber(position);
      const node = this.tasks.get(taskId)?.node;
      const stored = node?.ends?.find((one) => one.number === number);
      if (stored === undefined || (stored.outcome ?? node!).state !== state)
        this.report(`the end ${end} is not committed`);
      if (number !== toNumber(previous) + 1) this.report(`${previous} is followed by ${end}`);
      const first = this.successors.get(previous) ?? end;
      if (first !== end) this.report(`${previous} was followed by ${first}, and now by ${end}`);
      this.successors.set(previous, first);
      this.delivered.getOrInsertComputed(taskId, () => new Set()).add(position);
      previous = position;
    }
  }

  /** No run lasts as long as the history's retention, and none restores a backup. */
  onRefusal(after: string, code: string): void {
    this.report(`the ends after ${after} are refused with ${code}`);
  }

  /** Returns a task with a committed end that the consumer has not received. */
  findMissed(): string | undefined {
    for (const [taskId, { node, endCount }] of this.tasks) {
      const expected = Math.max(node.ends?.length ?? 0, endCount);
      if ((this.delivered.get(taskId)?.size ?? 0) < expected) return taskId;
    }
    return undefined;
  }

  private report(text: string): void {
    this.violations.report('no-end-missed', text);
  }
}

function toNumber(position: string): number {
  return position === 'oldest' ? 0 : Number.parseInt(position, 10);
}
