/** The dependencies of the services framework. Its instances run as tasks of the `tasks` framework. */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { ResourcesRequest } from '#protocol/frameworks/framework-api.ts';
import type { RequestedResources } from '#protocol/resources/defaults.ts';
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
  /** Returns why a queued task waits. */
  explain(taskId: string): string | undefined;
  /** Returns why a quota would keep such a task waiting, if one would. */
  explainQuota(request: TaskRequest, owner: string): string | undefined;
  /** Calls `done` with the first 64 KiB of the file `report` in the sandbox, or with an empty text. */
  readReport(taskId: string, done: (text: string) => void): void;
  /** Calls `done` with the end of the stream, or with an empty text if it cannot be read. */
  readTail(taskId: string, stream: 'stdout' | 'stderr', done: (text: string) => void): void;
}

export interface ServiceDeps extends BundledDeps {
  readonly tasks: InstanceTasks;
}
