/** Sets up an agent's use of the Docker engine. */
import type { Logger } from '#actors/ports/actor.ts';
import { anyText, optional, record } from '#protocol/core/checks.ts';
import { Engine } from './engine.ts';
import { ContainerInventory } from './inventory.ts';
import type { PreparationDeps } from './prepare-image.ts';
import { PrivateNetworks } from './private-networks.ts';

export const PING_MS = 5_000;
const ENGINE_OUTAGE_MS = 120_000;
const engineInfo = record({ CgroupDriver: optional(anyText) });

export interface ContainerOptions {
  /** The path of the Docker engine's socket, or `off`. */
  readonly dockerSocket: string;
  /** See `ContainerDeps`. */
  readonly engineOutageMs?: number;
}

/** `agent` identifies the agent on its host, and is stable across restarts. */
export function createDockerDeps(
  options: ContainerOptions,
  agent: string,
  log: Logger,
  closed: AbortSignal,
): PreparationDeps {
  const { dockerSocket, engineOutageMs = ENGINE_OUTAGE_MS } = options;
  const engine = new Engine(dockerSocket);
  const inventory = new ContainerInventory(engine, agent, log);
  const networks = new PrivateNetworks(engine, inventory, log);
  return { engine, inventory, networks, log, engineOutageMs, closed };
}

/** Resolves with the reason if the engine cannot put a container into a cgroup with idle priority. */
export function findDriverObstacle(engine: Engine): Promise<string | undefined> {
  return engine.request('GET /info', { reply: engineInfo, idleTimeoutMs: PING_MS }).then(
    ({ CgroupDriver }) =>
      CgroupDriver === 'cgroupfs'
        ? undefined
        : "a revocable container needs Docker's cgroup driver cgroupfs",
    ({ message }: Error) =>
      `Docker did not report its cgroup driver (${message}): restart the agent to lend to containers`,
  );
}
