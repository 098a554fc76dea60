/**
 * Checks with the leading master whether a grant's user has lost access. A grant is valid for a
 * day, but permissions are cached for at most a second.
 */

import { findRevocationReason } from '#actors/agent/exec/exec-sessions.ts';
import type { Logger } from '#actors/ports/actor.ts';
import { BoundedMap } from '#actors/shared/bounded-map.ts';
import type { AgentLoginReply, SessionUser } from '#protocol/auth/user-api.ts';
import { limits } from '#protocol/core/limits.ts';

/**
 * A denial expires sooner, since the permission may have been granted meanwhile. Caching it at all
 * lets a burst of requests share one query.
 */
const CACHE_TTL_MS = { toAllow: 1_000, toRefuse: 100 };
/** For this long after a failed query, requests do not wait for the next one. */
const FAILURE_BACKOFF_MS = 5_000;

interface CacheEntry {
  /** Undefined until a leader has replied. */
  login: AgentLoginReply | undefined;
  queriedAtMs: number;
  pending: Promise<void> | undefined;
  /** When the last query failed; -Infinity if it succeeded. */
  failedAtMs: number;
}

export class RevocationChecker {
  private readonly queryLeader: (name: string) => Promise<AgentLoginReply>;
  private readonly log: Pick<Logger, 'warn'>;
  /** Keyed by user name. Holds only users for whom a master has signed a grant. */
  private readonly entries = new BoundedMap<string, CacheEntry>(limits.users);

  constructor(queryLeader: RevocationChecker['queryLeader'], log: RevocationChecker['log']) {
    this.log = log;
    this.queryLeader = queryLeader;
  }

  /**
   * Returns why the user may no longer read, or undefined. While no leader replies, the cached
   * reply applies, or else the grant. Never rejects.
   */
  async findRevocationReason(user: SessionUser): Promise<string | undefined> {
    const entry = this.getEntry(user.name);
    const evaluate = () => entry.login && findRevocationReason(user, entry.login);
    const freshMs = evaluate() === undefined ? CACHE_TTL_MS.toAllow : CACHE_TTL_MS.toRefuse;
    if (performance.now() - entry.queriedAtMs >= freshMs)
      entry.pending ??= this.refresh(user.name, entry);
    if (performance.now() - entry.failedAtMs >= FAILURE_BACKOFF_MS) await entry.pending;
    return evaluate();
  }

  private getEntry(name: string): CacheEntry {
    return this.entries.getOrInsertComputed(name, () => ({
      login: undefined,
      queriedAtMs: Number.NEGATIVE_INFINITY,
      pending: undefined,
      failedAtMs: Number.NEGATIVE_INFINITY,
    }));
  }

  private async refresh(name: string, entry: CacheEntry): Promise<void> {
    entry.queriedAtMs = performance.now();
    const login = await this.queryLeader(name).catch((error: unknown) => {
      this.log.warn('failed to query the leading master; serving files with cached permissions', {
        user: name,
        error,
      });
      return undefined;
    });
    entry.login = login ?? entry.login;
    entry.failedAtMs = login === undefined ? performance.now() : Number.NEGATIVE_INFINITY;
    entry.pending = undefined;
  }
}
