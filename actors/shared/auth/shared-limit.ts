/**
 * The limit of a table that all users share, such as the schedules or an agent's `exec` commands.
 * A total alone protects the server's memory, but lets one user lock out everybody else. So an
 * ordinary user gets at most half of it, and the last tenth is left to operators and servers.
 *
 * A limit only refuses growth. Entries that exist stay, whoever holds them.
 */

import type { Allowance } from '#protocol/auth/user-api.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { Caller } from './caller.ts';

export type { Allowance };

/** Who would own the new entries. */
export interface Holder {
  readonly name: string;
  readonly allowance: Allowance;
  /** False for a holder that is no user, such as a client's address. */
  readonly canBeGranted?: boolean;
}

export interface TableUsage {
  /** The sum of all holdings. */
  readonly total: number;
  /** Owners with their amounts; an owner may repeat. Not read while the table is half empty. */
  holdings(): Iterable<readonly [owner: string, amount: number]>;
  /** One owner's sum, if the table knows it without reading all holdings. */
  getAmount?(owner: string): number;
}

export interface SharedLimitOptions {
  /** What is counted, in the plural: `schedules`, or `bytes of configuration`. */
  readonly what: string;
  readonly limit: number;
  /** The code of a refusal. Clients retry a transient one, so that is only for a table that drains. */
  readonly code: ErrorCode;
  /** What frees entries, in the imperative: `remove one first`. */
  readonly remedy: string;
}

const USER_SHARE = 0.5;
const UNRESERVED_SHARE = 0.9;
/** The part of a share, or of a table, from which it is a problem. */
const WARNING_LEVEL = 0.8;

export class SharedLimit {
  /** What one ordinary user may hold. */
  readonly share: number;
  /** How far ordinary users together may fill the table. */
  readonly unreserved: number;
  private readonly options: SharedLimitOptions;

  constructor(options: SharedLimitOptions) {
    this.options = options;
    this.share = Math.floor(options.limit * USER_SHARE);
    this.unreserved = getUnreserved(options.limit);
  }

  /** Whether `holder` may add `amount` entries. Takes constant time with `OwnerCounts`. */
  hasRoom(usage: TableUsage, holder: Holder, amount = 1): boolean {
    const total = usage.total + amount;
    if (amount <= 0 || total <= this.share) return true;
    if (total > this.getCeiling(holder)) return false;
    return holder.allowance !== 'share' || getAmount(usage, holder.name) + amount <= this.share;
  }

  /** Returns the refusal if `holder` may not add `amount` entries. It names the largest holder. */
  findRefusal(usage: TableUsage, holder: Holder, amount = 1): MesozooError | undefined {
    if (this.hasRoom(usage, holder, amount)) return undefined;
    const { what, limit, code, remedy } = this.options;
    const { name } = holder;
    const total = usage.total + amount;
    const largest = formatLargest(sumByOwner(usage));
    if (total > this.getCeiling(holder)) {
      const reserve =
        total > limit ? '' : `, and the last ${limit - this.unreserved} are reserved for operators`;
      return new MesozooError(
        code,
        `${usage.total} of at most ${limit} ${what} are in use${reserve}${largest}: ${remedy}`,
      );
    }
    const grant = `, or ask an operator for "mesozoo grant ${name} exceed-share"`;
    return new MesozooError(
      code,
      `${name} would have ${getAmount(usage, name) + amount} ${what}, but one user's share is ${this.share} of ${limit}${largest}: ${remedy}${holder.canBeGranted === false ? '' : grant}`,
    );
  }

  /** Throws what `findRefusal` returns. */
  require(usage: TableUsage, holder: Holder, amount = 1): void {
    const refusal = this.findRefusal(usage, holder, amount);
    if (refusal !== undefined) throw refusal;
  }

