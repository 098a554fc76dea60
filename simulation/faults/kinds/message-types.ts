/**
 * Faults that lose, repeat or delay all messages of some types for a while. One step of a protocol then
 * stalls while the others go on, which random loss almost never achieves.
 */
import type { Fate } from '../../network/server.ts';
import { CLUSTER, type ClusterNode } from '../../nodes/node.ts';
import { getMessageType } from '../../nodes/protocol-events.ts';
import type { Fault, FaultContext } from './context.ts';

/**
 * Messages between actors carry a ballot, slot, epoch, attempt or update id, so their protocols
 * tolerate loss, duplication and reordering.
 */
export function isUnreliable(subject: string): boolean {
  const [cluster, kind] = subject.split('.', 2);
  return cluster === CLUSTER && (kind === 'quorum' || kind === 'master' || kind === 'agent');
}

interface Filter {
  readonly fate: Fate;
  readonly matches: (from: string, to: string, type: string) => boolean;
}

export function createMessageTypeFaults(context: FaultContext) {
  const { world, random } = context;
  const filters = new Set<Filter>();
  const { intercept } = world.server;
  world.server.intercept = (message) => {
    const usual = intercept?.(message) ?? 'deliver';
    if (filters.size === 0 || !context.isActive) return usual;
    const type = getMessageType(message.subject, message.payload);
    for (const { fate, matches } of filters) {
      // A session's requests may be lost or repeated, but NATS keeps them in order.
      const isPossible =
        isUnreliable(message.subject) || (typeof fate === 'string' && type.startsWith('session.'));
      if (isPossible && matches(message.from, message.to, type)) return fate;
    }
    return usual;
  };
  const addFilter = (fate: Fate, matches: Filter['matches']) => {
    const filter = { fate, matches };
    filters.add(filter);
    context.later(random.between(300, 5000), () => filters.delete(filter));
  };
  return {
    loseMessageTypes: (target) => addFilter('lose', drawMatcher(context, target)),
    // Snapshots use a connection of their own, which can fail alone.
    stallTransfers: () => addFilter('lose', (_from, _to, type) => type === 'quorum.snapshotPiece'),
    repeatMessageTypes: (target) => addFilter('repeat', drawMatcher(context, target)),
    delayMessageTypes: (target) =>
      addFilter(
        { delayMs: random.between(100, random.pick([1000, 4000, 8000])) },
        drawMatcher(context, target),
      ),
    // A server then lags behind its peers, while its clients reach it at once.
    slowLinks: (target) => {
      const node = context.pick(context.servers, target);
      addFilter({ delayMs: random.between(20, 300) }, (_from, to) => to === node?.name);
    },
  } satisfies Record<string, Fault>;
}

/** Selects a share of the types, on the way from one node, to one node, or everywhere. */
function drawMatcher(context: FaultContext, target: ClusterNode | undefined): Filter['matches'] {
  const { world, random, servers } = context;
  const { name } = target ?? random.pick(servers);
  const way = random.pick(['from', 'to', 'everywhere'] as const);
  const share = random.pick([0.15, 0.33, 0.5]);
  const selected = new Map<string, boolean>();
  return (from, to, type) => {
    if ((way === 'from' && from !== name) || (way === 'to' && to !== name)) return false;
    if (!selected.has(type)) {
      selected.set(type, random.chance(share));
      if (selected.get(type)) world.trace.record('faults', 'selected', `${type} ${way} (${name})`);
    }
    return selected.get(type)!;
  };
}
