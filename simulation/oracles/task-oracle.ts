/**
 * Oracle for submitted tasks, built from the applied log entries. Checks that a task's final state
 * never changes and that no agent is overcommitted.
 */

import type { Resources } from '../../protocol/resources/resources.ts';
import {
  agentLossReasons,
  isFinal,
  type TaskReason,
  type TaskState,
} from '../../protocol/tasks/task-states.ts';
import type { ZnodeOperation } from '../../protocol/znodes/operations.ts';
import { treePaths } from '../../protocol/znodes/paths.ts';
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

export class TaskOracle {
  private readonly violations: Violations;
  private readonly total: Resources;
  private readonly states = new Map<string, TaskStateData>();
  /** By task id and time: attempts that were requeued; true if the agent was lost. */
  private readonly requeues = new Map<string, Map<number, boolean>>();
  private readonly byAgent = new Map<string, Set<string>>();

  constructor(violations: Violations, total: Resources) {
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
    const { slot } = applied;
    const touched = new Set<string>();
    for (const operation of appliedOperations(applied)) this.operation(slot, operation, touched);
    for (const agentId of touched) this.checkAgent(slot, agentId);
  }

  private operation(slot: number, operation: ZnodeOperation, touched: Set<string>): void {
    if (operation.kind !== 'create' && operation.kind !== 'set') return;
    const [, taskId, isState] = taskPath.exec(operation.path) ?? [];
    if (taskId === undefined) return;
    // A task without a state znode is queued.
    const data: TaskStateData = isState
      ? JSON.parse(new TextDecoder().decode(operation.data))
      : { state: 'TASK_QUEUED' };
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
    if (data.attempt !== undefined && allocatedStates.has(data.state))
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
