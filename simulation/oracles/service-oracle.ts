/** Oracle for services: their committed records, their discovery znodes and their real processes. */

import type { Instance, Service, Version } from '#actors/framework/services/model/records.ts';
import type { Volume } from '#actors/master/scheduling/ledger/reservations.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { SERVICES_PATH } from '#protocol/services/instance-znode.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import { baseName, parentPath, treePaths } from '#protocol/znodes/paths.ts';
import type { VirtualProcess } from '../processes/processes.ts';
import { appliedOperations } from './applied-operations.ts';
import type { AppliedSlot } from './log-oracle.ts';
import type { ProcessOracle } from './process-oracle.ts';
import { parseRecord } from './stored-record.ts';

/** What the tree has said about the task of an instance. */
export interface InstanceTaskHistory {
  readonly service: string;
  readonly instanceId: string;
  state?: TaskState;
  /** Every state that the task, and its instance while it had this task, have been in. */
  readonly seen: Set<TaskState | Instance['chart']['value']>;
}

export class ServiceOracle {
  readonly tasks = new Map<string, InstanceTaskHistory>();
  private readonly processes: ProcessOracle;
  /** Data by parent path and name. */
  private readonly tree = new Map<string, Map<string, Uint8Array>>();

  constructor(processes: ProcessOracle) {
    this.processes = processes;
  }

  /** Calls `onChange` after each operation, with the record if it has written that of an instance. */
  slot(applied: AppliedSlot, onChange: (path: string, instance?: Instance) => void): void {
    for (const operation of appliedOperations(applied)) {
      if (operation.kind === 'delete') {
        this.tree.get(parentPath(operation.path))?.delete(baseName(operation.path));
        onChange(operation.path);
      } else if (operation.kind === 'create' || operation.kind === 'set')
        onChange(operation.path, this.write(operation.path, operation.data ?? new Uint8Array()));
    }
  }

  listChildren(parent: string): string[] {
    return [...(this.tree.get(parent)?.keys() ?? [])];
  }

  /** The stored records have no `volatile` part, and their charts only a value and a context. */
  getService(name: string): Service | undefined {
    return this.read(treePaths.services, name);
  }

  getVersion(name: string, number: number): Version {
    return this.read(treePaths.serviceVersions, `${name}-${number}`)!;
  }

  listVolumes(kind: 'volumes' | 'lost'): Volume[] {
    return this.listChildren(treePaths.reservations).flatMap(
      (agentId) =>
        this.read<Record<string, Volume[]>>(treePaths.reservations, agentId)?.[kind] ?? [],
    );
  }

  listInstanceIds(name: string): string[] {
    return this.listChildren(treePaths.serviceInstances).filter((id) => id.startsWith(`${name}-`));
  }

  /** Returns the task ids under `/services/<name>`. */
  listDiscovered(name: string): string[] {
    return this.listChildren(`${SERVICES_PATH}/${name}`);
  }

  /** Includes the processes that have ended. */
  listProcesses(name: string): readonly VirtualProcess[] {
    return this.processes.byKey.get(name) ?? [];
  }

  getTask(process: VirtualProcess): InstanceTaskHistory {
    return this.tasks.get(getTaskId(process))!;
  }

  /** Whether the process is the first attempt of a running task, and so not one that was given up. */
  isOnlyAttempt(process: VirtualProcess): boolean {
    const path = treePaths.task(getTaskId(process) as TaskId);
    const stored = this.read<{ state: TaskState; attempts: number }>(path, 'state');
    return stored?.state === 'TASK_RUNNING' && stored.attempts === 1;
  }

  private write(path: string, data: Uint8Array): Instance | undefined {
    const [parent, name] = [parentPath(path), baseName(path)];
    this.tree.set(parent, (this.tree.get(parent) ?? new Map()).set(name, data));
    this.updateTaskState(name === 'state' ? baseName(parent) : name);
    if (parent !== treePaths.serviceInstances) return undefined;
    const instance = this.read<Instance>(parent, name)!;
    const { taskId, service, id, chart } = instance;
    if (taskId === undefined) return undefined;
    const known = this.tasks.get(taskId) ?? { service, instanceId: id, seen: new Set() };
    this.tasks.set(taskId, known);
    known.seen.add(chart.value);
    this.updateTaskState(taskId);
    return instance;
  }

  /** A task without a state znode is queued. */
  private updateTaskState(taskId: string): void {
    const task = this.tasks.get(taskId);
    if (task === undefined) return;
    const path = treePaths.task(taskId as TaskId);
    if (!this.tree.get(parentPath(path))?.has(taskId)) return;
    const stored = this.read<{ state: TaskState }>(path, 'state');
    task.state = stored?.state ?? task.state ?? 'TASK_QUEUED';
    task.seen.add(task.state);
  }

  private read<Value extends object>(parent: string, name: string): Value | undefined {
    const data = this.tree.get(parent)?.get(name);
    return data && parseRecord<Value>(data);
  }
}

export function getTaskId({ spec }: VirtualProcess): string {
  return spec.env.MESOZOO_TASK_ID!;
}

export function hasEnded({ state }: InstanceTaskHistory): boolean {
  return state !== undefined && isFinal(state);
}

export function isRetired({ seen }: InstanceTaskHistory): boolean {
  return seen.has('draining') || seen.has('stopping');
}

/** A master encodes each record when it sends it, so only one of the two may show a brief absence. */
export function wasUnreachable({ seen }: InstanceTaskHistory): boolean {
  return seen.has('TASK_UNREACHABLE') || seen.has('unreachable');
}

export function isServing({ listenedMs, signalledMs, end }: VirtualProcess): boolean {
  return listenedMs !== undefined && signalledMs === undefined && end === undefined;
}
