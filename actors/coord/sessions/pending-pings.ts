/**
 * Pings whose reply waits for a majority. During quiescence, and for the first ping after it, a
 * ping is reported at once and answered when the report is confirmed, a few milliseconds later.
 * That gives the client a longer lease than an immediate reply would, so it can ping rarely
 * (actors/client/session/timing.ts).
 */
import type { SessionId } from '#protocol/core/ids.ts';
import type { SessionReporter } from './session-reporter.ts';

/** With more reports in flight, quiescence saves nothing. */
const REPORTS_MAX = 4;

export class PendingPings {
  private readonly reports: SessionReporter;
  private waiting: (() => void)[] = [];
  private isUnreported = false;

  constructor(reports: SessionReporter) {
    this.reports = reports;
  }

  get isFull(): boolean {
    return this.reports.unansweredCount >= REPORTS_MAX;
  }

  add(session: SessionId, reply: () => void): void {
    this.reports.touch(session);
    this.waiting.push(reply);
    this.isUnreported = true;
  }

  /** Called once per turn. Returns whether pings were added that must be reported now. */
  takeUnreported(): boolean {
    const { isUnreported } = this;
    this.isUnreported = false;
    return isUnreported;
  }

  /** Called when the leader has confirmed a report. */
  replyIfConfirmed(): void {
    if (!this.isUnreported && this.reports.unansweredCount === 0) this.replyToAll();
  }

  /** Replies to all pending pings with what is confirmed so far. */
  replyToAll(): void {
    const { waiting } = this;
    this.waiting = [];
    for (const reply of waiting) reply();
  }
}
