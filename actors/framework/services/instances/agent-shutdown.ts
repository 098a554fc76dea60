/**
 * Retires the instances of agents that shut down, so that they stop as in an update. Among them,
 * what others depend on is retired last (docs/design/services.md#shutdown-of-a-host).
 */
import {
  FOREIGN_DEPENDENTS_MS,
  findDependents,
  SHUTDOWN_LEASE_MS,
  SHUTDOWN_SKEW_MS,
} from '#protocol/services/stop-policy.ts';
import { type Instance, listInstances, type Service } from '../model/records.ts';
import { getDependencies } from '../needs/dependencies.ts';
import type { Deps } from '../store/deps.ts';

/** The mark expires unless it is repeated, because the agent may be restarted instead. */
export function markForShutdown(deps: Deps, instance: Instance): void {
  const lastMs = deps.ports.clock.monotonicMs();
  const firstMs = isMarked(deps, instance) ? instance.volatile.shutdown!.firstMs : lastMs;
  instance.volatile.shutdown = { taskId: instance.taskId!, firstMs, lastMs };
  deps.store.changed.add(deps.store.get(instance.service));
}

export function retireForShutdown(deps: Deps, service: Service): void {
  const { store, timers } = deps;
  const marked = listInstances(service).filter(
    (instance) => instance.chart.outerState === 'active' && isMarked(deps, instance),
  );
  if (marked.length === 0) return;
  const dependents = listDependents(deps, service);
  const ending = dependents.filter((instance) => isMarked(deps, instance));
  if (ending.some((instance) => store.get(instance.service).owner === service.owner)) return;
  // Dependents that are not ending may be on agents that are about to announce their shutdown too.
  const waitMs = ending.length > 0 ? FOREIGN_DEPENDENTS_MS : SHUTDOWN_SKEW_MS;
  for (const instance of marked) {
    const dueMs = instance.volatile.shutdown!.firstMs + waitMs;
    if (dependents.length === 0 || timers.isDue(service, dueMs))
      store.retireInstance(instance, { cause: 'stop', message: 'its agent was stopped' });
  }
}

/** Returns the running instances of the services that depend on `service`. */
function listDependents({ store }: Deps, service: Service): Instance[] {
  return findDependents(service.name, store.services.keys(), (name) => getDependencies(store, name))
    .flatMap((name) => listInstances(store.get(name)))
    .filter(({ location }) => location !== undefined);
}

function isMarked({ ports }: Deps, { volatile: { shutdown }, taskId }: Instance): boolean {
  if (shutdown === undefined || shutdown.taskId !== taskId) return false;
  return ports.clock.monotonicMs() - shutdown.lastMs < SHUTDOWN_LEASE_MS;
}
