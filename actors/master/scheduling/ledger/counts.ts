/** Sums of what is held beside those of the agents: by role, by user, and where tasks of one kind run. */
import {
  add,
  isNothing,
  type Quantities,
  subtract,
  type Tally,
  tally,
} from '../../../../protocol/resources/quantities.ts';
import type { Role } from '../roles/role.ts';
import type { AgentBooks, Holding } from './books.ts';

/** Where tasks of one kind run, and how many. */
export type Spread = ReadonlyMap<AgentBooks, number> & {
  /** How often that has changed. */
  readonly changes: number;
};

class OwnSpread extends Map<AgentBooks, number> {
  changes = 0;
}

export class Counts {
  private readonly kinds = new Map<string, OwnSpread>();
  /** Only of roles of which somebody has asked it. */
  private readonly byUser = new Map<Role, Map<string, Tally>>();
  private readonly all: () => Iterable<Holding>;

  constructor(all: () => Iterable<Holding>) {
    this.all = all;
  }

  /** Where tasks of this kind run, and how many; undefined: nowhere. */
  ofKind(kind: string): Spread | undefined {
    return this.kinds.get(kind);
  }

  /** What each user holds of a role that limits them, with all below. The first time it is added up from all holdings. */
  heldByUser(role: Role): ReadonlyMap<string, Quantities> {
    let users = this.byUser.get(role);
    if (users === undefined) {
      users = new Map();
      for (const { account, user, quantities } of this.all()) {
        if (!account.role.path.includes(role)) continue;
        const held = users.get(user) ?? tally();
        add(held, quantities);
        users.set(user, held);
      }
      this.byUser.set(role, users);
    }
    return users;
  }

  count(holding: Holding, sign: 1 | -1): void {
    const { account, quantities, attempts, user } = holding;
    const { role } = account;
    account.held.change(quantities, sign);
    role.own.change(quantities, sign);
    for (const above of role.path) above.held.change(quantities, sign);
    if (this.byUser.size > 0) this.countOfUser(role, user, quantities, sign);
    this.countTasks(holding, sign * attempts);
  }

  private countOfUser(of: Role, user: string, quantities: Quantities, sign: 1 | -1): void {
    for (const role of of.path) {
      const users = this.byUser.get(role);
      if (users === undefined) continue;
      const held = users.get(user) ?? tally();
      if (sign === 1) add(held, quantities);
      else subtract(held, quantities);
      if (isNothing(held)) users.delete(user);
      else users.set(user, held);
      // Nobody will ask again.
      if (role.settings.userLimit === undefined) this.byUser.delete(role);
    }
  }

  countTasks({ account, user, kind, books }: Holding, change: number): void {
    if (change === 0 || user === '') return;
    for (const role of account.role.path) role.countTasks(change, user);
    if (kind === undefined) return;
    const ofKind = this.kinds.get(kind) ?? new OwnSpread();
    this.kinds.set(kind, ofKind);
    ofKind.changes += 1;
    const count = (ofKind.get(books) ?? 0) + change;
    if (count > 0) ofKind.set(books, count);
    else if (ofKind.delete(books) && ofKind.size === 0) this.kinds.delete(kind);
  }

  /** `other` becomes a part of `into`: its user and kind are those of the whole from now on. */
  join(into: Holding, other: Holding): void {
    this.countTasks(other, -other.attempts);
    this.countTasks(into, other.attempts);
    if (this.byUser.size === 0) return;
    const { role } = into.account;
    this.countOfUser(role, other.user, other.quantities, -1);
    this.countOfUser(role, into.user, other.quantities, 1);
  }
}
