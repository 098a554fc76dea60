/** Tells which sources the tasks, schedules and services use (docs/design/sources.md#what-is-kept). */

import type { SourcesInUse } from '../../client/system/bundled-framework.ts';
import type { SourceName } from '../../ports/source-store.ts';
import { listLiveVersions } from '../services/model/records.ts';
import { resolveTaskId } from './api/task-numbers.ts';
import { getOwner } from './cron/runs.ts';
import { listScheduledTasks } from './cron/store.ts';
import type { Submission } from './model/submission.ts';
import { findTask } from './store/task-store.ts';
import type { Stores } from './stores.ts';
import type { SourceLookup } from './submit/sources.ts';

type Scope = Parameters<SourcesInUse['list']>[0];

export class SourceUses implements SourcesInUse {
  readonly keptMs: number;
  private readonly stores: Stores;

  constructor(stores: Stores, keptMs: number) {
    this.stores = stores;
    this.keptMs = keptMs;
  }

  /** A service stands for its last good version, as in `service run`. */
  readonly lookUp: SourceLookup = (named) => {
    const { taskStore, services } = this.stores;
    if ('task' in named) return findTask(taskStore, resolveTaskId(taskStore, named.task));
    const service = services.get(named.service);
    return { owner: service.owner, request: listLiveVersions(service)[0]!.request };
  };

  *list(scope: Scope): Generator<SourceName> {
    yield* this.stores.taskStore.liveLimit.sources.values();
    for (const { owner, request } of this.listOtherRequests(scope))
      if (request.source !== undefined) yield { owner, id: request.source };
  }

  private *listOtherRequests(scope: Scope): Generator<Pick<Submission, 'owner' | 'request'>> {
    const { taskStore, schedules, services } = this.stores;
    for (const schedule of schedules.byName.values())
      for (const { request } of listScheduledTasks(schedule.definition))
        yield { owner: getOwner(schedule), request };
    for (const service of services.services.values()) {
      const versions =
        scope === 'live' ? listLiveVersions(service) : service.volatile.versions.values();
      for (const { request } of versions) yield { owner: service.owner, request };
    }
    if (scope === 'all') yield* taskStore.ended();
  }
}
