/**
 * A priority queue of persistent sequential znodes named `entry-<priority>-<number>`, compatible
 * with kazoo's Queue. A consumer reads an entry and then deletes it. Only one delete can succeed,
 * so delivery is at most once: the entry is lost if its consumer dies afterwards. For work that
 * must not be lost, use a lock or submit a task.
 */
import type { MesozooError } from '#protocol/core/errors.ts';
import type { Result } from '../contract.ts';
import {
  ensurePath,
  listChildren,
  type RecipeDeps,
  requestWithRetry,
  sessionClosedError,
} from './common.ts';
import { compareSequences, parseSequence } from './wait-queue.ts';

const PRIORITY_DEFAULT = 100;
const ENTRY = /^entry-(\d{3})-/;

/** If other consumers have taken more entries of a listing, a new one is cheaper than trying each. */
const GONE_MAX = 8;

interface Listing {
  /** Identifies the queue's znode, and the number of children that were ever created in it. */
  readonly version: string;
  /** In dequeue order. */
  readonly names: readonly string[];
  /** The entries before this index are gone. */
  next: number;
}

/** Lets the `Queue` objects of one path and session share their last listing. */
export interface QueueCache {
  listing?: Listing;
}

export class Queue {
  private readonly deps: RecipeDeps;
  private readonly path: string;
  private readonly cache: QueueCache;

  constructor(deps: RecipeDeps, path: string, cache: QueueCache = {}) {
    this.deps = deps;
    this.path = path;
    this.cache = cache;
  }

  /**
   * Adds an entry. `priority` is 0 to 999, lowest first; entries of equal priority are FIFO. `done`
   * is called once the entry is durable. After an indefinite error the entry may or may not have
   * been added.
   */
  put(
    data: string | Uint8Array,
    done: (error: MesozooError | undefined) => void,
    priority = PRIORITY_DEFAULT,
  ): void {
    const path = `${this.path}/entry-${String(priority).padStart(3, '0')}-`;
    this.deps.client.request('create', { path, data, sequential: true }, (result) => {
      if (result.ok) done(undefined);
      else if (result.error.code !== 'NO_NODE') done(result.error);
      else
        ensurePath(this.deps, this.path, (error) => {
          if (error === undefined) this.put(data, done, priority);
          else done(error);
        });
    });
  }

  /**
   * Removes and returns the first entry, or undefined if the queue is empty. After an indefinite
   * error an entry may have been removed and its data lost.
   */
  poll(done: (result: Result<Uint8Array | undefined>) => void): void {
    this.list((listing) => {
      if (listing.ok) this.takeFirst(listing.value, listing.value.next, done);
      else done(listing);
    });
  }

  /** The last listing serves until an entry is added, because that one may be more urgent. */
  private list(done: (result: Result<Listing>) => void): void {
    requestWithRetry(this.deps, 'exists', { path: this.path }, (found) => {
      if (!found.ok) return done(found);
      const { czxid, cversion = 0, numChildren = 0 } = found.value.stat ?? {};
      // A creation adds 1 to both numbers. A deletion adds 1 to the first, and -1 to the second.
      const version = `${czxid} ${cversion + numChildren}`;
      if (numChildren === 0) this.cache.listing = { version, names: [], next: 0 };
      const { listing } = this.cache;
      if (
        listing?.version === version &&
        listing.names.length - listing.next <= numChildren + GONE_MAX
      )
        return done({ ok: true, value: listing });
      listChildren(this.deps, this.path, (names) => {
        if (!names.ok) return done(names);
        this.cache.listing = { version, names: sortEntries(names.value), next: 0 };
        done({ ok: true, value: this.cache.listing });
      });
    });
  }

  /**
   * Waits for an entry and calls `done` once, unless stopped first. Adding an entry to an empty
   * queue wakes all waiting consumers.
   */
  take(done: (result: Result<Uint8Array>) => void): { stop(): void } {
    const consumer = new Consumer(this.deps, this.path, (found) => this.poll(found), done);
    return { stop: () => consumer.stop() };
  }

