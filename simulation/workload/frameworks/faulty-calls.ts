/**
 * Faults of a framework's calls. NATS keeps the order within a connection, so a call is late only
 * if its connection stalls, and the framework goes on with a new one.
 */
import { decode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { CLUSTER, type ClusterNode } from '../../nodes/node.ts';
import type { World } from '../../world/world.ts';

export const CALL_SUBJECT = createSubjects(CLUSTER).frameworkCall();
/** Of the first call after a stall, whose cause may last. */
const STALL_AGAIN_CHANCE = 0.5;

export function injectCallFaults(
  world: World,
  instances: readonly ClusterNode[],
  isActive: () => boolean,
): void {
  const random = world.random.fork('framework calls');
  const repeatChance = random.pick([0, 0.2, 0.5]);
  const firstStallChance = random.pick([0, 0.02, 0.3]);
  /** By type of call. Each stall makes the next less likely, so rare types get their share. */
  const stallChances = new Map<unknown, number>();
  const reconnected = new Set<string>();
  const { intercept } = world.server;
  world.server.intercept = (message) => {
    const usual = intercept?.(message) ?? 'deliver';
    if (message.subject !== CALL_SUBJECT || !isActive()) return usual;
    const { type } = decode(message.payload).value;
    const usualChance = stallChances.get(type) ?? firstStallChance;
    const stallChance = reconnected.delete(message.from) ? STALL_AGAIN_CHANCE : usualChance;
    if (!random.chance(stallChance)) return random.chance(repeatChance) ? 'repeat' : usual;
    stallChances.set(type, usualChance / 30);
    reconnected.add(message.from);
    world.trace.record('faults', 'stalled call', `${type} of ${message.from}`);
    instances.find(({ name }) => name === message.from)?.process.breakConnections('clean');
    return { delayMs: random.between(500, 3000) };
  };
}
