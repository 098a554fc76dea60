/** A framework that takes anything, in one role: it stands in line as one request for an agent's free room. */

import { amountsOf, type Quantities } from '../../../../protocol/resources/quantities.ts';
import {
  isNothing,
  type Resources,
  scalarNames,
} from '../../../../protocol/resources/resources.ts';
import { asFiltered } from '../../frameworks/offers/filters.ts';
import type { AgentBooks } from '../ledger/ledger.ts';
import { type Openings, Walk } from '../placement/openings.ts';
import type { Turn } from '../policies/contract.ts';
import type { Account, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import type { Taker } from './contract.ts';
import type { Headroom } from './headroom.ts';
import type { IsWorthOffering } from './least-offer.ts';

export interface TakerDeps {
  readonly openings: Openings;
  readonly roles: Roles;
  readonly headroom: Headroom;
  readonly isKept: (books: AgentBooks) => boolean;
  readonly isWorthOffering: IsWorthOffering;
}

export class TakerLine {
  readonly account: Account;
  readonly taker: Taker;
  readonly search: Walk;
  /** Since it last got something. */
  next: Turn;
  /** Something that is reserved for its role may be for it: looked at before all other agents. */
  mayUseReserved = true;
  ticket = 0;
  private readonly roles: Roles;
  private readonly headroom: Headroom;
  private readonly isWorthOffering: IsWorthOffering;
  private readonly isKept: (books: AgentBooks) => boolean;

  constructor(
    account: Account,
    taker: Taker,
    turn: Turn,
    { openings, roles, headroom, isKept, isWorthOffering }: TakerDeps,
  ) {
    this.account = account;
    this.taker = taker;
    this.next = turn;
    this.roles = roles;
    this.headroom = headroom;
    this.isKept = isKept;
    this.isWorthOffering = isWorthOffering;
    this.search = new Walk(openings, (books) => this.takes(books));
  }

  /** Undefined: no agent has anything for it at the moment, or it has enough. */
  get first(): Turn | undefined {
    const hasMore = !this.search.isOver || this.mayUseReserved;
    return hasMore && !this.taker.isFull() ? this.next : undefined;
  }

  /** What it takes is another now. */
  lookAnew(): void {
    this.mayUseReserved = true;
    this.search.anew();
  }

  takes(books: AgentBooks): boolean {
    // Reserved may be a disk alone.
    if (books.reservation !== undefined) return this.takesReserved(books);
    // Nearly all are full when there are many: the quickest question first.
    if (!this.isWorthOffering(books.free) || books.agent === undefined) return false;
    if (this.isKept(books)) return false;
    const room = this.roomOn(books);
    return this.isWorthOffering(room) && !this.taker.refuses(books.agentId, room);
  }

  private takesReserved(books: AgentBooks): boolean {
    const room = this.roomOn(books);
    if (isNothing(room) || room.disk < (books.reservation!.volume?.sizeMiB ?? 0)) return false;
    return !this.taker.refuses(books.agentId, asFiltered(room, books.reservation));
  }

  /** What the agent has free, cut to what the maxima of the role and those above leave, and the guarantees of others. */
  roomOn({ free, reservation }: AgentBooks): Resources {
    const left = reservation === undefined ? this.headroom.leftFor(this.account.role) : undefined;
    const room = left === undefined ? free : cut(free, {}, left);
    return withinMaxima(this.roles, this.account.role, room);
  }
}

/** Cut to what the maxima of the role and those above leave. */
export function withinMaxima(roles: Roles, { path }: Role, wanted: Resources): Resources {
  let room = wanted;
  for (const role of path) {
    const maximum = roles.maximumOf(role);
    if (maximum !== undefined) room = cut(room, role.held.quantities, maximum);
  }
  return room;
}

function cut(room: Resources, held: Quantities, maximum: Quantities): Resources {
  const left: Record<string, number> = {};
  for (const name in maximum) left[name] = Math.max(0, maximum[name]! - (held[name] ?? 0));
  const amounts = amountsOf(left);
  const one = (name: (typeof scalarNames)[number]) =>
    Object.hasOwn(maximum, name) ? Math.min(room[name], amounts[name] ?? 0) : room[name];
  if (scalarNames.every((name) => one(name) === room[name])) return room;
  return { ...room, cpus: one('cpus'), mem: one('mem'), disk: one('disk'), gpus: one('gpus') };
}
