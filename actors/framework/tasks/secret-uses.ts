/** Tells the store of secrets which sets tasks, schedules and services still need. */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { getTaskId } from '#protocol/core/ids.ts';
import { findServiceSecretOwners, listDeliveries } from '../services/needs/secrets.ts';
import { getOwner } from './cron/runs.ts';
import { listScheduledTasks } from './cron/store.ts';
import type { Submission } from './model/submission.ts';
import type { Task } from './model/task.ts';
import type { Stores } from './stores.ts';

export function createSecretUses(
  stores: Stores,
  keptMs: number,
): Parameters<BundledDeps['secrets']['watchUse']>[0] {
  const { taskStore, services } = stores;
  return {
    keptMs,
    listDeliveries: (attemptId) => {
      const task = taskStore.get(getTaskId(attemptId));
      return task?.request.namedSecrets ? listDeliveries(services, task) : [];
    },
    listIds: () => new Set(findOwners(stores, taskStore.all()).keys()),
    findOwners: () => findOwners(stores, []),
    hasLiveTask: (id) => taskStore.liveLimit.secretSets.has(id),
  };
}

/** Maps the secrets of live tasks, schedules, services and `moreTasks` to their owners. */
function findOwners(
  { taskStore, schedules, services }: Stores,
  moreTasks: Iterable<Task>,
): Map<string, string> {
  const owners = findServiceSecretOwners(services);
  const add = (owner: string, { payload }: Pick<Submission, 'payload'>) => {
    if (payload?.secretsId !== undefined) owners.set(payload.secretsId, owner);
  };
  for (const [id, { owner }] of taskStore.liveLimit.secretSets) owners.set(id, owner);
  for (const task of moreTasks) add(task.owner, task);
  for (const schedule of schedules.byName.values())
    for (const task of listScheduledTasks(schedule.definition)) add(getOwner(schedule), task);
  return owners;
}
