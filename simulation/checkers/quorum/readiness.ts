/** Checks that a coord which hears no peer stops being ready, so that its clients go elsewhere. */
import { defaultTiming } from '#actors/coord/config/timing.ts';
import { ALLOWANCE_TIMEOUTS_MAX } from '#actors/coord/paxos/model/contract.ts';
import type { CoordNode } from '../../nodes/coord.ts';
import type { World } from '../../world/world.ts';
import type { CoordMessage, TrafficListener } from './traffic.ts';

/** A longer time between two turns is a pause or quiescence, in which a coord's timeouts stop. */
const TURN_GAP_MS_MAX = 50;
/** The longest election timeout of a follower, as a multiple of the configured one. */
const TIMEOUTS_MAX = { usual: 2, afterResigning: 8 };
const CONTACTS: readonly CoordMessage['type'][] = [
  'heartbeat',
  'heartbeatAcknowledged',
  'accept',
  'accepted',
  'commit',
  'prepare',
  'promise',
];

export class ReadinessChecker implements TrafficListener {
  /** How long each coord has been ready since its last contact. */
  private readonly silentMs = new Map<CoordNode, number>();
  private readonly resigned = new Set<CoordNode>();
  /** A quiescent coord has frequent turns too, while it writes a snapshot. */
  private readonly quiescentUntilMs = new Map<CoordNode, number>();
  /** Only one round counts after each contact, so an isolated leader cannot exempt itself. */
  private readonly mayQuiesce = new Set<CoordNode>();
  private readonly world: World;

  constructor(world: World, coords: readonly CoordNode[]) {
    this.world = world;
    const { electionTimeoutMs } = { ...defaultTiming, ...world.tuning.coordTiming };
    for (const node of coords) {
      let lastTurnMs = 0;
      node.process.onTurnEnd(() => {
        const gapMs = world.nowMs - lastTurnMs;
        lastTurnMs = world.nowMs;
        if (gapMs > TURN_GAP_MS_MAX || !needsContact(node)) return;
        if (world.nowMs < (this.quiescentUntilMs.get(node) ?? 0)) return;
        const silentMs = (this.silentMs.get(node) ?? 0) + gapMs;
        this.silentMs.set(node, silentMs);
        const timeouts = TIMEOUTS_MAX[this.resigned.has(node) ? 'afterResigning' : 'usual'];
        if (silentMs > (timeouts + ALLOWANCE_TIMEOUTS_MAX + 1) * electionTimeoutMs)
          world.violations.report(
            'isolation-noticed',
            `${node.name} is still ready after ${Math.round(silentMs)} ms without contact to the quorum`,
          );
      });
    }
  }

  sent(sender: CoordNode, message: CoordMessage): void {
    if (message.type === 'leaving') this.resigned.add(sender);
    this.recordQuiescence(sender, message);
  }

  received(receiver: CoordNode, message: CoordMessage): void {
    if (CONTACTS.includes(message.type)) {
      this.silentMs.set(receiver, 0);
      this.mayQuiesce.add(receiver);
    }
    this.recordQuiescence(receiver, message);
  }

  private recordQuiescence(node: CoordNode, message: CoordMessage): void {
    if (message.type === 'quiesce' && this.mayQuiesce.delete(node))
      this.quiescentUntilMs.set(node, this.world.nowMs + message.intervalMs);
  }
}

function needsContact({ process: { actor } }: CoordNode): boolean {
  return actor?.isReady() === true && actor.status()!.configuration.members.length > 1;
}
