/**
 * Checks the leader's side of a lease (decision 21). A confirmation is a lease even if no client
 * hears of it, and it needs a fence even if no earlier leader has left an expiry behind.
 */
import { decodeEntry } from '#actors/coord/znodes/codec/entry-codec.ts';
import { decodeOperation } from '#actors/coord/znodes/codec/operation-codec.ts';
import { type Ballot, NO_BALLOT, type SessionId } from '#protocol/core/ids.ts';
import type { CoordNode } from '../../nodes/coord.ts';
import type { AppliedSlot } from '../../oracles/log-oracle.ts';
import type { World } from '../../world/world.ts';
import type { LeaseChecker } from '../znodes/leases.ts';
import type { CoordMessage, TrafficListener } from './traffic.ts';

/** The rest of the timeout allows for the drift of the coords' clocks. */
const TRUSTED_SHARE = 0.98;

interface Report {
  readonly reporter: string;
  readonly activeAtMs: number;
  readonly sessions: readonly SessionId[];
}

export class ConfirmationChecker implements TrafficListener {
  private readonly world: World;
  private readonly leases: LeaseChecker;
  /** By id. Each process starts its ids at a random number. */
  private readonly reports = new Map<number, Report>();
  private readonly timeoutsMs = new Map<string, number>();
  private readonly lastProposedSlots = new Map<Ballot, number>();
  private greatestAppliedBallot = NO_BALLOT;

  constructor(world: World, leases: LeaseChecker) {
    this.world = world;
    this.leases = leases;
  }

  sent(sender: CoordNode, message: CoordMessage): void {
    if (message.type === 'accept' && message.value.kind === 'entry') {
      const { ballot, slot } = message;
      this.lastProposedSlots.set(ballot, Math.max(slot, this.lastProposedSlots.get(ballot) ?? 0));
    } else if (message.type === 'sessionReport') {
      const { id, agoMs, sessions } = message;
      this.reports.set(id, {
        reporter: sender.name,
        activeAtMs: this.world.nowMs - agoMs,
        sessions,
      });
    } else if (message.type === 'sessionReportConfirmed') {
      this.checkFence(sender);
      this.grantLeases(this.reports.get(message.id)!, message.doubtful);
    }
  }

  slot({ slot, value, applied }: AppliedSlot): void {
    if (typeof value === 'string') return;
    const { situations, violations } = this.world;
    const { ballot, operations } = decodeEntry(value);
    if (ballot >= this.greatestAppliedBallot) this.greatestAppliedBallot = ballot;
    else if (applied.length === 0) situations.reach("a deposed leader's entry is skipped");
    else
      violations.report(
        'ballot-fence',
        `slot ${slot} of ballot ${ballot} took effect after an entry of ballot ${this.greatestAppliedBallot}`,
      );
    for (const [index, { session, created, result }] of applied.entries()) {
      if (result.kind !== 'session') continue;
      this.timeoutsMs.set(created ?? session, result.timeoutMs);
      const { kind } = decodeOperation(operations[index]!).body;
      if (kind === 'openSession' && !this.leases.allowsUnnumberedOpenings)
        violations.report(
          'session-stays-ended',
          `slot ${slot} opened session ${session} without a number, so a late copy would open it again`,
        );
    }
  }

  private grantLeases(
    { reporter, activeAtMs, sessions }: Report,
    doubtful: readonly SessionId[],
  ): void {
    for (const session of sessions) {
      const timeoutMs = this.timeoutsMs.get(session);
      if (timeoutMs === undefined || doubtful.includes(session)) continue;
      this.leases.trust(
        reporter,
        session,
        activeAtMs + TRUSTED_SHARE * timeoutMs - this.world.nowMs,
      );
    }
  }

  private checkFence({ name, process }: CoordNode): void {
    const tree = process.actor!.tree();
    const { role, leaderBallot } = process.actor!.status()!;
    if (role !== 'leading' || tree.ballot >= leaderBallot) return;
    // Entries without a ballot are never skipped, so their slots must be decided.
    const isOverwritten = [...this.lastProposedSlots].every(
      ([ballot, slot]) => ballot >= leaderBallot || slot <= tree.slot,
    );
    if (tree.ballot === NO_BALLOT && isOverwritten) return;
    this.world.violations.report(
      'ballot-fence',
      `${name} confirmed sessions under ballot ${leaderBallot} at slot ${tree.slot}, after which an earlier ballot's entry can still take effect`,
    );
  }
}
