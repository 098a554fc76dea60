/**
 * Who has to give back, so that a request of a role that has less than its guarantee can run. Open offers go first, then
 * tasks of roles that have more than theirs: of the role of the lowest priority, and there of the one that is most over
 * its guarantee, and there what was asked for with the lowest priority, of the newest framework, the newest. No role is
 * taken below its guarantee, nothing is taken where the request could not run afterwards, and no more than it needs.
 *
 * Under DRF only offers are taken back, and only for guarantees that somebody has set, as Mesos does. Other policies know
 * no guarantees.
 */
import {
  add,
  dominantShare,
  passes,
  type Quantities,
  quantitiesOf,
  subtract,
  type Tally,
} from '../../../../protocol/resources/quantities.ts';
import { bookedOn } from '../../../../protocol/resources/unnamed.ts';
import type { AgentBooks, Holding, Ledger } from '../ledger/ledger.ts';
import { ALONE } from '../placement/gang.ts';
import { partOf } from '../policies/capacity.ts';
import { isLess, type PolicyName, type Rank, rounded } from '../policies/contract.ts';
import { isPromisedMore } from '../policies/drf.ts';
import type { Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import type { WaitingRequest } from './contract.ts';

/** What waits for nothing but room. */
export interface Claim {
  readonly role: Role;
  /** Undefined: of a framework that takes anything. Only offers are taken back for it. */
  readonly request: WaitingRequest | undefined;
  /** So many of the role want the same, this one included. */
  readonly count: number;
  /** Whether it could run there if there was room. */
  readonly suits: (books: AgentBooks) => boolean;
}

export interface Wanted {
  readonly ledger: Ledger;
  readonly policy: PolicyName;
  readonly claims: Iterable<Claim>;
  /** Asked to end already: their room is as good as free. */
  readonly ending?: Iterable<Holding>;
}

/** What guarantees mean to a policy. */
interface Guarantees {
  /** Whether a role that held so much would have less than its guarantee. */
  isBelow(role: Role, held: Quantities): boolean;
  /** Whether it has one: without, nobody owes it anything. */
  isPromised(role: Role): boolean;
  /** Whoever has more loses first. */
  useOf(role: Role, held: Quantities): number;
  readonly onlyOffers: boolean;
}

const guaranteesOf: Readonly<Record<PolicyName, ((roles: Roles) => Guarantees) | undefined>> = {
  fcfs: undefined,
  lrf: undefined,
  capacity: (roles) => {
    const useOf = (role: Role, held: Quantities) => rounded(partOf(held, roles.guaranteeOf(role)));
    return {
      isBelow: (role, held) => useOf(role, held) < 1,
      isPromised: () => true,
      useOf,
      onlyOffers: false,
    };
  },
  drf: (roles) => ({
    isBelow: (role, held) => isPromisedMore(roles, role, held),
    isPromised: ({ settings }) => settings.guarantee !== undefined,
    useOf: (_, held) => dominantShare(held, roles.whole),
    onlyOffers: true,
  }),
};

/** The holdings that are to end. Call again when they have ended and what waited has been placed: there may be more. */
export function whoGivesBack({ ledger, policy, claims, ending = [] }: Wanted): readonly Holding[] {
  const guarantees = guaranteesOf[policy]?.(ledger.roles);
  if (guarantees === undefined) return [];
  const plan = new Plan(ledger, guarantees);
  for (const holding of ending) plan.endForGood(holding);
  const found: Holding[] = [];
  const waiting = [...claims]
    .filter(({ role }) => plan.isOwed(role.path))
    .map((claim) => ({ claim, left: claim.count }));
  while (plan.looks < LOOKS_MAX) {
    const next = firstOf(waiting, ({ claim, left }) =>
      left > 0 && plan.isOwed(claim.role.path) ? plan.rankOf(claim) : undefined,
    );
    if (next === undefined) break;
    const given = plan.serve(next.claim);
    if (given === undefined) next.left = 0;
    else {
      next.left -= 1;
      found.push(...given);
    }
  }
  return found;
}

/** One part that has room now, and what ends for it. */
interface Served {
  readonly given: readonly Holding[];
  readonly books: AgentBooks;
  readonly need: Quantities;
}

/** The books as they will be when all that was decided has happened. */
class Plan {
  /** Holdings that were looked at: what this has cost. */
  looks = 0;
  private readonly ledger: Ledger;
  private readonly guarantees: Guarantees;
  private readonly ended = new Set<Holding>();
  /** Only where something changes. */
  private readonly held = new Map<Role, Tally>();
  private readonly rooms = new Map<AgentBooks, Tally>();
  /** Agents on which something ends for good, and may leave more room than was needed. */
  private readonly changed = new Set<AgentBooks>();

  constructor(ledger: Ledger, guarantees: Guarantees) {
    this.ledger = ledger;
    this.guarantees = guarantees;
  }

  /** Whether the role, or one that it lies in, has less than its guarantee, and all below that too. */
  isOwed(path: readonly Role[]): boolean {
    return path.some((_, index) => this.isOwedFrom(path.slice(index)));
  }

  rankOf({ role, request }: Claim): Rank {
    const levels = role.path.flatMap((above) => [
      -above.settings.priority,
      this.guarantees.useOf(above, this.heldBy(above)),
    ]);
    return [...levels, -(request?.priority ?? 0), request?.order ?? 0];
  }

  /** Makes room for one of them, with all its parts. Undefined: that cannot be done. */
  serve(claim: Claim): readonly Holding[] | undefined {
    const { parts, perAgent } = claim.request?.gang ?? ALONE;
    if (parts === 1) return this.servePart(claim)?.given;
    const served: Served[] = [];
    const countOn = (books: AgentBooks) => served.filter((one) => one.books === books).length;
    const ofPart: Claim = {
      ...claim,
      suits: (books) => countOn(books) < perAgent && claim.suits(books),
    };
    while (served.length < parts) {
      const one = this.servePart(ofPart);
      if (one === undefined) {
        // Nothing ends for a gang that cannot start.
        for (const { given, books, need } of served) {
          this.place(books, claim.role, need, -1);
          for (const holding of given) this.keep(holding);
        }
        return undefined;
      }
      served.push(one);
    }
    return served.flatMap(({ given }) => given);
  }

  private servePart(claim: Claim): Served | undefined {
    const { role, request } = claim;
    const needOn = ({ agent }: AgentBooks) =>
      request && quantitiesOf(bookedOn(agent!.total, request));
    for (const books of this.changed) {
      const need = claim.suits(books) ? needOn(books) : undefined;
      if (need === undefined || !this.fits(books, role, need)) continue;
      this.place(books, role, need, 1);
      return { given: [], books, need };
    }
    const found: { books: AgentBooks; given: readonly Holding[]; rank: Rank }[] = [];
    for (const books of this.ledger.all()) {
      if (this.looks >= LOOKS_MAX || found.length === COMPARED_MAX) break;
      if (!claim.suits(books)) continue;
      const given = this.cheapest(books, role, needOn(books));
      if (given !== undefined) found.push({ books, given, rank: this.costOf(given) });
    }
    const best = firstOf(found, ({ rank }) => rank);
    if (best === undefined) return undefined;
    for (const holding of best.given) this.endForGood(holding);
    const { books, given } = best;
    const placed = needOn(books) ?? given[0]!.quantities;
    this.place(books, role, placed, 1);
    return { given, books, need: placed };
  }

  endForGood(holding: Holding): void {
    this.end(holding);
    this.changed.add(holding.books);
  }

  private end(holding: Holding): void {
    this.ended.add(holding);
    this.move(holding, -1);
  }

  private keep(holding: Holding): void {
    this.ended.delete(holding);
    this.move(holding, 1);
  }

  /** What has to end on that agent, and nothing of it in vain. */
  private cheapest(
    books: AgentBooks,
    role: Role,
    need: Quantities | undefined,
  ): readonly Holding[] | undefined {
    this.looks += 1 + books.holdings.size;
    const { onlyOffers } = this.guarantees;
    const candidates = [...books.holdings]
      .filter((holding) => isOffer(holding) || (!onlyOffers && need !== undefined))
      .filter((holding) => !this.ended.has(holding) && this.mayLose(holding, role))
      .map((holding) => ({ holding, rank: this.preferenceOf(holding) }))
      .sort((a, b) => (isLess(a.rank, b.rank) ? -1 : 1));
    if (need === undefined) return candidates.length === 0 ? undefined : [candidates[0]!.holding];
    const holdings = candidates.map(({ holding }) => holding);
    const found = this.cheapestOf(holdings, books, role, need);
    if (found !== 'spared') return found;
    // Small ones that go first may take all that a role can lose, where a large one would be enough.
    const { whole } = this.ledger.roles;
    const sizeOf = ({ quantities }: Holding) => dominantShare(quantities, whole);
    holdings.sort((a, b) => sizeOf(b) - sizeOf(a));
    for (; holdings.length > 0 && this.looks < LOOKS_MAX; holdings.shift()) {
      this.looks += holdings.length;
      const others = this.cheapestOf(holdings, books, role, need);
      if (others !== 'spared') return others;
    }
    return undefined;
  }

  /** `spared`: it is not enough, and some were spared for the sake of others that were chosen before them. */
  private cheapestOf(
    holdings: readonly Holding[],
    books: AgentBooks,
    role: Role,
    need: Quantities,
  ): readonly Holding[] | 'spared' | undefined {
    const chosen: Holding[] = [];
    let isSpared = false;
    for (const holding of holdings) {
      if (this.fits(books, role, need)) break;
      if (!this.mayLose(holding, role)) {
        isSpared = true;
        continue;
      }
      this.end(holding);
      chosen.push(holding);
    }
    const isEnough = this.fits(books, role, need);
    const needed: Holding[] = [];
    for (const holding of chosen.reverse()) {
      this.keep(holding);
      if (!isEnough || this.fits(books, role, need)) continue;
      this.end(holding);
      needed.push(holding);
    }
    for (const holding of needed) this.keep(holding);
    if (isEnough) return needed.reverse();
    return isSpared ? 'spared' : undefined;
  }

  /** For somebody in that role: where their ways part, one has to have too much and the other too little. */
  private mayLose({ account, quantities }: Holding, role: Role): boolean {
    const { path } = account.role;
    let common = 0;
    while (common < path.length && path[common] === role.path[common]) common++;
    if (!this.isOwedFrom(role.path.slice(common))) return false;
    return path.slice(common).every((above) => {
      const left = { ...this.heldBy(above) };
      subtract(left, quantities);
      return !this.guarantees.isBelow(above, left);
    });
  }

  private isOwedFrom(path: readonly Role[]): boolean {
    return (
      path.some((role) => this.isBelow(role)) &&
      path.every((role) => this.isBelow(role) || !this.guarantees.isPromised(role))
    );
  }

  private isBelow(role: Role): boolean {
    return this.guarantees.isBelow(role, this.heldBy(role));
  }

  /** The least goes first. */
  private preferenceOf(holding: Holding): Rank {
    const { account, priority, order } = holding;
    const { role } = account;
    const use = this.guarantees.useOf(role, this.heldBy(role));
    const ofRole = [isOffer(holding) ? 0 : 1, role.settings.priority, -use];
    return [...ofRole, priority, -account.order, -order];
  }

  /** Few tasks, and those that would go first anyway. */
  private costOf(given: readonly Holding[]): Rank {
    const tasks = given.filter((holding) => !isOffer(holding));
    const priority = Math.max(...tasks.map(({ account }) => account.role.settings.priority));
    return [
      priority,
      tasks.length,
      given.length,
      ...given.flatMap((one) => this.preferenceOf(one)),
    ];
  }

  private fits(books: AgentBooks, role: Role, need: Quantities): boolean {
    const room = this.roomOn(books);
    for (const name in room) if (room[name]! < (need[name] ?? 0)) return false;
    for (const name in need) if (need[name]! > (room[name] ?? 0)) return false;
    return role.path.every((above) => {
      const maximum = this.ledger.roles.maximumOf(above);
      return maximum === undefined || passes(this.heldBy(above), need, maximum) === undefined;
    });
  }

  private place(books: AgentBooks, role: Role, need: Quantities, sign: 1 | -1): void {
    const [more, less] = sign === 1 ? [add, subtract] : [subtract, add];
    less(this.roomOn(books), need);
    for (const above of role.path) more(this.changing(above), need);
  }

  private move({ books, account, quantities }: Holding, sign: 1 | -1): void {
    const [more, less] = sign === 1 ? [add, subtract] : [subtract, add];
    less(this.roomOn(books), quantities);
    for (const role of account.role.path) more(this.changing(role), quantities);
  }

  private heldBy(role: Role): Quantities {
    return this.held.get(role) ?? role.held.quantities;
  }

  private changing(role: Role): Tally {
    let held = this.held.get(role);
    if (held === undefined) {
      held = { ...role.held.quantities };
      this.held.set(role, held);
    }
    return held;
  }

  /** Less than nothing where more is held than there is. */
  private roomOn(books: AgentBooks): Tally {
    let room = this.rooms.get(books);
    if (room === undefined) {
      room = books.agent === undefined ? {} : { ...quantitiesOf(books.agent.total) };
      subtract(room, quantitiesOf(books.held));
      this.rooms.set(books, room);
    }
    return room;
  }
}

/** Agents on which room could be made, and which are compared. */
const COMPARED_MAX = 64;
/** Holdings that one call looks at: a few milliseconds. */
const LOOKS_MAX = 20_000;

function isOffer({ attempts }: Holding): boolean {
  return attempts === 0;
}

function firstOf<Item>(
  items: Iterable<Item>,
  rankOf: (item: Item) => Rank | undefined,
): Item | undefined {
  let first: { item: Item; rank: Rank } | undefined;
  for (const item of items) {
    const rank = rankOf(item);
    if (rank !== undefined && (first === undefined || isLess(rank, first.rank)))
      first = { item, rank };
  }
  return first?.item;
}
