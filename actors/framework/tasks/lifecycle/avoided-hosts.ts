/**
 * Keeps a task from the hosts on which it, or its owner's other tasks, have failed
 * (docs/design/scheduling.md#comparing-hosts).
 */

import { type LaunchHost, SUSPECT_REASON } from '#actors/client/system/launch-host.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { isSender } from '#protocol/tasks/notification-senders.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import { getSubmittedTask, type Task } from '../model/task.ts';
import { listPrerequisites } from './prerequisites.ts';
import { toResourceRequest } from './translation.ts';

/** Whether a user has submitted the task, and not a service or the master. */
export function isJob({ request }: Task): boolean {
  return findServiceName(request) === undefined && !isSender(request);
}

/**
 * Returns the constraints that the task's resource request needs beyond its own. `exclusions` are
 * those of `excludeSuspects`, and take the place of the constraint against all suspect hosts.
 */
export function listAvoidingConstraints(
  host: LaunchHost,
  task: Task,
  exclusions?: readonly Constraint[],
): Constraint[] {
  return listOwnExclusions(task).concat(exclusions ?? findSuspectsConstraint(host, task) ?? []);
}

/** Returns undefined unless the task can do without the hosts that are suspect for its owner. */
export function findSuspectsConstraint(host: LaunchHost, task: Task): Constraint | undefined {
  const suspects = host.suspects.findConstraint(task.owner);
  if (suspects === undefined || !isJob(task)) return undefined;
  return couldRunWith(host, task, [...listOwnExclusions(task), suspects]) ? suspects : undefined;
}

/** Like `findSuspectsConstraint`, but names each suspect host, except those in `spared`. */
export function excludeSuspects(
  host: LaunchHost,
  task: Task,
  spared: readonly string[],
): Constraint[] {
  if (findSuspectsConstraint(host, task) === undefined) return [];
  return host.suspects
    .listAvoided(task.owner)
    .filter((hostname) => !spared.includes(hostname))
    .map((not) => ({ attribute: 'hostname', not, because: SUSPECT_REASON }));
}

function listOwnExclusions({ failedOn }: Task): Constraint[] {
  return failedOn === undefined ? [] : [excludeHost(failedOn)];
}

export function couldRunWithout(host: LaunchHost, task: Task, hostname: string): boolean {
  return couldRunWith(host, task, [excludeHost(hostname)]);
}

function couldRunWith(host: LaunchHost, task: Task, more: readonly Constraint[]): boolean {
  const requested = toResourceRequest(task, getSubmittedTask(task).directoryAgents);
  const prepared = host.obstacles.listConstraints(listPrerequisites(host, task));
  const constraints = [...(requested.constraints ?? []), ...prepared, ...more];
  return host.couldRun({ ...requested, constraints });
}

function excludeHost(hostname: string): Constraint {
  return { attribute: 'hostname', not: hostname, because: 'its last attempt has failed there' };
}
