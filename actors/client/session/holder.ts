/**
 * Where a session is: opens it, attaches it at whichever member answers, and asks whether the member that holds it still
 * lives. Only the quorum says that a session has expired: until then it keeps trying.
 */
import { pack } from '../../../protocol/core/codec.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { MemberId, SessionId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Subjects } from '../../../protocol/nats/subjects.ts';
import type { SessionReplies } from '../../../protocol/znodes/znode-api.ts';
import { untilBeatMs } from '../../core/beat.ts';
import type { Logger, Ports } from '../../ports/actor.ts';
import type { ClientTiming, CoordClientOptions, SessionState } from '../contract.ts';
import type { Outcome, Requests } from '../requests.ts';
import { readOpened } from './incoming.ts';
import { backoffMs, isPassing, saysSessionIsGone } from './lane.ts';
import { timingOf } from './timing.ts';

/** The session as the quorum knows it, and where it is. */
export interface Attachment {
  readonly session: SessionId;
  readonly password: string;
  readonly incarnation: number;
  /** Undefined while no member answers for the session. */
  readonly holder: string | undefined;
  readonly member: MemberId;
}

export interface HolderDeps {
  readonly ports: Ports;
  readonly options: CoordClientOptions;
  readonly subjects: Subjects;
  readonly log: Logger;
  /** Undefined while the session is closed. */
  readonly requests: () => Requests | undefined;
  /** Where the session's events are to go. */
  readonly eventsTo: () => string;
  readonly state: () => SessionState;
  /** It was asked to end the session: that it is gone is no loss. */
  readonly isEnding: () => boolean;
  /** When the oldest request was sent that the present holder has not answered; now when there is none. */
  readonly oldestSentAtMs: () => number;
  /** A member holds the session, the first one or another one; `taken` is the number of the last write that was taken. */
  readonly attached: (taken: number) => void;
  /** No member answers for it; another one is looked for. */
  readonly lost: () => void;
  /** The quorum has ended it. */
  readonly expired: () => void;
  /** The holder has published an event that has not come. */
  readonly eventMissed: () => void;
  /** A ping was sent or answered: `idleUntilMs` is another. */
  readonly pinged: () => void;
}

/** Timers fire a little before or after their time: no reason for another one. */
const TIMER_SLACK_MS = 2;

export class Holder {
  attachment: Attachment | undefined;
  /** When the session lived, as a majority knows; on this client's clock. */
  confirmedMs = Number.NEGATIVE_INFINITY;
  /** Of the tree, in the answer to the last ping. */
  zxid = 0;
  timeoutMs: number;
  timing: ClientTiming;
  /** Why the last try to open or attach failed: for who gives up waiting. */
  lastProblem: MesozooError | undefined;
  private readonly deps: HolderDeps;
  private heardAtMs = 0;
  private pingSentAtMs = 0;
  private pingAtMs = 0;
  /** The first ping since the holder was heard. */
  private unansweredPingAtMs: number | undefined;
  private attachTries = 0;
  private attachAtMs = 0;
  /** Number of the last event of this attachment. */
  private eventsSeen = 0;

  constructor(deps: HolderDeps) {
    this.deps = deps;
    const { timeoutMs, timing } = deps.options;
    this.timeoutMs = timeoutMs;
    this.timing = timingOf(timeoutMs, undefined, timing);
  }

  get session(): SessionId | undefined {
    return this.attachment?.session;
  }

  /** Until then it needs no tick for its own sake; undefined while it waits for an answer. */
  get idleUntilMs(): number | undefined {
    const isWaiting = this.deps.state() !== 'connected' || this.unansweredPingAtMs !== undefined;
    return isWaiting ? undefined : this.pingAtMs;
  }

  /** Of a request in the session; undefined while nobody answers. */
  subject(name: Parameters<Subjects['atHolder']>[1]): string | undefined {
    const holder = this.attachment?.holder;
    return holder === undefined ? undefined : this.deps.subjects.atHolder(holder, name);
  }

  startAttaching(): void {
    this.attachTries = 0;
    this.tryToAttach();
  }

  connectionChanged(connected: boolean): void {
    if (this.deps.requests() === undefined) return;
    // Events that were published meanwhile are lost: attaching again finds what was missed.
    if (!connected) this.lost('disconnected');
    else if (this.isAttaching()) this.startAttaching();
  }

  private confirmed(atMs: number): void {
    this.confirmedMs = Math.max(this.confirmedMs, atMs);
  }

  /** The holder lives, whatever it says; that may be of no worth to the session, since it may be cut off. */
  answered(): void {
    this.heardAtMs = this.nowMs();
    this.unansweredPingAtMs = undefined;
  }

