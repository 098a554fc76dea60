/**
 * Checks the leader's side of a lease (docs/design/sessions.md#leases). A confirmation is a lease
 * even if no client hears of it, and it needs a fence even if no earlier leader has left an expiry
 * behind.
 */

import { decodeEntry, decodeOperation } from '#actors/coord/znodes/testing/codecs.ts';
import { NO_BALLOT, type SessionId } from '#protocol/core/ids.ts';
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
  private greatestAppliedBallot = NO_BALLOT;

  constructor(world: World, leases: LeaseChecker) {
    this.world = world;
    this.leases = leases;
  }

  sent(sender: CoordNode, message: CoordMessage): void {
    if (message.type === 'sessionReport') {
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
      if (kind === 'openSession')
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
    this.world.violations.report(
      'ballot-fence',
      `${name} confirmed sessions under ballot ${leaderBallot} at slot ${tree.slot}, after which an earlier ballot's entry can still take effect`,
    );
  }
}
