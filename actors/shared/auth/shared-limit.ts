/**
 * The limit of a table that all users share, such as the schedules or an agent's `exec` commands.
 * A total alone protects the server's memory, but lets one user lock out everybody else. So an
 * ordinary user gets at most half of it, and the last tenth is left to operators and servers.
 *
 * A limit only refuses growth. Entries that exist stay, whoever holds them.
 */
import { type ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { Caller } from './caller.ts';

/**
 * How far somebody may fill a table: to the half that is a user's `share`, to all that is
 * `unreserved` (with the permission `exceed-share`), or `all` of it (operators and servers).
 */
export type Allowance = 'share' | 'unreserved' | 'all';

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

export class SharedLimit {
  private readonly options: SharedLimitOptions;
  private readonly share: number;
  private readonly unreserved: number;

  constructor(options: SharedLimitOptions) {
    this.options = options;
    this.share = Math.floor(options.limit * USER_SHARE);
    this.unreserved = Math.floor(options.limit * UNRESERVED_SHARE);
  }

  /** Returns the refusal if `holder` may not add `amount` entries. It names the largest holder. */
  findRefusal(usage: TableUsage, holder: Holder, amount = 1): MesozooError | undefined {
    const { what, limit, code, remedy } = this.options;
    const total = usage.total + amount;
    if (amount <= 0 || total <= this.share) return undefined;
    const isFull = total > (holder.allowance === 'all' ? limit : this.unreserved);
    if (!isFull && holder.allowance !== 'share') return undefined;

    const byOwner = sumByOwner(usage);
    if (isFull) {
      const reserve = total > limit ? '' : ', and the rest is reserved for operators';
      return new MesozooError(
        code,
        `${usage.total} of at most ${limit} ${what} are in use${reserve}${formatLargest(byOwner)}: ${remedy}`,
      );
    }
    const { name } = holder;
    const own = byOwner.get(name) ?? 0;
    if (own + amount <= this.share) return undefined;
    const grant = `, or ask an operator for "mesozoo grant ${name} exceed-share"`;
    return new MesozooError(
      code,
      `${name} would have ${own + amount} ${what}, but one user's share is ${this.share} of ${limit}${formatLargest(byOwner)}: ${remedy}${holder.canBeGranted === false ? '' : grant}`,
    );
  }

  /** Throws what `findRefusal` returns. */
  require(usage: TableUsage, holder: Holder, amount = 1): void {
    const refusal = this.findRefusal(usage, holder, amount);
    if (refusal !== undefined) throw refusal;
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

export function toHolder(caller: Pick<Caller, 'name' | 'may'>): Holder {
  const { name } = caller;
  if (caller.may('operate')) return { name, allowance: 'all' };
  return { name, allowance: caller.may('exceed-share') ? 'unreserved' : 'share' };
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
