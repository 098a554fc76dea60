/**
 * Gives what agents have free to those who wait: the policy says who is next, the search where there is room, and the
 * ledger books it. A change costs what it concerns: who found no room is looked at again when an agent that has grown
 * could take it.
 *
 * A request that merely waits for room holds up nobody, and starves not either: as soon as others would pass it, an agent
 * on which it could run is kept for the first such request, until it runs. For a gang there are several.
 */

import { assert } from '../../../../protocol/core/errors.ts';
import type { FrameworkId, RequestId } from '../../../../protocol/core/ids.ts';
import type { AgentBooks, Holding, Ledger, LedgerListener } from '../ledger/ledger.ts';
import { ALONE } from '../placement/gang.ts';
import { Openings } from '../placement/openings.ts';
import { Places } from '../placement/search.ts';
import { isBefore, type Policy, type PolicyName } from '../policies/contract.ts';
import type { Role } from '../roles/role.ts';
import { type Ahead, aheadOf, goesBefore } from './ahead.ts';
import { type BoundMet, Bounds } from './bounds.ts';
import type { Placement, Taker, WaitingRequest } from './contract.ts';
import { Headroom } from './headroom.ts';
import { Keeping } from './keeping.ts';
import { defaultLeastOffer, type IsWorthOffering, worthOffering } from './least-offer.ts';
import { LineQueue } from './line-queue.ts';
import type { Claim } from './preemption.ts';
import type { Group, RequestLine, RequestTurn } from './request-line.ts';
import { mayHave, ReservedPlaces } from './reserved-places.ts';
import type { Shape } from './shape.ts';
import { TakerLine } from './taker-line.ts';
import { lineKey, Waiting } from './waiting.ts';

/** In one turn of the master's loop, which is to take less than 10 ms (`npm run bench:scheduler` says how long it takes). */
export const PLACED_A_TURN = 500;

export interface AllocateOptions {
  /** Placed, at the most. */
  readonly placedMax: number;
  /** Frameworks that take anything get something also while nobody waits. */
  readonly takersToo: boolean;
}

export class Allocator implements LedgerListener {
  private readonly ledger: Ledger;
  private policy: Policy;
  private readonly isWorthOffering: IsWorthOffering;
  private readonly places = new Places();
  private readonly openings: Openings;
  private readonly reserved = new ReservedPlaces();
  private readonly waits: Waiting;
  private readonly takers = new Map<string, TakerLine>();
  private readonly active = new Set<FrameworkId>();
  /** Lines of which somebody may be served. */
  private readonly openLines = new Set<RequestLine>();
  private readonly bounds: Bounds;
  private readonly headroom: Headroom;
  /** More may be free beside the headroom than at the last look. */
  private hasSurplusGrown = false;
  private readonly keeping = new Keeping(this.places);
  /** Of the last round. It stays: with the last of its class V8 would throw away the compiled code of all rounds. */
  private queue: LineQueue<RequestLine | TakerLine> | undefined;
  private isInRound = false;
  private lastOrder = 0;
  /** Version of the roles. */
  private orderedFor = -1;
  private readonly isKept = (books: AgentBooks) => this.keeping.has(books);

  constructor(ledger: Ledger, policy: Policy, least = defaultLeastOffer) {
    this.ledger = ledger;
    this.policy = policy;
    this.headroom = new Headroom(ledger.roles, () => this.policy.keepsHeadroom === true);
    this.bounds = new Bounds(ledger, this.headroom);
    this.waits = new Waiting({
      ledger,
      places: this.places,
      isKept: this.isKept,
      policy: () => this.policy,
      rolesMove: (role) => this.userLimitsMove(role),
      groupGone: (group) => this.bounds.forget(group),
      lineGone: (line) => this.openLines.delete(line),
    });
    this.isWorthOffering = worthOffering(least);
    this.openings = new Openings(this.isWorthOffering);
    ledger.listener = this;
  }

  get policyName(): PolicyName {
    return this.policy.name;
  }

  get isStrict(): boolean {
    return this.policy.isStrict;
  }

  get waitingCount(): number {
    return this.waits.size;
  }

  /** What is offered, runs and waits stays as it is. */
  usePolicy(policy: Policy): void {
    this.policy = policy;
    // Another one measures otherwise.
    this.ledger.roles.changed();
    this.stopKeeping();
    for (const line of this.waits.lines.values()) line.reorder(policy);
    this.settingsChanged();
  }

  /** Bounds or weights of roles are others now. */
  settingsChanged(): void {
    for (const role of this.bounds.roles()) this.release(role);
    for (const taker of this.takers.values()) taker.lookAnew();
    for (const line of this.waits.lines.values()) this.open(line);
  }

