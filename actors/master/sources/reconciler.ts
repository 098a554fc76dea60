/**
 * Makes this master's packs match the sources that the tree lists: it fetches what is missing
 * (anti-entropy), and sweeps what is not needed. Every master does so for itself, so no message can
 * delete the last copy of an object, or bring a deleted one back.
 */
import type { SessionClient } from '#actors/client/session/session-client.ts';
import { TreeReader } from '#actors/client/tree-reader.ts';
import type { Ports, Timer } from '#actors/ports/actor.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { SourceFetcher } from './fetcher.ts';
import type { LocalSources } from './local-store.ts';
import { parseSourceKey } from './names.ts';

const COMPARE_MS = 60_000;
const COMPARE_AGAIN_MS = 5_000;
const SWEEP_MS = 3_600_000;
/** A pin does not survive a restart, so the first sweep waits until it would have expired. */
export const PIN_MS = 600_000;

interface ReconcilerDeps extends Pick<Ports, 'clock' | 'log'> {
  readonly client: SessionClient;
  readonly local: LocalSources;
  readonly fetcher: SourceFetcher;
}

type Listing = (keys: ReadonlySet<string>) => void;

export class SourceReconciler {
  /** The keys of the listed sources that the last comparison could not complete. */
  readonly lacking = new Set<string>();
  private readonly deps: ReconcilerDeps;
  /** The monotonic time at which each source was last part of a commit, whose znode may follow. */
  private readonly pins = new BoundedMap<string, number>(limits.sources);
  private readonly listings = new Map<Listing, TreeReader>();
  /** The last listing, which has every write up to this zxid. */
  private listed: { readonly zxid: number; readonly keys: ReadonlySet<string> } | undefined;
  private hasSession = false;
  private timer: Timer | undefined;
  private isComparing = false;
  private sweepAtUptimeMs: number;
  /** Those who wait for the sweep that runs, and for a thorough one that must start after it. */
  private sweeping: (() => void)[] | undefined;
  private readonly waiting: (() => void)[] = [];

  constructor(deps: ReconcilerDeps) {
    this.deps = deps;
    this.sweepAtUptimeMs = deps.clock.uptimeMs() + PIN_MS;
  }

  /** Call once the system's znodes exist. */
  beginSession(): void {
    this.hasSession = true;
    this.listed = undefined;
    for (const done of [...this.listings.keys()]) this.listSources(done);
    this.compare();
  }

  endSession(): void {
    this.hasSession = false;
    for (const reader of this.listings.values()) reader.cancel();
  }

  /** Keeps a source that has no znode yet. Call it before the store verifies the source. */
  pin(key: string): void {
    this.pins.delete(key);
    this.pins.set(key, this.deps.clock.monotonicMs());
  }

  /** Frees all the space that can be freed now, and then calls `done`. */
  sweepThoroughly(done: () => void): void {
    this.waiting.push(done);
    this.startSweep();
  }

  /** Starts a comparison, unless one runs. It then repeats by itself. */
  private compare(): void {
    if (this.isComparing) return;
    this.isComparing = true;
    this.timer?.cancel();
    const { clock, client, local } = this.deps;
    if (clock.uptimeMs() >= this.sweepAtUptimeMs && !local.isUnused) this.startSweep();
    const zxid = client.pingedZxid;
    const onListed: Listing = (keys) => {
      this.listed = { zxid, keys };
      for (const known of [this.lacking, local.verified])
        for (const key of known) if (!keys.has(key)) known.delete(key);
      this.completeNext(keys.values());
    };
    // An idle cluster sends no requests.
    if (this.listed?.zxid === zxid) onListed(this.listed.keys);
    else this.listSources(onListed);
  }

  private completeNext(keys: Iterator<string>): void {
    const { clock, local, fetcher } = this.deps;
    for (let next = keys.next(); !next.done; next = keys.next()) {
      const key = next.value;
      if (local.verified.has(key)) this.lacking.delete(key);
      else {
        fetcher.complete(parseSourceKey(key), (isComplete) => {
          if (isComplete) this.lacking.delete(key);
          else this.lacking.add(key);
          this.completeNext(keys);
        });
        return;
      }
    }
    this.isComparing = false;
    const delayMs = this.lacking.size > 0 ? COMPARE_AGAIN_MS : COMPARE_MS;
    this.timer = clock.after(delayMs, () => this.compare());
  }

  private startSweep(): void {
    if (this.sweeping !== undefined) return;
    const { clock, local } = this.deps;
    this.sweeping = this.waiting.splice(0);
    const isThorough = this.sweeping.length > 0;
    this.sweepAtUptimeMs = clock.uptimeMs() + SWEEP_MS;
    // Pins expire before the listing, which thus has the znode of each source that has lost its pin.
    for (const [key, atMs] of this.pins)
      if (clock.monotonicMs() - atMs > PIN_MS) this.pins.delete(key);
    this.listSources((keys) => {
      const kept = [...keys, ...this.pins.keys()].map(parseSourceKey);
      for (const key of local.verified) if (!keys.has(key)) local.verified.delete(key);
      local.run('beginSweep', { kept, isThorough }, (result) => this.onSwept(result ?? true));
    });
  }

  private onSwept(hasMore: boolean | MesozooError): void {
    const { local, log } = this.deps;
    if (hasMore === true) {
      local.run('continueSweep', {}, (result) => this.onSwept(result));
      return;
    }
    if (hasMore !== false) log.error('cannot delete unused sources', { error: hasMore });
    const served = this.sweeping!;
    this.sweeping = undefined;
    for (const done of served) done();
    if (this.waiting.length > 0) this.startSweep();
  }

  /** The result has every znode that was committed before the call. Waits for a session. */
  private listSources(done: Listing): void {
    const keys = new Set<string>();
    const reader = new TreeReader(this.deps);
    this.listings.set(done, reader);
    if (!this.hasSession) return;
    const begin = () => reader.children(treePaths.sources, (key) => keys.add(key));
    reader.start(treePaths.root, begin, () => {
      this.listings.delete(done);
      done(keys);
    });
  }
}
