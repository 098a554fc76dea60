/** Sets up an agent's use of the Docker engine. */
import { join } from 'node:path';
import type { Logger } from '#actors/ports/actor.ts';
import { Engine } from './engine.ts';
import { ContainerInventory } from './inventory.ts';
import { KeptContainers } from './kept-containers.ts';
import type { PreparationDeps } from './prepare-image.ts';
import { PrivateNetworks } from './private-networks.ts';
import { type EngineProfile, EngineProfiler } from './profile.ts';
import { PulledImages } from './pulled-images.ts';

const ENGINE_OUTAGE_MS = 120_000;

export interface ContainerOptions {
  /** The path of the Docker engine's socket, or `off`. */
  readonly dockerSocket: string;
  /** Whether an engine that is not supported gets a warning instead of a refusal. */
  readonly acceptsAnyEngine?: boolean;
  /** See `ContainerDeps`. */
  readonly engineOutageMs?: number;
}

/** `agent` identifies the agent on its host, and is stable across restarts. */
export function createDockerDeps(
  options: ContainerOptions,
  agent: string,
  sandboxesRoot: string,
  log: Logger,
  closed: AbortSignal,
): PreparationDeps {
  const { dockerSocket, engineOutageMs = ENGINE_OUTAGE_MS } = options;
  const engine = new Engine(dockerSocket);
  const kept = new KeptContainers(join(sandboxesRoot, '.containers'));
  const inventory = new ContainerInventory(engine, agent, kept, log);
  const networks = new PrivateNetworks(engine, inventory, log);
  const profiler = new EngineProfiler(engine, options.acceptsAnyEngine === true);
  const pulled = new PulledImages(engine, join(sandboxesRoot, '.images'), log);
  return { engine, pulled, profiler, inventory, networks, log, engineOutageMs, closed };
}

/** Returns the reason if the engine cannot put a container into a cgroup with idle priority. */
export function findIdleObstacle(profile: EngineProfile, yieldsToImages: boolean) {
  if (!yieldsToImages)
    return "idle priority reaches Docker's cgroups only from the top of cgroup v1: no cpus are lent to a container, or while one runs";
  return profile.kind === 'docker' && profile.cgroupDriver === 'cgroupfs'
    ? undefined
    : "a revocable container needs Docker's cgroup driver cgroupfs";
}