  /** Nothing more is expected of it: another one is looked for. */
  lost(why: string): void {
    if (this.deps.state() !== 'connected' || this.attachment === undefined) return;
    if (this.deps.isEnding()) return; // by ourselves
    this.deps.log.info('session suspended', { session: this.attachment.session, why });
    this.attachment = { ...this.attachment, holder: undefined };
    this.deps.lost();
    this.startAttaching();
  }

  /** The session is over. */
  forget(): void {
    this.attachment = undefined;
  }

  /** `events`, in an answer: the number of the last event that the holder has published to us. */
  noteEvents(events: unknown): void {
    if (typeof events !== 'number' || events === this.eventsSeen) return;
    const missed = events > this.eventsSeen;
    this.eventsSeen = events;
    if (missed) this.deps.eventMissed();
  }

  /** Of an event that has come; says whether one before it has not. */
  noteEvent(number: number | undefined): boolean {
    if (number === undefined) return false;
    const missed = number > this.eventsSeen + 1;
    this.eventsSeen = Math.max(this.eventsSeen, number);
    return missed;
  }

  ping(): void {
    const { attachment } = this;
    const requests = this.deps.requests();
    if (attachment?.holder === undefined || requests === undefined) return;
    const sentAtMs = this.nowMs();
    this.pingSentAtMs = sentAtMs;
    this.pingAtMs = sentAtMs + this.timing.pingIntervalMs;
    this.unansweredPingAtMs ??= sentAtMs;
    requests.ask(
      this.deps.subjects.atHolder(attachment.holder, 'ping'),
      pack({ sessionId: attachment.session }),
      limits.requestDeadlineMs,
      (outcome) => {
        if (this.attachment === attachment) this.receivePong(outcome, sentAtMs);
      },
    );
    this.deps.pinged();
  }

  tick(): void {
    const nowMs = this.nowMs();
    if (this.deps.state() === 'connected') {
      const unansweredMs = nowMs - (this.unansweredPingAtMs ?? nowMs);
      if (unansweredMs > this.timing.silenceMs) this.lost('silent');
      else if (nowMs - this.deps.oldestSentAtMs() > this.timing.stuckMs) this.lost('stuck');
      else if (this.shouldPing(nowMs)) this.ping();
    }
    if (this.isAttaching() && nowMs >= this.attachAtMs) this.tryToAttach();
  }

  private isAttaching(): boolean {
    const state = this.deps.state();
    return state === 'connecting' || state === 'suspended';
  }

  /** Opens the session, or attaches it. Earlier tries still count: the quorum may take any of them, the last one wins. */
  private tryToAttach(): void {
    const { ports, options, subjects } = this.deps;
    const requests = this.deps.requests();
    if (requests === undefined || !ports.transport.isConnected()) {
      this.attachAtMs = this.nowMs() + this.timing.attachRetryMs;
      return;
    }
    this.attachTries += 1;
    const jitter = 0.75 + ports.random.next() / 2;
    this.attachAtMs = this.nowMs() + this.attachPauseMs() * jitter;
    const { attachment } = this;
    const sentAtMs = this.nowMs();
    const request = {
      timeoutMs: options.timeoutMs,
      eventsTo: this.deps.eventsTo(),
      numbered: true,
      ...(options.digest !== undefined && {
        auth: [{ scheme: 'digest', auth: options.digest }],
      }),
      ...(attachment !== undefined && {
        sessionId: attachment.session,
        password: attachment.password,
      }),
    };
    requests.ask(subjects.session('open'), pack(request), limits.requestDeadlineMs, (outcome) =>
      this.receiveOpen(outcome, attachment?.session, sentAtMs),
    );
  }

  /**
   * A try may be handed to a member that lost its power and that NATS still believes in. As long as the session may live,
   * the pauses leave room for several tries before it expires; after that they grow.
   */
  private attachPauseMs(): number {
    const { attachRetryMs } = this.timing;
    const pauseMs = backoffMs(attachRetryMs, this.attachTries);
    const mayLive = this.nowMs() - this.confirmedMs < 2 * this.timeoutMs;
    return mayLive ? Math.min(pauseMs, Math.max(attachRetryMs, this.timeoutMs / 8)) : pauseMs;
  }

