/**
 * Kills the tasks whose lease has ended (docs/design/tasks.md#leases). A *lease* ties a task to a
 * *holder*, so that it does not outlive whoever needs it. The holder is a session, or one attempt
 * of another task. An array is tracked as one task.
 */

import type { CoordClient } from '#actors/client/contract.ts';
import type { CommitSlicer } from '#actors/core/commit-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { Task } from '../model/task.ts';
import type { TaskTransitions } from '../model/transitions.ts';
import type { TaskStore } from '../store/task-store.ts';
import { SessionChecker } from './session-checker.ts';

const POLL_INTERVAL_MS = 1_000;

interface Leased extends Pick<Task, 'holderRestarts'> {
  readonly request: Pick<Task['request'], 'lease'>;
}

export interface LeaseTrackerDeps {
  readonly slicer: CommitSlicer;
  readonly clock: Clock;
  readonly client: Pick<CoordClient, 'request'>;
  readonly taskStore: TaskStore;
  readonly lifecycle: Pick<TaskTransitions, 'kill'>;
}

export class LeaseTracker {
  /** True while a new leader has tasks to kill whose lease ended before it could start them. */
  isCatchingUp = false;
  private readonly deps: LeaseTrackerDeps;
  private readonly sessions: SessionChecker;
  /** The live tasks, oldest first, by the id of the session or task that holds their lease. */
  private readonly bySession = new Map<string, Set<Task>>();
  private readonly byTask = new Map<string, Set<Task>>();
  /** The tasks to kill. A work list avoids recursion on long chains. */
  private readonly worklist: { readonly task: Task; readonly cause: string }[] = [];
  private isStarted = false;
  private nextPollAtMs = 0;

  constructor(deps: LeaseTrackerDeps) {
    this.deps = deps;
    this.sessions = new SessionChecker(deps.client);
  }

  /**
   * Looks up the sessions that the tasks name, and calls `next`, in which `requireLive` is up to
   * date. Synchronous if they name none; otherwise an error that `next` throws goes to `refuse`.
   */
  refresh(tasks: readonly Leased[], next: () => void, refuse: (error: MesozooError) => void): void {
    const ids = tasks.flatMap(({ request }) => request.lease?.session ?? []);
    this.sessions.check(ids, next, refuse);
  }

  /** Throws LEASE_ENDED. Call it within `refresh`. */
  requireLive(task: Leased): void {
    const cause = this.describeEnd(task);
    if (cause === undefined) return;
    throw new MesozooError(
      'LEASE_ENDED',
      `lease: ${cause}: submit a new task with a live lease, or with none`,
    );
  }

  /** Starts tracking a new, reopened or recovered task. */
  track(task: Task): void {
    const { lease } = task.request;
    if (lease === undefined || task.element !== undefined || task.chart.isFinal) return;
    if (lease.taskId !== undefined)
      task.holderRestarts ??= this.deps.taskStore.get(lease.taskId as TaskId)?.restarts ?? 0;
    const [index, id] = this.locate(lease);
    index.getOrInsertComputed(id, () => new Set()).add(task);
    this.markIfEnded([task]);
  }

  /** Called when a task has ended. */
  untrack(task: Task): void {
    if (task.request.lease === undefined) return;
    const [index, id] = this.locate(task.request.lease);
    const tasks = index.get(id);
    if (tasks?.delete(task) && tasks.size === 0) index.delete(id);
  }

  /** Called when a task has ended, or waits again after an attempt. */
  onHolderStopped({ id }: Task): void {
    const tasks = this.byTask.get(id);
    if (tasks === undefined) return;
    this.markIfEnded(tasks);
    this.killMarked();
  }

  /** Checks all sessions with one read. If that fails, no lease ends. */
  poll(done?: () => void): void {
    const ids = [...this.bySession.keys()];
    const finish = () => {
      this.nextPollAtMs = this.deps.clock.monotonicMs() + POLL_INTERVAL_MS;
      done?.();
    };
    const onChecked = () => {
      for (const id of this.sessions.ended) this.markIfEnded(this.bySession.get(id) ?? []);
      this.killMarked();
      finish();
    };
    this.nextPollAtMs = Number.POSITIVE_INFINITY;
    this.sessions.check(ids, onChecked, finish);
  }

  /** Called once all recovered tasks are tracked. */
  start(): void {
    this.isStarted = this.isCatchingUp = true;
    this.killMarked();
    this.deps.slicer.after(this, () => {
      this.isCatchingUp = false;
    });
  }

  tick(): void {
    // Tasks may have been marked just after the previous job had emptied the worklist.
    this.killMarked();
    if (this.bySession.size > 0 && this.deps.clock.monotonicMs() >= this.nextPollAtMs) this.poll();
  }

  private locate({ session, taskId }: NonNullable<TaskRequest['lease']>) {
    return session === undefined
      ? ([this.byTask, taskId!] as const)
      : ([this.bySession, session] as const);
  }

  /** Returns why the task's lease has ended, or undefined if it is live or there is none. */
  private describeEnd({ request: { lease }, holderRestarts }: Leased): string | undefined {
    if (lease === undefined) return undefined;
    const { session, taskId } = lease;
    if (session !== undefined)
      return this.sessions.ended.has(session) ? `session ${session} is not open` : undefined;
    const holder = this.deps.taskStore.get(taskId as TaskId);
    if (holder === undefined) return `there is no waiting or running task ${taskId}`;
    if (holder.chart.isFinal) return `task ${taskId} has ended as ${holder.chart.state}`;
    const hasRestarted = holderRestarts !== undefined && holderRestarts !== (holder.restarts ?? 0);
    return hasRestarted ? `the attempt of task ${taskId} has ended` : undefined;
  }

  private markIfEnded(tasks: Iterable<Task>): void {
    for (const task of tasks) {
      const cause = this.describeEnd(task);
      if (cause === undefined) continue;
      this.untrack(task);
      this.worklist.push({ task, cause });
    }
  }

  /** Kills the newest first, so that none fails because its dependency had the same lease. */
  private killMarked(): void {
    if (this.isStarted && this.worklist.length > 0)
      this.deps.slicer.runIfIdle(this, this.killEach());
  }

  private *killEach(): Steps<void> {
    for (let next = this.worklist.pop(); next !== undefined; next = this.worklist.pop()) {
      const { task, cause } = next;
      // The work list is handled over several turns, so the task may have ended or been killed
      // since it was marked.
      if (task.chart.isFinal || task.chart.context.killRequested) continue;
      task.leaseEnd = `its lease has ended: ${cause}`;
      this.deps.lifecycle.kill(task, undefined);
      yield;
    }
  }
}
