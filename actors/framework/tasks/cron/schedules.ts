/**
 * Submits the tasks of schedules when they are due. A run has an idempotency key, and its task is written before the
 * schedule notes it: wherever a leader dies, the next one neither loses the run nor makes it twice (decision 32).
 */

import { keptName, ownedName, readOwnedName } from '../../../../protocol/auth/owned-names.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type {
  CronReplies,
  ScheduleRequest,
  ScheduleView,
} from '../../../../protocol/tasks/cron-api.ts';
import type { TreeReaderDeps } from '../../../client/tree-reader.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import { demandToManage } from '../../../shared/auth/caller.ts';
import { mayLookInto, whatItHolds } from '../api/rights.ts';
import type { TaskBook } from '../model/book.ts';
import type { Task } from '../model/task.ts';
import { viewOfBrought } from '../submit/brought.ts';
import { canonical, idOfKey, isSameRequest } from '../submit/identity.ts';
import type { Submission } from '../submit/submit.ts';
import { Calendar } from './calendar.ts';
import { type Definition, type Schedule, ScheduleStore } from './store.ts';

export interface SchedulesDeps extends TreeReaderDeps {
  readonly book: TaskBook;
  /** Throws MesozooError. */
  readonly submit: (submission: Submission) => Task;
}

/** Up to here a run is late, not missed: a change of leader takes seconds. */
const LATE_MS = 60_000;
/** Many are due at midnight, and a turn is to be short. */
const RUNS_PER_TICK = 50;
const PAGE_BYTES = limits.natsPayloadBytes / 2;

export class Schedules {
  readonly store: ScheduleStore;
  private readonly deps: SchedulesDeps;

  constructor(deps: SchedulesDeps) {
    this.deps = deps;
    this.store = new ScheduleStore(deps);
  }

  /** Schedules and tasks are read: the tasks may know more. */
  recovered(): void {
    for (const schedule of this.store.byName.values()) {
      const { nextAtMs } = schedule.progress;
      const unnoted = this.deps.book.get(idOfKey(keyOfNextRun(schedule), ownerOf(schedule)));
      if (unnoted !== undefined) this.noteRun(schedule, nextAtMs ?? unnoted.submittedAtMs, unnoted);
      const last = this.lastTask(schedule);
      if (last?.chart.isFinal) this.ended(last);
    }
  }

  /** The same again changes nothing. Throws BAD_REQUEST, SCHEDULE_EXISTS, TOO_MANY_SCHEDULES. */
  add(
    request: ScheduleRequest,
    submission: Definition['submission'],
    caller: Caller,
  ): ScheduleView {
    const { task, name: given = task.name, replace, ...when } = request;
    const name = ownedName(given, caller.name);
    const definition = { ...when, submission, addedAtMs: this.deps.clock.wallMs() };
    const calendar = new Calendar(when.schedule, when.timeZone);
    const before = this.store.byName.get(name);
    const progress = before?.progress ?? { paused: false, runs: 0 };
    const schedule = { name, definition, calendar, progress };
    const nextAtMs = this.nextFromNow(schedule);
    if (nextAtMs === undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `the schedule ${JSON.stringify(when.schedule)} never comes: name a day that the calendar has; the fields are minute, hour, day, month and weekday`,
      );
    if (before !== undefined && !replace) {
      if (isSameDefinition(before.definition, definition)) return this.viewOf(before, caller);
      throw new MesozooError(
        'SCHEDULE_EXISTS',
        `there is another schedule called ${given}: give this one another --name, or say --replace`,
      );
    }
    if (before === undefined && this.store.byName.size >= limits.schedules)
      throw new MesozooError(
        'TOO_MANY_SCHEDULES',
        `there are ${limits.schedules} schedules already: remove one first`,
      );
    this.store.put(schedule);
    if (!progress.paused) this.store.update(schedule, { nextAtMs });
    return this.viewOf(schedule, caller);
  }

  /** Throws NO_SCHEDULE, as `remove` and `setPaused` do, which throw NOT_ALLOWED too. */
  get(id: string, caller: Caller): ScheduleView {
    return this.viewOf(this.find(id, caller), caller);
  }

  remove(id: string, caller: Caller): ScheduleView {
    const schedule = this.findToSteer(id, caller);
    this.store.remove(schedule.name);
    return this.viewOf(schedule, caller);
  }

  /** What was due in a pause is not made up. */
  setPaused(id: string, paused: boolean, caller: Caller): ScheduleView {
    const schedule = this.findToSteer(id, caller);
    if (schedule.progress.paused !== paused)
      this.store.update(schedule, {
        paused,
        nextAtMs: paused ? undefined : this.nextFromNow(schedule),
      });
    return this.viewOf(schedule, caller);
  }

