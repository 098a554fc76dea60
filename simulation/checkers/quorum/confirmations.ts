/**
 * Checks the leader's side of a lease (decision 21). A confirmation is a lease even if no client
 * hears of it, and it needs a fence even if no earlier leader has left an expiry behind.
 */

import { decodeEntry } from '#actors/coord/znodes/codec/entry-codec.ts';
import { decodeOperation } from '#actors/coord/znodes/codec/operation-codec.ts';
import { type Ballot, NO_BALLOT, type SessionId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { CoordNode } from '../../nodes/coord.ts';
import type { AppliedSlot } from '../../oracles/log-oracle.ts';
import type { World } from '../../world/world.ts';
import type { LeaseChecker } from '../znodes/leases.ts';
import type { CoordMessage, TrafficListener } from './traffic.ts';

/** The rest of the timeout allows for the drift of the coords' clocks. */
const TRUSTED_SHARE = 0.98;
/** A session cannot be due for expiry within this share of its timeout after it was attached. */
const FRESH_SHARE = 0.5;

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
  /** The latest opening or move of each session. */
  private readonly attachments = new Map<
    string,
    { slot: number; atMs: number; timeoutMs: number }
  >();
  /** By ballot: a slot up to which its predecessor was free to propose. */
  private readonly windowEnds = new Map<Ballot, number>();
  private lastSlot = 0;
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
    } else if (message.type === 'prepare' && !this.windowEnds.has(message.ballot)) {
      const { slotsInFlight = limits.slotsInFlight } = this.world.tuning.coordLimits ?? {};
      this.windowEnds.set(message.ballot, this.lastSlot + slotsInFlight);
    } else if (message.type === 'sessionReport') {
      const { id, agoMs, sessions } = message;
      this.reports.set(id, {
        reporter: sender.name,
        activeAtMs: this.world.nowMs - agoMs,
        sessions,
      });
    } else if (message.type === 'sessionReportConfirmed') {
      this.checkFence(sender);
      for (const session of message.doubtful) this.checkRefusal(sender, session);
      this.grantLeases(this.reports.get(message.id)!, message.doubtful);
    }
  }

  slot({ slot, value, applied }: AppliedSlot): void {
    this.lastSlot = slot;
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
    for (const [index, { session, created, result, repeat }] of applied.entries()) {
      if (result.kind !== 'session') continue;
      const { timeoutMs } = result;
      if (!repeat)
        this.attachments.set(created ?? session, { slot, atMs: this.world.nowMs, timeoutMs });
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
      const timeoutMs = this.attachments.get(session)?.timeoutMs;
      if (timeoutMs === undefined || doubtful.includes(session)) continue;
      this.leases.trust(
        reporter,
        session,
        activeAtMs + TRUSTED_SHARE * timeoutMs - this.world.nowMs,
      );
    }
  }

  /** A leader may refuse a lease only for a session that it lacks, or that may have timed out. */
  private checkRefusal({ name, process }: CoordNode, session: SessionId): void {
    const tree = process.actor!.tree();
    const attachment = this.attachments.get(session);
    if (attachment === undefined || attachment.slot > tree.slot) return;
    const ageMs = this.world.nowMs - attachment.atMs;
    if (tree.session(session) !== undefined && ageMs < FRESH_SHARE * attachment.timeoutMs)
      this.world.violations.report(
        'session-kept-alive',
        `${name} refused to confirm session ${session}, ${Math.round(ageMs)} ms after slot ${attachment.slot} attached it`,
      );
  }

  private checkFence({ name, process }: CoordNode): void {
    const tree = process.actor!.tree();
    const { role, leaderBallot } = process.actor!.status()!;
    if (role !== 'leading' || tree.ballot >= leaderBallot) return;
    // Entries without a ballot are never skipped, so their slots must be decided.
    const isOverwritten = [...this.lastProposedSlots].every(
      ([ballot, slot]) => ballot >= leaderBallot || slot <= tree.slot,
    );
    // The leader cannot know how much of its window the predecessor has used.
    const coversWindow = tree.slot >= (this.windowEnds.get(leaderBallot) ?? 0);
    if (tree.ballot === NO_BALLOT && isOverwritten && coversWindow) return;
    this.world.violations.report(
      'ballot-fence',
      `${name} confirmed sessions under ballot ${leaderBallot} at slot ${tree.slot}, after which an earlier ballot's entry can still take effect`,
    );
  }
}
