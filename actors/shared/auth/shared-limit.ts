/**
 * The limit of a table that all users share, such as the schedules or an agent's `exec` commands.
 * A total alone protects the server's memory, but lets one user lock out everybody else. So an
 * ordinary user gets at most half of it, and the last tenth is left to operators and servers.
 *
 * A limit only refuses growth. Entries that exist stay, whoever holds them.
 */
import type { Allowance } from '#protocol/auth/user-api.ts';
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
  /** The code of a refusal. */
  readonly code: ErrorCode;
  /** What frees entries, in the imperative: `remove one first`. */
  readonly remedy: string;
}

const USER_SHARE = 0.5;
const UNRESERVED_SHARE = 0.9;
/** The part of a share, or of the unreserved entries, from which `status` warns. */
const WARNING_LEVEL = 0.9;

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

  /** Returns a warning if users will soon be refused, all of them or one who has only a share. */
  listWarnings(usage: TableUsage, getHolder: (owner: string) => Holder): string[] {
    const { what, limit } = this.options;
    const nearlyShare = this.share * WARNING_LEVEL;
    if (usage.total < nearlyShare) return [];
    const byOwner = sumByOwner(usage);
    const inUse = `${usage.total} of at most ${limit} ${what} are in use${formatLargest(byOwner)}`;
    if (usage.total >= this.unreserved * WARNING_LEVEL)
      return [`${inUse}: only operators can add more than ${this.unreserved}`];
    return [...byOwner]
      .filter(([name, amount]) => amount >= nearlyShare && getHolder(name).allowance === 'share')
      .map(
        ([name, amount]) =>
          `${inUse}, and ${name} has used ${amount} of a share of ${this.share}: "mesozoo grant ${name} exceed-share" allows more`,
      );
  }

  private getCeiling({ allowance }: Holder): number {
    return allowance === 'all' ? this.options.limit : this.unreserved;
  }
}

/** Counts a table that is too large, or changes too often, to be summed up for each request. */
export class OwnerCounts implements TableUsage {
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
