/**
 * Oracle for the launches of all frameworks, built from the applied log entries. Checks that
 * launches never overcommit an agent, that a terminal state never changes, and that a deleted
 * launch is never created again.
 */

import { PENDING_MAX } from '#actors/master/launches/status-sender.ts';
import type { LaunchNode } from '#actors/master/model/launch.ts';
import { launchChart } from '#actors/master/model/launch-chart.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { Violations } from '../core/violations.ts';
import { appliedOperations } from './applied-operations.ts';
import { ElementBuffer } from './element-buffer.ts';
import { type LaunchChange, LaunchChanges } from './launch-changes.ts';
import type { AppliedSlot } from './log-oracle.ts';
import { findOvercommit } from './overcommit.ts';

export interface KnownLaunch {
  readonly frameworkId: string;
  readonly attemptId: string;
  readonly taskId: string;
  readonly createdMs: number;
  /** When the launch znode was deleted. */
  deletedMs: number | undefined;
  /** The latest data of the znode. */
  node: LaunchNode;
  /** All statuses ever queued for the framework, in commit order. */
  readonly statuses: TaskStatus[];
  /** The queue of pending statuses was full at some time, so some may have been dropped. */
  hasOverflowed: boolean;
}

export class LaunchOracle {
  private readonly violations: Violations;
  private readonly total: Resources;
  private readonly elements = new ElementBuffer();
  private readonly nowMs: () => number;
  private readonly launches = new Map<string, KnownLaunch>();
  private readonly changes = new LaunchChanges();
  private readonly holdersByAgent = new Map<string, Set<KnownLaunch>>();

  constructor(violations: Violations, total: Resources, nowMs: () => number) {
    this.violations = violations;
    this.total = total;
    this.nowMs = nowMs;
  }

  /** All launches that the framework has ever made, by task id. */
  getLaunches(id: string): ReadonlyMap<string, readonly KnownLaunch[]> {
    const byTask = new Map<string, KnownLaunch[]>();
    for (const launch of this.launches.values())
      if (launch.frameworkId === id)
        byTask.set(launch.taskId, [...(byTask.get(launch.taskId) ?? []), launch]);
    return byTask;
  }

  slot(applied: AppliedSlot): void {
    const touched = new Set<string>();
    for (const operation of this.elements.reorder(appliedOperations(applied)))
      for (const change of this.changes.find(operation)) {
        const launch = this.apply(applied.slot, change);
        if (launch !== undefined) touched.add(launch.node.agentId);
      }
    for (const agentId of touched) this.checkAgent(applied.slot, agentId);
  }

  private apply(slot: number, change: LaunchChange): KnownLaunch | undefined {
    const { attemptId, node } = change;
    const known = this.launches.get(attemptId);
    if (known === undefined || known.deletedMs !== undefined)
      return node && this.onCreate(slot, change, node, known);
    if (node !== undefined) this.onSet(slot, known, node);
    else {
      known.deletedMs = this.nowMs();
      this.liveLaunches(known.node.agentId).delete(known);
    }
    return known;
  }

  private onCreate(
    slot: number,
    { frameworkId, attemptId }: LaunchChange,
    node: LaunchNode,
    previous: KnownLaunch | undefined,
  ): KnownLaunch {
    if (previous !== undefined)
      this.violations.report(
        'launch-retained',
        `slot ${slot}: attempt ${attemptId} is launched again; it was ${previous.node.chart.value}`,
      );
    const launch: KnownLaunch = {
      frameworkId,
      attemptId,
      taskId: node.info.task_id.value,
      createdMs: this.nowMs(),
      deletedMs: undefined,
      node,
      statuses: [],
      hasOverflowed: false,
    };
    this.launches.set(attemptId, launch);
    this.update(launch, node);
    return launch;
  }

  private onSet(slot: number, launch: KnownLaunch, node: LaunchNode): void {
    const before = launch.node.chart.value;
    if (hasEnded(launch.node) && node.chart.value !== before)
      this.violations.report(
        'launch-retained',
        `slot ${slot}: launch ${launch.attemptId} changes from ${before} to ${node.chart.value}`,
      );
    this.update(launch, node);
  }

  private update(launch: KnownLaunch, node: LaunchNode): void {
    launch.node = node;
    const liveLaunches = this.liveLaunches(node.agentId);
    if (hasEnded(node)) liveLaunches.delete(launch);
    else liveLaunches.add(launch);
    for (const status of node.pending)
      if (!launch.statuses.some(({ uuid }) => uuid === status.uuid)) launch.statuses.push(status);
    if (node.pending.length >= PENDING_MAX) launch.hasOverflowed = true;
  }

  private liveLaunches(agentId: string): Set<KnownLaunch> {
    return this.holdersByAgent.getOrInsertComputed(agentId, () => new Set());
  }

  private checkAgent(slot: number, agentId: string): void {
    // An ordinary launch may have the memory of a revocable one. The process oracle checks its eviction.
    const ordinary = [...this.liveLaunches(agentId)].filter(
      ({ node }) => node.revocable !== 'lent',
    );
    const allocations = ordinary.map(({ attemptId, node }) => ({
      attemptId,
      resources: node.resources,
      series: node.info.series,
    }));
    const overcommit = findOvercommit(this.total, allocations);
    if (overcommit !== undefined)
      this.violations.report('no-overcommit', `slot ${slot}: on agent ${agentId} ${overcommit}`);
  }
}

export function hasEnded({ chart: { value, killRequested } }: LaunchNode): boolean {
  return launchChart.restore({ value, context: { killRequested } }).outerState === 'ended';
}
