/**
 * The schedules that an application's file declares (docs/design/services.md#schedules). Each is an
 * ordinary schedule that names a service, and stores only its command. The rest of its task comes
 * from the service when it is due.
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { parseQualifiedName, qualifyName } from '#protocol/auth/owned-names.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ScheduleChange } from '#protocol/services/service-views.ts';
import type { ServiceSchedule, ServiceSchedules } from '#protocol/services/spec/commands.ts';
import { parseSubmission } from '#protocol/tasks/parse-submission.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import type { DeclaredSchedules, ScheduleScope } from '../../services/model/contract.ts';
import type { Admission } from '../submit/admission.ts';
import { validateSize } from '../submit/size.ts';
import { getOwner } from './runs.ts';
import type { CronScheduler } from './schedules.ts';
import { isSameDefinition, type Schedule } from './store.ts';

export class ApplicationSchedules implements DeclaredSchedules {
  private readonly deps: BundledDeps;
  private readonly admission: Admission;
  private readonly scheduler: CronScheduler;

  constructor(deps: BundledDeps, admission: Admission, scheduler: CronScheduler) {
    this.deps = deps;
    this.admission = admission;
    this.scheduler = scheduler;
  }

  prepare(scope: ScheduleScope, declared: ServiceSchedules, caller: Caller) {
    const { store } = this.scheduler;
    const wanted = Object.entries(declared).map(([name, fields]) => {
      try {
        return this.build(scope, name, fields, caller);
      } catch (cause) {
        if (!(cause instanceof MesozooError)) throw cause;
        throw new MesozooError(cause.code, `schedules.${name}: ${cause.message}`, { cause });
      }
    });
    const removed = this.listOf(scope).filter(
      (one) => !wanted.some(({ name }) => name === one.name),
    );
    const added = wanted.filter(({ name }) => !store.byName.has(name));
    for (const [owner, { length }] of Map.groupBy(added, getOwner)) {
      const freed = removed.filter((one) => getOwner(one) === owner).length;
      this.scheduler.requireRoom(this.deps.getCaller(owner), length - freed);
    }
    const getAction = ({ name, definition }: Schedule) => {
      const before = store.byName.get(name);
      if (before === undefined) return 'create';
      return isSameDefinition(before.definition, definition) ? 'none' : 'update';
    };
    const changed = wanted.filter((one) => getAction(one) !== 'none');
    const changes = [
      ...wanted.map((one) => toChange(one, getAction(one))),
      ...removed.map((one) => toChange(one, 'remove')),
    ];
    const commit = () => {
      for (const { name } of removed) store.remove(name);
      for (const schedule of changed) this.scheduler.put(schedule);
    };
    return { changes, commit };
  }

  list(service: string, owner: string): ServiceSchedules {
    const own = [...this.scheduler.store.byName.values()].filter(
      (one) => one.definition.service === service && getOwner(one) === owner,
    );
    return Object.fromEntries(
      own.map(({ name, definition }) => {
        const { schedule: cron, timeZone, missed, overlap, resources } = definition;
        const {
          command,
          argv,
          function: called,
          input,
          timeoutSeconds,
        } = definition.submission.request;
        const fields = {
          cron,
          timeZone,
          missed,
          overlap,
          resources,
          command,
          argv,
          function: called,
          input,
          timeoutSeconds,
        };
        return [parseQualifiedName(name).name, { ...fields, service }];
      }),
    );
  }

  removeAll(service: string): void {
    const { store } = this.scheduler;
    for (const { name, definition } of store.byName.values())
      if (definition.service === service) store.remove(name);
  }

  private listOf(scope: ScheduleScope): Schedule[] {
    return [...this.scheduler.store.byName.values()].filter((one) => isInScope(one, scope));
  }

  private build(scope: ScheduleScope, name: string, fields: ServiceSchedule, caller: Caller) {
    const { deps, scheduler } = this;
    const { cron, command, argv, function: called, input, timeoutSeconds, ...rest } = fields;
    const { owner, queue } = scope.get(fields.service)!;
    const storedName = qualifyName(name, owner);
    const before = scheduler.store.byName.get(storedName);
    if (before !== undefined && !isInScope(before, scope)) {
      const { service } = before.definition;
      const origin = service ? `belongs to the service ${service}` : 'was added with "cron add"';
      throw new MesozooError(
        'SCHEDULE_EXISTS',
        `a schedule of this name ${origin}: choose another name, or run "mesozoo cron rm ${qualifyName(name, owner, caller.name)}"`,
      );
    }
    const request =
      called === undefined
        ? submitRequest.parse({ name, command, argv, timeoutSeconds, queue })
        : parseSubmission({ name, function: called, input, timeoutSeconds });
    this.admission.admit('schedule', { request, owner }, caller);
    validateSize({ request, owner }, deps.getRecordBytesMax());
    return scheduler.build(storedName, { ...rest, schedule: cron, submission: { request } });
  }
}

function isInScope(schedule: Schedule, scope: ScheduleScope): boolean {
  const { service } = schedule.definition;
  return service !== undefined && scope.get(service)?.owner === getOwner(schedule);
}

function toChange(
  { name, definition }: Schedule,
  action: ScheduleChange['action'],
): ScheduleChange {
  const { schedule: cron, timeZone } = definition;
  return { name: parseQualifiedName(name).name, action, cron, timeZone };
}
