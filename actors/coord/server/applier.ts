/**
 * Applies decided slots to the tree in order, then fires watches and completes the waiting
 * operations.
 */
import type { Slot } from '../../../protocol/core/ids.ts';
import type { Timer } from '../../ports/actor.ts';
import type { ClientApi } from '../api/client-api.ts';
import type { CoordTiming } from '../config/timing.ts';
import type { Decided } from '../paxos/model/contract.ts';
import type { Applied, ApplyListener, ZnodeState } from '../znodes/model/contract.ts';
import type { Components } from './components.ts';
import type { LeaderTracker } from './leader-tracker.ts';
import type { CoordOptions, CoordPorts } from './options.ts';

export interface ApplierDeps {
  readonly ports: Pick<CoordPorts, 'clock' | 'log'>;
  readonly timing: CoordTiming;
  readonly leaderTracker: LeaderTracker;
  readonly observe: CoordOptions['observe'];
  readonly injectedBugs: CoordOptions['injectedBugs'];
  tree(): ZnodeState;
}

export class Applier implements ApplyListener {
  private readonly components: Components;
  private readonly deps: ApplierDeps;
  private decided: Decided[] = [];
  private resumeTimer: Timer | undefined;

  constructor(components: Components, deps: ApplierDeps) {
    this.components = components;
    this.deps = deps;
  }

  /** Whether every slot that this member knows to be decided is applied. */
  get isCurrent(): boolean {
    return !this.hasMore && !this.components.snapshots.isFetching;
  }

  /** Whether decided slots are left for the next turn. */
  get hasMore(): boolean {
    return this.decided.length > 0;
  }

  /**
   * Queues newly decided slots and applies for one time slice. Returns whether any slot was
   * applied.
   */
  applyDecided(decided: readonly Decided[]): boolean {
    for (const one of decided) this.decided.push(one);
    const applied = this.applySlice();
    this.components.readIndex.onApplied(this.deps.tree().slot);
    return applied;
  }

  /** Called after the tree was replaced by another member's snapshot. */
  onTreeReplaced(): void {
    const { components } = this;
    const state = this.deps.tree();
    components.paxos.onSnapshotInstalled(state.slot, state.configuration);
    this.decided = this.decided.filter(({ slot }) => slot > state.slot);
    for (const api of components.clientApis) api.handleSnapshotInstalled();
    components.memberSession.check(state);
    // The snapshot may already contain operations in flight. Resend them all: the state machine
    // detects duplicates.
    const { streamBallot } = this.deps.leaderTracker;
    if (streamBallot !== undefined) components.outbox.beginStream(streamBallot);
    components.readIndex.onApplied(state.slot);
  }

  stop(): void {
    this.resumeTimer?.cancel();
  }

  /** Applies for a limited time, so that messages and heartbeats are handled in between. */
  private applySlice(): boolean {
    if (this.decided.length === 0) return false;
    const { clock } = this.deps.ports;
    const untilMs = clock.monotonicMs() + this.deps.timing.applySliceMs;
    let count = 0;
    while (count < this.decided.length) {
      this.apply(this.decided[count]!);
      count += 1;
      if (clock.monotonicMs() >= untilMs) break;
    }
    this.decided = this.decided.slice(count);
    if (this.decided.length > 0) this.resumeSoon();
    this.components.snapshots.snapshotIfDue(this.deps.tree());
    return true;
  }

  private resumeSoon(): void {
    if (this.resumeTimer !== undefined) return;
    this.resumeTimer = this.deps.ports.clock.after(0, () => {
      this.resumeTimer = undefined;
    });
  }

  private apply({ slot, value }: Decided): void {
    const state = this.deps.tree();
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
        const change = state.applyOther(slot, value.configuration);
        if (change !== undefined) {
          applied = [change];
          this.onApplied(change);
        }
        this.components.membership.onConfigurationApplied(slot, value.configuration);
        this.deps.ports.log.info('configuration changed', { slot, ...value.configuration });
        break;
      }
      default:
        value satisfies never;
    }
    const digest = () => state.digest();
    this.components.digestCheck.onApplied(slot, digest);
    this.components.digests.record(zxidBefore, state.zxid, digest);
    this.deps.observe?.applied({
      slot,
      value: value.kind === 'entry' ? value.bytes : JSON.stringify(value),
      applied,
      digest: state.digest(),
    });
  }

  private applyEntry(slot: Slot, entry: Uint8Array): readonly Applied[] {
    const tree = this.deps.tree();
    if (this.deps.observe === undefined) {
      tree.applyEach(slot, entry, this);
      return NOTHING;
    }
    const all: Applied[] = [];
    tree.applyEach(slot, entry, {
      needsResult: () => true,
      onApplied: (one) => {
        all.push(one);
        this.onApplied(one);
      },
    });
    return all;
  }

  needsResult(tag: number): boolean {
    return this.components.outbox.has(tag);
  }

  onApplied(applied: Applied): void {
    const { session, result, ended } = applied;
    // Watch events must be sent before any reply that shows the change.
    const isEventLate = this.deps.injectedBugs?.has('event-after-answer') === true;
    if (!isEventLate) fireWatches(this.components.clientApis, applied);
    if (ended !== undefined) {
      for (const api of this.components.clientApis) api.handleSessionEnd(ended);
      this.components.expiry.onSessionEnded(ended.session);
      this.components.reports.onSessionEnded(ended.session);
    }
    if (result.kind === 'session' && this.deps.leaderTracker.isLeading) {
      this.components.expiry.onSessionStarted(session, this.deps.ports.clock.monotonicMs());
    }
    if (result.kind === 'error' && result.error.code === 'SEQUENCE_GAP') {
      // An earlier write of the session was lost in a leader change. Both are resent in order.
      if (this.components.outbox.hasEarlier(applied.tag)) return;
    }
    this.components.outbox
      .complete(applied.tag, session, applied.number)
      ?.done(result, applied.zxid);
    if (isEventLate) fireWatches(this.components.clientApis, applied);
  }
}

const NOTHING: readonly Applied[] = Object.freeze([]);

/** Runs for every operation, so it must not allocate. */
function fireWatches(apis: readonly ClientApi[], applied: Applied): void {
  if (applied.events.length === 0) return;
  for (let at = 0; at < apis.length; at++) apis[at]!.fireWatches(applied);
}
