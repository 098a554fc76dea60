/**
 * In a lull a ping is reported at once, and answered when a majority knows of it: some milliseconds later. Its client
 * then knows more than two quick answers would tell it, and pings seldom (client/timing.ts). So is its first ping after a lull.
 */
import type { SessionId } from '../../../protocol/core/ids.ts';
import type { SessionReports } from './session-reports.ts';

/** With more reports under way a lull saves nothing. */
const REPORTS_MAX = 4;

export class WaitingPings {
  private readonly reports: SessionReports;
  private waiting: (() => void)[] = [];
  private isUnreported = false;

  constructor(reports: SessionReports) {
    this.reports = reports;
  }

  get isFull(): boolean {
    return this.reports.unansweredCount >= REPORTS_MAX;
  }

  add(session: SessionId, answer: () => void): void {
    this.reports.touch(session);
    this.waiting.push(answer);
    this.isUnreported = true;
  }

  /** Once a turn: whether the leader is to be told now. */
  takeNews(): boolean {
    const { isUnreported } = this;
    this.isUnreported = false;
    return isUnreported;
  }

  /** The leader has answered a report. */
  answerIfConfirmed(): void {
    if (!this.isUnreported && this.reports.unansweredCount === 0) this.answer();
  }

  /** With whatever is known by now. */
  answer(): void {
    const { waiting } = this;
    this.waiting = [];
    for (const answer of waiting) answer();
  }
}
