/**
 * Follows the calls through the committed segments. After every operation, the segments that are
 * left must give each call its latest state, and must not bring back one that was archived.
 */
import type { CallRow, DecodedCalls } from '#actors/framework/tasks/model/call-codec.ts';
import { buildCallRequest } from '#actors/framework/tasks/model/calls.ts';
import type { TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { appliedOperations } from '../../oracles/applied-operations.ts';
import type { AppliedSlot } from '../../oracles/log-oracle.ts';
import { isSegmentPath, readSegment } from '../../oracles/segments.ts';
import type { CallInput } from '../../records/call-records.ts';
import type { World } from '../../world/world.ts';

export interface StoredCall {
  readonly id: string;
  readonly number: number;
  readonly request: TaskRequest;
  readonly input: CallInput;
  node: TaskStateNode;
  /** When its end was committed. */
  endedMs?: number;
  /** The number of each attempt, by `formatPlace`. */
  readonly attemptsByPlace: Map<string, number>;
  /** The segments that have a full row of it, and the one with its latest row or its removal. */
  readonly fullPaths: Set<string>;
  latestPath: string;
  isRemoved: boolean;
}

export interface StoredCallListener {
  onCreated(call: StoredCall): void;
  onAssigned(call: StoredCall): void;
  onEnded(call: StoredCall): void;
}

export function formatPlace(worker: string | undefined, sequence: number | undefined): string {
  return `${worker}/${sequence}`;
}

export class SegmentChecker {
  readonly calls = new Map<number, StoredCall>();
  /** By path: the calls that each segment in the tree names. */
  readonly segments = new Map<string, StoredCall[]>();
  private readonly world: World;
  private readonly listener: StoredCallListener;

  constructor(world: World, listener: StoredCallListener) {
    this.world = world;
    this.listener = listener;
  }

  slot(applied: AppliedSlot): void {
    for (const operation of appliedOperations(applied)) {
      const segment = readSegment(operation);
      if (segment !== undefined) this.onCreated(operation.path, segment);
      else if (operation.kind === 'delete' && isSegmentPath(operation.path))
        this.onDeleted(operation.path);
    }
  }

  private onCreated(path: string, { rows, removed, templates }: DecodedCalls): void {
    const last = [...this.segments.keys()].at(-1) ?? '';
    if (path <= last) this.report(`${path} is written after ${last}`);
    const named = rows.flatMap((row) => this.onRow(path, row, templates) ?? []);
    for (const number of removed) {
      const call = this.calls.get(number)!;
      if (call.isRemoved) this.report(`call ${call.id} is archived a second time`);
      if (call.endedMs === undefined) this.report(`call ${call.id} is removed before its end`);
      call.isRemoved = true;
      call.latestPath = path;
      named.push(call);
    }
    this.segments.set(path, named);
  }

  private onRow(
    path: string,
    { number, state: node, origin }: CallRow,
    templates: DecodedCalls['templates'],
  ): StoredCall | undefined {
    const { world, listener } = this;
    let call = this.calls.get(number);
    if (call !== undefined && origin !== undefined && origin.id !== call.id) {
      world.violations.report('task-created-once', `${origin.id} has the number of ${call.id}`);
      return undefined;
    }
    if (call === undefined) {
      const { id, template, idempotencyKey, throttleKey, input } = origin!;
      call = {
        id,
        number,
        request: buildCallRequest(templates[template]!, idempotencyKey, throttleKey),
        input: JSON.parse(input!),
        node,
        attemptsByPlace: new Map(),
        fullPaths: new Set(),
        latestPath: path,
        isRemoved: false,
      };
      this.calls.set(number, call);
      listener.onCreated(call);
    } else if (origin !== undefined) world.situations.reach('a call is moved to a new segment');
    const { attempt, attempts, state } = node;
    world.trace.record('tree', 'call', `${call.id} ${state} ${attempts} ${node.message ?? ''}`);
    if (call.isRemoved) this.report(`call ${call.id} is written after its removal`);
    if (attempts < call.node.attempts)
      this.report(`call ${call.id} returns from attempt ${call.node.attempts} to ${attempts}`);
    call.node = node;
    call.latestPath = path;
    if (origin !== undefined) call.fullPaths.add(path);
    if (attempt !== undefined && attempts > call.attemptsByPlace.size) {
      call.attemptsByPlace.set(formatPlace(attempt.worker, attempt.sequence), attempts);
      listener.onAssigned(call);
    }
    if (isFinal(state) && call.endedMs === undefined) {
      call.endedMs = world.nowMs;
      listener.onEnded(call);
    }
    return call;
  }

  private onDeleted(path: string): void {
    for (const { fullPaths } of this.segments.get(path)!) fullPaths.delete(path);
    for (const { id, fullPaths, latestPath, isRemoved } of this.segments.get(path)!) {
      const isStored = fullPaths.size > 0;
      if (isRemoved && isStored && latestPath === path)
        this.report(`the deletion of ${path} brings the archived call ${id} back`);
      if (!isRemoved && (!isStored || latestPath === path))
        this.report(`the deletion of ${path} loses the call ${id}, or its latest state`);
    }
    this.segments.delete(path);
  }

  private report(text: string): void {
    this.world.violations.report('segments-keep-calls', text);
  }
}