  /**
   * Lists who will soon be refused: all users, or one who has only a share. `table` is the name in
   * the problems' objects.
   */
  *listProblems(
    table: string,
    usage: TableUsage,
    getHolder: (owner: string) => Holder,
  ): Generator<Problem> {
    if (usage.total < this.share * WARNING_LEVEL) return;
    const byOwner = sumByOwner(usage);
    const { what } = this.options;
    const remedy = 'remove or end those that are not needed';
    for (const problem of checkTable(table, usage.total, { ...this.options, remedy })) {
      const message = `${problem.message}${formatLargest(byOwner)}, and only operators can add more than ${this.unreserved}`;
      yield { ...problem, message };
    }
    for (const [owner, amount] of byOwner) {
      if (amount < this.share * WARNING_LEVEL || getHolder(owner).allowance !== 'share') continue;
      yield {
        code: 'TABLE_FILLING',
        severity: 'warning',
        object: `table/${table}/${owner}`,
        owner,
        message: `${owner} has used ${amount} of a share of ${this.share} ${what}`,
        remedy: `${owner} can ${remedy}, or an operator can run "mesozoo grant ${owner} exceed-share"`,
      };
    }
  }

  private getCeiling({ allowance }: Holder): number {
    return allowance === 'all' ? this.options.limit : this.unreserved;
  }
}

/** Returns a problem if a limited table, shared or not, is nearly full. */
export function checkTable(
  table: string,
  used: number,
  { what, limit, remedy }: Omit<SharedLimitOptions, 'code'>,
): Problem[] {
  if (used < limit * WARNING_LEVEL) return [];
  const message = `${used} of at most ${limit} ${what} are in use`;
  return [
    { code: 'TABLE_FILLING', severity: 'warning', object: `table/${table}`, message, remedy },
  ];
}

/** Counts a table that is too large, or changes too often, to be summed up for each request. */
export class OwnerCounts implements TableUsage {
  /** The sum of `byOwner`, in which no amount is 0. */
  total = 0;
  private readonly byOwner = new Map<string, number>();

  /** `amount` is negative for entries that have gone. */
  add(owner: string, amount: number): void {
    const sum = (this.byOwner.get(owner) ?? 0) + amount;
    this.total += amount;
    if (sum === 0) this.byOwner.delete(owner);
    else this.byOwner.set(owner, sum);
  }

  holdings(): Iterable<readonly [string, number]> {
    return this.byOwner;
  }

  getAmount(owner: string): number {
    return this.byOwner.get(owner) ?? 0;
  }
}

/** Returns the usage of a table in which each entry counts as one. */
export function countEntries<Entry>(
  table: { readonly size: number; values(): Iterable<Entry> },
  getOwner: (entry: Entry) => string,
): TableUsage {
  return {
    total: table.size,
    holdings: () => Array.from(table.values(), (entry) => [getOwner(entry), 1] as const),
  };
}

/** Returns how far ordinary users together may fill a table. */
export function getUnreserved(limit: number): number {
  return Math.floor(limit * UNRESERVED_SHARE);
}

export function toHolder(caller: Pick<Caller, 'name' | 'may'>): Holder {
  const { name } = caller;
  if (caller.may('operate')) return { name, allowance: 'all' };
  return { name, allowance: caller.may('exceed-share') ? 'unreserved' : 'share' };
}

function getAmount(usage: TableUsage, owner: string): number {
  return usage.getAmount?.(owner) ?? sumByOwner(usage).get(owner) ?? 0;
}

function sumByOwner(usage: TableUsage): Map<string, number> {
  const byOwner = new Map<string, number>();
  for (const [owner, amount] of usage.holdings())
    byOwner.set(owner, (byOwner.get(owner) ?? 0) + amount);
  return byOwner;
}

function formatLargest(byOwner: ReadonlyMap<string, number>): string {
  let largest: readonly [string, number] | undefined;
  for (const holding of byOwner) if (holding[1] > (largest?.[1] ?? 0)) largest = holding;
  return largest === undefined ? '' : ` (the largest holder is ${largest[0]}, with ${largest[1]})`;
}
