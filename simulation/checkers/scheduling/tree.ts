/**
 * What the tree says about scheduling, read from the entries as they are applied: settings of operators, what is launched
 * and has not ended, and which tasks wait.
 */
import type { LaunchNode } from '../../../actors/master/model/launch.ts';
import type { MaintenanceRecord } from '../../../actors/master/state/maintenance.ts';
import type { PolicySetting, RoleSettingsView } from '../../../protocol/cluster/role-api.ts';
import type { ResourceRequest } from '../../../protocol/resources/resources.ts';
import type { TaskRequest } from '../../../protocol/tasks/task-request.ts';
import { isFinal, type TaskState } from '../../../protocol/tasks/task-states.ts';
import type { ZnodeOperation } from '../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import { hasEnded } from '../launch-truth.ts';
import type { AppliedSlot } from '../truth.ts';
import { appliedOperations } from '../znodes/applied-operations.ts';

/** The workload names the cpus and memory of all its tasks. */
export type NamedRequest = TaskRequest & { readonly resources: ResourceRequest };

export interface LiveLaunch {
  readonly frameworkId: string;
  readonly attemptId: string;
  /** As written last. */
  readonly node: LaunchNode;
}

export interface Maintained {
  readonly record: MaintenanceRecord;
  /** When it was taken out of use, in virtual time. */
  readonly sinceMs: number;
}

/** The framework that runs what is submitted. */
export const TASKS = 'tasks';

export class SchedulingTree {
  readonly roles = new Map<string, RoleSettingsView>();
  policy: PolicySetting | undefined;
  /** By the agent's id. */
  readonly maintained = new Map<string, Maintained>();
  /** By attempt. */
  readonly launches = new Map<string, LiveLaunch>();
  /** By the task's id. */
  readonly waiting = new Map<string, NamedRequest>();
  private readonly requests = new Map<string, NamedRequest>();
  private readonly nowMs: () => number;
  private readonly launched: (launch: LiveLaunch) => void;

  /** `launched` is told of each new launch, when it is in `launches`. */
  constructor(nowMs: () => number, launched: (launch: LiveLaunch) => void) {
    this.nowMs = nowMs;
    this.launched = launched;
  }

  slot(applied: AppliedSlot): void {
    for (const operation of appliedOperations(applied))
      if (operation.kind === 'create' || operation.kind === 'set')
        this.written(operation.path, operation.data);
      else if (operation.kind === 'delete') this.deleted(operation);
  }

  /** Of a task, or of the task whose attempt this is. */
  requestOf(id: string): NamedRequest | undefined {
    return this.requests.get(id.split('.', 1)[0]!);
  }

  private written(path: string, data: Uint8Array | null): void {
    const text = data === null ? '' : new TextDecoder().decode(data);
    const [kind, rest] = placeOf(path);
    if (kind === undefined) return;
    if (kind === 'policy') this.policy = JSON.parse(text);
    else if (kind === 'role' && text === '') this.roles.delete(rest);
    else if (kind === 'role') this.roles.set(rest, JSON.parse(text));
    else if (kind === 'maintained') {
      const sinceMs = this.maintained.get(rest)?.sinceMs ?? this.nowMs();
      this.maintained.set(rest, { record: JSON.parse(text), sinceMs });
    } else if (kind === 'task') this.requests.set(rest, JSON.parse(text).request);
    else if (kind === 'state') this.changed(rest, JSON.parse(text).state);
    else this.launchWritten(rest, JSON.parse(text));
  }

  private deleted({ path }: Extract<ZnodeOperation, { kind: 'delete' }>): void {
    const [kind, rest] = placeOf(path);
    if (kind === 'role') this.roles.delete(rest);
    if (kind === 'maintained') this.maintained.delete(rest);
    if (kind === 'launch') this.launches.delete(rest.split('/')[1]!);
  }

  private changed(taskId: string, state: TaskState): void {
    const request = this.requests.get(taskId);
    if (state === 'TASK_QUEUED' && request !== undefined) this.waiting.set(taskId, request);
    else this.waiting.delete(taskId);
    if (isFinal(state)) this.requests.delete(taskId);
  }

  private launchWritten(place: string, node: LaunchNode): void {
    const [frameworkId, attemptId] = place.split('/') as [string, string];
    const isNew = !this.launches.has(attemptId);
    if (hasEnded(node)) this.launches.delete(attemptId);
    else {
      const launch = { frameworkId, attemptId, node };
      this.launches.set(attemptId, launch);
      if (isNew) this.launched(launch);
    }
  }
}

const patterns = {
  role: new RegExp(`^${treePaths.roles}/(.+)$`),
  maintained: new RegExp(`^${treePaths.maintenance}/(.+)$`),
  state: new RegExp(`^${treePaths.tasks}/[0-9a-f]{2}/([^/]+)/state$`),
  task: new RegExp(`^${treePaths.tasks}/[0-9a-f]{2}/([^/]+)$`),
  launch: new RegExp(`^${treePaths.frameworks}/([^/]+)/tasks/([^/]+)$`),
  policy: new RegExp(`^${treePaths.policy}()$`),
} as const;
type Kind = keyof typeof patterns;

function placeOf(path: string): readonly [Kind | undefined, string] {
  for (const kind of Object.keys(patterns) as Kind[]) {
    const match = patterns[kind].exec(path);
    if (match !== null) return [kind, match.slice(1).join('/')];
  }
  return [undefined, ''];
}
