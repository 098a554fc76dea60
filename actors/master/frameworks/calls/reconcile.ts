/**
 * Handles RECONCILE and RECONCILE_OPERATIONS. Replies carry the latest state and no uuid, so they
 * are not acknowledged.
 */

import type { CommitSlicer } from '#actors/core/commit-slicer.ts';
import type { Clock } from '#actors/ports/actor.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import { buildMesosStatus } from '../../launches/status-sender.ts';
import type { Cause } from '../../model/causes.ts';
import type { Framework } from '../../model/framework.ts';
import type { AgentRegistry } from '../../state/agent-registry.ts';
import type { MaintenanceStore } from '../../state/maintenance.ts';
import { sendOperationStatus } from '../operation-statuses.ts';

type Id = TaskStatus['task_id'];
type Named<Field extends string> = Record<Field, Id> & { readonly agent_id?: Id | undefined };

export class Reconciler {
  private readonly deps: {
    readonly clock: Clock;
    readonly slicer: CommitSlicer;
    readonly agents: AgentRegistry;
    readonly maintenance: MaintenanceStore;
  };

  constructor(deps: Reconciler['deps']) {
    this.deps = deps;
  }

  /** An empty list means all active tasks (implicit reconciliation). */
  reconcileTasks(framework: Framework, requested: readonly Named<'task_id'>[]): void {
    this.deps.slicer.run(framework, this.reconcileEach(framework, requested));
  }

  private *reconcileEach(
    framework: Framework,
    requested: readonly Named<'task_id'>[],
  ): Steps<void> {
    for (const task of requested) {
      this.reconcileTask(framework, task);
      yield;
    }
    if (requested.length > 0) return;
    for (const launch of [...framework.launches.values()]) {
      if (launch.chart.outerState === 'active') this.reconcileTask(framework, launch.info);
      yield;
    }
  }

  reconcileTask(framework: Framework, { task_id, agent_id }: Named<'task_id'>): void {
    const atMs = this.deps.clock.wallMs();
    const launch = framework.launches.get(task_id.value);
    if (launch !== undefined) {
      const transition = { atMs, reason: 'REASON_RECONCILIATION' } as const;
      framework.send(
        {
          type: 'UPDATE',
          update: { status: buildMesosStatus(launch, launch.chart.state!, transition) },
        },
        { kind: 'latest', unacknowledged: launch.pending[0]?.state },
      );
      return;
    }
    const status: TaskStatus = {
      task_id,
      ...(agent_id && { agent_id }),
      state: 'TASK_LOST',
      source: 'SOURCE_MASTER',
      reason: 'REASON_TASK_UNKNOWN',
      message: 'the task is unknown, or its terminal status was already acknowledged',
      timestamp: atMs / 1000,
    };
    framework.send({ type: 'UPDATE', update: { status } }, this.describeUnknown(agent_id));
  }

  /** An empty list means all operations with an unacknowledged status. */
  reconcileOperations(framework: Framework, requested: readonly Named<'operation_id'>[]): void {
    const queried = requested.length > 0 ? requested : framework.operations.values();
    for (const { operation_id, agent_id } of queried) {
      const known = framework.operations.get(operation_id.value);
      if (known !== undefined) {
        const { uuid: _, ...status } = known;
        sendOperationStatus(framework, status, { kind: 'latest' });
        continue;
      }
      const message = 'the operation is unknown, or its status was already acknowledged';
      sendOperationStatus(
        framework,
        { operation_id, state: 'OPERATION_UNKNOWN', message, ...(agent_id && { agent_id }) },
        this.describeUnknown(agent_id),
      );
    }
  }

  private describeUnknown(requested: Id | undefined): Cause {
    const kind = 'unknown';
    if (requested === undefined) return { kind, agent: 'none' };
    const agentId = requested.value as AgentId;
    if (this.deps.maintenance.isGone(agentId)) return { kind, agent: 'gone' };
    return { kind, agent: this.deps.agents.isActive(agentId) ? 'known' : 'unknown' };
  }
}
