/**
 * The lines of one round, the next one first. Where a policy compares roles they stand as the roles do: a heap for each
 * role, of its children and of what it has for itself. Whoever is served changes the ranks on his way up and no others.
 */
import { isLess, type Policy, type Rank, type Turn } from '../policies/contract.ts';
import type { Account, Held, Role } from '../roles/role.ts';
import { Heap } from './heap.ts';

interface Line {
  readonly account: Account;
  /** Undefined: nobody of it can be served. */
  readonly first: Turn | undefined;
  /** The queue counts here how often it was put in: only its last entry holds. */
  ticket: number;
}

interface Entry<Of> {
  readonly line: Of;
  readonly ticket: number;
  readonly rank: Rank;
}

const byRank = (a: { readonly rank: Rank }, b: { readonly rank: Rank }) => isLess(a.rank, b.rank);

class Branch<Of> {
  readonly inside = new Heap<Entry<Of> | Branch<Of>>(byRank);
  readonly parent: Branch<Of> | undefined;
  /** Whether its parent has it, or gets it back before the next one is chosen. */
  isIn = false;
  private readonly policy: Policy;
  private readonly role: Role;
  private readonly held: Held;
  private knownRank: Rank | undefined;

  constructor(policy: Policy, role: Role, held: Held, parent: Branch<Of> | undefined) {
    this.policy = policy;
    this.role = role;
    this.held = held;
    this.parent = parent;
  }

  /** Nobody asks for that of an only child. */
  get rank(): Rank {
    this.knownRank ??= this.policy.rankRole!(this.role, this.held);
    return this.knownRank;
  }

  enter(): void {
    this.knownRank = undefined;
    this.isIn = true;
    this.parent!.inside.push(this);
  }
}

export class LineQueue<Of extends Line> {
  private readonly policy: Policy;
  private readonly root: Branch<Of>;
  /** Of each role all below it, and what it has for itself. */
  private readonly branches = new Map<Held, Branch<Of>>();
  /** The last one that was taken out, and where. */
  private taken: Of | undefined;
  private takenFrom: Branch<Of>;

  constructor(policy: Policy, root: Role) {
    this.policy = policy;
    this.root = new Branch(policy, root, root.held, undefined);
    this.takenFrom = this.root;
  }

  /** Once more where it is in already: its first may be another. */
  add(line: Of): void {
    const { account, first } = line;
    if (first === undefined) return;
    const branch = line === this.taken ? this.takenFrom : this.branchOf(account);
    branch.inside.push({ line, ticket: ++line.ticket, rank: this.policy.rankLine(account, first) });
  }

  /** Takes it out. */
  next(): Of | undefined {
    for (let branch = this.takenFrom; branch.parent !== undefined; branch = branch.parent)
      if (branch.inside.size > 0) branch.enter();
      else branch.isIn = false;
    this.takenFrom = this.root;
    this.taken = this.takeFrom(this.root);
    return this.taken;
  }

  private takeFrom(branch: Branch<Of>): Of | undefined {
    const { inside } = branch;
    for (let first = inside.take(); first !== undefined; first = inside.take()) {
      if (first instanceof Branch) {
        const line = this.takeFrom(first);
        if (line !== undefined) return line;
        first.isIn = false;
      } else if (first.ticket === first.line.ticket && first.line.first !== undefined) {
        this.takenFrom = branch;
        return first.line;
      }
    }
    return undefined;
  }

  private branchOf({ role }: Account): Branch<Of> {
    if (this.policy.rankRole === undefined) return this.root;
    let branch = this.root;
    for (const above of role.path) branch = this.obtain(above, above.held, branch);
    return this.obtain(role, role.own, branch);
  }

  private obtain(role: Role, held: Held, parent: Branch<Of>): Branch<Of> {
    let branch = this.branches.get(held);
    if (branch === undefined) {
      branch = new Branch(this.policy, role, held, parent);
      this.branches.set(held, branch);
    }
    if (!branch.isIn) branch.enter();
    return branch;
  }
}
