/** Remembers on which agents a version has crashed lately, so that its retries go elsewhere. */
import { getVersion, type Instance, type Service } from '../model/records.ts';
import type { Deps } from '../store/deps.ts';

/** A repaired agent gets instances again after this time. */
const REMEMBERED_MS = 600_000;
const REMEMBERED_MAX = 256;
/** One crash of an instance that was available says nothing about its agent. */
const SUSPECT_WEIGHT = 2;

/** Call this before the instance's chart learns of the crash. */
export function recordCrash(
  { ports }: Deps,
  service: Service,
  { version, chart }: Instance,
  agentId: string,
): void {
  const { taskHash } = getVersion(service, version);
  const weight = chart.value === 'starting' || chart.value === 'ready' ? SUSPECT_WEIGHT : 1;
  const crash = { agentId, taskHash, weight, atMs: ports.clock.monotonicMs() };
  service.volatile.crashes = [...(service.volatile.crashes ?? []), crash].slice(-REMEMBERED_MAX);
}

/** Returns the agents to avoid for this version, each with a number that grows with its crashes. */
export function weighSuspects(
  { ports }: Deps,
  service: Service,
  version: number,
): ReadonlyMap<string, number> {
  const { taskHash } = getVersion(service, version);
  const sinceMs = ports.clock.monotonicMs() - REMEMBERED_MS;
  const weights = new Map<string, number>();
  for (const { agentId, weight, ...crash } of service.volatile.crashes ?? [])
    if (crash.taskHash === taskHash && crash.atMs > sinceMs)
      weights.set(agentId, (weights.get(agentId) ?? 0) + weight);
  return new Map([...weights].filter(([, weight]) => weight >= SUSPECT_WEIGHT));
}