  // ── Who waits ───────────────────────────────────────────────────────────────────────────────────────────────

  /** Only frameworks that are active get anything. */
  activateFramework(frameworkId: FrameworkId): void {
    this.active.add(frameworkId);
    for (const line of this.waits.lines.values())
      if (line.account.frameworkId === frameworkId) this.open(line);
    this.refusedNothing(frameworkId);
  }

  deactivateFramework(frameworkId: FrameworkId): void {
    this.active.delete(frameworkId);
    if (this.keeping.turn?.request.frameworkId === frameworkId) this.stopKeeping();
    for (const line of this.openLines)
      if (line.account.frameworkId === frameworkId) this.openLines.delete(line);
    this.refusedNothing(frameworkId);
  }

  /** It takes anything in this role, from now on. */
  addTaker(frameworkId: FrameworkId, role: string, taker: Taker): void {
    this.removeTaker(frameworkId, role);
    const account = this.ledger.enter(frameworkId, role);
    const { openings, ledger, headroom, isKept, isWorthOffering } = this;
    const turn = this.newTurn();
    const { roles } = ledger;
    const line = new TakerLine(account, taker, turn, {
      openings,
      roles,
      headroom,
      isKept,
      isWorthOffering,
    });
    this.takers.set(lineKey(frameworkId, role), line);
  }

  removeTaker(frameworkId: FrameworkId, role: string): void {
    const key = lineKey(frameworkId, role);
    const line = this.takers.get(key);
    if (line === undefined) return;
    this.takers.delete(key);
    this.ledger.leave(line.account);
  }

  /** What it has refused is forgotten, or some of it is over. */
  refusedNothing(frameworkId: FrameworkId): void {
    for (const taker of this.takers.values())
      if (taker.account.frameworkId === frameworkId) taker.lookAnew();
  }

  /** The request waits until it is placed or leaves. */
  requestWaits(request: WaitingRequest): void {
    this.lastOrder = Math.max(this.lastOrder, request.order);
    this.open(this.waits.add(request).group.line);
  }

  /** Whether it waited. A placed request does not wait any more. */
  requestLeaves(requestId: RequestId): boolean {
    const turn = this.waits.get(requestId);
    if (turn === undefined) return false;
    this.remove(turn);
    return true;
  }

  private remove(turn: RequestTurn): void {
    if (this.keeping.turn === turn) this.stopKeeping();
    this.waits.remove(turn);
  }

  waiting(requestId: RequestId): WaitingRequest | undefined {
    return this.waits.get(requestId)?.request;
  }

  /** Whether a request waits that could be met, if there was more room. */
  isContended(): boolean {
    for (const shape of this.waits.shapes.values())
      if (this.isWanted(shape) && shape.lacksOnlyRoom) return true;
    return false;
  }

  private isWanted(shape: Shape): boolean {
    for (const { line, boundedBy } of shape.groups)
      if (boundedBy === undefined && this.isActive(line)) return true;
    return false;
  }

  /** How many wait in a role and below, for each where somebody does. Costs what there are of lines and groups. */
  waitingByRole(): ReadonlyMap<Role, number> {
    return this.waits.byRole();
  }

  /** All that wait, those that want the same together. */
  waitingGroups(): IteratorObject<Group> {
    return this.waits.lines.values().flatMap(({ groups }) => groups.values());
  }

  /** Of a request that waits. In line stand those that lack nothing but room. */
  ahead(requestId: RequestId): Ahead {
    const standsInLine = ({ line, shape, first }: Group) =>
      this.isActive(line) && shape.lacksOnlyRoom && this.bounds.boundOf(first!) === undefined;
    return aheadOf(
      this.waits.get(requestId)!,
      this.policy,
      this.waits.lines.values(),
      standsInLine,
    );
  }

  /** Calls `look` while those agents are kept that would be before this waiting request could pass anybody. */
  atTurnOf<Seen>(requestId: RequestId, look: () => Seen): Seen {
    const turn = this.waits.get(requestId)!;
    const isKeptAnew = this.keepsForEarlier((first) => goesBefore(this.policy, first, turn));
    const seen = look();
    if (isKeptAnew) this.stopKeeping();
    return seen;
  }

  get keptFor(): RequestId | undefined {
    return this.keeping.turn?.request.requestId;
  }

  /** Nobody else gets anything of them. */
  get keptAgents(): ReadonlySet<AgentBooks> {
    return this.keeping.agents;
  }

