/**
 * Checks that a follower serves a linearizable read over NATS only with a read index that it has
 * requested after the read arrived, and has applied. An older index rarely gives a stale reply,
 * because a follower usually learns of a write as early as the writer does.
 */
import { decode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { Message } from '../../network/server.ts';
import type { CoordNode } from '../../nodes/coord.ts';
import { CLUSTER } from '../../nodes/node.ts';
import type { World } from '../../world/world.ts';
import type { CoordMessage, TrafficListener } from './traffic.ts';

const SESSIONLESS_GET = createSubjects(CLUSTER).znode('get');

interface Read {
  /** The ids that the coord has first sent after the read arrived. */
  readonly requestIds: Set<number>;
  /** The lowest slot in a reply to one of those. */
  slot: number;
}

export class ReadIndexChecker implements TrafficListener {
  private readonly world: World;
  /** The reads by the coord's name, and then by their reply subject. */
  private readonly reads: ReadonlyMap<string, Map<string, Read>>;
  /** Each has a coord's name and a reply subject, or a coord's name and the id of its request. */
  private readonly seen = new Set<string>();

  constructor(world: World, coords: readonly CoordNode[]) {
    this.world = world;
    this.reads = new Map(coords.map(({ name }) => [name, new Map()]));
    const { onSent, onDelivered } = world.server;
    world.server.onDelivered = (to, message, queue) => {
      onDelivered?.(to, message, queue);
      const { reply } = message;
      // The reply to a repeated read may be that to its first copy.
      if (reply !== undefined && isLinearizable(message) && this.isFirst(to, reply))
        this.reads.get(to)?.set(reply, { requestIds: new Set(), slot: Infinity });
    };
    world.server.onSent = (from, message) => {
      onSent?.(from, message);
      const read = this.reads.get(from)?.get(message.subject);
      if (read !== undefined)
        this.checkReply(coords.find(({ name }) => name === from)!, read, message);
    };
  }

  sent({ name }: CoordNode, message: CoordMessage): void {
    const reads = this.reads.get(name)!;
    // A leader confirms its own reads with heartbeats.
    if (message.type === 'heartbeat') reads.clear();
    if (message.type === 'readIndex' && this.isFirst(name, message.id))
      for (const { requestIds } of reads.values()) requestIds.add(message.id);
  }

  received({ name }: CoordNode, message: CoordMessage): void {
    if (message.type !== 'readIndexReply') return;
    for (const read of this.reads.get(name)!.values())
      if (read.requestIds.has(message.id)) read.slot = Math.min(read.slot, message.slot);
  }

  private checkReply(
    { name, process }: CoordNode,
    read: Read,
    { subject, payload }: Message,
  ): void {
    this.reads.get(name)!.delete(subject);
    if (decode(payload).value.error !== undefined) return;
    const { slot } = process.actor!.tree();
    if (slot < read.slot && process.actor!.status()?.role !== 'leading')
      this.world.violations.report(
        'linearizable-reads',
        `${name} answered ${subject} at slot ${slot}, before it had applied a read index that is newer than the read`,
      );
  }

  private isFirst(coord: string, id: string | number): boolean {
    const key = `${coord} ${id}`;
    if (this.seen.has(key)) return false;
    this.seen.add(key);
    return true;
  }
}

function isLinearizable({ subject, payload }: Message): boolean {
  if (subject === SESSIONLESS_GET || subject.endsWith('.sync')) return true;
  return subject.endsWith('.get') && decode(payload).value.linearizable === true;
}
