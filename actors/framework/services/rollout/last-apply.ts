/**
 * Remembers what the last apply of an application has replaced, for `service rollback --application`
 * (docs/design/services.md#rolling-back-an-application).
 */

import { toCanonicalJson } from '#actors/shared/canonical-json.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ServiceSchedules } from '#protocol/services/spec/commands.ts';
import { isSameCode } from '../model/definitions.ts';
import { type Definition, getDeployment, getVersion, type Service } from '../model/records.ts';
import { listMembers } from '../needs/membership.ts';
import type { Deps } from '../store/deps.ts';

/** Returns the services of the application that its last apply has changed. */
export function listLastApplied({ store }: Deps, application: string | undefined): Service[] {
  const members = listMembers(store, application);
  const last = Math.max(...members.map(({ lastApply }) => lastApply?.number ?? 0));
  return members.filter(({ lastApply }) => lastApply?.number === last);
}

/**
 * Returns the number for an apply that is about to change the application. If a deployment of the
 * last apply has not succeeded, this one gets the same number. A rollback then returns to the state
 * before both, and not to the mixture between them.
 */
export function chooseApplyNumber(deps: Deps, application: string | undefined): number {
  const changed = listLastApplied(deps, application);
  const isUnfinished = changed.some(
    (one) =>
      getGoodVersion(one) === one.lastApply!.version &&
      !one.lastApply!.isUndone &&
      getDeployment(one).chart.value !== 'succeeded',
  );
  return (changed[0]?.lastApply?.number ?? 0) + (isUnfinished ? 0 : 1);
}

/** Call it before the deployment starts. A definition that only changes secrets does not count. */
export function recordNewVersion(
  deps: Deps,
  service: Service,
  definition: Definition,
  applyNumber: number,
): void {
  if (definition.settings.application === undefined) return;
  const good = getGoodVersion(service);
  const isSame = good !== undefined && isSameCode(getVersion(service, good), definition);
  if (!isSame || definition.isUnresolved) record(deps, service, applyNumber);
}

/** Call it before `declared` replaces the schedules of the application's services. */
export function recordNewSchedules(
  deps: Deps,
  application: string | undefined,
  declared: ServiceSchedules,
  applyNumber: number,
): void {
  for (const service of listMembers(deps.store, application)) {
    const own = Object.entries(declared).filter(([, one]) => one.service === service.name);
    const before = deps.schedules.list(service.name, service.owner);
    if (toCanonicalJson(Object.fromEntries(own)) !== toCanonicalJson(before))
      record(deps, service, applyNumber);
  }
}

function record(deps: Deps, service: Service, number: number): void {
  if (service.lastApply?.number === number) return;
  const schedules = deps.schedules.list(service.name, service.owner);
  const fits = Buffer.byteLength(JSON.stringify(schedules)) <= limits.taskRequestBytes;
  service.lastApply = { number, version: getGoodVersion(service), ...(fits && { schedules }) };
  deps.store.saveService(service);
}

/** A service that a rollback has stopped, because an apply had added it, counts as absent. */
function getGoodVersion(service: Service): number | undefined {
  const { lastApply, chart, stableVersion, previousVersion } = service;
  const isAbsent = lastApply?.isUndone && lastApply.version === undefined && !chart.isActive;
  return isAbsent ? undefined : (stableVersion ?? previousVersion);
}
