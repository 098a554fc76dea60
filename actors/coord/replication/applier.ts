/** What is decided goes into the tree, slot by slot, and from there to those who wait for it: watchers and writers. */
import type { Slot } from '../../../protocol/core/ids.ts';
import type { Timer } from '../../ports/actor.ts';
import type { Door } from '../api/doors.ts';
import type { CoordOptions, CoordPorts, CoordTiming } from '../options.ts';
import type { Decided } from '../paxos/contract.ts';
import type { Components } from '../server/components.ts';
import type { Applied, ApplyListener, ZnodeState } from '../znodes/contract.ts';
import type { Leadership } from './leadership.ts';

export interface ApplierOptions {
  readonly ports: Pick<CoordPorts, 'clock' | 'log'>;
  readonly timing: CoordTiming;
  readonly leadership: Leadership;
  readonly observe: CoordOptions['observe'];
  readonly planted: CoordOptions['planted'];
  tree(): ZnodeState;
}

export class Applier implements ApplyListener {
  private readonly deps: Components;
  private readonly options: ApplierOptions;
  private decided: Decided[] = [];
  private resumeTimer: Timer | undefined;

  constructor(deps: Components, options: ApplierOptions) {
    this.deps = deps;
    this.options = options;
  }

  /** Everything decided that this member has heard of is applied. */
  get isCurrent(): boolean {
    return !this.hasMore && !this.deps.snapshots.isFetching;
  }

  /** Of what is decided, something is left for the next turn. */
  get hasMore(): boolean {
    return this.decided.length > 0;
  }

  /** In the order of their slots. Says whether anything was applied, of them or of former ones. */
  take(decided: readonly Decided[]): boolean {
    for (const one of decided) this.decided.push(one);
    const applied = this.applyForStretch();
    this.deps.confirmations.appliedUpTo(this.options.tree().slot);
    return applied;
  }

  /** The tree is another member's from now on. */
  treeReplaced(): void {
    const { deps } = this;
    const state = this.options.tree();
    deps.paxos.installed(state.slot, state.configuration);
    this.decided = this.decided.filter(({ slot }) => slot > state.slot);
    for (const door of deps.doors) door.stateReplaced();
    deps.memberSession.check(state);
    // The leader has taken these, and may have decided them unseen: `apply` tells them from new ones.
    const { streamBallot } = this.options.leadership;
    if (streamBallot !== undefined) deps.outbox.beginStream(streamBallot);
    deps.confirmations.appliedUpTo(state.slot);
  }

  stop(): void {
    this.resumeTimer?.cancel();
  }

  /** For a stretch of time only, so that messages and heartbeats have their turn in between. */
  private applyForStretch(): boolean {
    if (this.decided.length === 0) return false;
    const { clock } = this.options.ports;
    const untilMs = clock.monotonicMs() + this.options.timing.applyStretchMs;
    let count = 0;
    while (count < this.decided.length) {
      this.apply(this.decided[count]!);
      count += 1;
      if (clock.monotonicMs() >= untilMs) break;
    }
    this.decided = this.decided.slice(count);
    if (this.decided.length > 0) this.resumeSoon();
    this.deps.snapshots.consider(this.options.tree());
    return true;
  }

  private resumeSoon(): void {
    if (this.resumeTimer !== undefined) return;
    this.resumeTimer = this.options.ports.clock.after(0, () => {
      this.resumeTimer = undefined;
    });
  }

  private apply({ slot, value }: Decided): void {
    const state = this.options.tree();
    const zxidBefore = state.zxid;
    let applied: readonly Applied[] = NOTHING;
    switch (value.kind) {
      case 'entry':
        applied = this.applyEntry(slot, value.bytes);
        break;
      case 'noop':
        state.applyOther(slot);
        break;
      case 'configuration': {
        const told = state.applyOther(slot, value.configuration);
        if (told !== undefined) {
          applied = [told];
          this.applied(told);
        }
        this.deps.membership.applied(slot, value.configuration);
        this.options.ports.log.info('configuration changed', { slot, ...value.configuration });
        break;
      }
      default:
        value satisfies never;
    }
    const digest = () => state.digest();
    this.deps.agreement.applied(slot, digest);
    this.deps.digests.applied(zxidBefore, state.zxid, digest);
    this.options.observe?.applied({
      slot,
      value: value.kind === 'entry' ? value.bytes : JSON.stringify(value),
      applied,
      digest: state.digest(),
    });
  }

  private applyEntry(slot: Slot, entry: Uint8Array): readonly Applied[] {
    const tree = this.options.tree();
    if (this.options.observe === undefined) {
      tree.applyEach(slot, entry, this);
      return NOTHING;
    }
    const all: Applied[] = [];
    tree.applyEach(slot, entry, {
      isAsked: () => true,
      applied: (one) => {
        all.push(one);
        this.applied(one);
      },
    });
    return all;
  }

  isAsked(tag: number): boolean {
    return this.deps.outbox.has(tag);
  }

  applied(applied: Applied): void {
    const { session, result, ended } = applied;
    // Its events go out before any answer that shows it.
    const isEventLate = this.options.planted?.has('event-after-answer') === true;
    if (!isEventLate) fire(this.deps.doors, applied);
    if (ended !== undefined) {
      for (const door of this.deps.doors) door.ended(ended);
      this.deps.expiry.ended(ended.session);
      this.deps.reports.ended(ended.session);
    }
    if (result.kind === 'session' && this.options.leadership.isLeading) {
      this.deps.expiry.began(session, this.options.ports.clock.monotonicMs());
    }
    if (result.kind === 'error' && result.error.code === 'SEQUENCE_GAP') {
      // Another leader's slot was lost before this one: the write comes again in its place.
      if (this.deps.outbox.hasEarlier(applied.tag)) return;
    }
    this.deps.outbox.settle(applied.tag, session, applied.number)?.done(result, applied.zxid);
    if (isEventLate) fire(this.deps.doors, applied);
  }
}

const NOTHING: readonly Applied[] = Object.freeze([]);

/** For each operation, so without anything that is made for it. */
function fire(doors: readonly Door[], applied: Applied): void {
  if (applied.events.length === 0) return;
  for (let at = 0; at < doors.length; at++) doors[at]!.fire(applied);
}
