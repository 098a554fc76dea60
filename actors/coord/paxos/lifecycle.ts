/**
 * Two implementations of `CoordinatorLifecycle`: a running statechart actor, and a plain value that
 * can be copied.
 */
import { getNextSnapshot } from 'xstate';
import { coordinatorMachine } from '#machines/quorum/coordinator.ts';
import { InvariantError } from '#protocol/core/errors.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { Lifecycle } from '../../core/lifecycle.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { CoordinatorLifecycle } from './model/contract.ts';

export type CoordinatorRole = ReturnType<CoordinatorLifecycle['role']>;
type LifecycleEvent = Parameters<CoordinatorLifecycle['send']>[0];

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

/**
 * The same chart without an actor; its state is just a name. Used by the model checker and tests,
 * which copy whole clusters.
 */
export class CoordinatorChartValue implements CoordinatorLifecycle {
  private state: CoordinatorRole;

  constructor(state: CoordinatorRole = 'recovering') {
    this.state = state;
  }

  role(): CoordinatorRole {
    return this.state;
  }

  send(event: LifecycleEvent): void {
    this.state = nextRole(this.state, event);
  }
}

/** Memoized transitions; there are few pairs of state and event. */
const transitionCache = new Map<string, CoordinatorRole>();

function nextRole(state: CoordinatorRole, event: LifecycleEvent): CoordinatorRole {
  const key = `${state} ${event.type} ${event.type === 'RECOVERED' && event.mayVote}`;
  let next = transitionCache.get(key);
  if (next === undefined) {
    const before = coordinatorMachine.resolveState({ value: state });
    if (!before.can(event)) throw new InvariantError(`${event.type} is not possible in ${state}`);
    next = getNextSnapshot(coordinatorMachine, before, event).value as CoordinatorRole;
    transitionCache.set(key, next);
  }
  return next;
}
