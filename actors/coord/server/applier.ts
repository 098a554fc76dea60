/**
 * Applies decided slots to the tree in order, then fires watches and completes the waiting
 * operations.
 *
 * The work is done in time slices, so that a long operation does not delay heartbeats. The
 * scheduler measures the slices, and keeps reads away while an operation is half applied
 * (`isWriting`).
 */
import type { Timer } from '../../ports/actor.ts';
import { type ClientApi, notifyWatchers } from '../api/client-api.ts';
import type { CoordTiming } from '../config/timing.ts';
import type { Decided } from '../paxos/model/contract.ts';
import type { Applied, ApplyListener, ZnodeState } from '../znodes/model/contract.ts';
import { costsUs, runAtOnce, type Steps } from '../znodes/model/steps.ts';
import type { Components } from './components.ts';
import type { LeaderTracker } from './leader-tracker.ts';
import type { CoordOptions, CoordPorts } from './options.ts';

export interface ApplierDeps {
  readonly ports: Pick<CoordPorts, 'clock' | 'log'>;
  readonly timing: CoordTiming;
  readonly leaderTracker: LeaderTracker;
  readonly observe: CoordOptions['observe'];
  tree(): ZnodeState;
}

export class Applier implements ApplyListener {
  private readonly components: Components;
  private readonly deps: ApplierDeps;
  private decided: Decided[] = [];
  /** The unfinished application of the first decided slot. */
  private steps: Generator<number | undefined, void, void> | undefined;
  /** Whether the last slice left more slots than the one that it was in. */
  private isBehind = false;
  /** The outcomes of the current slot, if they are observed. */
  private outcomes: Applied[] | undefined;
  private resumeTimer: Timer | undefined;

  constructor(components: Components, deps: ApplierDeps) {
    this.components = components;
    this.deps = deps;
  }

  /** Whether this member keeps up with the decided slots. One long request does not change that. */
  get isCurrent(): boolean {
    return !this.isBehind && !this.components.snapshots.isFetching;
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
    components.paxos.observeBallot(state.ballot);
    // We may have been in the middle of a slot. That work belonged to the old tree, and the
    // snapshot contains its result.
    this.steps = undefined;
    components.scheduler.isWriting = false;
    this.decided = this.decided.filter(({ slot }) => slot > state.slot);
    for (const api of components.clientApis) api.handleSnapshotInstalled();
    components.memberSession.check();
    // The snapshot may already contain operations in flight. Resend them all: the state machine
    // detects duplicates.
    const { streamBallot } = this.deps.leaderTracker;
    // If this process has not known a leader yet, its first stream will carry them.
    if (streamBallot !== undefined) components.outbox.beginStream(streamBallot);
    components.readIndex.onApplied(state.slot);
  }

  stop(): void {
    this.resumeTimer?.cancel();
  }

  /** Applies for a limited time, so that messages and heartbeats are handled in between. */
  private applySlice(): boolean {
    const { scheduler, snapshots } = this.components;
    if (this.decided.length === 0) this.isBehind = false;
    // A long read that spans several turns must see one state of the tree, so we wait for it.
    if (this.decided.length === 0 || scheduler.isReading) return false;
    const { clock } = this.deps.ports;
    const untilMs = clock.monotonicMs() + this.deps.timing.applySliceMs;
    let count = 0;
    while (count < this.decided.length && this.advance(this.decided[count]!)) {
      count += 1;
      // Not only after the slice: under load every slice may end within a slot.
      snapshots.snapshotIfDue(this.deps.tree());
      if (!scheduler.isAvailable || clock.monotonicMs() >= untilMs) break;
    }
    this.decided = this.decided.slice(count);
    if (count > 0) this.isBehind = this.decided.length > 1;
    if (this.decided.length > 0) this.resumeSoon();
    return true;
  }

