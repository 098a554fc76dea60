/**
 * Reports session activity to the leader, and tracks which activity a majority has confirmed
 * (docs/design/sessions.md#leases).
 *
 * The leader replies to a report once a majority has confirmed, after the report arrived, that it
 * still leads. From then on neither it nor a later leader expires a reported session earlier than
 * its timeout after the reported activity. A lock holder may rely on that. Activity that only this
 * member has seen guarantees nothing, because the member may be partitioned.
 */
import { type Ballot, NO_BALLOT, type SessionId } from '#protocol/core/ids.ts';
import type { Clock } from '../../ports/actor.ts';

export interface SessionReport {
  readonly id: number;
  /** Age of the latest activity in this report. */
  readonly agoMs: number;
  readonly sessions: readonly SessionId[];
}

interface PendingReport {
  readonly lastSeen: ReadonlyMap<SessionId, number>;
  readonly createdMs: number;
  /** The latest of the times in `lastSeen`. */
  readonly lastSeenMs: number;
  sentMs: number;
  ballot: Ballot;
}

export interface SessionReporterDeps {
  readonly clock: Clock;
  readonly resendMs: number;
  /** Must differ between restarts, so that a late reply to an earlier process does not match. */
  readonly firstId: number;
  /**
   * After this long without confirmation the session could expire before the next regular report.
   */
  readonly urgentReportAfterMs: (session: SessionId) => number;
}

/** Most session ids in one message. */
const SESSIONS_PER_REPORT = 10_000;
/** Older reports are dropped, because they would hardly extend a session. */
const REPORT_TTL_MS = 2_000;
/** Unanswered sends that are still normal: messages get lost, and the leader may be slow. */
const UNANSWERED_SENDS_MAX = 7;

export class SessionReporter {
  private readonly deps: SessionReporterDeps;
  private lastSeen = new Map<SessionId, number>();
  private readonly unanswered = new Map<number, PendingReport>();
  private readonly confirmed = new Map<SessionId, number>();
  private nextId: number;
  private hasUrgentSession = false;
  /**
   * Sends since the last reply. Counted rather than timed, so that a pause of this process is not
   * blamed on the leader.
   */
  private unansweredSends = 0;

  constructor(deps: SessionReporterDeps) {
    this.deps = deps;
    this.nextId = deps.firstId;
  }

  get unansweredCount(): number {
    return this.unanswered.size;
  }

  /** Creation time of the oldest unanswered report; infinity if there is none. */
  get unansweredSinceMs(): number {
    const [oldest] = this.unanswered.values();
    return oldest?.createdMs ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Whether to report now. Not while a report is unanswered: extra sends would only exhaust
   * `UNANSWERED_SENDS_MAX`.
   */
  get isUrgent(): boolean {
    return this.hasUrgentSession && this.unanswered.size === 0;
  }

  /** Records activity of a session. */
  touch(session: SessionId): void {
    const { lastSeen, deps } = this;
    const { size } = lastSeen;
    const nowMs = deps.clock.monotonicMs();
    // If the map has not grown, the session was already due for the next report.
    if (lastSeen.set(session, nowMs).size === size) return;
    // A session that has just opened or moved here has no confirmation yet, and is not urgent.
    const silentMs = nowMs - (this.confirmed.get(session) ?? nowMs);
    if (silentMs > deps.urgentReportAfterMs(session)) this.hasUrgentSession = true;
  }

  /**
   * Time of the session's latest activity that a majority has confirmed, on this member's clock;
   * undefined if none.
   */
  confirmedMs(session: SessionId): number | undefined {
    return this.confirmed.get(session);
  }

  /** False if the leader does not receive this member's messages, or has lost its majority. */
  isAnswered(): boolean {
    return this.unansweredSends <= UNANSWERED_SENDS_MAX;
  }

  /** Returns the reports to send to the leader of this ballot: new ones, and resends. */
  takeReports(ballot: Ballot): SessionReport[] {
    const nowMs = this.deps.clock.monotonicMs();
    this.createReports(nowMs);
    // Our last reports were dropped unanswered, so `isAnswered` may be false, and clients may have
    // left. Only a reply resets it. Without active clients, an empty report asks for that reply.
    if (this.unanswered.size === 0 && this.unansweredSends > 0) this.addReport(new Map(), nowMs);
    if (this.unanswered.size > 0) this.unansweredSends += 1;
    const reports: SessionReport[] = [];
    for (const [id, report] of this.unanswered) {
      if (nowMs - report.createdMs > REPORT_TTL_MS) this.unanswered.delete(id);
      else if (report.ballot !== ballot || nowMs - report.sentMs >= this.deps.resendMs) {
        report.ballot = ballot;
        report.sentMs = nowMs;
        reports.push({
          id,
          agoMs: Math.floor(nowMs - report.lastSeenMs),
          sessions: [...report.lastSeen.keys()],
        });
      }
    }
    return reports;
  }

  /**
   * Handles the leader's reply. `doubtful` are the sessions that it may be about to expire, or does
   * not know.
   */
  onConfirmed(id: number, doubtful: readonly SessionId[]): void {
    const report = this.unanswered.get(id);
    // A resent report can get two replies, and a late reply may find its report dropped.
    if (report === undefined) return;
    this.unansweredSends = 0;
    this.unanswered.delete(id);
    const excluded = new Set(doubtful);
    for (const [session, lastSeenMs] of report.lastSeen) {
      if (excluded.has(session)) continue;
      if (lastSeenMs > (this.confirmed.get(session) ?? Number.NEGATIVE_INFINITY))
        this.confirmed.set(session, lastSeenMs);
    }
  }

  onSessionEnded(session: SessionId): void {
    this.confirmed.delete(session);
  }

  private createReports(nowMs: number): void {
    if (this.lastSeen.size === 0) return;
    const all = this.lastSeen;
    this.lastSeen = new Map();
    this.hasUrgentSession = false;
    const parts = all.size <= SESSIONS_PER_REPORT ? [all] : splitReport(all);
    for (const lastSeen of parts) this.addReport(lastSeen, nowMs);
  }

  private addReport(lastSeen: ReadonlyMap<SessionId, number>, createdMs: number): void {
    this.nextId += 1;
    const sentMs = Number.NEGATIVE_INFINITY;
    const lastSeenMs = lastSeen.size === 0 ? createdMs : Math.max(...lastSeen.values());
    this.unanswered.set(this.nextId, {
      lastSeen,
      createdMs,
      lastSeenMs,
      sentMs,
      ballot: NO_BALLOT,
    });
  }
}

function splitReport(all: ReadonlyMap<SessionId, number>): Map<SessionId, number>[] {
  const entries = [...all];
  const parts: Map<SessionId, number>[] = [];
  for (let start = 0; start < entries.length; start += SESSIONS_PER_REPORT)
    parts.push(new Map(entries.slice(start, start + SESSIONS_PER_REPORT)));
  return parts;
}
