/**
 * Loses rare messages between masters and agents, or repeats them seconds later. A uniform rate of
 * loss mostly hits pings and status updates, and hardly ever a step of a registration or a kill.
 */
import { createSubjects } from '#protocol/nats/subjects.ts';
import { CLUSTER } from '../../nodes/node.ts';
import { getMessageType } from '../../nodes/protocol-events.ts';
import type { FaultContext } from './context.ts';

const subjects = createSubjects(CLUSTER);
const PREFIXES = [subjects.toAgent('' as never), subjects.toMaster('' as never)];
/** A message is rare if none of its type has gone the same way for this long. */
const RARE_AFTER_MS = 1500;
/** Long enough for a copy to arrive after a failover, or after the end of its attempt. */
const COPY_DELAY_MS_MAX = 8000;

/** Lasts until the faults are healed. */
export function disturbRareMessages(context: FaultContext): void {
  const { world } = context;
  const random = context.random.fork('rare messages');
  const lossChance = random.pick([0, 0.15, 0.3]);
  const copyChance = random.pick([0.3, 1]);
  /** By sender, receiver and type. */
  const lastSentMs = new Map<string, number>();
  const { intercept } = world.server;
  world.server.intercept = (message) => {
    const usual = intercept?.(message) ?? 'deliver';
    const { from, to, subject, payload } = message;
    if (usual !== 'deliver' || !context.isActive) return usual;
    if (!PREFIXES.some((prefix) => subject.startsWith(prefix))) return usual;
    const key = `${from} ${to} ${getMessageType(subject, payload)}`;
    const isRare = world.nowMs - (lastSentMs.get(key) ?? -Infinity) > RARE_AFTER_MS;
    lastSentMs.set(key, world.nowMs);
    if (isRare && random.chance(lossChance)) return 'lose';
    if (!isRare || !random.chance(copyChance)) return usual;
    return { delayMs: random.between(0, COPY_DELAY_MS_MAX), isCopy: true };
  };
}
