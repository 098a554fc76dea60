/** Test fixture: a cluster with calls, whose masters have histories that the test can break. */

import type { RunningMaster } from '#actors/master/testing/small-cluster.ts';
import type { SaveCallback } from '#actors/ports/actor.ts';
import type { HistoryChange, HistoryStore } from '#actors/ports/history-store.ts';
import type { HistoryView } from '#protocol/tasks/history-api.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { CallCluster } from '../../calls/testing/call-cluster.ts';
import { MemoryHistory } from '../memory-store.ts';
import type { HistoryLimits } from '../options.ts';

export type Defer = (run: () => void) => void;
export type MasterWith<Store> = RunningMaster & { readonly history: Store };

export class Disk extends MemoryHistory {
  isFull = false;
  blockReads = 0;
  private readonly later: Defer;

  constructor(defer: Defer) {
    super(defer);
    this.later = defer;
  }

  override getBlock(id: string) {
    this.blockReads += 1;
    return super.getBlock(id);
  }

  override write(change: HistoryChange, saved: SaveCallback): void {
    if (this.isFull) this.later(() => saved({ code: 'DISK_FULL', message: 'full' }));
    else super.write(change, saved);
  }
}

export class ArchiveCluster<Store extends HistoryStore = Disk> extends CallCluster {
  readonly first: MasterWith<Store>;
  private readonly createStore: () => Store;
  private readonly historyLimits: Partial<HistoryLimits>;

  constructor(createStore: (defer: Defer) => Store, historyLimits: Partial<HistoryLimits> = {}) {
    let defer: Defer;
    const create = () => createStore((run) => defer(run));
    const history = create();
    super({ history, historyLimits, retention: { count: 0 } });
    defer = (run) => void this.world.clock.after(20, run);
    this.first = { ...this.leader, history };
    this.createStore = create;
    this.historyLimits = historyLimits;
  }

  addMaster(id: string, history = this.createStore()): MasterWith<Store> {
    const { historyLimits } = this;
    return { ...this.master(id, { history, historyLimits, retention: { count: 0 } }), history };
  }

  switchTo(next: RunningMaster): void {
    this.leader.kill();
    this.expireSessions(this.leader);
    this.lead(next);
    this.follow(next);
    this.leader = next;
  }

  /** Submits a call for each input, and returns their ids. */
  callAll(inputs: readonly unknown[], call: object = {}, keyPrefix?: string): string[] {
    const calls = inputs.map((input, index) => ({
      input,
      idempotencyKey: keyPrefix && `${keyPrefix}${index}`,
    }));
    const idempotencyKey =
      keyPrefix === undefined
        ? `mesozoo-auto/${this.events.length}-${this.world.clock.monotonicMs()}`
        : undefined;
    const request = { call: { function: 'echo', ...call }, calls, idempotencyKey };
    const reply = this.ask('task.submitCalls', request);
    if (reply.error !== undefined) throw new Error(JSON.stringify(reply.error));
    return (reply.calls as { taskId: string }[]).map(({ taskId }) => taskId);
  }

  getHistory(request = {}): HistoryView {
    return this.ask('task.history', request) as unknown as HistoryView;
  }

  /** Runs until no ended call is in the tree. */
  archive(): void {
    this.run(1000);
    for (let round = 0; this.getHistory().calls!.inTree > 0; round++) {
      if (round === 120) throw new Error('the calls are not archived');
      this.run(500);
    }
  }

  /** Returns the code with which the request is refused, if it is. */
  getCode(name: string, request: object): string | undefined {
    return this.refusal(name, request)?.code;
  }

  listSegments(): string[] {
    return [...this.coord.nodes.keys()].filter((path) => path.startsWith(`${treePaths.calls}/`));
  }

  listResults(taskIds: readonly string[]): unknown[] {
    const { tasks } = this.ask('task.wait', { taskIds }) as unknown as TaskReplies['wait'];
    return tasks.map(({ result }) => result);
  }

  countUsed(): number {
    const { usage } = this.ask('task.usage', {}) as TaskReplies['usage'];
    return usage.reduce((sum, { tasks }) => sum + tasks, 0);
  }

  listIds(filter: object): string[] {
    const ids: string[] = [];
    for (;;) {
      const reply = this.ask('task.list', { fields: ['state'], ...filter, after: ids.at(-1) });
      if (reply.error !== undefined) throw new Error(JSON.stringify(reply.error));
      const { tasks, more } = reply as TaskReplies['list'];
      ids.push(...tasks.map(({ taskId }) => taskId));
      if (!more) return ids;
    }
  }
}

export function range(count: number, from = 0): number[] {
  return Array.from({ length: count }, (_, index) => from + index);
}