  /** How many parts of it the agents that there are could run if nothing else ran; 0 when it does not wait. */
  countPossible(requestId: RequestId): number {
    return this.waits.get(requestId)?.group.shape.countPossible() ?? 0;
  }

  /** Where its parts would go at this moment, whoever else waits. */
  roomFor(requestId: RequestId): readonly AgentBooks[] | undefined {
    return this.waits.get(requestId)?.group.shape.findRoom();
  }

  /** What lacks nothing but room, for those who say what has to be given back. */
  *withoutRoom(): Generator<Claim> {
    for (const shape of this.waits.shapes.values()) {
      // Nobody gives back for one who wants more than he needs.
      if (shape.isExclusive) continue;
      if (!shape.isExhausted && shape.findRoom() !== undefined) continue;
      for (const group of shape.groups) {
        const { line, first, size } = group;
        if (first === undefined || !this.isActive(line) || this.bounds.boundOf(first) !== undefined)
          continue;
        const suits = (books: AgentBooks) =>
          (!this.isKept(books) || this.keeping.turn?.group === group) && shape.suits(books);
        // Two that may not be near to each other are looked at one after the other.
        const count = shape.kind === undefined ? size : 1;
        yield { role: line.account.role, request: first.request, count, suits };
      }
    }
    for (const line of this.takers.values()) {
      const { taker, account, search } = line;
      if (!this.isActive(line) || taker.isFull() || search.next() !== undefined) continue;
      const suits = (books: AgentBooks) =>
        books.agent !== undefined && !taker.refuses(books.agentId, books.agent.total);
      yield { role: account.role, request: undefined, count: Number.POSITIVE_INFINITY, suits };
    }
  }

  // ── Who gets something ──────────────────────────────────────────────────────────────────────────────────────

  /** `more`: another call might place something without any other change. */
  allocate({ placedMax, takersToo }: AllocateOptions): {
    readonly placements: readonly Placement[];
    readonly more: boolean;
  } {
    const placements: Placement[] = [];
    if (this.hasSurplusGrown && this.headroom.isKept) this.settingsChanged();
    this.hasSurplusGrown = false;
    this.lookAtShares();
    this.serveKept(placements);
    // Unless another agent has got room for it.
    if (this.policy.isStrict && this.keeping.turn?.group.shape.isExhausted === true)
      return { placements, more: false };
    const withTakers = takersToo || this.waits.size > 0;
    let more = true;
    // In rounds, since who waits for long may have become the first meanwhile (lrf).
    while (more && placements.length < placedMax) {
      const most = Math.min(placedMax, placements.length + PLACED_A_TURN);
      more = this.round(placements, most, withTakers);
    }
    return { placements, more };
  }

  /** Whether somebody may be served yet. */
  private round(placements: Placement[], placedMax: number, withTakers: boolean): boolean {
    const { root } = this.ledger.roles;
    const queue = new LineQueue<RequestLine | TakerLine>(this.policy, root);
    // It is put in again when that changes.
    for (const line of this.openLines)
      if (line.first === undefined) this.openLines.delete(line);
      else queue.add(line);
    if (withTakers)
      for (const taker of this.takers.values()) if (this.isActive(taker)) queue.add(taker);
    this.queue = queue;
    this.isInRound = true;
    let line = queue.next();
    for (; line !== undefined && placements.length < placedMax; line = this.nextOf(queue)) {
      const mayOthersPass =
        line instanceof TakerLine
          ? this.serveTaker(line, placements)
          : this.serve(line.first!, placements);
      if (!mayOthersPass && this.policy.isStrict) {
        line = undefined;
        break;
      }
      queue.add(line);
    }
    this.isInRound = false;
    return line !== undefined;
  }

  /** Where nothing is left the takers need not be asked one by one. */
  private nextOf(queue: LineQueue<RequestLine | TakerLine>) {
    const isOver = this.openLines.size === 0 && this.openings.isEmpty && this.reserved.isEmpty;
    return isOver ? undefined : queue.next();
  }

  private lookAtShares(): void {
    const { version } = this.ledger.roles;
    if (!this.policy.looksAtShares || this.orderedFor === version) return;
    this.orderedFor = version;
    for (const line of this.waits.lines.values()) line.reorder(this.policy);
  }

