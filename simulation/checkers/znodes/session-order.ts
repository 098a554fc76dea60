/**
 * Checks that each session's writes are applied exactly once and in the order of their sequence
 * numbers. It tracks every session independently from the applied slots.
 */
import type { Applied } from '#actors/coord/znodes/model/contract.ts';
import type { ErrorCode } from '#protocol/core/errors.ts';
import type { Violations } from '../../core/violations.ts';
import type { AppliedSlot } from '../../oracles/log-oracle.ts';

/** Errors that do not consume the write's sequence number. */
const notConsumed: ReadonlySet<ErrorCode> = new Set([
  'SEQUENCE_GAP',
  'SESSION_MOVED',
  'SESSION_EXPIRED',
]);

interface SessionProgress {
  incarnation: number;
  number: number;
}

export class SessionOrderChecker {
  private readonly violations: Violations;
  private readonly sessions = new Map<string, SessionProgress>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  slot({ slot, applied }: AppliedSlot): void {
    for (const one of applied) this.operation(slot, one);
  }

  private operation(slot: number, one: Applied): void {
    const { session, number, result, repeat, created = session } = one;
    if (result.kind === 'session' && !repeat)
      this.sessions.set(created, { incarnation: result.incarnation, number: result.number });
    if (number === 0 || repeat) return;
    if (result.kind === 'error' && notConsumed.has(result.error.code)) return;
    const progress = this.sessions.get(session);
    if (progress === undefined || one.incarnation !== progress.incarnation)
      this.violations.report(
        'session-order',
        `slot ${slot}: write ${number} of session ${session} was applied in incarnation ${one.incarnation}, but the current incarnation is ${progress?.incarnation ?? 'none'}`,
      );
    else if (number !== progress.number + 1)
      this.violations.report(
        'session-order',
        `slot ${slot}: session ${session} had write ${number} applied after write ${progress.number}`,
      );
    if (progress !== undefined) progress.number = Math.max(progress.number, number);
  }
}
