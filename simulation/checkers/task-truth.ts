/**
 * What the tree says about tasks, read from the entries as they are applied: each task reaches one final state and
 * keeps it, and no agent is given more than it has.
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
import type { Violations } from '../violations.ts';
import { tooMuchOf } from './held-resources.ts';
import type { AppliedSlot } from './truth.ts';
import { appliedOperations } from './znodes/applied-operations.ts';

/** As much of a task's state znode as is looked at here. */
interface TaskStateData {
  readonly state: TaskState;
  readonly attempt?: {
    readonly attemptId: string;
    readonly agentId: string;
    readonly resources: Resources;
  };
  readonly history?: readonly {
    readonly state: TaskState;
    readonly atMs: number;
    readonly reason?: TaskReason;
  }[];
}

/** In these states the last attempt holds its resources. */
const holding: ReadonlySet<TaskState> = new Set([
  'TASK_STAGING',
  'TASK_STARTING',
  'TASK_RUNNING',
  'TASK_KILLING',
  'TASK_UNREACHABLE',
]);

/** For others, or because an operator wants the agent: the task keeps its try. */
const takingBack: ReadonlySet<TaskReason> = new Set([
  'REASON_CONTAINER_PREEMPTED',
  'REASON_AGENT_DRAINING',
]);

export class TaskTruth {
  private readonly violations: Violations;
  private readonly total: Resources;
  private readonly states = new Map<string, TaskStateData>();
  /** When an attempt of a task was taken back or lost with its machine, and whether it was lost. */
  private readonly takenBack = new Map<string, Map<number, boolean>>();
  private readonly byAgent = new Map<string, Set<string>>();

  constructor(violations: Violations, total: Resources) {
    this.violations = violations;
    this.total = total;
  }

  stateOf(taskId: string): TaskState | undefined {
    return this.states.get(taskId)?.state;
  }

  takenBackOf(taskId: string, lostToo: boolean): number {
    const all = [...(this.takenBack.get(taskId)?.values() ?? [])];
    return all.filter((isLost) => lostToo || !isLost).length;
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
    const taskId = taskOf(operation.path);
    if (taskId === undefined) return;
    const data = JSON.parse(new TextDecoder().decode(operation.data)) as TaskStateData;
    const before = this.states.get(taskId);
    if (before !== undefined && isFinal(before.state) && before.state !== data.state)
      this.violations.report(
        'one-final-state',
        `slot ${slot}: task ${taskId} was ${before.state} and becomes ${data.state}`,
      );
    this.states.set(taskId, data);
    for (const { state, atMs, reason } of data.history ?? []) {
      if (state !== 'TASK_QUEUED' || reason === undefined) continue;
      const isLost = agentLossReasons.some((one) => one === reason);
      if (!isLost && !takingBack.has(reason)) continue;
      const times = this.takenBack.get(taskId) ?? new Map();
      this.takenBack.set(taskId, times.set(atMs, isLost));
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
    if (data.attempt !== undefined && holding.has(data.state))
      this.byAgent.get(data.attempt.agentId)!.add(taskId);
  }

  private checkAgent(slot: number, agentId: string): void {
    const held = [...(this.byAgent.get(agentId) ?? [])].map(
      (taskId) => this.states.get(taskId)!.attempt!,
    );
    const problem = tooMuchOf(this.total, held);
    if (problem !== undefined)
      this.violations.report('resources-once', `slot ${slot}: on agent ${agentId} ${problem}`);
  }
}

function taskOf(path: string): string | undefined {
  const match = new RegExp(`^${treePaths.tasks}/[0-9a-f]{2}/([^/]+)/state$`).exec(path);
  return match?.[1];
}
