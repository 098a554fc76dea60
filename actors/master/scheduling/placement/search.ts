/**
 * Incremental search for agents that satisfy a predicate. Each agent is examined once, and again
 * only when it gains free resources. So requests that fit nowhere cost nothing while nothing
 * changes.
 */
import type { ResourcePool } from '../ledger/ledger.ts';
import type { Preference } from './preference.ts';
import { Rotation } from './rotation.ts';

/**
 * `accepts` may change from false to true only if `onCapacityIncreased` or `reset` is called
 * afterwards.
 */
export interface PlacementPredicate {
  accepts(pool: ResourcePool): boolean;
  readonly preference: Preference;
}

export class Search {
  private readonly predicate: PlacementPredicate;
  private readonly candidates: Candidates;
  /** Number of candidates examined so far. */
  private scanned = 0;
  /** The examined candidates that fitted at the time, in round-robin order. */
  private readonly found = new Rotation<ResourcePool>();
  /**
   * The same for the agents of last resort, which are not in `found`. For a request without GPUs,
   * those are the agents with GPUs, which would be useless without the host's cpus.
   */
  private readonly lastResorts = new Rotation<ResourcePool>();

  constructor(candidates: Candidates, predicate: PlacementPredicate) {
    this.candidates = candidates;
    this.predicate = predicate;
  }

  /** Returns an agent that fits now; undefined until some agent gains free resources. */
  next(): ResourcePool | undefined {
    const { score, comparedMax = Number.POSITIVE_INFINITY } = this.predicate.preference;
    if (score !== undefined) return this.best(score, comparedMax);
    return this.scanNext() ?? this.findFirst(this.found) ?? this.findFirst(this.lastResorts);
  }

  /** Lazily yields all agents that fit now, in round-robin order or by descending score. */
  *each(): Generator<ResourcePool> {
    const { score } = this.predicate.preference;
    if (score !== undefined) {
      while (this.scanNext() !== undefined);
      const ranked = [...this.found].map((pool) => ({ pool, poolScore: score(pool) }));
      ranked.sort((a, b) => b.poolScore - a.poolScore);
      for (const { pool } of ranked) if (this.predicate.accepts(pool)) yield pool;
      return;
    }
    // An agent that has gained resources may be in `found` before the scan reaches it.
    const known = new Set(this.found);
    for (const pool of known)
      if (this.predicate.accepts(pool)) yield pool;
      else this.found.delete(pool);
    for (let pool = this.scanNext(); pool !== undefined; pool = this.scanNext())
      if (!known.has(pool)) yield pool;
    for (const pool of this.lastResorts)
      if (this.predicate.accepts(pool)) yield pool;
      else this.lastResorts.delete(pool);
  }

  /** Moves the agent to the end of the round robin. */
  markUsed(pool: ResourcePool): void {
    this.getRotation(pool).moveToEnd(pool);
  }

  /** Returns whether the pool fits now. */
  onCapacityIncreased(pool: ResourcePool): boolean {
    if (!this.predicate.accepts(pool)) return false;
    this.getRotation(pool).add(pool);
    return true;
  }

  forget(pool: ResourcePool): void {
    this.found.delete(pool);
    this.lastResorts.delete(pool);
  }

  /** Restarts the search, so that all agents are examined again. */
  reset(): void {
    this.scanned = 0;
    this.found.clear();
    this.lastResorts.clear();
  }

  private getRotation(pool: ResourcePool): Rotation<ResourcePool> {
    return this.predicate.preference.isLastResort?.(pool) ? this.lastResorts : this.found;
  }

  private findFirst(rotation: Rotation<ResourcePool>): ResourcePool | undefined {
    for (let pool = rotation.first; pool !== undefined; pool = rotation.first) {
      if (this.predicate.accepts(pool)) return pool;
      rotation.delete(pool);
    }
    return undefined;
  }

  private best(
    getScore: (pool: ResourcePool) => number,
    comparedMax: number,
  ): ResourcePool | undefined {
    while (this.found.size < comparedMax && this.scanNext() !== undefined);
    let best: ResourcePool | undefined;
    let bestScore = 0;
    let compared = 0;
    for (const pool of this.found) {
      if (!this.predicate.accepts(pool)) {
        this.found.delete(pool);
        continue;
      }
      const score = getScore(pool);
      if (best === undefined || score > bestScore) [best, bestScore] = [pool, score];
      if (++compared === comparedMax) break;
    }
    // Other requests may have filled all the agents that were found.
    return best ?? this.scanNext();
  }

  /** Continues the scan, and returns the next agent that fits and is no last resort. */
  private scanNext(): ResourcePool | undefined {
    const { all } = this.candidates;
    const { predicate } = this;
    for (let index = this.scanned; index < all.length; index++) {
      const pool = all[index];
      if (pool === undefined || !predicate.accepts(pool)) continue;
      const rotation = this.getRotation(pool);
      rotation.add(pool);
      if (rotation === this.lastResorts) continue;
      this.scanned = index + 1;
      return pool;
    }
    this.scanned = all.length;
    return undefined;
  }
}

/** The open unreserved pools, which are the candidates for placement. */
export class Candidates {
  /** In order of arrival, with undefined in place of removed ones. */
  all: (ResourcePool | undefined)[] = [];
  /** Incremented when an agent is added or removed. */
  version = 0;
  private readonly indexOf = new Map<ResourcePool, number>();
  private readonly searches = new Set<Search>();

  get size(): number {
    return this.indexOf.size;
  }

  search(predicate: PlacementPredicate): Search {
    const search = new Search(this, predicate);
    this.searches.add(search);
    return search;
  }

  end(search: Search): void {
    this.searches.delete(search);
  }

  add(pool: ResourcePool): void {
    this.indexOf.set(pool, this.all.length);
    this.all.push(pool);
    this.version += 1;
  }

  remove(pool: ResourcePool): void {
    const index = this.indexOf.get(pool);
    if (index === undefined) return;
    this.indexOf.delete(pool);
    this.all[index] = undefined;
    this.version += 1;
    for (const search of this.searches) search.forget(pool);
    if (this.all.length > 64 && this.all.length > 2 * this.size) this.compact();
  }

  has(pool: ResourcePool): boolean {
    return this.indexOf.has(pool);
  }

  *[Symbol.iterator](): Generator<ResourcePool> {
    for (const pool of this.all) if (pool !== undefined) yield pool;
  }

  /** Removes the holes once they outnumber the agents. */
  private compact(): void {
    const left = [...this];
    this.all = left;
    this.indexOf.clear();
    for (const [index, pool] of left.entries()) this.indexOf.set(pool, index);
    for (const search of this.searches) search.reset();
  }
}
