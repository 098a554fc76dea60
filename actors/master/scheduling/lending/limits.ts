/**
 * The maxima and task limits of roles, which bound allocations and loans together. A *loan* is what
 * a revocable task holds in place of an allocation: cpus that others do not use, and free memory.
 */
import {
  add,
  findExceeded,
  type Quantities,
  subtract,
  type Tally,
} from '#protocol/resources/quantities.ts';
import type { Allocation, Ledger } from '../ledger/ledger.ts';
import type { Loan } from '../ledger/loans.ts';
import type { Role } from '../roles/role.ts';

interface Use {
  readonly quantities: Tally;
  tasks: number;
  readonly tasksByUser: Map<string, number>;
  /** Includes allocations only if the role has a maximum per user. */
  readonly quantitiesByUser: Map<string, Tally>;
}

/** Returns the first role on the path whose limits another loan of this size would exceed. */
export function findLimitingRole(
  ledger: Ledger,
  { path }: Role,
  user: string,
  quantities: Quantities,
): Role | undefined {
  return path.find(
    (role) => role.hasLimit && wouldExceed(ledger, role, sumUse(ledger, role), user, quantities),
  );
}

interface Exceptions {
  /** Such a loan counts as ended. */
  readonly isEnding: (loan: Loan) => boolean;
  /** The limits of such a role are not checked. */
  readonly isSpared: (role: Role) => boolean;
  /** These allocations do not count, because no task has them yet. */
  readonly offered: readonly Allocation[];
}

/**
 * Returns the youngest loans without which every role is within its limits. The allocator does not
 * see loans, so it may exceed a limit beside them.
 */
export function selectLoansOverLimits(
  ledger: Ledger,
  { isEnding, isSpared, offered }: Exceptions,
): Loan[] {
  const selected = new Set<Loan>();
  for (const [role, { loans }] of ledger.loans.roles) {
    if (!role.hasLimit || isSpared(role)) continue;
    const use = sumUse(ledger, role);
    for (const { account, quantities } of offered)
      if (account.role.path.includes(role)) subtract(use.quantities, quantities);
    const count = ({ user, quantities }: Loan, sign: 1 | -1) => {
      (sign === 1 ? add : subtract)(use.quantities, quantities);
      (sign === 1 ? add : subtract)(use.quantitiesByUser.get(user)!, quantities);
      use.tasks += sign;
      use.tasksByUser.set(user, use.tasksByUser.get(user)! + sign);
    };
    for (const loan of loans) count(loan, -1);
    for (const loan of loans) {
      if (selected.has(loan) || isEnding(loan)) continue;
      if (wouldExceed(ledger, role, use, loan.user, loan.quantities)) selected.add(loan);
      else count(loan, 1);
    }
  }
  return [...selected];
}

function sumUse(ledger: Ledger, role: Role): Use {
  const lent = ledger.loans.roles.get(role);
  const quantities = { ...role.allocated.quantities };
  add(quantities, lent?.quantities ?? {});
  const tasksByUser = new Map(role.tasksByUser);
  const allocated = role.settings.maximumPerUser ? ledger.getTotalsByUser(role) : [];
  const quantitiesByUser = new Map<string, Tally>(allocated);
  for (const [user, { count, quantities: borrowed }] of lent?.byUser ?? []) {
    const sum = { ...quantitiesByUser.get(user) };
    add(sum, borrowed);
    quantitiesByUser.set(user, sum);
    tasksByUser.set(user, (tasksByUser.get(user) ?? 0) + count);
  }
  return { quantities, tasks: role.tasks + (lent?.loans.size ?? 0), tasksByUser, quantitiesByUser };
}

function wouldExceed(
  ledger: Ledger,
  role: Role,
  use: Use,
  user: string,
  more: Quantities,
): boolean {
  const { tasksMax = Infinity, tasksPerUserMax = Infinity } = role.settings;
  // As for allocations, only the role's maximum applies to what is offered without a request.
  const isTooMany =
    user !== '' && (use.tasks >= tasksMax || (use.tasksByUser.get(user) ?? 0) >= tasksPerUserMax);
  const perUser = ledger.roles.getMaximumPerUser(role) ?? {};
  if (user !== '' && findExceeded(use.quantitiesByUser.get(user) ?? {}, more, perUser)) return true;
  const maximum = ledger.roles.getMaximum(role) ?? {};
  return isTooMany || findExceeded(use.quantities, more, maximum) !== undefined;
}
