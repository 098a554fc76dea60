/** The role tree, and the effective guarantees and maxima of its roles. */

import {
  resolveDefaultMemory,
  resolveTimeLimits,
  setsLimit,
  type TimeLimits,
} from '#protocol/cluster/role-api.ts';
import {
  add,
  dominantShare,
  type Quantities,
  subtract,
  type Tally,
  tally,
} from '#protocol/resources/quantities.ts';
import { DEFAULT_ROLE, validateRoleName } from '#protocol/resources/role-names.ts';
import {
  type AllocationTotal,
  DEFAULT_SETTINGS,
  type Quota,
  Role,
  type RoleSettings,
} from './role.ts';

export class Roles {
  readonly root = new Role('', undefined);
  /**
   * Incremented when anything other than allocations changes that shares and guarantees depend on.
   */
  version = 0;
  /**
   * The size of the smallest task. A smaller guarantee is rounded up to it when roles are compared.
   */
  smallest: Quantities = {};
  /** Roles whose effective quota depends on the cluster's size. */
  readonly relative = new Set<Role>();
  /** Roles whose own settings limit resources, tasks or time. */
  readonly limited = new Set<Role>();
  /** Roles whose own settings opt in to lending. */
  readonly revocable = new Set<Role>();
  /**
   * The totals of the roles for which tasks are being preempted, and of their ancestors. They are
   * served first: the victim's role might otherwise take the resources again and be preempted again.
   */
  reclaiming: ReadonlySet<AllocationTotal> = new Set();
  private readonly usable: Tally = tally();
  /** Cache of effective guarantees for the current version. */
  private readonly guarantees = new Map<Role, Quantities>();
  private readonly sizes = new Map<Role, number>();
  /** Cache of the summed guarantees and weights of each role's children. */
  private readonly childGuarantees = new Map<Role, { guaranteed: Quantities; weights: number }>();

  /** The total resources of all open agents. */
  get clusterTotal(): Quantities {
    return this.usable;
  }

  addCapacity(total: Quantities): void {
    add(this.usable, total);
    this.invalidate();
  }

  removeCapacity(total: Quantities): void {
    subtract(this.usable, total);
    this.invalidate();
  }

  invalidate(): void {
    this.version += 1;
    this.guarantees.clear();
    this.sizes.clear();
    this.childGuarantees.clear();
  }

  /** Returns the role, creating it if needed. `*` and invalid names map to the default role. */
  getOrCreate(name: string): Role {
    const known = this.root.children.get(name);
    if (known !== undefined) return known;
    let role = this.root;
    for (const part of toLegalName(name).split('/')) {
      let child = role.children.get(part);
      if (child === undefined) {
        child = new Role(role === this.root ? part : `${role.name}/${part}`, role);
        role.children.set(part, child);
        this.invalidate();
      }
      role = child;
    }
    return role;
  }

  find(name: string): Role | undefined {
    let role: Role | undefined = this.root;
    for (const part of name.split('/')) role = role?.children.get(part);
    return role;
  }

  set(name: string, settings: RoleSettings): Role {
    const role = this.getOrCreate(name);
    role.settings = settings;
    role.isConfigured = true;
    const { maximum, maximumPerUser, userLimit } = settings;
    if (
      userLimit !== undefined ||
      [maximum, maximumPerUser].some((one) => one && 'fraction' in one)
    )
      this.relative.add(role);
    else this.relative.delete(role);
    if (setsLimit(settings)) this.limited.add(role);
    else this.limited.delete(role);
    if (settings.revocable) this.revocable.add(role);
    else this.revocable.delete(role);
    this.invalidate();
    return role;
  }

  /** Resets the role to the default settings. */
  unset(name: string): void {
    const role = this.find(name);
    if (role === undefined) return;
    role.settings = DEFAULT_SETTINGS;
    role.isConfigured = false;
    this.limited.delete(role);
    this.revocable.delete(role);
    this.relative.delete(role);
    this.invalidate();
    this.drop(role);
  }

  /** Deletes the role and its ancestors as far as they are unused and not configured. */
  drop(unused: Role): void {
    for (let role = unused; role.parent !== undefined && !role.isUsed; role = role.parent) {
      role.parent.children.delete(role.name.slice(role.name.lastIndexOf('/') + 1));
      this.invalidate();
    }
  }

  *all(from: Role = this.root): Generator<Role> {
    for (const role of from.children.values()) {
      yield role;
      yield* this.all(role);
    }
  }

