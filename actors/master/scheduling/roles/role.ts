/**
 * A role: a node in the tree of hierarchical queues, with its settings and allocation totals. The
 * ledger updates the totals.
 */

import type { FrameworkId } from '#protocol/core/ids.ts';
import { change, type FullQuantities, isNothing, tally } from '#protocol/resources/quantities.ts';
import type { Quota } from '#protocol/resources/role-quota.ts';
import type { UserLimit } from './user-limit.ts';

export type { Quota };

export interface RoleSettings {
  /** The role's fair share relative to its siblings. */
  readonly weight: number;
  /** Resources that the role can always get on demand. */
  readonly guarantee?: Quota;
  /** Resources that the role never exceeds. */
  readonly maximum?: Quota;
  /** A higher priority goes first, separately among roles below and above their guarantee. */
  readonly priority: number;
  /** Maximum number of running tasks, including those of subroles. */
  readonly tasksMax?: number;
  readonly tasksPerUserMax?: number;
  /** Resources that one user never exceeds in the role and its subroles together. */
  readonly maximumPerUser?: Quota;
  readonly timeoutSecondsDefault?: number;
  readonly timeoutSecondsMax?: number;
  readonly memMiBPerCpuDefault?: number;
  /** Without it, one user may use the whole role. */
  readonly userLimit?: UserLimit;
  /** Its tasks may run on lent cpus unless they opt out. The default is the parent's setting. */
  readonly revocable?: boolean;
  /** How long its batch tasks wait for an unreachable agent. The default is the parent's setting. */
  readonly unreachableSeconds?: number;
}

export const DEFAULT_SETTINGS: RoleSettings = { weight: 1, priority: 0 };

/** A total of allocations, with a cache for the share that a policy computes from it. */
export class AllocationTotal {
  readonly quantities = tally();
  /** Number of allocations ever made. */
  allocationCount = 0;
  private cachedShare = 0;
  /** The role tree version that the cached share is valid for; -1 if it is invalid. */
  private version = -1;

  change(by: FullQuantities, sign: 1 | -1): void {
    change(this.quantities, by, sign);
    this.version = -1;
  }

  /**
   * Returns the cached share. `version` must change whenever `compute` would return something else
   * for the same total.
   */
  getShare(version: number, compute: () => number): number {
    if (this.version !== version) {
      this.cachedShare = compute();
      this.version = version;
    }
    return this.cachedShare;
  }
}

/** The allocations of one framework in one role. */
export interface Account {
  /** Creation order. */
  order: number;
  readonly frameworkId: FrameworkId;
  readonly role: Role;
  readonly allocated: AllocationTotal;
  /** Reference count of allocations and queues. The account is deleted at zero. */
  refCount: number;
}

export class Role {
  /** '' for the root. */
  readonly name: string;
  readonly parent: Role | undefined;
  /** The ancestors below the root, top down, and the role itself. */
  readonly path: readonly Role[];
  readonly children = new Map<string, Role>();
  readonly accounts = new Map<FrameworkId, Account>();
  settings = DEFAULT_SETTINGS;
  /** Whether an operator has configured the role. If so, it is kept even when unused. */
  isConfigured = false;
  /** Includes subroles. */
  readonly allocated = new AllocationTotal();
  /** Only the role's own accounts, which compete with its children. */
  readonly own = new AllocationTotal();
  /** Number of tasks placed for requests, including those of subroles. */
  tasks = 0;
  readonly tasksByUser = new Map<string, number>();
  /** Number of pending request groups by user, including those of subroles. */
  readonly pendingGroupsByUser = new Map<string, number>();

  constructor(name: string, parent: Role | undefined) {
    this.name = name;
    this.parent = parent;
    this.path = parent === undefined ? [] : [...parent.path, this];
  }

  account(frameworkId: FrameworkId): Account {
    return this.accounts.getOrInsertComputed(frameworkId, () => ({
      order: 0,
      frameworkId,
      role: this,
      allocated: new AllocationTotal(),
      refCount: 0,
    }));
  }

  get hasDefaults(): boolean {
    const isDefault = ([name, value]: [string, unknown]) =>
      DEFAULT_SETTINGS[name as keyof RoleSettings] === value;
    return Object.entries(this.settings).every(isDefault);
  }

  /** Whether it has a maximum or a limit on its tasks. */
  get hasLimit(): boolean {
    const { tasksMax, tasksPerUserMax, maximum, maximumPerUser } = this.settings;
    return (tasksMax ?? tasksPerUserMax ?? maximum ?? maximumPerUser) !== undefined;
  }

  get isRevocable(): boolean {
    return this.settings.revocable ?? this.parent?.isRevocable ?? false;
  }

  get unreachableSeconds(): number | undefined {
    return this.settings.unreachableSeconds ?? this.parent?.unreachableSeconds;
  }

  get isUsed(): boolean {
    return (
      this.isConfigured ||
      this.children.size > 0 ||
      this.accounts.size > 0 ||
      !isNothing(this.allocated.quantities)
    );
  }

  countTasks(more: number, user: string): void {
    this.tasks += more;
    count(this.tasksByUser, user, more);
  }

  countPending(user: string, more: 1 | -1): void {
    count(this.pendingGroupsByUser, user, more);
  }
}

function count(counts: Map<string, number>, user: string, more: number): void {
  const sum = (counts.get(user) ?? 0) + more;
  if (sum === 0) counts.delete(user);
  else counts.set(user, sum);
}
