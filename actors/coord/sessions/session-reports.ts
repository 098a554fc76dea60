/**
 * Which sessions this member has heard of, and what a majority knows of it. The leader is told now and then; it answers
 * once a majority has confirmed, after the report came, that it still leads. No leader, this one or a later one, gives the
 * session away sooner than its timeout after the time at which it was heard of: that is what a client who holds a lock may
 * rely on. What the member alone has heard is worth nothing: it may be cut off.
 */
import { type Ballot, NO_BALLOT, type SessionId } from '../../../protocol/core/ids.ts';
import type { Clock } from '../../ports/actor.ts';

export interface SessionReport {
  readonly id: number;
  /** The sessions were heard of no later than so long ago. */
  readonly agoMs: number;
  readonly sessions: readonly SessionId[];
}

interface Unanswered {
  readonly heard: ReadonlyMap<SessionId, number>;
  readonly takenMs: number;
  /** Of the session that was heard last. */
  readonly heardMs: number;
  sentMs: number;
  ballot: Ballot;
}

export interface SessionReportsOptions {
  readonly clock: Clock;
  readonly resendMs: number;
  /** Never used by another run of this member: a late answer to a former run must not match. */
  readonly firstId: number;
  /** After so long a silence the session could end before the next regular report. */
  readonly urgentAfterMs: (session: SessionId) => number;
}

/** Ids in one message. */
const SESSIONS_PER_REPORT = 10_000;
/** Older news hardly keeps anybody alive. */
const KEPT_MS = 2_000;
/** So often a leader can be told something in vain while all is well: messages are lost, and it may be slow. */
const IN_VAIN_MAX = 7;

export class SessionReports {
  private readonly options: SessionReportsOptions;
  private heard = new Map<SessionId, number>();
  private readonly unanswered = new Map<number, Unanswered>();
  private readonly confirmed = new Map<SessionId, number>();
  private nextId: number;
  private hasUrgentNews = false;
  /** Since the last answer. Counted, not measured: while this process stood still nobody owed it anything. */
  private toldInVain = 0;

  constructor(options: SessionReportsOptions) {
    this.options = options;
    this.nextId = options.firstId;
  }

  get unansweredCount(): number {
    return this.unanswered.size;
  }

  /** When the oldest report without an answer was made; infinite where there is none. */
  get unansweredSinceMs(): number {
    const [oldest] = this.unanswered.values();
    return oldest?.takenMs ?? Number.POSITIVE_INFINITY;
  }

  /** The leader is to be told now. Not while it owes an answer: to hurry then would only use up the patience with it. */
  get isUrgent(): boolean {
    return this.hasUrgentNews && this.unanswered.size === 0;
  }

  /** A client of the session was heard. */
  touch(session: SessionId): void {
    const { heard, options } = this;
    const { size } = heard;
    const nowMs = options.clock.monotonicMs();
    if (heard.set(session, nowMs).size === size) return;
    const silentMs = nowMs - (this.confirmed.get(session) ?? nowMs);
    if (silentMs > options.urgentAfterMs(session)) this.hasUrgentNews = true;
  }

  /** A majority knows that the session was heard of at this time, on this member's clock; undefined: of no time yet. */
  confirmedMs(session: SessionId): number | undefined {
    return this.confirmed.get(session);
  }

  /** False where the leader is heard, but does not hear this member, or has lost its majority. */
  isAnswered(): boolean {
    return this.toldInVain <= IN_VAIN_MAX;
  }

  /** What the leader of this ballot is to be told now: news, and what it has not answered. */
  take(ballot: Ballot): SessionReport[] {
    const nowMs = this.options.clock.monotonicMs();
    this.gather(nowMs);
    // Without clients there is no news: whether the leader answers again is then asked with an empty report.
    if (this.unanswered.size === 0 && this.toldInVain > 0) this.keep(new Map(), nowMs);
    if (this.unanswered.size > 0) this.toldInVain += 1;
    const reports: SessionReport[] = [];
    for (const [id, one] of this.unanswered) {
      if (nowMs - one.takenMs > KEPT_MS) this.unanswered.delete(id);
      else if (one.ballot !== ballot || nowMs - one.sentMs >= this.options.resendMs) {
        one.ballot = ballot;
        one.sentMs = nowMs;
        reports.push({
          id,
          agoMs: Math.floor(nowMs - one.heardMs),
          sessions: [...one.heard.keys()],
        });
      }
    }
    return reports;
  }

  /** The leader's word on a report; `doubtful` are those that it may be about to end, or does not know. */
  answered(id: number, doubtful: readonly SessionId[]): void {
    const report = this.unanswered.get(id);
    if (report === undefined) return;
    this.toldInVain = 0;
    this.unanswered.delete(id);
    const without = new Set(doubtful);
    for (const [session, heardMs] of report.heard) {
      if (without.has(session)) continue;
      if (heardMs > (this.confirmed.get(session) ?? Number.NEGATIVE_INFINITY))
        this.confirmed.set(session, heardMs);
    }
  }

  /** The session has ended, or is held by another member. */
  ended(session: SessionId): void {
    this.confirmed.delete(session);
  }

  private gather(nowMs: number): void {
    if (this.heard.size === 0) return;
    const all = this.heard;
    this.heard = new Map();
    this.hasUrgentNews = false;
    const parts = all.size <= SESSIONS_PER_REPORT ? [all] : partsOf(all);
    for (const heard of parts) this.keep(heard, nowMs);
  }

  private keep(heard: ReadonlyMap<SessionId, number>, takenMs: number): void {
    this.nextId += 1;
    const sentMs = Number.NEGATIVE_INFINITY;
    const heardMs = heard.size === 0 ? takenMs : Math.max(...heard.values());
    this.unanswered.set(this.nextId, { heard, takenMs, heardMs, sentMs, ballot: NO_BALLOT });
  }
}

function partsOf(all: ReadonlyMap<SessionId, number>): Map<SessionId, number>[] {
  const entries = [...all];
  const parts: Map<SessionId, number>[] = [];
  for (let start = 0; start < entries.length; start += SESSIONS_PER_REPORT)
    parts.push(new Map(entries.slice(start, start + SESSIONS_PER_REPORT)));
  return parts;
}