  /** Continues a slot until the scheduler's slice ends. Returns whether the slot is applied. */
  private advance(decided: Decided): boolean {
    const { scheduler } = this.components;
    this.steps ??= this.apply(decided);
    for (let step = this.steps.next(); step.done !== true; step = this.steps.next()) {
      scheduler.spend(step.value ?? costsUs.operation);
      if (!scheduler.isSpent && !scheduler.isReading) continue;
      // A step without a cost lies between two operations, where reads may see the tree.
      scheduler.isWriting = step.value !== undefined;
      return false;
    }
    this.steps = undefined;
    return true;
  }

  /** The timer has no work of its own: it causes another turn, at whose end we continue. */
  private resumeSoon(): void {
    if (this.resumeTimer !== undefined) return;
    this.resumeTimer = this.deps.ports.clock.after(0, () => {
      this.resumeTimer = undefined;
    });
  }

  private *apply({ slot, value }: Decided): Generator<number | undefined, void, void> {
    const state = this.deps.tree();
    const zxidBefore = state.zxid;
    this.outcomes = this.deps.observe === undefined ? undefined : [];
    switch (value.kind) {
      case 'entry':
        yield* state.applyInSteps(slot, value.bytes, this);
        break;
      case 'noop':
        state.applyOther(slot);
        break;
      case 'configuration': {
        const change = state.applyOther(slot, value.configuration);
        if (change !== undefined) {
          runAtOnce(fireWatches(this.components.clientApis, change));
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
      applied: this.outcomes ?? [],
      digest: state.digest(),
    });
  }

  needsResult(tag: number): boolean {
    return this.outcomes !== undefined || this.components.outbox.has(tag);
  }

  /** Watch events must be sent before any reply that shows the change. */
  fireWatches(applied: Applied): Steps | undefined {
    const { clientApis } = this.components;
    if (!mayFire(clientApis, applied)) return undefined;
    return fireWatches(clientApis, applied);
  }

  onApplied(applied: Applied): void {
    const { session, result, created, ended } = applied;
    const { scheduler } = this.components;
    this.outcomes?.push(applied);
    // The reads that have waited for this operation go before the next one.
    if (scheduler.isWriting) scheduler.endSlice();
    scheduler.isWriting = false;
    const { leases } = this.deps.leaderTracker;
    if (ended !== undefined) {
      leases?.onIncarnationEnded(ended.session);
      for (const api of this.components.clientApis) api.handleSessionEnd(ended);
      this.components.expiry.onSessionEnded(ended.session);
    }
    // Only the leader has `leases`, and only it runs the sessions' timers.
    if (result.kind === 'session' && !applied.repeat && leases !== undefined)
      this.components.expiry.onSessionStarted(
        created ?? session,
        this.deps.ports.clock.monotonicMs(),
      );
    if (result.kind === 'error' && result.error.code === 'SEQUENCE_GAP') {
      // An earlier write of the session was lost in a leader change, so this one came too early and
      // had no effect. We still hold both, and resend them in order. The client must not see this
      // error.
      if (this.components.outbox.hasEarlier(applied.tag)) return;
    }
    this.components.outbox
      .complete(applied.tag, session, applied.number)
      ?.done(result, applied.zxid);
    // Only now, because the reply to a close needs the session's last confirmation.
    if (ended !== undefined && ended.reason !== 'moved')
      this.components.reports.onSessionEnded(ended.session);
  }
}

/** The events of one create or delete. Checking more without a pause could take long. */
const CHECKED_EVENTS_MAX = 2;

/** Runs for every operation, so it must not allocate. Most written nodes have no watchers. */
function mayFire(apis: readonly ClientApi[], { events }: Applied): boolean {
  if (events.length > CHECKED_EVENTS_MAX) return true;
  for (let event = 0; event < events.length; event++)
    for (let api = 0; api < apis.length; api++)
      if (apis[api]!.watches.mayFire(events[event]!)) return true;
  return false;
}

function* fireWatches(apis: readonly ClientApi[], applied: Applied): Steps {
  for (const api of apis) yield* notifyWatchers(api, applied);
}
