/**
 * Oracle for the scheduler's state, built from the applied log entries: operator settings, live
 * launches and queued tasks.
 */

import type { TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { LaunchNode } from '#actors/master/model/launch.ts';
import type { Holder } from '#actors/master/scheduling/allocator/backfiller.ts';
import type { MaintenanceRecord } from '#actors/master/state/maintenance.ts';
import type { PolicySetting, RoleSettingsView } from '#protocol/cluster/role-api.ts';
import type { ResourceRequest } from '#protocol/resources/resources.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { appliedOperations } from './applied-operations.ts';
import { type LaunchChange, LaunchChanges } from './launch-changes.ts';
import { hasEnded } from './launch-oracle.ts';
import type { AppliedSlot } from './log-oracle.ts';

/** The workload specifies cpus and memory for all its tasks. */
export type NamedRequest = TaskRequest & { readonly resources: ResourceRequest };

export interface LiveLaunch {
  readonly frameworkId: string;
  readonly attemptId: string;
  /** The latest data of the znode. */
  readonly node: LaunchNode;
}

export interface Maintained {
  readonly record: MaintenanceRecord;
  /** Virtual time at which the maintenance began. */
  readonly sinceMs: number;
}

/** A task that is committed this soon after a change of its role may have been admitted before. */
const SAME_COMMIT_MS = 5_000;

export class SchedulingOracle {
  readonly roles = new Map<string, RoleSettingsView>();
  policy: PolicySetting | undefined;
  /** By agent id. */
  readonly maintained = new Map<string, Maintained>();
  /** By attempt id. */
  readonly launches = new Map<string, LiveLaunch>();
  /** Queued tasks by task id. */
  readonly waiting = new Map<string, NamedRequest>();
  /** The backfill reservations, which the leader stores up to a second late. */
  reservations: readonly Holder[] = [];
  /** The requests that were submitted to a role with a longest time limit. */
  readonly timeLimited = new WeakSet<NamedRequest>();
  private readonly failedOn = new Map<string, string | undefined>();
  /** By host and task id: when the failed attempt was launched. */
  private readonly failures = new Map<string, Map<string, number>>();
  private readonly roleChangesMs = new Map<string, number>();
  private readonly requests = new Map<string, NamedRequest>();
  private readonly launchChanges = new LaunchChanges();
  private readonly nowMs: () => number;
  private readonly onLaunch: (launch: LiveLaunch) => void;

  /** `onLaunch` is called for each new launch, after it was added to `launches`. */
  constructor(nowMs: () => number, onLaunch: (launch: LiveLaunch) => void) {
    this.nowMs = nowMs;
    this.onLaunch = onLaunch;
  }

  slot(applied: AppliedSlot): void {
    const steps = [...appliedOperations(applied)].map((operation) => ({
      operation,
      changes: [...this.launchChanges.find(operation)],
    }));
    // A commit has one write for each task, in the order of their first changes. A launch can thus
    // precede the end of the attempt that has made room for it.
    const ended = new Set<string>();
    for (const { attemptId, node } of steps.flatMap(({ changes }) => changes))
      if ((node === undefined || hasEnded(node)) && this.launches.delete(attemptId))
        ended.add(attemptId);
    for (const { operation, changes } of steps) {
      if (operation.kind === 'create' || operation.kind === 'set')
        this.onWrite(operation.path, operation.data);
      else if (operation.kind === 'delete') this.onDelete(operation);
      for (const change of changes) if (!ended.has(change.attemptId)) this.onLaunchChange(change);
    }
  }

  /** Accepts a task id or an attempt id. */
  getRequest(id: string): NamedRequest | undefined {
    return this.requests.get(id.split('.', 1)[0]!);
  }

  private onWrite(path: string, data: Uint8Array | null): void {
    const text = data === null ? '' : new TextDecoder().decode(data);
    const [kind, rest] = parsePath(path);
    if (kind === undefined) return;
    if (kind === 'role') this.roleChangesMs.set(rest, this.nowMs());
    if (kind === 'policy') this.policy = JSON.parse(text);
    else if (kind === 'reservations') this.reservations = JSON.parse(text);
    else if (kind === 'role' && text === '') this.roles.delete(rest);
    else if (kind === 'role') this.roles.set(rest, JSON.parse(text));
    else if (kind === 'maintained') {
      const sinceMs = this.maintained.get(rest)?.sinceMs ?? this.nowMs();
      this.maintained.set(rest, { record: JSON.parse(text), sinceMs });
    } else if (kind === 'task') {
      const { request } = JSON.parse(text);
      this.requests.set(rest, request);
      if (request !== undefined && this.hasTimeLimit(request.queue)) this.timeLimited.add(request);
      // Any other state follows in the same multi.
      this.onTaskState(rest, 'TASK_QUEUED');
    } else {
      const node: TaskStateNode = JSON.parse(text);
      this.onTaskState(rest, node.state);
      this.recordFailures(rest, node);
      // A task that has lost a host may have to wait for another such task, although it fits.
      if (node.requeues?.losses !== undefined) this.waiting.delete(rest);
    }
  }

  /** Whether the task has failed on that host, or several others have since the last success there. */
  mayAvoid(taskId: string, hostname: string): boolean {
    return this.failedOn.get(taskId) === hostname || (this.failures.get(hostname)?.size ?? 0) >= 3;
  }

  private recordFailures(taskId: string, { state, attempt, failedOn }: TaskStateNode): void {
    this.failedOn.set(taskId, failedOn);
    if (attempt?.endedAtMs === undefined) return;
    for (const { hostname } of attempt.ranks ?? [attempt]) {
      const failures = this.failures.getOrInsertComputed(hostname, () => new Map());
      if (state !== 'TASK_FINISHED' && failedOn) failures.set(taskId, attempt.stagedAtMs);
      else if (state === 'TASK_FINISHED' && attempt.stagedAtMs >= Math.max(...failures.values()))
        failures.clear();
    }
  }

  private hasTimeLimit(role: string): boolean {
    return (
      this.roles.get(role)?.timeoutSecondsMax !== undefined &&
      this.nowMs() - this.roleChangesMs.get(role)! > SAME_COMMIT_MS
    );
  }

  private onDelete({ path }: Extract<ZnodeOperation, { kind: 'delete' }>): void {
    const [kind, rest] = parsePath(path);
    if (kind === 'role') this.roles.delete(rest);
    if (kind === 'maintained') this.maintained.delete(rest);
  }

  private onTaskState(taskId: string, state: TaskState): void {
    const request = this.requests.get(taskId);
    if (state === 'TASK_QUEUED' && request !== undefined) this.waiting.set(taskId, request);
    else this.waiting.delete(taskId);
    if (isFinal(state)) this.requests.delete(taskId);
  }

  private onLaunchChange({ frameworkId, attemptId, node }: LaunchChange): void {
    const isNew = !this.launches.has(attemptId);
    if (node === undefined || hasEnded(node)) this.launches.delete(attemptId);
    else {
      const launch = { frameworkId, attemptId, node };
      this.launches.set(attemptId, launch);
      if (isNew) this.onLaunch(launch);
    }
  }
}

const patterns = {
  role: new RegExp(`^${treePaths.roles}/(.+)$`),
  maintained: new RegExp(`^${treePaths.maintenance}/(.+)$`),
  state: new RegExp(`^${treePaths.tasks}/[0-9a-f]{2}/([^/]+)/state$`),
  task: new RegExp(`^${treePaths.tasks}/[0-9a-f]{2}/([^/]+)$`),
  policy: new RegExp(`^${treePaths.policy}()$`),
  reservations: new RegExp(`^${treePaths.backfill}/reservations()$`),
} as const;
type Kind = keyof typeof patterns;

function parsePath(path: string): readonly [Kind | undefined, string] {
  for (const kind of Object.keys(patterns) as Kind[]) {
    const match = patterns[kind].exec(path);
    if (match !== null) return [kind, match.slice(1).join('/')];
  }
  return [undefined, ''];
}
