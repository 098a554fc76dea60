/** What requests want of an agent: those that want the same are looked for together. */

import { canRunAs } from '../../../../protocol/auth/accounts.ts';
import {
  countIn,
  dominantShare,
  type FullQuantities,
  type Quantities,
  quantitiesOf,
  times,
} from '../../../../protocol/resources/quantities.ts';
import {
  fits,
  ownNames,
  type ResourceRequest,
  type Resources,
  subtractResources,
  takeRequested,
} from '../../../../protocol/resources/resources.ts';
import { bookedOn } from '../../../../protocol/resources/unnamed.ts';
import type { Gang } from '../../../../protocol/tasks/task-request.ts';
import { type AgentBooks, attemptsPerAgentMax, type Ledger } from '../ledger/ledger.ts';
import { Constraints } from '../placement/constraints.ts';
import { ALONE, seatsOf } from '../placement/gang.ts';
import type { Places, Search, Wish } from '../placement/search.ts';
import type { WaitingRequest } from './contract.ts';
import type { Group } from './request-line.ts';

/** An agent for each part, by rank. */
type Seats = readonly AgentBooks[];
type Wants = Pick<
  WaitingRequest,
  'resources' | 'unnamed' | 'account' | 'constraints' | 'placement' | 'kind' | 'gang' | 'exclusive'
>;

/** What one part is booked with on agents of one size. */
interface Part {
  readonly resources: ResourceRequest;
  readonly quantities: FullQuantities;
  /** Without ports it is always the same. */
  taken?: Resources;
}

export function keyOf(wants: Wants): string {
  const { resources, unnamed, constraints, placement, kind, gang, exclusive } = wants;
  const { cpus, mem, disk, gpus, ports } = resources;
  const others = ownNames(resources).map((name) => [name, resources[name]]);
  const isPlain =
    others.length === 0 && constraints.length === 0 && gang === undefined && exclusive !== true;
  const rest = isPlain ? '' : JSON.stringify([others, constraints, kind, gang, exclusive]);
  const size = `${cpus}${unnamed?.cpus ? '?' : ''} ${mem}${unnamed?.mem ? '?' : ''}`;
  return `${size} ${disk} ${gpus} ${ports} ${placement ?? ''}${rest} ${wants.account ?? ''}`;
}

export class Shape implements Wish {
  readonly key: string;
  readonly isExclusive: boolean;
  readonly gang: Gang;
  readonly search: Search;
  readonly groups = new Set<Group>();
  /** No agent takes it at the moment. */
  isExhausted = false;
  readonly rank: Wish['rank'];
  private readonly wants: Wants;
  private readonly places: Places;
  private readonly asked: Quantities;
  private largest: { readonly version: number; readonly quantities: Quantities } | undefined;
  private readonly part: Part;
  /** Where amounts are unnamed: by the memory of the agent, then by its cpus. */
  private readonly partsBySize = new Map<number, Map<number, Part>>();
  private wholeShare = 0;
  private shareVersion = -1;
  private possible = false;
  private possibleVersion = -1;
  /** What `lacksOnlyRoom` said, and of which state of things. */
  private seen:
    | { readonly near: object; readonly changes: number; readonly version: number; answer: boolean }
    | undefined;
  private readonly constraints: Constraints;
  private readonly ledger: Ledger;
  private readonly isKept: (books: AgentBooks) => boolean;

  constructor(
    wants: Wants,
    places: Places,
    ledger: Ledger,
    isKept: (books: AgentBooks) => boolean,
  ) {
    this.key = keyOf(wants);
    this.places = places;
    this.ledger = ledger;
    this.wants = wants;
    this.gang = wants.gang ?? ALONE;
    this.part = partOf(wants.resources);
    this.isExclusive = wants.exclusive === true;
    this.asked = times(this.part.quantities, this.gang.parts);
    this.constraints = new Constraints(wants.constraints);
    // Who asks for nothing, as the sender of a notification, takes no room from the one for whom an agent is kept.
    const asksNothing =
      !this.isExclusive &&
      this.gang === ALONE &&
      Object.values(wants.resources).every((amount) => amount === 0);
    this.isKept = asksNothing ? () => false : isKept;
    this.rank = rankOf(wants.placement);
    this.search = places.search(this);
  }

