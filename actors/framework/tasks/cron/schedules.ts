/**
 * Submits the tasks of cron schedules when they are due. Each run has an idempotency key, and its
 * task is written before the schedule records it, so a failover neither loses nor duplicates a run
 * (decision 32).
 */

import {
  parseQualifiedName,
  qualifyName,
  toStoredName,
} from '../../../../protocol/auth/owned-names.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type {
  CronReplies,
  ScheduleRequest,
  ScheduleView,
} from '../../../../protocol/tasks/cron-api.ts';
import type { TreeReaderDeps } from '../../../client/tree-reader.ts';
import { type Caller, requireManagePermission } from '../../../shared/auth/caller.ts';
import { deriveTaskId, isSameRequest, toCanonicalJson } from '../model/identity.ts';
import { type Submission, toPayloadView } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { mayControlTask, redactRequest } from '../queries/authorization.ts';
import type { TaskStore } from '../store/task-store.ts';
import { Calendar } from './calendar.ts';
import { type Definition, type Schedule, ScheduleStore } from './store.ts';

export interface CronSchedulerDeps extends TreeReaderDeps {
  readonly taskStore: TaskStore;
  /** Throws MesozooError. */
  readonly submit: (submission: Submission) => Task;
}

/** A run that is overdue by less than this is late, not missed. A failover takes seconds. */
const LATE_MS = 60_000;
/** Keeps a turn short when many schedules are due at once, for example at midnight. */
const RUNS_PER_TICK = 50;
const PAGE_BYTES = limits.natsPayloadBytes / 2;

export class CronScheduler {
  readonly store: ScheduleStore;
  private readonly deps: CronSchedulerDeps;

  constructor(deps: CronSchedulerDeps) {
    this.deps = deps;
    this.store = new ScheduleStore(deps);
  }

  /**
   * Called after schedules and tasks have been recovered. Records the runs that the previous leader
   * submitted but did not record.
   */
  onRecovered(): void {
    for (const schedule of this.store.byName.values()) {
      const { nextAtMs } = schedule.progress;
      const unrecorded = this.deps.taskStore.get(
        deriveTaskId(buildRunKey(schedule), getOwner(schedule)),
      );
      if (unrecorded !== undefined)
        this.recordRun(schedule, nextAtMs ?? unrecorded.submittedAtMs, unrecorded);
      const last = this.lastTask(schedule);
      if (last?.chart.isFinal) this.onTaskEnded(last);
    }
  }

  /** Idempotent. Throws BAD_REQUEST, SCHEDULE_EXISTS or TOO_MANY_SCHEDULES. */
  add(
    request: ScheduleRequest,
    submission: Definition['submission'],
    caller: Caller,
  ): ScheduleView {
    const { task, name: requestedName = task.name, replace, ...when } = request;
    const name = qualifyName(requestedName, caller.name);
    const definition = { ...when, submission, addedAtMs: this.deps.clock.wallMs() };
    const calendar = new Calendar(when.schedule, when.timeZone);
    const before = this.store.byName.get(name);
    const progress = before?.progress ?? { paused: false, runs: 0 };
    const schedule = { name, definition, calendar, progress };
    const nextAtMs = this.nextFromNow(schedule);
    if (nextAtMs === undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `the schedule ${JSON.stringify(when.schedule)} is never due: specify a date that exists; the fields are minute, hour, day, month and weekday`,
      );
    if (before !== undefined && !replace) {
      if (isSameDefinition(before.definition, definition)) return this.toView(before, caller);
      throw new MesozooError(
        'SCHEDULE_EXISTS',
        `a different schedule called ${requestedName} already exists: choose another --name, or use --replace`,
      );
    }
    if (before === undefined && this.store.byName.size >= limits.schedules)
      throw new MesozooError(
        'TOO_MANY_SCHEDULES',
        `there are ${limits.schedules} schedules already: remove one first`,
      );
    this.store.put(schedule);
    if (!progress.paused) this.store.update(schedule, { nextAtMs });
    return this.toView(schedule, caller);
  }

