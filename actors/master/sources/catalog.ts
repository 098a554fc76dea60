/**
 * The committed sources, each with a small znode, and their expiry
 * (docs/design/sources.md#what-is-kept). Only the leader changes them. A source's objects go when
 * each master next finds its znode missing.
 */
import type { SourceCatalog, SourcesInUse } from '#actors/client/system/bundled-framework.ts';
import { RecordStore } from '#actors/client/system/record-store.ts';
import type { RecordReader } from '#actors/client/tree-reader.ts';
import type { Ports, TrustedClock } from '#actors/ports/actor.ts';
import type { SourceName } from '#actors/ports/source-store.ts';
import { OwnerCounts } from '#actors/shared/auth/shared-limit.ts';
import { anyNumber, parseChecked, record } from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { parseSourceKey, toSourceKey } from './names.ts';
import { PIN_MS } from './reconciler.ts';

/** The time of a use is written at most this often, and the expiry allows for that lag. */
const TOUCH_MS = 3_600_000;
/** Short, so that a brief leadership expires sources too. */
const FIRST_EXPIRY_MS = 60_000;

const storedUse = record({ usedAtMs: anyNumber });

interface Use {
  usedAtMs: number;
  /** What the znode has. */
  storedAtMs: number;
}

interface CatalogDeps extends Pick<Ports, 'clock'> {
  readonly trustedClock: TrustedClock;
}

export class CommittedSources implements SourceCatalog {
  readonly counts = new OwnerCounts();
  private readonly deps: CatalogDeps;
  private readonly records = new RecordStore(treePaths.sources);
  private readonly uses = new Map<string, Use>();
  private inUse: SourcesInUse | undefined;
  private expireAtUptimeMs: number;

  constructor(deps: CatalogDeps) {
    this.deps = deps;
    this.expireAtUptimeMs = deps.clock.uptimeMs() + FIRST_EXPIRY_MS;
  }

  /** The znode's existence is what counts. If its time is damaged, the age starts again. */
  recover(reader: RecordReader): void {
    this.records.list(reader, (key) =>
      this.records.readData(reader, key, (data) => {
        if (data === undefined) return;
        const stored = parseChecked(Buffer.from(data).toString(), storedUse)?.usedAtMs;
        const usedAtMs = stored ?? this.deps.trustedClock.stampMs();
        this.uses.set(key, { usedAtMs, storedAtMs: usedAtMs });
        this.counts.add(parseSourceKey(key).owner, 1);
        if (stored === undefined) this.records.put(key, { usedAtMs });
      }),
    );
  }

  /** Only the system may list the znodes, because an id would confirm a guess of the content. */
  takeChanges(systemAcl: readonly AclEntry[]) {
    return this.records.takeChanges(systemAcl.filter(({ scheme }) => scheme !== 'world'));
  }

  watchUse(inUse: SourcesInUse): void {
    this.inUse = inUse;
  }

  has(source: SourceName): boolean {
    return this.uses.has(toSourceKey(source));
  }

  add(source: SourceName): void {
    if (!this.has(source)) {
      this.uses.set(toSourceKey(source), { usedAtMs: 0, storedAtMs: Number.NEGATIVE_INFINITY });
      this.counts.add(source.owner, 1);
    }
    this.touch(toSourceKey(source));
  }

  require(source: SourceName): void {
    if (!this.has(source))
      throw new MesozooError(
        'NO_SOURCE',
        `source: ${source.owner} has no source ${source.id}, or it has expired: send the directory again as ${source.owner}, with --source`,
      );
    this.touch(toSourceKey(source));
  }

  listKeys(scope: Parameters<SourcesInUse['list']>[0]): Set<string> {
    return new Set(Array.from(this.inUse!.list(scope), toSourceKey));
  }

  /**
   * Gives up the older half of the owner's sources that could serve only for a retry. It spares
   * those of the last minutes, whose submissions may follow. Returns whether there were any.
   */
  evict(owner: string): boolean {
    const recentMs = this.deps.trustedClock.nowMs() - PIN_MS;
    const old = [...this.uses].filter(
      ([key, { usedAtMs }]) => usedAtMs < recentMs && parseSourceKey(key).owner === owner,
    );
    if (old.length === 0) return false;
    const needed = this.listKeys('kept');
    const unused = old.filter(([key]) => !needed.has(key));
    unused.sort(([, a], [, b]) => a.usedAtMs - b.usedAtMs);
    for (const [key] of unused.slice(0, Math.ceil(unused.length / 2))) this.remove(key);
    return unused.length > 0;
  }

  /** Only a recovered leader ticks, so a long outage cannot expire the source of a schedule. */
  tick(): void {
    const { clock, trustedClock } = this.deps;
    if (this.uses.size === 0 || clock.uptimeMs() < this.expireAtUptimeMs) return;
    this.expireAtUptimeMs = clock.uptimeMs() + TOUCH_MS;
    for (const key of this.listKeys('all')) this.touch(key);
    const oldestMs = trustedClock.nowMs() - this.inUse!.keptMs - 2 * TOUCH_MS;
    for (const [key, { usedAtMs }] of this.uses) if (usedAtMs < oldestMs) this.remove(key);
  }

  private touch(key: string): void {
    const use = this.uses.get(key);
    if (use === undefined) return;
    use.usedAtMs = this.deps.trustedClock.stampMs();
    // A later time than now was stored while the clock was ahead.
    if (Math.abs(use.usedAtMs - use.storedAtMs) < TOUCH_MS) return;
    use.storedAtMs = use.usedAtMs;
    this.records.put(key, { usedAtMs: use.usedAtMs });
  }

  private remove(key: string): void {
    this.uses.delete(key);
    this.counts.add(parseSourceKey(key).owner, -1);
    this.records.delete(key);
  }
}
