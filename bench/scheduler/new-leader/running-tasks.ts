/** The tasks of a large cluster, written into the tree behind the back of its leader. */

import type { CoordClient } from '../../../actors/client/contract.ts';
import type { WriteGroup } from '../../../actors/client/system/bundled-framework.ts';
import type { AgentId, AttemptId } from '../../../protocol/core/ids.ts';
import { agentIdOf, runningTask } from './records.ts';

const TASKS_PER_MULTI = 200;
const OLDEST_TASK_MS = 2 * 3_600_000;

export class RunningTasks {
  readonly count: number;
  private readonly client: CoordClient;
  private readonly digest: string;
  private readonly agents: number;
  private readonly nowMs = Date.now();
  /** By their order. */
  private readonly attempts = new Map<number, AttemptId>();

  constructor(client: CoordClient, digest: string, agents: number, tasksPerAgent: number) {
    this.client = client;
    this.digest = digest;
    this.agents = agents;
    this.count = agents * tasksPerAgent;
  }

  fill(): Promise<void> {
    return this.write(this.count, (order) => this.creation(order));
  }

  /** Once: so many have ended, and others run. */
  async replaceOldest(count: number): Promise<void> {
    await this.write(count, (order) => this.removal(order));
    await this.write(count, (order) => this.creation(this.count + order));
  }

  byAgent(): ReadonlyMap<AgentId, readonly AttemptId[]> {
    const groups = Map.groupBy(this.attempts, ([order]) => agentIdOf(order % this.agents));
    return new Map([...groups].map(([agentId, own]) => [agentId, own.map(([, id]) => id)]));
  }

  private creation(order: number): WriteGroup {
    const { attemptId, records } = this.task(order);
    this.attempts.set(order, attemptId);
    return records;
  }

  private removal(order: number): WriteGroup {
    this.attempts.delete(order);
    return this.task(order)
      .records.toReversed()
      .map(({ path }) => ({ op: 'delete', path }));
  }

  private task(order: number): ReturnType<typeof runningTask> {
    const ageMs = Math.max(0, Math.round(OLDEST_TASK_MS * (1 - order / this.count)));
    return runningTask(agentIdOf(order % this.agents), order, this.nowMs - ageMs, this.digest);
  }

  /** For the orders from 1 on. The next multi is made while one is under way. */
  private async write(count: number, writesOf: (order: number) => WriteGroup): Promise<void> {
    let before: Promise<unknown> | undefined;
    for (let from = 1; from <= count; from += TASKS_PER_MULTI) {
      const length = Math.min(TASKS_PER_MULTI, count + 1 - from);
      const operations = Array.from({ length }, (_, index) => writesOf(from + index)).flat();
      await before;
      before = new Promise((resolve, reject) =>
        this.client.request('multi', { operations }, (answer) =>
          answer.ok ? resolve(answer) : reject(answer.error),
        ),
      );
    }
    await before;
  }
}