  /** Of all parts together. Where it depends on the agent, the most that it could get: maxima must hold. */
  get quantities(): Quantities {
    if (!this.isExclusive && this.wants.unnamed === undefined) return this.asked;
    const { version } = this.places;
    if (this.largest?.version !== version) {
      const most = { ...this.wants.resources, cpus: 0, mem: 0 };
      let partsOnEach = this.isExclusive ? this.gang.perAgent : 1;
      for (const books of this.places) {
        if (!this.couldEver(books)) continue;
        const got = this.isExclusive ? books.agent!.total : this.partOn(books).resources;
        most.cpus = Math.max(most.cpus, got.cpus);
        most.mem = Math.max(most.mem, got.mem);
        partsOnEach = Math.min(partsOnEach, this.countEver(books));
      }
      const agents = Math.ceil(this.gang.parts / (this.kind === undefined ? partsOnEach : 1));
      const { cpus = 0, mem = 0 } = times(quantitiesOf(most), agents);
      this.largest = { version, quantities: { ...this.asked, cpus, mem } };
    }
    return this.largest.quantities;
  }

  /** Of the whole, by its scarcest resource. */
  get share(): number {
    const { whole, version } = this.ledger.roles;
    if (this.shareVersion !== version) {
      this.shareVersion = version;
      this.wholeShare = dominantShare(this.quantities, whole);
    }
    return this.wholeShare;
  }

  /** Whether the agents could run it if nothing else did. */
  get isPossible(): boolean {
    if (this.possibleVersion !== this.places.version) {
      this.possibleVersion = this.places.version;
      this.possible = this.seatsIfEmpty(this.gang.parts).length === this.gang.parts;
    }
    return this.possible;
  }

  /** Whether it could run now if there was room: it lacks nothing else. */
  get lacksOnlyRoom(): boolean {
    const near = this.near;
    if (near === undefined || !this.isPossible) return this.isPossible;
    const { version } = this.places;
    const { seen } = this;
    if (seen?.near !== near || seen.changes !== near.changes || seen.version !== version) {
      const answer = this.seatsWithRoom(this.places) !== undefined;
      this.seen = { near, changes: near.changes, version, answer };
    }
    return this.seen!.answer;
  }

  /** Where it runs now: an agent for each part. Undefined: there is no room, until an agent has grown. */
  findRoom(): Seats | undefined {
    if (this.gang !== ALONE) return this.seatsNow(this.search.each());
    const books = this.search.next();
    return books && [books];
  }

  /** The same, with agents that are kept for it, and looked at first. */
  findRoomWith(kept: Iterable<AgentBooks>): Seats | undefined {
    const fitting = [...kept].filter((books) => this.fitsOn(books));
    return this.seatsNow(this.gang === ALONE ? fitting : chain(fitting, this.search.each()));
  }

  /** Where it would run if others that are there had ended, of these agents in their order. */
  seatsWithRoom(agents: Iterable<AgentBooks>): Seats | undefined {
    const { near } = this;
    return this.all(this.seats(agents, this.gang, (books) => this.countEver(books), near));
  }

  /** How many parts could run at the same time if nothing else did. */
  countPossible(): number {
    return this.seatsIfEmpty(Number.POSITIVE_INFINITY).length;
  }

  private seatsIfEmpty(parts: number): Seats {
    const room = (books: AgentBooks) => this.countEver(books);
    return this.seats(this.places, { ...this.gang, parts }, room, undefined);
  }

  private seatsNow(agents: Iterable<AgentBooks>): Seats | undefined {
    const room = (books: AgentBooks) =>
      Math.min(this.countOn(books, books.free), attemptsPerAgentMax - books.attempts);
    return this.all(this.seats(agents, this.gang, room, this.near));
  }

  private seats(
    agents: Iterable<AgentBooks>,
    gang: Gang,
    room: (books: AgentBooks) => number,
    near: ReadonlyMap<AgentBooks, number> | undefined,
  ): Seats {
    return seatsOf({ gang, agents, room, near, constraints: this.constraints });
  }

