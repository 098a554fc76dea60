/** Tracks the live tasks with images, whose owners can gain or lose the permission to run them. */

import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import { createImageProblem, type Problem } from '#protocol/cluster/problems.ts';
import { formatList } from '#protocol/core/format.ts';
import { normalizeImageName } from '#protocol/services/spec/images.ts';
import { findServiceName } from '#protocol/tasks/service-tasks.ts';
import type { ServiceHost } from '../../client/system/service-host.ts';
import { listLiveVersions, type Service } from '../services/model/records.ts';
import { listScheduledTasks, type Schedule } from './cron/store.ts';
import { hasRequest, type ResourceRequests } from './lifecycle/resource-requests.ts';
import type { Task } from './model/task.ts';

const NAMES_LISTED = 20;

interface OwnedTasks {
  readonly tasks: Set<Task>;
  /** The account to whose agents their requests are limited, if they are. */
  limitedTo?: string | undefined;
}

export class ImageTasks {
  private readonly host: ServiceHost;
  private readonly byOwner = new Map<string, OwnedTasks>();

  constructor(host: ServiceHost) {
    this.host = host;
  }

  onTaskChanged(task: Task): void {
    if (task.request.image === undefined) return;
    const owned = this.byOwner.get(task.owner) ?? { tasks: new Set() };
    if (task.chart.isFinal) owned.tasks.delete(task);
    else owned.tasks.add(task);
    if (owned.tasks.size === 0) this.byOwner.delete(task.owner);
    else this.byOwner.set(task.owner, owned);
  }

  /** Returns the normalized names and ids of the images that tasks, schedules and rollbacks need. */
  listNeeded(services: Iterable<Service>, schedules: Iterable<Schedule>): Set<string> {
    const names = new Set<string | undefined>();
    for (const { tasks } of this.byOwner.values())
      for (const { request } of tasks) names.add(request.image);
    for (const { definition } of schedules)
      for (const { request } of listScheduledTasks(definition)) names.add(request.image);
    for (const { volatile } of services)
      for (const { request, image } of volatile.versions.values())
        names.add(image?.id ?? request.image).add(image?.digest);
    return new Set([...names].flatMap((name) => (name ? normalizeImageName(name) : [])));
  }

  /** Call before each flush. Replaces the requests of owners whose permission has changed. */
  updateRequests(requests: ResourceRequests): void {
    for (const [owner, owned] of this.byOwner) {
      const limitedTo = this.host.listPermissionConstraints(owner)[0]?.account;
      if (limitedTo === owned.limitedTo) continue;
      owned.limitedTo = limitedTo;
      for (const task of owned.tasks) if (hasRequest(task)) requests.enqueue(task);
    }
  }

  /** Returns one problem for each owner whose work lacks the permission. */
  listProblems(services: Iterable<Service>, schedules: Iterable<Schedule>): Problem[] {
    if (!this.host.isSettled()) return [];
    const byOwner = Map.groupBy(this.listDenied(services, schedules), ({ owner }) => owner);
    return Array.from(byOwner, ([owner, denied]) => {
      const names = [...new Set(denied.map(({ name }) => name))];
      return createImageProblem(owner, formatList(names, NAMES_LISTED));
    });
  }

  private *listDenied(services: Iterable<Service>, schedules: Iterable<Schedule>) {
    const { host } = this;
    const hasImage = ({ request }: Pick<Task, 'request'>) => request.image !== undefined;
    for (const service of services)
      if (listLiveVersions(service).some(hasImage) && !host.isImageAllowed(service.owner))
        yield { owner: service.owner, name: `service ${service.name}` };
    for (const schedule of schedules) {
      const { owner, name } = parseQualifiedName(schedule.name);
      if (listScheduledTasks(schedule.definition).some(hasImage) && !host.isImageAllowed(owner))
        yield { owner, name: `schedule ${name}` };
    }
    for (const [owner, { tasks, limitedTo }] of this.byOwner) {
      if (limitedTo === undefined) continue;
      const hasAgent = host.isImageAllowed(owner);
      for (const { request, order, chart, attempt } of tasks) {
        if (chart.isActive && attempt ? host.isImageAllowed(owner, attempt.agentId) : hasAgent)
          continue;
        const service = findServiceName(request);
        yield { owner, name: service === undefined ? `task ${order}` : `service ${service}` };
      }
    }
  }
}
