/** RECONCILE and RECONCILE_OPERATIONS: the latest state of each, without a uuid, since it is an answer and no event. */

import type { AgentId } from '../../../../protocol/core/ids.ts';
import type { TaskStatus } from '../../../../protocol/frameworks/framework-api.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Agents } from '../../agents/agents.ts';
import { statusOf } from '../../launches/statuses.ts';
import type { Maintenance } from '../../operators/maintenance.ts';
import type { Cause } from '../causes.ts';
import type { Framework } from '../framework.ts';
import { tellOperation } from './operation-statuses.ts';

type Id = TaskStatus['task_id'];
type Named<Field extends string> = Record<Field, Id> & { readonly agent_id?: Id | undefined };

export class Reconciling {
  private readonly parts: {
    readonly clock: Clock;
    readonly agents: Agents;
    readonly maintenance: Maintenance;
  };

  constructor(parts: Reconciling['parts']) {
    this.parts = parts;
  }

  /** None: all that have not ended. */
  tasks(framework: Framework, named: readonly Named<'task_id'>[]): void {
    for (const task of named) this.task(framework, task);
    if (named.length > 0) return;
    for (const launch of framework.launches.values())
      if (launch.chart.region === 'active') this.task(framework, launch.info);
  }

  task(framework: Framework, { task_id, agent_id }: Named<'task_id'>): void {
    const atMs = this.parts.clock.wallMs();
    const launch = framework.launches.get(task_id.value);
    if (launch !== undefined) {
      const fact = { atMs, reason: 'REASON_RECONCILIATION' } as const;
      framework.tell(
        { type: 'UPDATE', update: { status: statusOf(launch, launch.chart.state!, fact) } },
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
      message: 'the master knows no task of this id, or its end was acknowledged',
      timestamp: atMs / 1000,
    };
    framework.tell({ type: 'UPDATE', update: { status } }, this.unknownOn(agent_id));
  }

  /** None: all whose status is not acknowledged. */
  operations(framework: Framework, named: readonly Named<'operation_id'>[]): void {
    const asked = named.length > 0 ? named : framework.operations.values();
    for (const { operation_id, agent_id } of asked) {
      const known = framework.operations.get(operation_id.value);
      if (known !== undefined) {
        const { uuid: _, ...status } = known;
        tellOperation(framework, status, { kind: 'latest' });
        continue;
      }
      const message = 'the master knows no operation of this id, or its status was acknowledged';
      tellOperation(
        framework,
        { operation_id, state: 'OPERATION_UNKNOWN', message, ...(agent_id && { agent_id }) },
        this.unknownOn(agent_id),
      );
    }
  }

  private unknownOn(named: Id | undefined): Cause {
    const kind = 'unknown';
    if (named === undefined) return { kind, agent: 'none' };
    const agentId = named.value as AgentId;
    if (this.parts.maintenance.isGone(agentId)) return { kind, agent: 'gone' };
    return { kind, agent: this.parts.agents.isActive(agentId) ? 'known' : 'unknown' };
  }
}
