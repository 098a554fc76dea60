/** Implements `CoordinatorLifecycle` with a running statechart actor. */
import { coordinatorMachine } from '#machines/quorum/coordinator.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { CoordinatorLifecycle } from './model/contract.ts';

export type CoordinatorRole = ReturnType<CoordinatorLifecycle['role']>;

export function runCoordinatorChart(
  member: MemberId,
  clock: Clock,
  inspection?: Inspection,
): CoordinatorLifecycle {
  const id = `coordinator.${member}`;
  const lifecycle = new Lifecycle(coordinatorMachine, { id, clock, inspection });
  return {
    role: () => lifecycle.state() as CoordinatorRole,
    send: (event) => lifecycle.send(event),
  };
}
