/**
 * Fair share between the users of a role (docs/design/scheduling.md#fair-share): tracks what each
 * user holds and has used. The ledger reports every change, and allocator/user-queues.ts orders the
 * users by their load.
 */
import { DEFAULT_HALF_LIFE_SECONDS } from '#protocol/cluster/role-api.ts';
import type { FullQuantities, Quantities } from '#protocol/resources/quantities.ts';
import type { UserShare } from '#protocol/resources/user-share.ts';
import type { Roles } from '../roles/roles.ts';
import { decayUsage, type LoadObserver, type UsageContext, UserUsage } from './user-usage.ts';

/** Of the users who neither hold nor wait for anything, at least this many are remembered. */
export const IDLE_USERS_MAX = 5_000;
/** Less usage than this is forgotten. It is one cpu for 10 ms in a cluster of 100,000. */
const NEGLIGIBLE_MS = 1e-4;
/** How long the order of users may ignore the passing of time. */
const REFRESH_MS_MAX = 1_000;

export type UsageRecord = readonly [role: string, user: string, usageMs: number, heldShare: number];

export class FairShare implements UsageContext {
  /** Incremented with every allocation and release. */
  version = 0;
  halfLifeMs = DEFAULT_HALF_LIFE_SECONDS * 1000;
  readonly clusterTotal: Quantities;
  /** Returns the wall time. No time passes for a standby, which has a ledger but no allocator. */
  nowMs = () => 0;
  private readonly roles: Roles;
  /** By name, because a role is deleted while it is unused. */
  private readonly byRole = new Map<string, Map<string, UserUsage>>();
  private readonly waiting = new Set<UserUsage>();
  private addedSincePruning = 0;
  private refreshedAtMs = 0;
  private refreshedForVersion = -1;

  constructor(roles: Roles) {
    this.roles = roles;
    this.clusterTotal = roles.clusterTotal;
  }

  /** Starts to accumulate usage. */
  start(nowMs: () => number): void {
    this.nowMs = nowMs;
    for (const usage of this.all()) usage.reset(0);
  }

  /** The usage so far is kept, and decays at the new rate from now on. */
  setHalfLife(halfLifeMs: number): void {
    for (const usage of this.all()) usage.reset(usage.usageMs);
    this.halfLifeMs = halfLifeMs;
  }

  /** Records an allocation or a release. Unsolicited offers and their tasks have no user. */
  count(role: string, user: string, quantities: FullQuantities, sign: 1 | -1): void {
    if (user === '') return;
    this.version += 1;
    this.getOrCreate(role, user).change(quantities, sign);
  }

  /** Registers a queue of the user's pending requests, until `removeQueue`. */
  addQueue(role: string, user: string, queue: LoadObserver): UserUsage {
    const usage = this.getOrCreate(role, user);
    if (usage.queues.push(queue) === 1) usage.waitingSinceMs = this.nowMs();
    this.waiting.add(usage);
    return usage;
  }

  removeQueue(usage: UserUsage, queue: LoadObserver): void {
    usage.queues.splice(usage.queues.indexOf(queue), 1);
    if (usage.queues.length === 0) this.waiting.delete(usage);
  }

  /** Updates the loads of waiting users if enough time has passed, or the cluster's size has changed. */
  refresh(): void {
    const nowMs = this.nowMs();
    const intervalMs = Math.min(REFRESH_MS_MAX, this.halfLifeMs / 100);
    const isRecent = Math.abs(nowMs - this.refreshedAtMs) < intervalMs;
    if (isRecent && this.refreshedForVersion === this.roles.version) return;
    this.refreshedAtMs = nowMs;
    this.refreshedForVersion = this.roles.version;
    for (const usage of this.waiting) usage.invalidate();
  }

  /** Returns the roles in which users hold, wait for or have used resources. */
  listRoles(): readonly string[] {
    return [...this.byRole.keys()];
  }

  /** Computes the factors of the role's users. Takes time linear in their number. */
  listShares(role: string): readonly UserShare[] {
    const users = [...(this.byRole.get(role)?.values() ?? [])].filter(isRelevant);
    const total = users.reduce((sum, { pastShare, heldShare }) => sum + pastShare + heldShare, 0);
    const toFactor = (load: number) => (total === 0 ? 1 : 2 ** ((-load * users.length) / total));
    return users.map((usage) => {
      usage.invalidate();
      const { user, heldShare, pastShare, usageMs, load } = usage;
      const fairShare = toFactor(pastShare + heldShare);
      return {
        role,
        user,
        users: users.length,
        heldShare,
        pastShare,
        usageCpuSeconds: ((usageMs / 1000) * (this.clusterTotal.cpus ?? 0)) / 1000,
        effectiveUsage: total === 0 ? 0 : (pastShare + heldShare) / total,
        fairShare,
        age: Math.max(0, toFactor(load) - fairShare),
      };
    });
  }

  /** Returns the current usage for a checkpoint, the heaviest users first. */
  listRecords(): readonly UsageRecord[] {
    this.prune();
    return Array.from(this.all(), (usage) => ({ usage, share: usage.pastShare + usage.heldShare }))
      .sort((a, b) => b.share - a.share)
      .map(({ usage }) => [usage.role, usage.user, usage.usageMs, usage.heldShare]);
  }

  /** Loads a checkpoint that is `ageMs` old. Its users went on holding their shares for `heldMs`. */
  restore(records: readonly UsageRecord[], ageMs: number, heldMs: number): void {
    for (const [role, user, usageMs, heldShare] of records) {
      const afterHolding = decayUsage(usageMs, heldShare, heldMs, this.halfLifeMs);
      const now = decayUsage(afterHolding, 0, ageMs - heldMs, this.halfLifeMs);
      this.getOrCreate(role, user).reset(now);
    }
  }

  private *all(): Generator<UserUsage> {
    for (const users of this.byRole.values()) yield* users.values();
  }

  private getOrCreate(role: string, user: string): UserUsage {
    const known = this.byRole.get(role)?.get(user);
    if (known !== undefined) return known;
    if (++this.addedSincePruning > IDLE_USERS_MAX) this.prune();
    const usage = new UserUsage(role, user, this);
    this.byRole.getOrInsertComputed(role, () => new Map()).set(user, usage);
    return usage;
  }

  /** Forgets idle users whose usage is negligible, or the lowest of too many. */
  private prune(): void {
    this.addedSincePruning = 0;
    const idle = [...this.all()]
      .filter(isIdle)
      .map((usage) => ({ usage, usageMs: usage.usageMs }))
      .sort((a, b) => b.usageMs - a.usageMs);
    for (const [index, { usage, usageMs }] of idle.entries()) {
      if (index < IDLE_USERS_MAX && usageMs >= NEGLIGIBLE_MS) continue;
      const users = this.byRole.get(usage.role)!;
      users.delete(usage.user);
      if (users.size === 0) this.byRole.delete(usage.role);
    }
  }
}

function isIdle({ queues, isHolding }: UserUsage): boolean {
  return queues.length === 0 && !isHolding;
}

function isRelevant(usage: UserUsage): boolean {
  return !isIdle(usage) || usage.usageMs >= NEGLIGIBLE_MS;
}
