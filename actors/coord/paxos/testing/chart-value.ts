/**
 * The coordinator chart without an actor; its state is just a name. Used by the model checker and
 * tests, which copy whole clusters.
 */
import { getNextSnapshot } from 'xstate';
import { coordinatorMachine } from '#machines/quorum/coordinator.ts';
import { InvariantError } from '#protocol/core/errors.ts';
import type { CoordinatorRole } from '../lifecycle.ts';
import type { CoordinatorLifecycle } from '../model/contract.ts';

type LifecycleEvent = Parameters<CoordinatorLifecycle['send']>[0];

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
