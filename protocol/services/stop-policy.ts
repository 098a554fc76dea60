/**
 * How an instance of a service is stopped. Masters and agents share these rules
 * (docs/design/services.md#stopping).
 */
import { collectDependencies } from './dependency-order.ts';

export const SERVICE_GRACE_SECONDS = 30;
/** The most that any task gets after `down --now` or a second Ctrl-C. */
export const HURRIED_GRACE_SECONDS = 3;

/** The words by which a terminal status says that an instance needed SIGKILL. */
export function formatForcedKill(graceSeconds: number): string {
  return `killed after its grace period of ${graceSeconds} s`;
}

/**
 * An agent that shuts down and its master confirm to each other at every ping that the master
 * retires the agent's instances. After this long without a confirmation, the agent does it itself.
 */
export const SHUTDOWN_LEASE_MS = 5_000;
/** Agents that are stopped together may begin this far apart. */
export const SHUTDOWN_SKEW_MS = 3_000;

/**
 * How long an instance on an agent that shuts down waits for dependents of other owners. Anybody may
 * depend on a service, and could otherwise keep it from its signal until the host loses power.
 */
export const FOREIGN_DEPENDENTS_MS = 120_000;

type GetDependencies = (service: string) => readonly string[] | undefined;

/**
 * Returns those of `candidates` that must stop before `service`, because they depend on it,
 * directly or through others. Services in a cycle do not wait for each other.
 */
export function findDependents(
  service: string,
  candidates: Iterable<string>,
  getDependencies: GetDependencies,
): string[] {
  const names = [...new Set(candidates)];
  const reached = new Set(names);
  const directDependents = new Map<string, string[]>();
  for (const name of reached)
    for (const dependency of getDependencies(name) ?? []) {
      reached.add(dependency);
      if (!directDependents.has(dependency)) directDependents.set(dependency, []);
      directDependents.get(dependency)!.push(name);
    }
  const dependents = collectDependencies(service, (name) => directDependents.get(name) ?? []);
  const own = collectDependencies(service, (name) => getDependencies(name) ?? []);
  return names.filter((name) => dependents.has(name) && !own.has(name));
}