  /** In the order of their ids; a page ends early where it would not fit a message. */
  list(after: string, limit: number, caller: Caller): CronReplies['list'] {
    const ids = [...this.store.byName.values()]
      .map((one) => idOf(one, caller))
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

  /** Of any task. A schedule remembers the end of its last one longer than the book does. */
  ended({ id, owner, request, chart }: Task): void {
    const schedule = this.store.byName.get(ownedName(request.env.MESOZOO_SCHEDULE ?? '', owner));
    const lastRun = schedule?.progress.lastRun;
    if (schedule !== undefined && lastRun?.taskId === id && lastRun.state !== chart.state)
      this.store.update(schedule, { lastRun: { ...lastRun, state: chart.state } });
  }

  private run(schedule: Schedule, dueAtMs: number, nowMs: number): void {
    const { missed, overlap } = schedule.definition;
    const skip = (why: string, untilMs = nowMs) => {
      this.deps.log.info('run of a schedule skipped', { name: schedule.name, why });
      const nextAtMs = schedule.calendar.after(untilMs);
      this.store.update(schedule, { nextAtMs, lastSkipped: { dueAtMs, why } });
    };
    const last = this.lastTask(schedule);
    if (missed === 'skip' && nowMs - dueAtMs > LATE_MS)
      skip('no master led at that time', nowMs - LATE_MS);
    // Even where they may overlap, runs do not pile up behind one that finds no room.
    else if (last?.chart.isFinal === false && !(overlap && last.chart.isActive))
      skip(`the run before, ${last.id}, was still ${last.chart.state}`);
    else
      try {
        this.noteRun(schedule, dueAtMs, this.deps.submit(nextRunOf(schedule, dueAtMs)));
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        skip(error.message);
      }
  }

  private noteRun(schedule: Schedule, dueAtMs: number, { id, chart, submittedAtMs }: Task): void {
    const { calendar, progress } = schedule;
    this.store.update(schedule, {
      runs: progress.runs + 1,
      lastRun: { dueAtMs, taskId: id, state: chart.state },
      nextAtMs: progress.paused ? undefined : calendar.after(Math.max(dueAtMs, submittedAtMs)),
    });
  }

  /** The clock of this leader may be behind that of the one that made the last run. */
  private nextFromNow({ calendar, progress }: Schedule): number | undefined {
    return calendar.after(Math.max(this.deps.clock.wallMs(), progress.lastRun?.dueAtMs ?? 0));
  }

  private lastTask({ progress: { lastRun } }: Schedule): Task | undefined {
    return lastRun && this.deps.book.get(lastRun.taskId as TaskId);
  }

  private find(id: string, caller: Caller): Schedule {
    const schedule = this.store.byName.get(keptName(id, caller.name));
    if (schedule === undefined) throw new MesozooError('NO_SCHEDULE', `there is no schedule ${id}`);
    return schedule;
  }

  private findToSteer(id: string, caller: Caller): Schedule {
    const schedule = this.find(id, caller);
    const { queue } = schedule.definition.submission.request;
    demandToManage(caller, ownerOf(schedule), queue, `the schedule ${id}`);
    return schedule;
  }

  private viewOf(schedule: Schedule, caller: Caller): ScheduleView {
    const { definition, progress } = schedule;
    const { name, owner } = readOwnedName(schedule.name);
    const { submission, ...when } = definition;
    const { request, brought } = submission;
    const { lastRun } = progress;
    const view = {
      id: idOf(schedule, caller),
      name,
      owner,
      ...when,
      ...progress,
      lastRun: lastRun && {
        ...lastRun,
        state: this.lastTask(schedule)?.chart.state ?? lastRun.state,
      },
    };
    if (!mayLookInto(caller, { owner, request }))
      return { ...view, lastSkipped: undefined, withheld: true, task: whatItHolds(request) };
    return {
      ...view,
      task: request,
      brought: brought && viewOfBrought(brought),
    };
  }
}

function ownerOf({ name }: Schedule): string {
  return readOwnedName(name).owner;
}

function idOf(schedule: Schedule, caller: Caller): string {
  const { name, owner } = readOwnedName(schedule.name);
  return ownedName(name, owner, caller.name);
}

function keyOfNextRun({ name, definition, progress }: Schedule): string {
  return `cron/${name}/${definition.addedAtMs}/${progress.runs + 1}`;
}

function nextRunOf(schedule: Schedule, dueAtMs: number): Submission {
  const { submission } = schedule.definition;
  const { name, owner } = readOwnedName(schedule.name);
  const env = {
    ...submission.request.env,
    MESOZOO_SCHEDULE: name,
    MESOZOO_DUE_AT: new Date(dueAtMs).toISOString(),
  };
  const idempotencyKey = keyOfNextRun(schedule);
  return { ...submission, owner, request: { ...submission.request, env, idempotencyKey } };
}

/** As for an idempotency key, what is sealed is not compared; but a new secret must not be passed over. */
function isSameDefinition(a: Definition, b: Definition): boolean {
  const rest = ({ submission: { brought }, addedAtMs, ...when }: Definition) =>
    canonical([when, brought?.files ?? [], brought?.notify !== undefined, brought?.secretsId]);
  return rest(a) === rest(b) && isSameRequest(a.submission.request, b.submission.request);
}