  /** Throws NO_SCHEDULE. `remove` and `setPaused` also throw NOT_ALLOWED. */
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
        nextAtMs: paused ? undefined : this.nextFromNow(schedule),
      });
    return this.toView(schedule, caller);
  }

  /** Lists schedules in id order. A page is cut short if it would not fit into one message. */
  list(after: string, limit: number, caller: Caller): CronReplies['list'] {
    const ids = [...this.store.byName.values()]
      .map((one) => getPublicId(one, caller))
      .filter((id) => id > after)
      .sort();
    const schedules: ScheduleView[] = [];
    let bytes = 0;
    for (const id of ids.slice(0, limit)) {
      const view = this.get(id, caller);
      bytes += Buffer.byteLength(JSON.stringify(view));
      if (schedules.length > 0 && bytes > PAGE_BYTES) break;
      schedules.push(view);
    }
    return { schedules, more: schedules.length < ids.length };
  }

  tick(): void {
    const nowMs = this.deps.clock.wallMs();
    const dueAt = ({ progress }: Schedule) => progress.nextAtMs ?? Number.POSITIVE_INFINITY;
    const due = [...this.store.byName.values()].filter((schedule) => dueAt(schedule) <= nowMs);
    for (const schedule of due.sort((a, b) => dueAt(a) - dueAt(b)).slice(0, RUNS_PER_TICK))
      this.run(schedule, dueAt(schedule), nowMs);
  }

  /**
   * Called for every task that ends. A schedule stores the result of its last run, because the task
   * is archived eventually.
   */
  onTaskEnded({ id, owner, request, chart }: Task): void {
    const schedule = this.store.byName.get(qualifyName(request.env.MESOZOO_SCHEDULE ?? '', owner));
    const lastRun = schedule?.progress.lastRun;
    if (schedule !== undefined && lastRun?.taskId === id && lastRun.state !== chart.state)
      this.store.update(schedule, { lastRun: { ...lastRun, state: chart.state } });
  }

  private run(schedule: Schedule, dueAtMs: number, nowMs: number): void {
    const { missed, overlap } = schedule.definition;
    const skip = (reason: string, untilMs = nowMs) => {
      this.deps.log.info('scheduled run skipped', { name: schedule.name, reason });
      const nextAtMs = schedule.calendar.after(untilMs);
      this.store.update(schedule, { nextAtMs, lastSkipped: { dueAtMs, reason } });
    };
    const last = this.lastTask(schedule);
    if (missed === 'skip' && nowMs - dueAtMs > LATE_MS)
      skip('there was no leading master at that time', nowMs - LATE_MS);
    // Even if overlap is allowed, runs must not pile up behind one that is still waiting for
    // resources.
    else if (last?.chart.isFinal === false && !(overlap && last.chart.isActive))
      skip(`the previous run, ${last.id}, was still ${last.chart.state}`);
    else
      try {
        this.recordRun(schedule, dueAtMs, this.deps.submit(buildRun(schedule, dueAtMs)));
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        skip(error.message);
      }
  }

  private recordRun(schedule: Schedule, dueAtMs: number, { id, chart, submittedAtMs }: Task): void {
    const { calendar, progress } = schedule;
    this.store.update(schedule, {
      runs: progress.runs + 1,
      lastRun: { dueAtMs, taskId: id, state: chart.state },
      nextAtMs: progress.paused ? undefined : calendar.after(Math.max(dueAtMs, submittedAtMs)),
    });
  }

  /** This leader's clock may be behind the clock of the leader that submitted the last run. */
  private nextFromNow({ calendar, progress }: Schedule): number | undefined {
    return calendar.after(Math.max(this.deps.clock.wallMs(), progress.lastRun?.dueAtMs ?? 0));
  }

  private lastTask({ progress: { lastRun } }: Schedule): Task | undefined {
    return lastRun && this.deps.taskStore.get(lastRun.taskId as TaskId);
  }

  private find(id: string, caller: Caller): Schedule {
    const schedule = this.store.byName.get(toStoredName(id, caller.name));
    if (schedule === undefined) throw new MesozooError('NO_SCHEDULE', `there is no schedule ${id}`);
    return schedule;
  }

  private findControllable(id: string, caller: Caller): Schedule {
    const schedule = this.find(id, caller);
    const { queue } = schedule.definition.submission.request;
    requireManagePermission(caller, getOwner(schedule), queue, `the schedule ${id}`);
    return schedule;
  }

  private toView(schedule: Schedule, caller: Caller): ScheduleView {
    const { definition, progress } = schedule;
    const { name, owner } = parseQualifiedName(schedule.name);
    const { submission, ...when } = definition;
    const { request, payload } = submission;
    const { lastRun } = progress;
    const view = {
      id: getPublicId(schedule, caller),
      name,
      owner,
      ...when,
      ...progress,
      lastRun: lastRun && {
        ...lastRun,
        state: this.lastTask(schedule)?.chart.state ?? lastRun.state,
      },
    };
    if (!mayControlTask(caller, { owner, request }))
      return { ...view, lastSkipped: undefined, redacted: true, task: redactRequest(request) };
    return {
      ...view,
      task: request,
      payload: payload && toPayloadView(payload),
    };
  }
}

function getOwner({ name }: Schedule): string {
  return parseQualifiedName(name).owner;
}

function getPublicId(schedule: Schedule, caller: Caller): string {
  const { name, owner } = parseQualifiedName(schedule.name);
  return qualifyName(name, owner, caller.name);
}

function buildRunKey({ name, definition, progress }: Schedule): string {
  return `cron/${name}/${definition.addedAtMs}/${progress.runs + 1}`;
}

function buildRun(schedule: Schedule, dueAtMs: number): Submission {
  const { submission } = schedule.definition;
  const { name, owner } = parseQualifiedName(schedule.name);
  const env = {
    ...submission.request.env,
    MESOZOO_SCHEDULE: name,
    MESOZOO_DUE_AT: new Date(dueAtMs).toISOString(),
  };
  const idempotencyKey = buildRunKey(schedule);
  return { ...submission, owner, request: { ...submission.request, env, idempotencyKey } };
}

/**
 * Ignores the encrypted payload, as idempotency keys do, but treats changed secrets as a
 * difference.
 */
function isSameDefinition(a: Definition, b: Definition): boolean {
  const rest = ({ submission: { payload }, addedAtMs, ...when }: Definition) =>
    toCanonicalJson([
      when,
      payload?.files ?? [],
      payload?.notify !== undefined,
      payload?.secretsId,
    ]);
  return rest(a) === rest(b) && isSameRequest(a.submission.request, b.submission.request);
}
