/**
 * Oracle for submitted tasks, built from the applied log entries. Checks that a task's final state
 * never changes and that no agent is overcommitted.
 */

import { isDeepStrictEqual } from 'node:util';
import type { DecodedCalls } from '#actors/framework/tasks/model/call-codec.ts';
import type { TaskNode, TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Violations } from '../core/violations.ts';
import { appliedOperations } from './applied-operations.ts';
import { ElementBuffer } from './element-buffer.ts';
import type { AppliedSlot } from './log-oracle.ts';
import { type AttemptAllocation, findOvercommit } from './overcommit.ts';
import { readSegment } from './segments.ts';
import { parseRecord } from './stored-record.ts';

type TaskStateData = Pick<TaskStateNode, 'state' | 'attempt'>;

/** States in which the latest attempt has resources allocated. */
export const allocatedStates: ReadonlySet<TaskState> = new Set([
  'TASK_STAGING',
  'TASK_STARTING',
  'TASK_RUNNING',
  'TASK_KILLING',
  'TASK_UNREACHABLE',
]);

/** Receives each write of a task's two znodes, and each row of a call. */
export interface TaskRecordListener {
  onCreated(taskId: string, node: TaskNode): void;
  onState(taskId: string, node: TaskStateNode): void;
  onDeleted?(taskId: string): void;
  /** Whether a user has asked to run the task again after its end. */
  mayBeReopened?(taskId: string): boolean;
}

export class TaskWriteReader {
  private readonly listener: TaskRecordListener | undefined;
  private readonly elements = new ElementBuffer();
  private readonly created = new Map<string, TaskNode>();
  private readonly callIds = new Map<number, string>();

  constructor(listener: TaskRecordListener | undefined) {
    this.listener = listener;
  }

  /** Passes the slot's writes to the listener, and returns them. A creation has no state. */
  read(applied: AppliedSlot): [taskId: string, state?: TaskStateNode][] {
    const writes: [string, TaskStateNode?][] = [];
    for (const operation of this.elements.reorder(appliedOperations(applied))) {
      const segment = readSegment(operation);
      if (segment !== undefined) writes.push(...this.readCalls(segment));
      const [, taskId, isState] = taskPath.exec(operation.path) ?? [];
      if (taskId === undefined) continue;
      if (operation.kind === 'delete' && !isState) this.listener?.onDeleted?.(taskId);
      if (operation.kind !== 'create' && operation.kind !== 'set') continue;
      if (isState) {
        const state = parseRecord<TaskStateNode>(operation.data);
        this.listener?.onState(taskId, state);
        writes.push([taskId, state]);
        continue;
      }
      const node = parseRecord<TaskNode>(operation.data);
      // After an upgrade, the leader writes the same task again with its variables encrypted.
      if (operation.kind === 'set' && isDeepStrictEqual(node, this.created.get(taskId))) continue;
      this.created.set(taskId, node);
      this.listener?.onCreated(taskId, node);
      writes.push([taskId]);
    }
    return writes;
  }

  private *readCalls(segment: DecodedCalls): Generator<[string, TaskStateNode]> {
    const { callIds, listener } = this;
    for (const { number: order, state, origin } of segment.rows) {
      if (!callIds.has(order)) {
        const { id, submittedAtMs, template } = origin!;
        callIds.set(order, id);
        listener?.onCreated(id, { order, submittedAtMs, request: segment.templates[template]! });
      }
      listener?.onState(callIds.get(order)!, state);
      yield [callIds.get(order)!, state];
    }
    for (const number of segment.removed) listener?.onDeleted?.(callIds.get(number)!);
  }
}

export class TaskOracle {
  /** Further receivers of each write of a state znode. */
  readonly stateListeners: Pick<TaskRecordListener, 'onState'>[] = [];
  private readonly listener: TaskRecordListener | undefined;
  private readonly violations: Violations;
  private readonly total: Resources;
  private readonly reader: TaskWriteReader;
  private readonly states = new Map<string, TaskStateData>();
  private readonly byAgent = new Map<string, Set<string>>();

  constructor(violations: Violations, total: Resources, listener?: TaskRecordListener) {
    this.listener = listener;
    this.reader = new TaskWriteReader(listener);
    this.violations = violations;
    this.total = total;
  }

  slot(applied: AppliedSlot): void {
    const touched = new Set<string>();
    for (const [taskId, node] of this.reader.read(applied)) {
      if (node !== undefined) for (const one of this.stateListeners) one.onState(taskId, node);
      // A task without a state znode is queued.
      this.record(applied.slot, taskId, node ?? { state: 'TASK_QUEUED' }, touched);
    }
    for (const agentId of touched) this.checkAgent(applied.slot, agentId);
  }

  private record(slot: number, taskId: string, data: TaskStateData, touched: Set<string>): void {
    const before = this.states.get(taskId);
    if (
      before !== undefined &&
      isFinal(before.state) &&
      before.state !== data.state &&
      !this.listener?.mayBeReopened?.(taskId)
    )
      this.violations.report(
        'one-final-state',
        `slot ${slot}: task ${taskId} changes from ${before.state} to ${data.state}`,
      );
    this.states.set(taskId, data);
    for (const { agentId } of listAllocations(before)) this.byAgent.get(agentId)!.delete(taskId);
    for (const { agentId } of listAllocations(data)) {
      this.byAgent.getOrInsertComputed(agentId, () => new Set()).add(taskId);
      touched.add(agentId);
    }
  }

  private checkAgent(slot: number, agentId: string): void {
    const allocations = [...(this.byAgent.get(agentId) ?? [])]
      .flatMap((taskId) => listAllocations(this.states.get(taskId)))
      .filter((allocation) => allocation.agentId === agentId);
    const overcommit = findOvercommit(this.total, allocations);
    if (overcommit !== undefined)
      this.violations.report('no-overcommit', `slot ${slot}: on agent ${agentId} ${overcommit}`);
  }
}

function listAllocations(
  data?: TaskStateData,
): readonly (AttemptAllocation & { agentId: string })[] {
  // A revocable attempt has no allocation. Until it is evicted, it may hold a part of a new one.
  if (data?.attempt === undefined || data.attempt.revocable || !allocatedStates.has(data.state))
    return [];
  return data.attempt.ranks?.filter(({ state }) => allocatedStates.has(state)) ?? [data.attempt];
}

const taskPath = new RegExp(`^${treePaths.tasks}/[0-9a-f]{2}/([^/]+)(/state)?$`);
