/**
 * Submits the tasks of cron schedules when they are due. Each run has an idempotency key, and its
 * task is written before the schedule records it, so a failover neither loses nor duplicates a run
 * (docs/design/tasks.md#schedules-and-notifications).
 */

import type { TreeReaderDeps } from '#actors/client/tree-reader.ts';
import { type Caller, requireManagePermission } from '#actors/shared/auth/caller.ts';
import type { RecordCipher } from '#actors/shared/auth/record-cipher.ts';
import {
  countEntries,
  type Holder,
  SharedLimit,
  toHolder,
} from '#actors/shared/auth/shared-limit.ts';
import { qualifyName, toStoredName } from '#protocol/auth/owned-names.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CronReplies, ScheduleRequest, ScheduleView } from '#protocol/tasks/cron-api.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { ScheduledServices } from '../../services/model/contract.ts';
import type { Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import type { TaskStore } from '../store/task-store.ts';
import type { Admission } from '../submit/admission.ts';
import { createCheckedCalendar } from './calendar.ts';
import { assessEnd, assessSchedule, computeOverdueAtMs } from './outcomes.ts';
import {
  buildRun,
  findNextDueMs,
  getDueAtMs,
  getOwner,
  LATE_MS,
  listLastTaskIds,
  listTaskIds,
  parseRunNumber,
} from './runs.ts';
import {
  type Definition,
  isSameDefinition,
  listScheduledTasks,
  type Schedule,
  type ScheduledTask,
  ScheduleStore,
} from './store.ts';
import { getPublicId, toPage, toScheduleView } from './views.ts';

export interface CronSchedulerDeps extends TreeReaderDeps {
  readonly taskStore: TaskStore;
  /** Throws MesozooError. */
  readonly submit: (submission: Submission) => Task;
  readonly admission: Admission;
  /** Ignores a task that has ended. */
  readonly kill: (task: Task) => void;
  readonly cipher: RecordCipher;
  readonly getServices: () => ScheduledServices;
}

/** Keeps a turn short when many schedules are due at once, for example at midnight. */
const TASKS_PER_TICK = 50;
/** A daily run is not repeated even if the clock has been a week ahead for a long time. */
const PAST_DUE_TIMES_MAX = 8;

const scheduleLimit = new SharedLimit({
  what: 'schedules',
  limit: limits.schedules,
  code: 'TOO_MANY_SCHEDULES',
  remedy: 'remove one first',
});

export class CronScheduler {
  readonly store: ScheduleStore;
  private readonly deps: CronSchedulerDeps;
  /** The names of the schedules whose next due time may stem from a clock that was ahead. */
  private unchecked: string[] = [];
  /** The highest wall time since `unchecked` was filled. A new leader checks every schedule. */
  private latestMs = Number.POSITIVE_INFINITY;

  constructor(deps: CronSchedulerDeps) {
    this.deps = deps;
    this.store = new ScheduleStore(deps, deps.cipher);
  }

  /**
   * Called after schedules and tasks have been recovered. Records the runs that the previous leader
   * submitted but did not record.
   */
  onRecovered(): void {
    for (const schedule of this.store.byName.values()) {
      // The previous leader has committed the removal of the service, but not yet that of its schedule.
      if (this.getAvailability(schedule) === 'removed') {
        this.store.remove(schedule.name);
        continue;
      }
      const [unrecorded] = this.findTasks(listTaskIds(schedule));
      // A run can be a job of several tasks, and the previous leader may have written only some of
      // them. `startRun` submits the others.
      if (unrecorded !== undefined)
        this.startRun(schedule, getDueAtMs(schedule, unrecorded), unrecorded.submittedAtMs);
      this.recordEndedTasks(schedule);
    }
  }

  /** Idempotent. Throws BAD_REQUEST, SCHEDULE_EXISTS or TOO_MANY_SCHEDULES. */
  add(
    request: ScheduleRequest,
    [first, ...rest]: readonly ScheduledTask[],
    caller: Caller,
  ): ScheduleView {
    const { task, job, name: requestedName = first!.request.name, replace, ...when } = request;
    const name = qualifyName(requestedName, caller.name);
    const others = rest.length > 0 ? rest : undefined;
    const schedule = this.build(name, { ...when, submission: first!, others });
    const before = this.store.byName.get(name);
    if (before?.definition.service !== undefined)
      throw new MesozooError(
        'SCHEDULE_EXISTS',
        `the schedule ${requestedName} belongs to the service ${before.definition.service}: change it in the application's file, or choose another --name`,
      );
    if (before !== undefined && !replace) {
      if (isSameDefinition(before.definition, schedule.definition))
        return this.toView(before, caller);
      throw new MesozooError(
        'SCHEDULE_EXISTS',
        `a different schedule called ${requestedName} already exists: choose another --name, or use --replace`,
      );
    }
    if (before === undefined) this.requireRoom(caller, 1);
    this.put(schedule);
    return this.toView(schedule, caller);
  }

  /** Returns a schedule for `put`, with the progress of its predecessor. Throws BAD_REQUEST. */
  build(name: string, fields: Omit<Definition, 'addedAtMs'>): Schedule {
    const definition = { ...fields, addedAtMs: this.deps.clock.wallMs() };
    const calendar = createCheckedCalendar(fields.schedule, fields.timeZone);
    const progress = this.store.byName.get(name)?.progress ?? { paused: false, runs: 0 };
    const schedule = { name, definition, calendar, progress };
    if (findNextDueMs(schedule, this.deps.clock.wallMs()) !== undefined) return schedule;
    throw new MesozooError(
      'BAD_REQUEST',
      `the schedule ${JSON.stringify(fields.schedule)} is never due: specify a date that exists; the fields are minute, hour, day, month and weekday`,
    );
  }

  /** Throws TOO_MANY_SCHEDULES. */
  requireRoom(owner: Caller, amount: number): void {
    scheduleLimit.require(countEntries(this.store.byName, getOwner), toHolder(owner), amount);
  }

  put(schedule: Schedule): void {
    const before = this.store.byName.get(schedule.name);
    this.store.put(schedule);
    // Another timetable explains another wait. A deployment that repeats the same one does not.
    if (before?.definition.schedule !== schedule.definition.schedule)
      this.store.update(schedule, { overdueAtMs: undefined });
    if (!schedule.progress.paused)
      this.store.update(schedule, { nextAtMs: findNextDueMs(schedule, this.deps.clock.wallMs()) });
  }

  *listProblems(getHolder: (owner: string) => Holder): Generator<Problem> {
    const { byName } = this.store;
    const nowMs = this.deps.clock.wallMs();
    for (const one of byName.values())
      if (this.getAvailability(one) !== 'stopped')
        yield* assessSchedule(one, this.findLiveTask(one), nowMs);
    yield* scheduleLimit.listProblems('schedules', countEntries(byName, getOwner), getHolder);
  }

  /** Throws NO_SCHEDULE. `remove`, `setPaused` and `runNow` also throw NOT_ALLOWED. */
  get(id: string, caller: Caller): ScheduleView {
    return this.toView(this.find(id, caller), caller);
  }

  remove(id: string, caller: Caller): ScheduleView {
    const schedule = this.findControllable(id, caller);
    this.store.remove(schedule.name);
    return this.toView(schedule, caller);
  }

  /** Runs that were due during a pause are skipped. */
  setPaused(id: string, paused: boolean, caller: Caller): ScheduleView {
    const schedule = this.findControllable(id, caller);
    if (schedule.progress.paused !== paused)
      this.store.update(schedule, {
        paused,
        overdueAtMs: undefined,
        nextAtMs: paused ? undefined : findNextDueMs(schedule, this.deps.clock.wallMs()),
      });
    return this.toView(schedule, caller);
  }

  /** Throws BAD_REQUEST if the previous run prevents it, or the error of a rejected task. */
  runNow(id: string, caller: Caller): CronReplies['run'] {
    const schedule = this.findControllable(id, caller);
    for (const { request } of listScheduledTasks(schedule.definition))
      this.deps.admission.admit('schedule', { request, owner: getOwner(schedule) }, caller);
    const blocking = this.findBlockingTask(schedule);
    if (blocking !== undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `the previous run of ${id}, ${blocking.id}, is still ${blocking.chart.state}: wait for it, or kill it`,
      );
    const nowMs = this.deps.clock.wallMs();
    const error = this.startRun(schedule, Math.floor(nowMs), nowMs);
    if (error !== undefined) throw error;
    const tasks = this.findTasks(listLastTaskIds(schedule)).map((task) => ({
      taskId: task.id,
      number: task.order,
      name: task.request.name,
      state: task.chart.state,
    }));
    return { tasks };
  }

  list(after: string, limit: number, caller: Caller): CronReplies['list'] {
    const ids = Array.from(this.store.byName.values(), (one) => getPublicId(one, caller));
    return toPage(
      ids.filter((id) => id > after),
      limit,
      (id) => this.get(id, caller),
    );
  }

  tick(): void {
    const nowMs = this.deps.clock.wallMs();
    this.followClock(nowMs);
    const dueAt = ({ progress }: Schedule) => progress.nextAtMs ?? Number.POSITIVE_INFINITY;
    const due = [...this.store.byName.values()].filter((schedule) => dueAt(schedule) <= nowMs);
    let budget = TASKS_PER_TICK;
    for (const schedule of due.sort((a, b) => dueAt(a) - dueAt(b))) {
      if (budget <= 0) break;
      const availability = this.getAvailability(schedule);
      // The run stays due, and starts late.
      if (availability === 'pending') continue;
      const isStopped = availability === 'stopped';
      budget -= listScheduledTasks(schedule.definition).length;
      this.runIfAllowed(schedule, dueAt(schedule), nowMs, isStopped);
      const overdueAtMs = isStopped ? undefined : computeOverdueAtMs(schedule.progress);
      this.store.update(schedule, { overdueAtMs });
    }
  }

  /**
   * Called for every task that ends. A schedule stores the result of its last run, because the task
   * is archived eventually. For a job, the first task that did not finish determines it.
   */
  onTaskEnded(task: Task): void {
    const { id, owner, request } = task;
    const { state } = task.chart;
    const schedule = this.store.byName.get(qualifyName(request.env.MESOZOO_SCHEDULE ?? '', owner));
    if (schedule === undefined) return;
    // If runs overlap, each may end only after the next has started, and must count all the same.
    const isOfLastRun = listLastTaskIds(schedule).includes(id);
    const run = isOfLastRun ? schedule.progress.runs : parseRunNumber(schedule, task);
    if (Number.isNaN(run) || run > schedule.progress.runs) return;
    const ids: readonly string[] = isOfLastRun
      ? listLastTaskIds(schedule)
      : listTaskIds(schedule, run);
    const outcome =
      ids.includes(id) && assessEnd(schedule.progress, task, run, this.findTasks(ids));
    if (outcome) this.store.update(schedule, outcome);
    if (!isOfLastRun) return;
    const lastRun = schedule.progress.lastRun!;
    const hasFailed = isFinal(lastRun.state) && lastRun.state !== 'TASK_FINISHED';
    if (lastRun.state !== state && (lastRun.taskId === id || !hasFailed))
      this.store.update(schedule, { lastRun: { ...lastRun, taskId: id, state } });
  }

  /**
   * If the clock was ahead and has been set back, the stored due times lie far in the future, and
   * nothing would run until then. We compute them again, for some schedules in each tick.
   */
  private followClock(nowMs: number): void {
    if (nowMs < this.latestMs - LATE_MS) {
      this.unchecked = [...this.store.byName.keys()];
      this.latestMs = nowMs;
    }
    this.latestMs = Math.max(this.latestMs, nowMs);
    for (const name of this.unchecked.splice(0, TASKS_PER_TICK)) {
      const schedule = this.store.byName.get(name);
      const wasAtMs = schedule?.progress.nextAtMs;
      // The schedule was removed since we listed it, or is paused, or is never due again.
      if (schedule === undefined || wasAtMs === undefined) continue;
      if ((schedule.calendar.after(nowMs + LATE_MS) ?? wasAtMs) >= wasAtMs) continue;
      const nextAtMs = findNextDueMs(schedule, nowMs) ?? wasAtMs;
      if (nextAtMs >= wasAtMs) continue;
      this.deps.log.warn('the clock was set back: schedule follows it', {
        name,
        wasAtMs,
        nextAtMs,
      });
      this.store.update(schedule, { nextAtMs });
    }
  }

  private runIfAllowed(
    schedule: Schedule,
    dueAtMs: number,
    nowMs: number,
    isStopped: boolean,
  ): void {
    const { service, missed } = schedule.definition;
    const skip = (reason: string, untilMs = nowMs) => {
      this.deps.log.info('scheduled run skipped', { name: schedule.name, reason });
      const nextAtMs = schedule.calendar.after(untilMs);
      this.store.update(schedule, { nextAtMs, lastSkipped: { dueAtMs, reason } });
    };
    const blocking = this.findBlockingTask(schedule);
    const orService = service ? `, or ${service} had no good version or a moving volume,` : '';
    if (isStopped) skip(`the service ${service} was stopped`);
    else if (schedule.progress.pastDueAtMs?.includes(dueAtMs))
      skip('it has run already, before the clock was set back');
    else if (missed === 'skip' && nowMs - dueAtMs > LATE_MS)
      skip(`there was no leading master${orService} at that time`, nowMs - LATE_MS);
    else if (blocking !== undefined)
      skip(`the previous run, ${blocking.id}, was still ${blocking.chart.state}`);
    else {
      const error = this.startRun(schedule, dueAtMs, nowMs);
      if (error === undefined) return;
      skip(error.message);
      this.store.update(schedule, { failure: { run: schedule.progress.runs } });
    }
  }

  /**
   * Submits the missing tasks of a run, and records it. If a task is rejected, kills the job's other tasks and returns the
   * error. Such a run counts too, because it has used its idempotency keys.
   */
  private startRun(schedule: Schedule, dueAtMs: number, atMs: number): MesozooError | undefined {
    const { calendar, progress } = schedule;
    const ids = listTaskIds(schedule);
    let rejection: MesozooError | undefined;
    try {
      // A new leader records a run that exists. Building it again could fail, because its service's
      // agents have not registered yet, and the running task would then be killed below.
      const exists = this.findTasks(ids).length === ids.length;
      const submissions = exists ? [] : buildRun(schedule, dueAtMs, this.deps.getServices());
      for (const [at, submission] of submissions.entries())
        if (this.deps.taskStore.get(ids[at]!) === undefined) this.deps.submit(submission);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      rejection = error;
    }
    const tasks = this.findTasks(ids);
    const [first] = tasks;
    // The very first task was rejected, so the run has used no key and does not count.
    if (first === undefined) return rejection;
    if (rejection !== undefined) for (const task of tasks.toReversed()) this.deps.kill(task);
    const taskIds = tasks.length > 1 ? tasks.map(({ id }) => id) : undefined;
    this.store.update(schedule, {
      runs: progress.runs + 1,
      lastRun: { dueAtMs, taskId: first.id, state: first.chart.state, taskIds },
      // A manual run does not replace a scheduled one.
      ...(dueAtMs === progress.nextAtMs && {
        nextAtMs: calendar.after(Math.max(dueAtMs, atMs)),
        pastDueAtMs: [...(progress.pastDueAtMs ?? []), dueAtMs].slice(-PAST_DUE_TIMES_MAX),
      }),
    });
    this.recordEndedTasks(schedule);
    return rejection;
  }

  private recordEndedTasks(schedule: Schedule): void {
    for (const task of this.findTasks(listLastTaskIds(schedule)))
      if (task.chart.isFinal) this.onTaskEnded(task);
  }

  /** Even if overlap is allowed, runs must not pile up behind one that is still waiting. */
  private findBlockingTask(schedule: Schedule): Task | undefined {
    const live = this.findLiveTask(schedule);
    return schedule.definition.overlap && live?.chart.isActive ? undefined : live;
  }

  /** Returns a task of the last run that has not ended, preferably one that has started. */
  private findLiveTask(schedule: Schedule): Task | undefined {
    const live = this.findTasks(listLastTaskIds(schedule)).filter(({ chart }) => !chart.isFinal);
    return live.find(({ chart }) => chart.isActive) ?? live[0];
  }

  private findTasks(ids: readonly string[]): Task[] {
    return ids.flatMap((id) => this.deps.taskStore.get(id as TaskId) ?? []);
  }

  private find(id: string, caller: Caller): Schedule {
    const schedule = this.store.byName.get(toStoredName(id, caller.name));
    if (schedule === undefined) throw new MesozooError('NO_SCHEDULE', `there is no schedule ${id}`);
    return schedule;
  }

  private findControllable(id: string, caller: Caller): Schedule {
    const schedule = this.find(id, caller);
    for (const { request } of listScheduledTasks(schedule.definition))
      requireManagePermission(caller, getOwner(schedule), request.queue, `the schedule ${id}`);
    return schedule;
  }

  private toView(schedule: Schedule, caller: Caller): ScheduleView {
    return toScheduleView(schedule, this.findLiveTask(schedule), caller);
  }

  private getAvailability(schedule: Schedule) {
    const { service } = schedule.definition;
    if (service === undefined) return 'available';
    return this.deps.getServices().getAvailability(service, getOwner(schedule));
  }
}