  /**
   * Returns a role's effective guarantee. A role without an explicit one gets a weighted share of
   * what its siblings' guarantees leave. Guarantees that exceed the parent's are scaled down
   * proportionally.
   */
  getGuarantee(role: Role): Quantities {
    return this.guarantees.getOrInsertComputed(role, () => this.computeGuarantee(role));
  }

  /** Returns the role's guarantee as a dominant share of the cluster. */
  getGuaranteeShare(role: Role): number {
    return this.sizes.getOrInsertComputed(role, () =>
      dominantShare(this.getGuarantee(role), this.clusterTotal),
    );
  }

  private computeGuarantee(role: Role): Quantities {
    const { parent } = role;
    if (parent === undefined) return this.clusterTotal;
    const parentGuarantee = this.getGuarantee(parent);
    const { guaranteed, weights } = this.sumChildGuarantees(parent, parentGuarantee);
    const guarantee: Tally = {};
    const { guarantee: own, weight } = role.settings;
    for (const name in parentGuarantee) {
      const [available, guaranteedAmount] = [parentGuarantee[name]!, guaranteed[name] ?? 0];
      if (own === undefined)
        guarantee[name] = (Math.max(0, available - guaranteedAmount) * weight) / weights;
      else
        guarantee[name] =
          resolveAmount(own, parentGuarantee, name) *
          (guaranteedAmount > available ? available / guaranteedAmount : 1);
    }
    return guarantee;
  }

  /** Sums the explicit guarantees of the children, and the weights of those without one. */
  private sumChildGuarantees(parent: Role, parentGuarantee: Quantities) {
    const known = this.childGuarantees.get(parent);
    if (known !== undefined) return known;
    const guaranteed: Tally = {};
    let weights = 0;
    for (const { settings } of parent.children.values()) {
      if (settings.guarantee === undefined) weights += settings.weight;
      else
        for (const name in parentGuarantee)
          guaranteed[name] =
            (guaranteed[name] ?? 0) + resolveAmount(settings.guarantee, parentGuarantee, name);
    }
    const found = { guaranteed, weights };
    this.childGuarantees.set(parent, found);
    return found;
  }

  /**
   * Returns the role's effective maximum, if it has one. A fraction refers to the parent's maximum,
   * not to its guarantee.
   */
  getMaximum(role: Role): Quantities | undefined {
    const { maximum } = role.settings;
    if (maximum === undefined) return undefined;
    if ('amounts' in maximum) return maximum.amounts;
    const above = role.parent === undefined ? undefined : this.getInheritedMaximum(role.parent);
    const parentMaximum = above ?? this.clusterTotal;
    const bound: Tally = {};
    for (const name in parentMaximum) bound[name] = resolveAmount(maximum, parentMaximum, name);
    return bound;
  }

  /** A fraction refers to the role's own or inherited maximum, or else to the cluster. */
  getMaximumPerUser(role: Role): Quantities | undefined {
    const { maximumPerUser } = role.settings;
    if (maximumPerUser === undefined) return undefined;
    if ('amounts' in maximumPerUser) return maximumPerUser.amounts;
    const whole = { ...this.clusterTotal, ...this.getInheritedMaximum(role) };
    const bound: Tally = {};
    for (const name in whole) bound[name] = resolveAmount(maximumPerUser, whole, name);
    return bound;
  }

  getDefaultMemory(name: string): number | undefined {
    return resolveDefaultMemory(toLegalName(name), (role) => this.find(role)?.settings);
  }

  getTimeLimits(name: string): TimeLimits {
    return resolveTimeLimits(toLegalName(name), (role) => this.find(role)?.settings);
  }

  /** Returns the maximum of the role or of its nearest ancestor that has one. */
  private getInheritedMaximum(role: Role): Quantities | undefined {
    for (let at: Role | undefined = role; at !== undefined; at = at.parent) {
      const maximum = this.getMaximum(at);
      if (maximum !== undefined) return maximum;
    }
    return undefined;
  }
}

function toLegalName(name: string): string {
  return name === '*' || validateRoleName(name) !== undefined ? DEFAULT_ROLE : name;
}

function resolveAmount(bound: Quota, whole: Quantities, name: string): number {
  return 'fraction' in bound ? bound.fraction * (whole[name] ?? 0) : (bound.amounts[name] ?? 0);
}