  /** False: it waits for room, or one before it does; a strict policy lets nobody pass then. */
  private serve(turn: RequestTurn, placements: Placement[]): boolean {
    const { group } = turn;
    const { shape } = group;
    const bounding = this.bounds.boundOf(turn);
    if (bounding !== undefined) {
      this.bounds.holdBack(group, bounding);
      return true;
    }
    const reserved = group.mayUseReserved ? this.findReserved(group) : undefined;
    if (reserved !== undefined) {
      this.place(turn, [reserved], placements);
      return true;
    }
    group.mayUseReserved = false;
    const agents = shape.isExhausted ? undefined : shape.findRoom();
    if (agents === undefined) {
      shape.isExhausted = true;
      if (this.policy.isStrict && shape.lacksOnlyRoom) this.keepFor(turn);
      return this.keeping.turn === undefined;
    }
    if (this.keepsForEarlier((first) => goesBefore(this.policy, first, turn))) return false;
    this.place(turn, agents, placements);
    return true;
  }

  /** Deps of a gang are not looked for there. */
  private findReserved({ shape, line }: Group): AgentBooks | undefined {
    if (shape.gang !== ALONE || shape.isExclusive) return undefined;
    return this.reserved.find(
      line.account.role,
      (books) => !books.reservation!.volume && shape.fitsOn(books),
    );
  }

  /** `agents`: one for each part. */
  private place(turn: RequestTurn, agents: readonly AgentBooks[], placements: Placement[]): void {
    const { request, group } = turn;
    const { line, shape } = group;
    const { account } = line;
    const { frameworkId } = account;
    let rank = 0;
    for (const books of agents) {
      if (books.reservation === undefined) shape.search.used(books);
      assert(shape.hasRoomOn(books), `request ${request.requestId} was said to fit`);
      const resources = shape.isExclusive
        ? shape.takeAllFrom(books, agents.slice(rank + 1).filter((one) => one === books).length)
        : shape.takeFrom(books);
      const quantities = shape.isExclusive ? undefined : shape.partOn(books).quantities;
      // Before the line goes, and its account with it.
      const holding = this.ledger.takeFor(account, books, request, resources, 1, quantities);
      placements.push({ frameworkId, request, holding, rank: rank++ });
    }
    this.remove(turn);
    this.userLimitsMove(account.role);
    this.policy.served(turn);
    this.keeping.passed();
  }

  /** False: one before it waits for room. */
  private serveTaker(line: TakerLine, placements: Placement[]): boolean {
    const { account } = line;
    const reserved = line.mayUseReserved
      ? this.reserved.find(account.role, (place) => line.takes(place))
      : undefined;
    if (reserved === undefined) line.mayUseReserved = false;
    const books = reserved ?? line.search.next();
    if (books === undefined) return true;
    const isEarlier = (first: RequestTurn) =>
      isBefore(this.policy, [first.group.line.account, first], [account, line.next]);
    if (reserved === undefined && this.keepsForEarlier(isEarlier)) return false;
    const room = line.roomOn(books);
    const holding = this.ledger.takeFor(account, books, { user: '' }, room, 0);
    line.next = this.newTurn();
    placements.push({ frameworkId: account.frameworkId, request: undefined, holding, rank: 0 });
    this.keeping.passed();
    return true;
  }

  // ── The agents that are kept ────────────────────────────────────────────────────────────────────────────────

  private serveKept(placements: Placement[]): void {
    const { turn, agents } = this.keeping;
    if (turn === undefined) return;
    const { shape } = turn.group;
    if (this.bounds.boundOf(turn) !== undefined || shape.seatsWithRoom(agents) === undefined) {
      // It lacks more than room now.
      this.stopKeeping();
      return;
    }
    const room = shape.findRoomWith(agents);
    if (room === undefined) {
      for (const books of this.keeping.tryOthers()) this.grew(books);
      return;
    }
    const kept = this.keeping.end();
    this.place(turn, room, placements);
    for (const books of kept) this.grew(books);
  }

  /** Before somebody passes those that wait for room: an agent is kept for the first of them. */
  private keepsForEarlier(isEarlier: (first: RequestTurn) => boolean): boolean {
    if (this.keeping.turn !== undefined) return false;
    const first = this.firstWithoutRoom();
    if (first === undefined || !isEarlier(first)) return false;
    this.keepFor(first);
    return this.keeping.turn !== undefined;
  }

  private firstWithoutRoom(): RequestTurn | undefined {
    let first: RequestTurn | undefined;
    for (const shape of this.waits.shapes.values()) {
      if (!shape.isExhausted || !shape.lacksOnlyRoom) continue;
      for (const group of shape.groups) {
        const turn = this.active.has(group.line.account.frameworkId) ? group.first : undefined;
        if (turn === undefined || group.boundedBy !== undefined) continue;
        if (first !== undefined && !goesBefore(this.policy, turn, first)) continue;
        if (this.bounds.boundOf(turn) === undefined) first = turn;
      }
    }
    return first;
  }

