/** The dependencies of the services framework. Its instances run as tasks of the `tasks` framework. */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { ResourcesRequest } from '#protocol/frameworks/framework-api.ts';
import type { RequestedResources } from '#protocol/resources/defaults.ts';
import type { ScheduleChange } from '#protocol/services/service-views.ts';
import type { ServiceSchedule, ServiceSchedules } from '#protocol/services/spec/commands.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { PayloadView, TaskView } from '#protocol/tasks/task-views.ts';

/** A task request whose files, sealed variables and secrets are encrypted in `payload`. */
export interface TaskTemplate {
  readonly request: TaskRequest;
  readonly payload?: PayloadView & { readonly sealed?: string; readonly secretsId?: string };
}

export type InstanceTask = Pick<
  TaskView,
  | 'state'
  | 'attempt'
  | 'history'
  | 'reason'
  | 'message'
  | 'exitCode'
  | 'signal'
  | 'killedAfterSeconds'
  | 'memoryKill'
  | 'number'
>;

/** Something that receives the named secrets of `request`. */
export interface SecretUser {
  /** Such as `schedule dump`. */
  readonly label: string;
  readonly request: TaskRequest;
  readonly taskId?: string;
}

export interface InstanceTasks {
  /** Throws NOT_ALLOWED if the request may not enter its role (tasks/submit/entrances.ts). */
  admit(
    entrance: 'service' | 'serviceTask',
    candidate: { readonly request: TaskRequest; readonly owner: string },
    caller: Caller,
  ): void;
  /**
   * Encrypts the request and stores its secrets, and calls `next`, now or later. An error, also one
   * of `next`, is thrown or passed to `refuse`.
   */
  seal(
    submission: { readonly request: TaskRequest; readonly owner: string },
    next: (template: TaskTemplate) => void,
    refuse: (error: MesozooError) => void,
  ): void;
  /** Yields at least the schedules and live tasks that have named secrets. */
  listSecretUsers(): Iterable<SecretUser>;
  /** Finds out whether the lease has ended, and calls `next` as `seal` does. Submit the task there. */
  checkLease(
    lease: TaskRequest['lease'],
    next: () => void,
    refuse: (error: MesozooError) => void,
  ): void;
  /** Returns the resources that the allocator would be asked for. */
  getDemand(request: TaskRequest): RequestedResources;
  toResourceRequest(request: TaskRequest, owner: string): ResourcesRequest;
  /**
   * Returns the new task's id. Throws as `mz.task.submit` fails. By default the task may exceed its
   * owner's share of the live tasks.
   */
  submit(template: TaskTemplate, owner: string, usesReserve?: boolean): string;
  get(taskId: string): InstanceTask | undefined;
  /** Idempotent. The grace period defaults to that of the task. */
  kill(taskId: string, graceSeconds?: number): void;
  /** Ends the service's runs that have no agent yet, with `message`. Examines every task. */
  killQueuedOneOffs(
    service: { readonly name: string; readonly owner: string },
    message: string,
  ): void;
  /** Returns why a queued task waits. */
  explain(taskId: string): string | undefined;
  /** Returns why a quota would keep such a task waiting, if one would. */
  explainQuota(request: TaskRequest, owner: string): string | undefined;
  /** Calls `done` with the first 64 KiB of the file `report` in the sandbox, or with an empty text. */
  readReport(taskId: string, done: (text: string) => void): void;
  /** Calls `done` with the end of the stream, or with an empty text if it cannot be read. */
  readTail(taskId: string, stream: 'stdout' | 'stderr', done: (text: string) => void): void;
}

/** The services whose schedules a request declares, by name. */
export type ScheduleScope = ReadonlyMap<string, { readonly owner: string; readonly queue: string }>;

/** What the services need from the cron scheduler. */
export interface DeclaredSchedules {
  /**
   * Checks that `declared` can replace the schedules of the services in `scope`. Nothing changes
   * until `commit`, which cannot fail, and must be called in the same turn. Throws BAD_REQUEST,
   * NOT_ALLOWED, PAYLOAD_TOO_LARGE, SCHEDULE_EXISTS or TOO_MANY_SCHEDULES.
   */
  prepare(
    scope: ScheduleScope,
    declared: ServiceSchedules,
    caller: Caller,
  ): { readonly changes: ScheduleChange[]; commit(): void };
  /** Returns the schedules of a service, as a request would declare them. */
  list(service: string, owner: string): ServiceSchedules;
  removeAll(service: string): void;
}

/** What the cron scheduler needs from the services. */
export interface ScheduledServices {
  /** `pending` lasts while the service has its first deployment or a moving volume, or the leader is new. */
  getAvailability(name: string, owner: string): 'available' | 'pending' | 'stopped' | 'removed';
  /** Returns the task of one run. Throws NO_SERVICE, NO_VERSION, NO_CONFIG_KEY or BAD_REQUEST. */
  buildRun(
    name: string,
    owner: string,
    command: Pick<ServiceSchedule, 'command' | 'argv' | 'timeoutSeconds' | 'resources'>,
  ): TaskTemplate;
}

export interface ServiceDeps extends BundledDeps {
  readonly schedules: DeclaredSchedules;
  readonly tasks: InstanceTasks;
}
