/**
 * A role: a queue in one tree of names. It knows its settings and what is held in it and below; the ledger keeps the
 * sums (ledger/ledger.ts).
 */

import type { Bound } from '../../../../protocol/cluster/role-bounds.ts';
import type { FrameworkId } from '../../../../protocol/core/ids.ts';
import {
  change,
  type FullQuantities,
  isNothing,
  tally,
} from '../../../../protocol/resources/quantities.ts';
import type { UserLimit } from './user-limit.ts';

export type { Bound };

export interface RoleSettings {
  /** Of shares, beside its siblings. */
  readonly weight: number;
  /** What it can have whenever it asks for it. */
  readonly guarantee?: Bound;
  /** What it never passes. */
  readonly maximum?: Bound;
  /** Greater goes first, among those that have their guarantee and among those that do not. */
  readonly priority: number;
  /** Tasks that run at one time, those of its children too. */
  readonly tasksMax?: number;
  readonly tasksPerUserMax?: number;
  /** Without it a user may have all that the role has. */
  readonly userLimit?: UserLimit;
}

export const DEFAULT_SETTINGS: RoleSettings = { weight: 1, priority: 0 };

/** A sum of what is held, with the number by which a policy compares it: asked for more often than it changes. */
export class Held {
  readonly quantities = tally();
  /** How often something was given. */
  times = 0;
  private measure = 0;
  /** Of the roles for which it was worked out; -1: it is to be worked out again. */
  private version = -1;

  change(by: FullQuantities, sign: 1 | -1): void {
    change(this.quantities, by, sign);
    this.version = -1;
  }

  /** `version` is another one when `workOut` would give something else for the same sum. */
  measured(version: number, workOut: () => number): number {
    if (this.version !== version) {
      this.measure = workOut();
      this.version = version;
    }
    return this.measure;
  }
}

/** One framework in one role. */
export interface Account {
  /** Greater than that of those who came before. */
  order: number;
  readonly frameworkId: FrameworkId;
  readonly role: Role;
  readonly held: Held;
  /** Holdings, and places in line: without any the account goes. */
  uses: number;
}

export class Role {
  /** Of the root ''. */
  readonly name: string;
  readonly parent: Role | undefined;
  /** From the one below the root down to this. */
  readonly path: readonly Role[];
  readonly children = new Map<string, Role>();
  readonly accounts = new Map<FrameworkId, Account>();
  settings = DEFAULT_SETTINGS;
  /** Whether somebody has set it: then it stays, also unused. */
  isSet = false;
  /** With all below. */
  readonly held = new Held();
  /** Of its own accounts alone, which stand beside the children. */
  readonly own = new Held();
  /** Started for task requests, with all below. */
  tasks = 0;
  readonly tasksOf = new Map<string, number>();
  /** By user, with all below: how many sorts of requests wait for them. */
  readonly waitingOf = new Map<string, number>();

  constructor(name: string, parent: Role | undefined) {
    this.name = name;
    this.parent = parent;
    this.path = parent === undefined ? [] : [...parent.path, this];
  }

  account(frameworkId: FrameworkId): Account {
    let account = this.accounts.get(frameworkId);
    if (account === undefined) {
      account = { order: 0, frameworkId, role: this, held: new Held(), uses: 0 };
      this.accounts.set(frameworkId, account);
    }
    return account;
  }

  get hasDefaults(): boolean {
    const isDefault = ([name, value]: [string, unknown]) =>
      DEFAULT_SETTINGS[name as keyof RoleSettings] === value;
    return Object.entries(this.settings).every(isDefault);
  }

  get isUsed(): boolean {
    return (
      this.isSet ||
      this.children.size > 0 ||
      this.accounts.size > 0 ||
      !isNothing(this.held.quantities)
    );
  }

  countTasks(more: number, user: string): void {
    this.tasks += more;
    count(this.tasksOf, user, more);
  }

  countWaiting(user: string, more: 1 | -1): void {
    count(this.waitingOf, user, more);
  }
}

function count(counts: Map<string, number>, user: string, more: number): void {
  const sum = (counts.get(user) ?? 0) + more;
  if (sum === 0) counts.delete(user);
  else counts.set(user, sum);
}