  private all(seats: Seats): Seats | undefined {
    return seats.length === this.gang.parts ? seats : undefined;
  }

  partOn({ agent }: AgentBooks): Part {
    if (this.wants.unnamed === undefined || agent === undefined) return this.part;
    const { cpus, mem } = agent.total;
    const byCpus = this.partsBySize.get(mem) ?? new Map<number, Part>();
    const known = byCpus.get(cpus);
    if (known !== undefined) return known;
    const part = partOf(bookedOn(agent.total, this.wants));
    this.partsBySize.set(mem, byCpus.set(cpus, part));
    return part;
  }

  /** What a part gets there, where it fits. */
  takeFrom(books: AgentBooks): Resources {
    const part = this.partOn(books);
    const taken = part.taken ?? takeRequested(books.free, part.resources)!;
    if (part.resources.ports === 0) part.taken = taken;
    return taken;
  }

  /** The same with all cpus and memory that are free, but for what so many further parts need there. */
  takeAllFrom(books: AgentBooks, further: number): Resources {
    const taken = this.takeFrom(books);
    let left = books.free;
    for (let part = 0; part < further; part++)
      left = subtractResources(left, { ...taken, ports: [] });
    return { ...taken, cpus: left.cpus, mem: left.mem };
  }

  private countEver(books: AgentBooks): number {
    return this.couldEver(books) ? this.countOn(books, books.agent!.total) : 0;
  }

  private countOn(books: AgentBooks, room: Resources): number {
    return this.gang === ALONE ? 1 : countIn(quantitiesOf(room), this.partOn(books).quantities);
  }

  takes(books: AgentBooks): boolean {
    return !this.isKept(books) && this.fitsOn(books);
  }

  fitsOn(books: AgentBooks): boolean {
    if (this.isExclusive && books.holdings.size > 0) return false;
    return this.hasRoomOn(books) && this.suits(books);
  }

  hasRoomOn(books: AgentBooks): boolean {
    return fits(books.free, this.partOn(books).resources);
  }

  /** Whether it could run there now if there was room. */
  suits(books: AgentBooks): boolean {
    const { agent, attempts } = books;
    return (
      agent !== undefined &&
      attempts < attemptsPerAgentMax &&
      canRunAs(agent.account, this.wants.account) &&
      this.constraints.allow(agent) &&
      this.isFarEnough(books)
    );
  }

  /** The kind whose end may make room for it. */
  get kind(): string | undefined {
    return this.constraints.spread.length === 0 ? undefined : this.wants.kind;
  }

  /** Others of its kind, where it may not be near to them. */
  private get near() {
    return this.kind === undefined ? undefined : this.ledger.ofKind(this.kind);
  }

  private isFarEnough({ agent }: AgentBooks): boolean {
    const { near } = this;
    return near === undefined || this.constraints.crowded(agent!, near) === undefined;
  }

  /** Whether a part could run there as soon as others there have ended. */
  couldWithRoom(books: AgentBooks): boolean {
    return this.couldEver(books) && this.isFarEnough(books);
  }

  /** Whether it could run there if nothing else did. */
  couldEver(books: AgentBooks): boolean {
    const { agent } = books;
    return (
      agent !== undefined &&
      fits(agent.total, this.partOn(books).resources) &&
      canRunAs(agent.account, this.wants.account) &&
      this.constraints.allow(agent)
    );
  }
}

function partOf(resources: ResourceRequest): Part {
  return { resources, quantities: quantitiesOf(resources) };
}

function* chain<Item>(first: Iterable<Item>, then: Iterable<Item>): Generator<Item> {
  yield* first;
  yield* then;
}

function rankOf(placement: Wants['placement']): Wish['rank'] {
  if (placement === undefined) return undefined;
  return placement === 'spread' ? roomOf : (books) => -roomOf(books);
}

/** Part of the agent that is free, by its scarcest scalar of cpus and mem. */
export function roomOf({ agent, free }: AgentBooks): number {
  const part = (left: number, total: number) => (total === 0 ? 1 : left / total);
  if (agent === undefined) return 0;
  return Math.min(part(free.cpus, agent.total.cpus), part(free.mem, agent.total.mem));
}