  private receiveOpen(given: Outcome, session: SessionId | undefined, sentAtMs: number): void {
    const opened = given.kind === 'reply' ? readOpened(given.value) : undefined;
    if (opened !== undefined) {
      this.receiveOpened(opened, session, sentAtMs);
      return;
    }
    const outcome = given.kind === 'reply' ? notReadable() : given;
    if (!this.isAttaching() || session !== this.session) return;
    if (outcome.kind === 'error' && saysSessionIsGone(outcome.error) && session !== undefined) {
      this.deps.expired();
      return;
    }
    this.lastProblem = problemOf(outcome);
    if (outcome.kind === 'error' && !isPassing(outcome.error))
      this.deps.log.error('session refused', { error: outcome.error });
    // An answer that came at once is no reason to ask again at once.
    if (outcome.kind !== 'timeout')
      this.attachAtMs = Math.min(this.attachAtMs, this.nowMs() + this.timing.attachRetryMs);
  }

  private receiveOpened(
    opened: SessionReplies['open'],
    asked: SessionId | undefined,
    sentAtMs: number,
  ): void {
    const { attachment } = this;
    if (asked === undefined && (attachment !== undefined || this.deps.state() !== 'connecting')) {
      this.closeOrphan(opened);
      return;
    }
    if (asked !== attachment?.session) return;
    if (attachment !== undefined && opened.incarnation <= attachment.incarnation) return;
    this.attachment = {
      session: opened.sessionId as SessionId,
      password: opened.password,
      incarnation: opened.incarnation,
      holder: opened.holder,
      member: opened.member as MemberId,
    };
    this.timeoutMs = opened.timeoutMs;
    this.timing = timingOf(opened.timeoutMs, opened.reportIntervalMs, this.deps.options.timing);
    this.eventsSeen = opened.events ?? 0;
    this.lastProblem = undefined;
    // It was attached by a majority, after this.
    this.answered();
    this.confirmed(sentAtMs);
    this.pingSentAtMs = this.nowMs();
    this.pingAtMs = this.pingSentAtMs + this.timing.pingIntervalMs;
    this.deps.log.info('session attached', {
      session: opened.sessionId,
      member: opened.member,
      incarnation: opened.incarnation,
    });
    this.deps.attached(opened.number);
  }

  /** Two tries to open may both succeed; the second session has nothing, and need not live until it expires. */
  private closeOrphan(opened: SessionReplies['open']): void {
    if (opened.sessionId === this.session) return;
    const { ports, subjects } = this.deps;
    const { sessionId, password } = opened;
    ports.transport.publish(subjects.session('close'), pack({ sessionId, password }));
  }

  private receivePong(outcome: Outcome, sentAtMs: number): void {
    if (outcome.kind === 'noResponder') this.lost('no responder');
    else if (outcome.kind === 'error') {
      // UNAVAILABLE: the holder lives, but is cut off from the quorum. Another may not be.
      if (saysSessionIsGone(outcome.error) || isPassing(outcome.error))
        this.lost(outcome.error.code);
      else this.answered();
    } else if (outcome.kind === 'reply') {
      this.answered();
      const { confirmedAgoMs, events, zxid } = outcome.value;
      if (typeof zxid === 'number') this.zxid = zxid;
      if (typeof confirmedAgoMs === 'number') this.confirmed(sentAtMs - confirmedAgoMs);
      if (confirmedAgoMs === 0 && sentAtMs === this.pingSentAtMs) this.pingOnBeat();
      this.noteEvents(events);
      this.deps.pinged();
    }
  }

  /** Counted from the last ping, however late its answer was. */
  private pingOnBeat(): void {
    const { quietPingIntervalMs } = this.timing;
    const beatMs = this.nowMs() + untilBeatMs(this.deps.ports.clock, quietPingIntervalMs);
    this.pingAtMs = Math.min(beatMs, this.pingSentAtMs + quietPingIntervalMs + TIMER_SLACK_MS);
  }

  private shouldPing(nowMs: number): boolean {
    const sincePingMs = nowMs - this.pingSentAtMs;
    if (nowMs >= this.pingAtMs - TIMER_SLACK_MS) return true;
    const { probeAfterMs } = this.timing;
    return (
      nowMs - this.deps.oldestSentAtMs() >= probeAfterMs &&
      nowMs - this.heardAtMs >= probeAfterMs &&
      sincePingMs >= probeAfterMs
    );
  }

  private nowMs(): number {
    return this.deps.ports.clock.monotonicMs();
  }
}

function problemOf(outcome: Exclude<Outcome, { kind: 'reply' }>): MesozooError {
  if (outcome.kind === 'error') return outcome.error;
  if (outcome.kind === 'noResponder')
    return new MesozooError('UNAVAILABLE', 'no coord listens for sessions');
  return new MesozooError('TIMEOUT', 'no coord has answered');
}

function notReadable(): Exclude<Outcome, { kind: 'reply' }> {
  const error = new MesozooError('INTERNAL', 'the answer to the opening is not readable');
  return { kind: 'error', error };
}
