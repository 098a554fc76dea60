/** The roles there are, and what their guarantees and maxima come to. */

import { DEFAULT_ROLE, roleProblem } from '../../../../protocol/cluster/role-names.ts';
import {
  add,
  dominantShare,
  type Quantities,
  subtract,
  type Tally,
  tally,
} from '../../../../protocol/resources/quantities.ts';
import { type Bound, DEFAULT_SETTINGS, Role, type RoleSettings } from './role.ts';

export class Roles {
  readonly root = new Role('', undefined);
  /** Grows with whatever shares and guarantees depend on, but for what is held. */
  version = 0;
  /** A role that is guaranteed less than this is compared with others as if it had so much: no task is smaller. */
  smallest: Quantities = {};
  /** Those whose bounds come to something else when agents come or go. */
  readonly relative = new Set<Role>();
  private readonly usable: Tally = tally();
  /** What guarantees come to, for this version. */
  private readonly guarantees = new Map<Role, Quantities>();
  private readonly sizes = new Map<Role, number>();
  /** Of the children of a role together: each of them asks for it. */
  private readonly promises = new Map<Role, { promised: Quantities; weights: number }>();

  /** What the usable agents have together. */
  get whole(): Quantities {
    return this.usable;
  }

  agentOpened(total: Quantities): void {
    add(this.usable, total);
    this.changed();
  }

  agentClosed(total: Quantities): void {
    subtract(this.usable, total);
    this.changed();
  }

  changed(): void {
    this.version += 1;
    this.guarantees.clear();
    this.sizes.clear();
    this.promises.clear();
  }

  /** Made where it is not there. `*` is the default one, and so is what can be no role. */
  obtain(name: string): Role {
    const known = this.root.children.get(name);
    if (known !== undefined) return known;
    const legal = name === '*' || roleProblem(name) !== undefined ? DEFAULT_ROLE : name;
    let role = this.root;
    for (const part of legal.split('/')) {
      let child = role.children.get(part);
      if (child === undefined) {
        child = new Role(role === this.root ? part : `${role.name}/${part}`, role);
        role.children.set(part, child);
        this.changed();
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
    const role = this.obtain(name);
    role.settings = settings;
    role.isSet = true;
    const { maximum, userLimit } = settings;
    if (userLimit !== undefined || (maximum !== undefined && 'part' in maximum))
      this.relative.add(role);
    else this.relative.delete(role);
    this.changed();
    return role;
  }

  /** Back to what an unknown role has. */
  unset(name: string): void {
    const role = this.find(name);
    if (role === undefined) return;
    role.settings = DEFAULT_SETTINGS;
    role.isSet = false;
    this.relative.delete(role);
    this.changed();
    this.drop(role);
  }

  /** Those that nobody uses or has set go. */
  drop(unused: Role): void {
    for (let role = unused; role.parent !== undefined && !role.isUsed; role = role.parent) {
      role.parent.children.delete(role.name.slice(role.name.lastIndexOf('/') + 1));
      this.changed();
    }
  }

  *all(from: Role = this.root): Generator<Role> {
    for (const role of from.children.values()) {
      yield role;
      yield* this.all(role);
    }
  }

  /**
   * What a role can have whenever it asks for it. Without a guarantee of its own it is a share, by weight, of what its
   * siblings' guarantees leave. Guarantees that are more than there is shrink in proportion.
   */
  guaranteeOf(role: Role): Quantities {
    let guarantee = this.guarantees.get(role);
    if (guarantee === undefined) {
      guarantee = this.workOutGuarantee(role);
      this.guarantees.set(role, guarantee);
    }
    return guarantee;
  }

  /** Of its guarantee, as a part of the whole. */
  sizeOf(role: Role): number {
    let size = this.sizes.get(role);
    if (size === undefined) {
      size = dominantShare(this.guaranteeOf(role), this.whole);
      this.sizes.set(role, size);
    }
    return size;
  }

  private workOutGuarantee(role: Role): Quantities {
    const { parent } = role;
    if (parent === undefined) return this.whole;
    const whole = this.guaranteeOf(parent);
    const { promised, weights } = this.promisesBelow(parent, whole);
    const guarantee: Tally = {};
    const { guarantee: own, weight } = role.settings;
    for (const name in whole) {
      const [there, given] = [whole[name]!, promised[name] ?? 0];
      if (own === undefined) guarantee[name] = (Math.max(0, there - given) * weight) / weights;
      else guarantee[name] = amountOf(own, whole, name) * (given > there ? there / given : 1);
    }
    return guarantee;
  }

  /** What the guarantees of the children come to, and the weights of those that have none. */
  private promisesBelow(parent: Role, whole: Quantities) {
    const known = this.promises.get(parent);
    if (known !== undefined) return known;
    const promised: Tally = {};
    let weights = 0;
    for (const { settings } of parent.children.values()) {
      if (settings.guarantee === undefined) weights += settings.weight;
      else
        for (const name in whole)
          promised[name] = (promised[name] ?? 0) + amountOf(settings.guarantee, whole, name);
    }
    const found = { promised, weights };
    this.promises.set(parent, found);
    return found;
  }

  /** Undefined: it has none. A part is one of the parent's maximum, not of its guarantee. */
  maximumOf(role: Role): Quantities | undefined {
    const { maximum } = role.settings;
    if (maximum === undefined) return undefined;
    if ('amounts' in maximum) return maximum.amounts;
    const above = role.parent === undefined ? undefined : this.reachOf(role.parent);
    const whole = above ?? this.whole;
    const bound: Tally = {};
    for (const name in whole) bound[name] = amountOf(maximum, whole, name);
    return bound;
  }

  /** The nearest maximum that holds for a role. */
  private reachOf(role: Role): Quantities | undefined {
    for (let at: Role | undefined = role; at !== undefined; at = at.parent) {
      const maximum = this.maximumOf(at);
      if (maximum !== undefined) return maximum;
    }
    return undefined;
  }
}

function amountOf(bound: Bound, whole: Quantities, name: string): number {
  return 'part' in bound ? bound.part * (whole[name] ?? 0) : (bound.amounts[name] ?? 0);
}
