/**
 * Oracle for submitted tasks, built from the applied log entries. Checks that a task's final state
 * never changes and that no agent is overcommitted.
 */

import type { TaskNode, TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import {
  agentLossReasons,
  isFinal,
  type TaskReason,
  type TaskState,
} from '#protocol/tasks/task-states.ts';
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Violations } from '../core/violations.ts';
import { appliedOperations } from './applied-operations.ts';
import type { AppliedSlot } from './log-oracle.ts';
import { findOvercommit } from './overcommit.ts';

/** The fields of a task's state znode that the oracle reads. */
interface TaskStateData {
  readonly state: TaskState;
  readonly attempt?: {
    readonly attemptId: string;
    readonly agentId: string;
    readonly resources: Resources;
    readonly series?: string;
    readonly revocable?: true;
  };
  readonly history?: readonly {
    readonly state: TaskState;
    readonly atMs: number;
    readonly reason?: TaskReason;
  }[];
}

/** States in which the latest attempt has resources allocated. */
const allocatedStates: ReadonlySet<TaskState> = new Set([
  'TASK_STAGING',
  'TASK_STARTING',
  'TASK_RUNNING',
  'TASK_KILLING',
  'TASK_UNREACHABLE',
]);

/** Preemption and draining requeue a task without using up one of its attempts. */
const requeueReasons: ReadonlySet<TaskReason> = new Set([
  'REASON_CONTAINER_PREEMPTED',
  'REASON_AGENT_DRAINING',
]);

/** Receives each write of a task's two znodes. */
export interface TaskRecordListener {
  onCreated(taskId: string, node: TaskNode): void;
  onState(taskId: string, node: TaskStateNode): void;
}

export class TaskOracle {
  private readonly listener: TaskRecordListener | undefined;
  private readonly violations: Violations;
  private readonly total: Resources;
  private readonly states = new Map<string, TaskStateData>();
  /** By task id and time: attempts that were requeued; true if the agent was lost. */
  private readonly requeues = new Map<string, Map<number, boolean>>();
  private readonly byAgent = new Map<string, Set<string>>();

  constructor(violations: Violations, total: Resources, listener?: TaskRecordListener) {
    this.listener = listener;
    this.violations = violations;
    this.total = total;
  }

  getState(taskId: string): TaskState | undefined {
    return this.states.get(taskId)?.state;
  }

  countRequeues(taskId: string, includeLost: boolean): number {
    const all = [...(this.requeues.get(taskId)?.values() ?? [])];
    return all.filter((isLost) => includeLost || !isLost).length;
  }

  get known(): ReadonlyMap<string, { readonly state: TaskState }> {
    return this.states;
  }

  slot(applied: AppliedSlot): void {
    for (const agentId of this.follow(applied)) this.checkAgent(applied.slot, agentId);
  }

  /** Like `slot`, but checks no agent. Returns those whose tasks have changed. */
  follow(applied: AppliedSlot): ReadonlySet<string> {
    const touched = new Set<string>();
    for (const operation of appliedOperations(applied))
      this.operation(applied.slot, operation, touched);
    return touched;
  }

  private operation(slot: number, operation: ZnodeOperation, touched: Set<string>): void {
    if (operation.kind !== 'create' && operation.kind !== 'set') return;
    const [, taskId, isState] = taskPath.exec(operation.path) ?? [];
    if (taskId === undefined) return;
    // A task without a state znode is queued.
    const parse = () => JSON.parse(new TextDecoder().decode(operation.data));
    const data: TaskStateData = isState ? parse() : { state: 'TASK_QUEUED' };
    if (isState) this.listener?.onState(taskId, data as TaskStateNode);
    else this.listener?.onCreated(taskId, parse());
    const before = this.states.get(taskId);
    if (before !== undefined && isFinal(before.state) && before.state !== data.state)
      this.violations.report(
        'one-final-state',
        `slot ${slot}: task ${taskId} changes from ${before.state} to ${data.state}`,
      );
    this.states.set(taskId, data);
    for (const { state, atMs, reason } of data.history ?? []) {
      if (state !== 'TASK_QUEUED' || reason === undefined) continue;
      const isLost = agentLossReasons.some((one) => one === reason);
      if (!isLost && !requeueReasons.has(reason)) continue;
      const times = this.requeues.get(taskId) ?? new Map();
      this.requeues.set(taskId, times.set(atMs, isLost));
    }
    for (const [state, attempt] of [
      [before?.state, before?.attempt],
      [data.state, data.attempt],
    ] as const) {
      if (attempt === undefined || state === undefined) continue;
      const tasks = this.byAgent.get(attempt.agentId) ?? new Set();
      this.byAgent.set(attempt.agentId, tasks);
      tasks.delete(taskId);
      touched.add(attempt.agentId);
    }
    // A revocable attempt has no allocation. Until it is evicted, it may hold a part of a new one.
    if (data.attempt !== undefined && !data.attempt.revocable && allocatedStates.has(data.state))
      this.byAgent.get(data.attempt.agentId)!.add(taskId);
  }

  private checkAgent(slot: number, agentId: string): void {
    const allocations = [...(this.byAgent.get(agentId) ?? [])].map(
      (taskId) => this.states.get(taskId)!.attempt!,
    );
    const overcommit = findOvercommit(this.total, allocations);
    if (overcommit !== undefined)
      this.violations.report('no-overcommit', `slot ${slot}: on agent ${agentId} ${overcommit}`);
  }
}

const taskPath = new RegExp(`^${treePaths.tasks}/[0-9a-f]{2}/([^/]+)(/state)?$`);
