/** Waits for the ends of any number of calls with few long polls, across failovers. */

import { awaitAbortable } from '#actors/client/abort.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskSummary } from '#protocol/tasks/task-completion.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import type { RequestOptions } from '#runtime/nats/client-connection.ts';
import { poll } from '#runtime/nats/poll.ts';
import { LONG_POLL_MS, SLACK_MS } from '../tasks/requests.ts';
import type { RequestScope, ResultOptions } from './call-types.ts';

const GROUP_SIZE_MAX = 256;
/** A smaller group costs the master little, however often it is asked for. */
const GROUP_SIZE_MIN = 16;
/** The master limits the tasks that a user awaits. A longer backlog takes turns. */
export const AWAITED_MAX = 20_000;
/** Calls that have outlasted a poll wait this long for others, with which they share the next. */
const REGROUP_MS = 100;

interface Waiter {
  readonly resolve: (summary: TaskSummary) => void;
  readonly reject: (error: unknown) => void;
}

export class ResultWaiter {
  private readonly read: RequestScope;
  /** By id or number. Each key is in `fresh`, `resting`, `backlog` or a request, and only once. */
  private readonly waiters = new Map<string, Waiter[]>();
  private fresh: string[] = [];
  private resting: string[] = [];
  /** Groups that wait for their turn, oldest first. */
  private readonly backlog = new Set<readonly string[]>();
  private awaited = 0;

  constructor(read: RequestScope) {
    this.read = read;
  }

  /** `id` may be a task's number. Rejects with TIMEOUT, NO_TASK or the signal's reason. */
  wait(id: string, { signal, timeoutSeconds }: ResultOptions = {}): Promise<TaskSummary> {
    if (timeoutSeconds === 0)
      return awaitAbortable(signal, (resolve, reject) => this.check(id).then(resolve, reject));
    if (signal === undefined && timeoutSeconds === undefined)
      return new Promise((resolve, reject) => this.add(id, { resolve, reject }));
    let cleanUp: (() => void) | undefined;
    return awaitAbortable<TaskSummary>(signal, (resolve, reject) => {
      const waiter = { resolve, reject };
      const expire = () => reject(createTimeoutError(id, timeoutSeconds!));
      const timer =
        timeoutSeconds === undefined ? undefined : systemClock.after(timeoutSeconds * 1000, expire);
      this.add(id, waiter);
      cleanUp = () => {
        timer?.cancel();
        const others = this.waiters.get(id)?.filter((one) => one !== waiter);
        if (others !== undefined) this.waiters.set(id, others);
      };
    }).finally(() => cleanUp?.());
  }

  private async check(id: string): Promise<TaskSummary> {
    const request = { taskIds: [id], timeoutSeconds: 0 };
    const reply = await this.read(({ call }) => call('task.wait', request, { hasLongReply: true }));
    if (!reply.ended) throw createTimeoutError(id, 0);
    return reply.tasks[0]!;
  }

  private add(id: string, waiter: Waiter): void {
    const others = this.waiters.get(id);
    if (others !== undefined) others.push(waiter);
    else {
      this.waiters.set(id, [waiter]);
      if (this.fresh.push(id) === 1) setImmediate(() => this.sendFresh());
    }
  }

  private sendFresh(): void {
    const ids = this.fresh;
    this.fresh = [];
    // Somebody may be waiting for a few calls, beside a backlog.
    if (ids.length <= GROUP_SIZE_MIN && this.awaited < 2 * AWAITED_MAX) this.send(ids);
    else this.enqueue(ids);
  }

  private enqueue(ids: readonly string[]): void {
    for (let from = 0; from < ids.length; from += GROUP_SIZE_MAX)
      this.backlog.add(ids.slice(from, from + GROUP_SIZE_MAX));
    this.sendBacklog();
  }

  private sendBacklog(): void {
    for (const ids of this.backlog) {
      if (this.awaited >= AWAITED_MAX) return;
      this.backlog.delete(ids);
      this.send(ids);
    }
  }

  private send(group: readonly string[]): void {
    const ids = this.keepAwaited(group);
    if (ids.length === 0) return;
    this.awaited += ids.length;
    void this.request(ids)
      .then(
        (ended) => this.onReply(ids, ended),
        (error: unknown) => this.onError(ids, error),
      )
      .then(() => {
        this.awaited -= ids.length;
        this.sendBacklog();
      });
  }

  /** Forgets the calls whose waiters have all left. */
  private keepAwaited(ids: readonly string[]): string[] {
    for (const id of ids) if (this.waiters.get(id)!.length === 0) this.waiters.delete(id);
    return ids.filter((id) => this.waiters.has(id));
  }

  private async request(taskIds: readonly string[]): Promise<readonly TaskSummary[]> {
    const request = { taskIds, any: true, onlyEnded: true, timeoutSeconds: LONG_POLL_MS / 1000 };
    const options = { deadlineMs: LONG_POLL_MS + SLACK_MS, hasLongReply: true };
    const { tasks } = await this.read((connection) => {
      const wait = (once: RequestOptions) =>
        connection.call('task.wait', request, { ...once, ...options });
      return poll(connection, wait);
    });
    return tasks;
  }

  private onReply(ids: readonly string[], ended: readonly TaskSummary[]): void {
    if (ended.length === 0) {
      this.rest(ids);
      return;
    }
    const byId = new Map<string, TaskSummary>();
    for (const summary of ended)
      byId.set(summary.taskId, summary).set(`${summary.number}`, summary);
    const left: string[] = [];
    for (const id of ids) {
      // The reply may spell an id differently, such as a number without its leading zeros.
      const summary = ids.length === 1 ? ended[0] : byId.get(id);
      if (summary === undefined) left.push(id);
      else for (const { resolve } of this.take(id)) resolve(summary);
    }
    // Each request costs as much as it has ids. Calls end roughly in their order, so if few end at a
    // time, we split the group, and only its first part is asked for often.
    const isSparse = left.length > Math.max(GROUP_SIZE_MIN, 2 * ended.length);
    if (isSparse || left.length === ids.length) this.sendHalves(left);
    else this.send(left);
  }

  private onError(ids: readonly string[], error: unknown): void {
    const code = error instanceof MesozooError ? error.code : undefined;
    // One unknown or malformed id fails its whole request.
    if (ids.length > 1 && (code === 'NO_TASK' || code === 'BAD_REQUEST')) this.sendHalves(ids);
    else for (const id of ids) for (const { reject } of this.take(id)) reject(error);
  }

  private sendHalves(ids: readonly string[]): void {
    const half = Math.ceil(ids.length / 2);
    this.send(ids.slice(0, half));
    this.send(ids.slice(half));
  }

  private rest(ids: readonly string[]): void {
    if (this.resting.length === 0)
      setTimeout(() => this.enqueue(this.resting.splice(0)), REGROUP_MS);
    this.resting.push(...ids);
  }

  private take(id: string): Waiter[] {
    const waiters = this.waiters.get(id)!;
    this.waiters.delete(id);
    return waiters;
  }
}

function createTimeoutError(id: string, timeoutSeconds: number): MesozooError {
  return new MesozooError('TIMEOUT', `call ${id} has not ended within ${timeoutSeconds} s`);
}