  private takeFirst(
    listing: Listing,
    index: number,
    done: (result: Result<Uint8Array | undefined>) => void,
  ): void {
    listing.next = Math.max(listing.next, index);
    const name = listing.names[index];
    if (name === undefined) {
      done({ ok: true, value: undefined });
      return;
    }
    const path = `${this.path}/${name}`;
    requestWithRetry(this.deps, 'get', { path }, (found) => {
      if (!found.ok) {
        // Another consumer has taken this entry since we listed it.
        if (found.error.code === 'NO_NODE') this.takeFirst(listing, index + 1, done);
        else done(found);
        return;
      }
      // Not retried: NO_NODE on a retry would not reveal which consumer got the entry.
      this.deps.client.request('delete', { path }, (deleted) => {
        if (deleted.ok) {
          listing.next = Math.max(listing.next, index + 1);
          done({ ok: true, value: found.value.data as Uint8Array });
        } else if (deleted.error.code === 'NO_NODE') this.takeFirst(listing, index + 1, done);
        else done(deleted);
      });
    });
  }
}

/** Returns the entry names in dequeue order. */
function sortEntries(names: readonly string[]): readonly string[] {
  return names
    .flatMap((name) => {
      const [start, priority] = ENTRY.exec(name) ?? [];
      const counter = start && parseSequence(name.slice(start.length));
      return typeof counter === 'number' ? [{ name, priority: Number(priority), counter }] : [];
    })
    .sort((a, b) => a.priority - b.priority || compareSequences(a.counter, b.counter))
    .map(({ name }) => name);
}

/** A consumer that waits for one entry. */
class Consumer {
  private readonly poll: (found: (result: Result<Uint8Array | undefined>) => void) => void;
  private readonly done: (result: Result<Uint8Array>) => void;
  private readonly follow: () => { stop(): void };
  private following: { stop(): void } | undefined;
  private readonly stateListener: { stop(): void };
  private polling = false;
  private pollAgain = false;
  private isDone = false;
  /**
   * Set by `stop`. An entry that is being fetched is still delivered, because it has left the
   * queue.
   */
  private stopped = false;

  constructor(
    deps: RecipeDeps,
    path: string,
    poll: (found: (result: Result<Uint8Array | undefined>) => void) => void,
    done: (result: Result<Uint8Array>) => void,
  ) {
    this.poll = poll;
    this.done = done;
    this.stateListener = deps.client.onState((state) => {
      if (state === 'closed') this.settle({ ok: false, error: sessionClosedError() });
    });
    this.follow = () =>
      deps.client.follow('children', path, (result) => {
        // An error means, for example, that the queue's znode does not exist before the first `put`,
        // or that the session has expired. We keep waiting for the next result.
        if (result.ok) this.tryPoll();
      });
    // Following lists all children at each change, so it begins only when the queue is empty.
    if (deps.client.state === 'connected') this.tryPoll();
    else this.following = this.follow();
  }

  stop(): void {
    this.stopped = true;
    if (!this.polling) this.end();
  }

  private tryPoll(): void {
    if (this.isDone) return;
    // The children have changed during a poll, whose listing may miss the new entry. No further
    // event would come for it, so we poll once more if this poll finds nothing.
    if (this.polling) {
      this.pollAgain = true;
      return;
    }
    this.polling = true;
    this.pollAgain = false;
    this.poll((result) => {
      this.polling = false;
      if (this.isDone) return;
      if (!result.ok) this.settle(result);
      else if (result.value !== undefined) this.settle({ ok: true, value: result.value });
      else if (this.stopped) this.end();
      else if (this.following === undefined) this.following = this.follow();
      else if (this.pollAgain) this.tryPoll();
    });
  }

  private settle(result: Result<Uint8Array>): void {
    if (this.isDone) return;
    this.end();
    this.done(result);
  }

  private end(): void {
    this.isDone = true;
    this.following?.stop();
    this.stateListener.stop();
  }
}
