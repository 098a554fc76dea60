/**
 * Manages the watches and followers of one session. Fires events in order, and resynchronizes after
 * a change of owner or a lost event.
 */
import type { MesozooError } from '#protocol/core/errors.ts';
import type { CoordClient, Result } from '../contract.ts';
import type { CallbackQueue } from './callback-queue.ts';
import type { Follower } from './follower.ts';
import type { NodeEvent } from './watch-table.ts';
import { findMissedEvent, toWatch, type Watch, type WatchKind, WatchTable } from './watch-table.ts';

type EventHandler = Parameters<CoordClient['onEvent']>[0];

export interface WatchManagerDeps {
  readonly callbacks: CallbackQueue;
  /** False once the session has ended. */
  readonly isAttached: () => boolean;
  /** Sends a read ahead of other requests, without a deadline. */
  readonly readUrgently: (
    kind: WatchKind,
    request: { path: string; watch: boolean },
    done: (result: Result<Record<string, unknown>>) => void,
  ) => void;
}

export class WatchManager {
  private readonly deps: WatchManagerDeps;
  private readonly handlers: EventHandler[] = [];
  private readonly followers = new Set<Follower>();
  private readonly watches = new WatchTable();
  private zxidSeen = 0;
  /** Number of resynchronizations so far. */
  resyncCount = 0;

  constructor(deps: WatchManagerDeps) {
    this.deps = deps;
  }

  get size(): number {
    return this.watches.size;
  }

  onEvent(handler: EventHandler): void {
    this.handlers.push(handler);
  }

  follow(follower: Follower): { stop(): void } {
    this.followers.add(follower);
    return {
      stop: () => {
        follower.stop();
        this.followers.delete(follower);
      },
    };
  }

  /**
   * Registers the watch of a completed read and calls `settle`, which delivers the result.
   * `overtakenBy` are events that arrived before the reply but may be newer. `resyncCount` is the
   * count at the time when the reply arrived.
   */
  settleRead(
    watch: Watch | undefined,
    settle: () => void,
    overtakenBy: readonly NodeEvent[],
    resyncCount: number,
  ): void {
    if (watch !== undefined) this.watches.set(watch);
    settle();
    for (const event of overtakenBy) this.fire(event);
    // A resynchronization ran while the reply was held back, and did not include this watch.
    if (watch !== undefined && resyncCount !== this.resyncCount && this.watches.has(watch))
      this.resyncWatch(watch);
  }

  receive(event: NodeEvent): void {
    this.deps.callbacks.enqueue(() => this.fire(event));
    for (const follower of [...this.followers]) follower.receive(event);
  }

  /** Re-registers every watch with a new read, and fires those whose znode has changed. */
  resync(): void {
    this.resyncCount += 1;
    for (const watch of this.watches.all()) this.resyncWatch(watch);
    this.refreshFollowers();
  }

  refreshFollowers(): void {
    for (const follower of [...this.followers]) follower.refresh();
  }

  clear(): void {
    this.watches.clear();
  }

  notifyFollowersExpired(error: MesozooError): void {
    for (const follower of [...this.followers]) follower.handleExpiry(error);
  }

  private fire(event: NodeEvent): void {
    this.zxidSeen = Math.max(this.zxidSeen, event.zxid);
    const { fired, late } = this.watches.fire(event);
    // The event is older than the read that set these watches, so they do not fire. But the coord
    // may have used up its one-shot watch for it, and would never notify us again. So we set them
    // anew.
    for (const watch of late) this.resyncWatch(watch);
    // The event was only for a follower, or its one-shot watch has fired already.
    if (!fired) return;
    const { event: type, path, zxid } = event;
    for (const handler of this.handlers) handler({ type, path, zxid: zxid as never });
  }

  private resyncWatch(watch: Watch): void {
    if (!this.deps.isAttached()) return;
    const { kind, path } = watch;
    const request = { path, watch: true, ...(kind === 'children' && { limit: 1 }) };
    // Until we know whether this watch has missed an event, replies to the application are held
    // back: the event must arrive before any reply that shows its change.
    const releaseHold = this.deps.callbacks.hold();
    this.deps.readUrgently(kind, request, (result) => {
      if (this.watches.has(watch)) this.compare(watch, result); // otherwise it has fired already
      releaseHold();
    });
  }

  private compare(watch: Watch, result: Result<Record<string, unknown>>): void {
    const { kind, path } = watch;
    const missed = findMissedEvent(watch, result);
    // The watch keeps its zxid. With that of the new read, it could outlive a lost deletion that
    // another watch finds, because the client knows only a lower bound of that deletion's zxid.
    if (missed === undefined) return;
    const found = toWatch(kind, path, result);
    // We have only inferred the event, and do not know its zxid. It must exceed the watch's own, or
    // the watch would not fire.
    const zxid = Math.max(watch.zxid + 1, found?.zxid ?? this.zxidSeen);
    this.fire({ event: missed, path, zxid, sessionId: '' });
  }
}
