/**
 * Sends a new listener its initial snapshots: the current state of every actor that its lease
 * covers. There can be very many tasks, so they are sent in pages with pauses in between. An actor
 * that changes before its page is sent immediately.
 */
import type { Clock, Timer } from '#actors/ports/actor.ts';
import type { InspectedActor } from '#actors/ports/inspection.ts';
import type { InspectionDetail } from '#protocol/cluster/inspection-api.ts';
import type { Target } from './leases.ts';

/** Actors per page. Fewer in full detail, where each event includes the machine definition. */
const PAGE_SIZE: Readonly<Record<InspectionDetail, number>> = { list: 200, full: 25 };
const PAUSE_MS = 10;
/** The fraction of a page that is charged for skipping an actor that no lease covers any more. */
const SKIP_COST = 1 / 2000;

export interface InitialSnapshotOptions {
  readonly clock: Clock;
  list(target: Target): Iterable<InspectedActor>;
  /** Returns undefined if no lease covers the actor. */
  getDetail(actor: InspectedActor): InspectionDetail | undefined;
  send(actor: InspectedActor, detail: InspectionDetail, dropped: number): void;
  /** Whether all earlier events have been published. */
  isOutboxEmpty(): boolean;
  onError(error: unknown): void;
}

interface Scan {
  readonly target: Target;
  readonly sent: Set<string>;
  readonly dropped: number;
  remaining: Iterator<InspectedActor>;
  /** Another request for the same target arrived during this scan. */
  shouldRepeat: boolean;
}

export class InitialSnapshotSender {
  private readonly options: InitialSnapshotOptions;
  private scans: Scan[] = [];
  private timer: Timer | undefined;

  constructor(options: InitialSnapshotOptions) {
    this.options = options;
  }

  /** `dropped` counts the events that were lost if the queue of events has overflowed. */
  start(target: Target, dropped = 0): void {
    const existing = this.scans.find(
      (scan) => scan.target.kind === target.kind && scan.target.id === target.id,
    );
    if (existing !== undefined) {
      existing.shouldRepeat = true;
      return;
    }
    const remaining = this.options.list(target)[Symbol.iterator]();
    this.scans.push({ target, sent: new Set(), dropped, remaining, shouldRepeat: false });
    this.timer ??= this.options.clock.after(0, () => this.onTimer());
  }

  /**
   * Sends the actor's initial snapshot if it is still pending. Call this before sending any other
   * event of the actor.
   */
  sendIfPending(actor: InspectedActor, detail: InspectionDetail): void {
    this.sendOnce(actor, detail);
  }

  /** Records that the caller has just sent the actor's initial snapshot. */
  markSent({ kind, id }: InspectedActor): void {
    for (const scan of this.findPendingScans(kind, id)) scan.sent.add(`${kind}.${id}`);
  }

  stop(): void {
    this.timer?.cancel();
    this.timer = undefined;
    this.scans = [];
  }

  private onTimer(): void {
    this.timer = undefined;
    try {
      if (this.options.isOutboxEmpty()) this.sendPage();
    } catch (error) {
      this.options.onError(error);
      return;
    }
    if (this.scans.length > 0)
      this.timer = this.options.clock.after(PAUSE_MS, () => this.onTimer());
  }

  private sendPage(): void {
    let budget = 1;
    for (let scan = this.scans[0]; scan !== undefined && budget > 0; scan = this.scans[0]) {
      const next = scan.remaining.next();
      if (next.done === true) {
        this.scans.shift();
        if (scan.shouldRepeat) this.start(scan.target);
        return;
      }
      const detail = this.options.getDetail(next.value);
      if (detail !== undefined) this.sendOnce(next.value, detail);
      budget -= detail === undefined ? SKIP_COST : 1 / PAGE_SIZE[detail];
    }
  }

  private sendOnce(actor: InspectedActor, detail: InspectionDetail): void {
    const pending = this.findPendingScans(actor.kind, actor.id);
    if (pending.length === 0) return;
    this.markSent(actor);
    this.options.send(actor, detail, Math.max(...pending.map((scan) => scan.dropped)));
  }

  /** Returns the scans that have yet to send the actor. */
  private findPendingScans(kind: string, id: string): Scan[] {
    if (this.scans.length === 0) return [];
    const sessionId = `${kind}.${id}`;
    return this.scans.filter(
      ({ target, sent }) =>
        (target.kind === undefined || target.kind === kind) &&
        (target.id === undefined || target.id === id) &&
        !sent.has(sessionId),
    );
  }
}
