/**
 * Writes the running tasks of a large cluster directly to the tree, bypassing the leading master.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import { buildAgentId, buildRunningTask } from './records.ts';

const TASKS_PER_MULTI = 200;
const OLDEST_TASK_MS = 2 * 3_600_000;

export class RunningTasks {
  readonly count: number;
  private readonly client: CoordClient;
  private readonly digest: string;
  private readonly agents: number;
  private readonly nowMs = Date.now();
  /** Keyed by submission order. */
  private readonly attempts = new Map<number, AttemptId>();

  constructor(client: CoordClient, digest: string, agents: number, tasksPerAgent: number) {
    this.client = client;
    this.digest = digest;
    this.agents = agents;
    this.count = agents * tasksPerAgent;
  }

  fill(): Promise<void> {
    return this.write(this.count, (order) => this.buildCreates(order));
  }

  /** Replaces the oldest `count` tasks with new ones. Call at most once. */
  async replaceOldest(count: number): Promise<void> {
    await this.write(count, (order) => this.buildDeletes(order));
    await this.write(count, (order) => this.buildCreates(this.count + order));
  }

  groupByAgent(): ReadonlyMap<AgentId, readonly AttemptId[]> {
    const groups = Map.groupBy(this.attempts, ([order]) => buildAgentId(order % this.agents));
    return new Map([...groups].map(([agentId, entries]) => [agentId, entries.map(([, id]) => id)]));
  }

  private buildCreates(order: number): WriteGroup {
    const { attemptId, records } = this.task(order);
    this.attempts.set(order, attemptId);
    return records;
  }

  private buildDeletes(order: number): WriteGroup {
    this.attempts.delete(order);
    return this.task(order)
      .records.toReversed()
      .map(({ path }) => ({ op: 'delete', path }));
  }

  private task(order: number): ReturnType<typeof buildRunningTask> {
    const ageMs = Math.max(0, Math.round(OLDEST_TASK_MS * (1 - order / this.count)));
    return buildRunningTask(
      buildAgentId(order % this.agents),
      order,
      this.nowMs - ageMs,
      this.digest,
    );
  }

  /**
   * Writes the records for orders 1 to `count`. Builds the next multi while the previous one is in
   * flight.
   */
  private async write(count: number, buildWrites: (order: number) => WriteGroup): Promise<void> {
    let before: Promise<unknown> | undefined;
    for (let from = 1; from <= count; from += TASKS_PER_MULTI) {
      const length = Math.min(TASKS_PER_MULTI, count + 1 - from);
      const operations = Array.from({ length }, (_, index) => buildWrites(from + index)).flat();
      await before;
      before = new Promise((resolve, reject) =>
        this.client.request('multi', { operations }, (reply) =>
          reply.ok ? resolve(reply) : reject(reply.error),
        ),
      );
    }
    await before;
  }
}
