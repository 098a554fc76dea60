/**
 * Where no task is preempted, a guarantee holds only if so much stays free as its role lacks of it, anywhere in the
 * cluster. Mesos does so for roles at the top of the tree (its docs/quota.md), and so it is here.
 */
import {
  add,
  type Quantities,
  quantitiesOf,
  subtract,
  type Tally,
} from '../../../../protocol/resources/quantities.ts';
import type { AgentBooks } from '../ledger/ledger.ts';
import type { Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';

export class Headroom {
  private readonly roles: Roles;
  private readonly isWanted: () => boolean;
  /** What is held there is no part of the whole. */
  private readonly closedAgents = new Set<AgentBooks>();
  private guaranteed: readonly Role[] = [];
  private version = -1;

  constructor(roles: Roles, isWanted: () => boolean) {
    this.roles = roles;
    this.isWanted = isWanted;
  }

  get isKept(): boolean {
    if (!this.isWanted()) return false;
    const { root, version } = this.roles;
    if (this.version !== version)
      this.guaranteed = [...root.children.values()].filter(({ settings }) => settings.guarantee);
    this.version = version;
    return this.guaranteed.length > 0;
  }

  /** The agent was opened or closed, or something on it was given back. */
  changed(books: AgentBooks): void {
    if (books.agent === undefined && books.holdings.size > 0) this.closedAgents.add(books);
    else this.closedAgents.delete(books);
  }

  /** Other roles that have less than their guarantee of this resource. */
  keptFor({ path }: Role, name: string): readonly Role[] {
    return this.guaranteed.filter((role) => role !== path[0] && this.lackOf(role, name) > 0);
  }

  /** How much more a role may take, of the resources that are kept for others; undefined where none is. */
  leftFor(role: Role): Quantities | undefined {
    if (!this.isKept) return undefined;
    const left: Tally = {};
    let free: Quantities | undefined;
    for (const name in this.roles.whole) {
      const kept = this.keptFor(role, name).reduce(
        (sum, other) => sum + this.lackOf(other, name),
        0,
      );
      if (kept === 0) continue;
      free ??= this.free();
      // Where there is too little for all guarantees, nobody waits for the others.
      left[name] = Math.max(free[name]! - kept, this.lackOf(role.path[0]!, name));
    }
    return free && left;
  }

  private lackOf(role: Role, name: string): number {
    if (role.settings.guarantee === undefined) return 0;
    const guarantee = Math.floor(this.roles.guaranteeOf(role)[name] ?? 0);
    return Math.max(0, guarantee - (role.held.quantities[name] ?? 0));
  }

  private free(): Quantities {
    const free: Tally = { ...this.roles.whole };
    for (const { held } of this.roles.root.children.values()) subtract(free, held.quantities);
    for (const { held } of this.closedAgents) add(free, quantitiesOf(held));
    return free;
  }
}