  private keepFor(turn: RequestTurn): void {
    if (this.keeping.turn === turn) return;
    const before = this.keeping.agents;
    if (!this.keeping.begin(turn)) return;
    for (const books of before) if (!this.isKept(books)) this.grew(books);
  }

  private stopKeeping(): void {
    for (const books of this.keeping.end()) if (this.places.has(books)) this.grew(books);
  }

  // ── What changes ────────────────────────────────────────────────────────────────────────────────────────────

  opened(books: AgentBooks): void {
    this.surplusMoves(books);
    if (books.reservation === undefined) this.places.add(books);
    else this.reserved.add(books);
    this.grew(books);
    for (const role of this.ledger.roles.relative) {
      this.release(role);
      this.takersMayGetMore(role);
    }
  }

  located(books: AgentBooks): void {
    for (const shape of this.waits.shapes.values())
      if (shape.kind !== undefined && this.ledger.ofKind(shape.kind)?.has(books) === true)
        this.lookAnew(shape);
  }

  closed(books: AgentBooks): void {
    this.surplusMoves(books);
    if (books.reservation !== undefined) {
      this.reserved.remove(books);
      return;
    }
    this.places.remove(books);
    this.openings.forget(books);
    // Who was counted with what he would get of this agent may be within his bounds now.
    for (const role of this.bounds.roles()) this.release(role);
    if (this.isKept(books)) this.stopKeeping();
  }

  grew(books: AgentBooks): void {
    if (books.reservation !== undefined) {
      this.reservedGrew(books);
      return;
    }
    this.keeping.grew(books);
    for (const shape of this.waits.shapes.values())
      if (shape.search.grew(books) && shape.isExhausted) this.revive(shape);
    this.openings.grew(books);
  }

  gave({ account, kind, books }: Holding): void {
    this.surplusMoves(books);
    for (const role of account.role.path) {
      this.release(role);
      if (role.settings.maximum !== undefined) this.takersMayGetMore(role);
    }
    if (kind === undefined) return;
    for (const shape of this.waits.shapes.values()) if (shape.kind === kind) this.lookAnew(shape);
  }

  private surplusMoves(books: AgentBooks): void {
    this.headroom.changed(books);
    this.hasSurplusGrown = true;
  }

  private reservedGrew(books: AgentBooks): void {
    for (const line of this.waits.lines.values()) {
      if (!mayHave(line.account.role, books)) continue;
      for (const group of line.groups.values()) {
        group.mayUseReserved = true;
        line.renew(group);
      }
      this.open(line);
    }
    for (const taker of this.takers.values())
      if (mayHave(taker.account.role, books)) taker.mayUseReserved = true;
  }

  private lookAnew(shape: Shape): void {
    shape.search.anew();
    if (shape.isExhausted) this.revive(shape);
  }

  private revive(shape: Shape): void {
    shape.isExhausted = false;
    for (const group of shape.groups) {
      group.line.renew(group);
      this.open(group.line);
    }
  }

  /** Of any agent: what the role may hold has grown, or what it holds has become less. */
  private takersMayGetMore(role: Role): void {
    for (const taker of this.takers.values())
      if (taker.account.role.path.includes(role)) taker.lookAnew();
  }

  private isActive({ account }: TakerLine | RequestLine): boolean {
    return this.active.has(account.frameworkId);
  }

  private open(line: RequestLine): void {
    if (!this.isActive(line)) return;
    this.openLines.add(line);
    if (this.isInRound) this.queue!.add(line);
  }

  private newTurn() {
    // After all requests that have come, and before the next.
    return { priority: 0, order: this.lastOrder + 0.5, share: 1 / Math.max(1, this.places.size) };
  }

  // ── Bounds of roles ─────────────────────────────────────────────────────────────────────────────────────────

  /** Which role's bound holds a request back, in words. */
  boundOfRequest(requestId: RequestId): BoundMet | undefined {
    const turn = this.waits.get(requestId);
    return turn && this.bounds.explain(turn);
  }

  /** They depend on what all users of the role hold, and on who waits. */
  private userLimitsMove(role: Role): void {
    for (const above of role.path) if (above.settings.userLimit !== undefined) this.release(above);
  }

  private release(role: Role): void {
    for (const group of this.bounds.release(role)) {
      group.line.renew(group);
      this.open(group.line);
    }
  }

  /** Throws InvariantError when something that must always hold does not. */
  invariants(): void {
    this.waits.invariants();
    assert(
      this.keeping.turn === undefined ||
        this.waits.get(this.keeping.turn.request.requestId) === this.keeping.turn,
      'an agent is kept for somebody who waits',
    );
  }
}
