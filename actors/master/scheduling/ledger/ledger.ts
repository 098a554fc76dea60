/**
 * Who holds what: agent by agent, and by role, framework and user. The one place that changes it, and that knows what is
 * left. Nobody else keeps sums of it.
 *
 * A holding is what an offer, a launched task or a stray attempt has of one agent. Those of an agent that is not there
 * stay until they end: their framework still answers for them.
 */
import { assert } from '../../../../protocol/core/errors.ts';
import type { AgentId, FrameworkId } from '../../../../protocol/core/ids.ts';
import {
  type Reservation,
  type Reserved,
  reservationKey,
} from '../../../../protocol/resources/entries.ts';
import { type Quantities, quantitiesOf } from '../../../../protocol/resources/quantities.ts';
import {
  addResources,
  contains,
  isNegative,
  NOTHING,
  type Resources,
  subtractResources,
} from '../../../../protocol/resources/resources.ts';
import type { Account, Role } from '../roles/role.ts';
import type { Roles } from '../roles/roles.ts';
import {
  type AgentBooks,
  attemptsPerAgentMax,
  type Holder,
  type Holding,
  isBalanced,
  leftOf,
  type OpenAgent,
  type OwnBooks,
  type OwnHolding,
} from './books.ts';
import { Counts, type Spread } from './counts.ts';
import { Reservations } from './reservations.ts';

export { type AgentBooks, attemptsPerAgentMax, type Holder, type Holding, type OpenAgent };

/** Whoever hands out what is left wants to know where there is more of it. */
export interface LedgerListener {
  /** Tasks run there, and it is elsewhere than was known. */
  located(books: AgentBooks): void;
  opened(books: AgentBooks): void;
  closed(books: AgentBooks): void;
  /** The agent has more room. */
  grew(books: AgentBooks): void;
  /** It is given back: its role and all above hold less. */
  gave(holding: Holding): void;
}

export class Ledger {
  readonly roles: Roles;
  readonly reservations = new Reservations();
  listener: LedgerListener | undefined;
  /** By agent, and by agent and reservation. */
  private readonly books = new Map<string, OwnBooks>();
  private readonly counts = new Counts(() => this.holdings());
  /** Changed since they were last checked. */
  private readonly changed = new Set<OwnBooks>();
  /** Of accounts and holdings. */
  private lastOrder = 0;
  /** By the last `take`: a new leader takes the very same thousands of times. */
  private taken: Pick<Holding, 'resources' | 'quantities'> | undefined;

  constructor(roles: Roles) {
    this.roles = roles;
  }

  /** Of what is not reserved there. */
  get(agentId: AgentId): AgentBooks | undefined {
    return this.books.get(agentId);
  }

  /** Without what is reserved. */
  *openAgents(): Generator<AgentBooks> {
    for (const books of this.all()) if (books.agent !== undefined) yield books;
  }

  /** Without what is reserved. */
  *all(): Generator<AgentBooks> {
    for (const books of this.books.values()) if (books.reservation === undefined) yield books;
  }

  /** What is reserved, agent by agent and reservation by reservation. */
  *allReserved(): Generator<AgentBooks> {
    for (const books of this.books.values()) if (books.reservation !== undefined) yield books;
  }

  /** What the agent has is handed out from now on. Again: it may have changed. */
  open(agent: OpenAgent): void {
    const { agentId } = agent;
    const total = this.reservations.withVolumes(agentId, agent.total);
    this.close(agentId);
    let rest = total;
    const heldInAll = this.heldOn(agentId);
    // Then what a task gives back is not free yet.
    const isOverbooked = isNegative(subtractResources(total, heldInAll));
    let free = leftOf(total, heldInAll);
    for (const { reservation, resources } of this.reservations.on(agentId).values()) {
      const held = this.books.get(partKey(agentId, reservation))?.held ?? NOTHING;
      const unused = leftOf(resources, held);
      // The agent came back smaller: what is reserved stays so, and nobody gets it until there is enough again.
      rest = leftOf(rest, contains(rest, resources) ? resources : held);
      if (isOverbooked || !contains(free, unused)) continue;
      free = subtractResources(free, unused);
      this.openPart(agent, resources, reservation);
    }
    this.openPart(agent, rest, undefined);
  }

  /** Resources that nobody holds there are that role's from now on; those of `unreserve` are everybody's again. */
  reserve(agentId: AgentId, reservation: Reservation, resources: Resources): void {
    this.move(agentId, reservation, resources, 1);
  }

  unreserve(agentId: AgentId, reservation: Reservation, resources: Resources): void {
    this.move(agentId, reservation, resources, -1);
  }

  /** All that is reserved there for the role is everybody's again. False: somebody holds some of it. */
  unreserveAll(agentId: AgentId, role: string): boolean {
    const found = [...this.reservations.on(agentId).values()].filter(
      ({ reservation }) => reservation.role === role,
    );
    const isHeld = ({ reservation }: Reserved) =>
      (this.books.get(partKey(agentId, reservation))?.holdings.size ?? 0) > 0;
    if (found.some(isHeld)) return false;
    this.rearrange(agentId, () => {
      for (const { reservation, resources } of found)
        this.reservations.change(agentId, reservation, resources, -1);
    });
    return true;
  }

  /** `change` changes what is reserved there, of what nobody holds. All books are opened again, since it is rare. */
  rearrange(agentId: AgentId, change: () => void): void {
    const books = this.books.get(agentId);
    const whole = books?.agent && books.known;
    this.close(agentId);
    change();
    if (whole !== undefined) this.open(whole);
  }

  /** It is there, and gets nothing: others may not want to be near to what it runs. */
  locate(agent: OpenAgent): void {
    for (const books of this.partsOf(agent.agentId)) {
      books.known = agent;
      if (books.holdings.size > 0) this.listener?.located(books);
    }
  }

  /** It gets nothing from now on; what it runs stays in the books. */
  close(agentId: AgentId): void {
    for (const books of this.partsOf(agentId)) {
      if (books.agent === undefined) continue;
      this.roles.agentClosed(quantitiesOf(books.agent.total));
      books.agent = undefined;
      this.settle(books);
      this.listener?.closed(books);
      this.dropEmpty(books);
    }
  }

  /** Of an agent with so much, whether it is open or not. */
  leftOn(agentId: AgentId, total: Resources): Resources {
    return leftOf(total, this.heldOn(agentId));
  }

  private heldOn(agentId: AgentId): Resources {
    return this.partsOf(agentId).reduce((sum, { held }) => addResources(sum, held), NOTHING);
  }

  /** What a framework holds, in all roles: launched tasks and offers. Costs what it is long. */
  heldBy(frameworkId: FrameworkId): Resources {
    let sum = NOTHING;
    for (const { account, resources } of this.holdings())
      if (account.frameworkId === frameworkId) sum = addResources(sum, resources);
    return sum;
  }

  /** Where tasks of this kind run, and how many; undefined: nowhere. */
  ofKind(kind: string): Spread | undefined {
    return this.counts.ofKind(kind);
  }

  /** What each user holds of a role that limits them, with all below. */
  heldByUser(role: Role): ReadonlyMap<string, Quantities> {
    return this.counts.heldByUser(role);
  }

  /** Nobody asks whether it is left: what an agent reports or the tree says is so. */
  take(
    agentId: AgentId,
    holder: Holder,
    resources: Resources,
    attempts: number,
    reservation?: Reservation,
  ): Holding {
    const account = this.enter(holder.frameworkId, holder.role);
    const books = this.obtain(agentId, reservation);
    if (this.taken?.resources !== resources)
      this.taken = { resources, quantities: quantitiesOf(resources) };
    const holding = this.takeFor(
      account,
      books,
      holder,
      resources,
      attempts,
      this.taken.quantities,
    );
    this.leave(account);
    return holding;
  }

  /** The same for who stands in line, and has his account at hand. `quantities`: of the resources, where they are known. */
  takeFor(
    account: Account,
    from: AgentBooks,
    holder: Omit<Holder, 'frameworkId' | 'role'>,
    resources: Resources,
    attempts: number,
    quantities = quantitiesOf(resources),
  ): Holding {
    const books = from as OwnBooks;
    const { role } = account;
    account.uses += 1;
    const holding: OwnHolding = {
      books,
      account,
      user: holder.user,
      kind: holder.kind,
      resources,
      quantities,
      attempts,
      priority: holder.priority ?? 0,
      order: ++this.lastOrder,
    };
    books.holdings.add(holding);
    books.held = addResources(books.held, resources);
    books.attempts += attempts;
    this.counts.count(holding, 1);
    holding.account.held.times += 1;
    for (const above of role.path) above.held.times += 1;
    role.own.times += 1;
    this.settle(books);
    return holding;
  }

  /** It was given under a former leader, at this wall time: before all that this one gives. */
  backdate(holding: Holding, atMs: number): void {
    const order = atMs - Number.MAX_SAFE_INTEGER;
    (holding as OwnHolding).order = order;
    holding.account.order = Math.min(holding.account.order, order);
  }

  give(holding: Holding): void {
    const books = holding.books as OwnBooks;
    assert(books.holdings.delete(holding), `agent ${books.agentId} got back more than it gave`);
    books.held = subtractResources(books.held, holding.resources);
    books.attempts -= holding.attempts;
    this.counts.count(holding, -1);
    this.settle(books);
    if (books.agent !== undefined) this.listener?.grew(books);
    this.listener?.gave(holding);
    this.dropEmpty(books);
    this.leave(holding.account);
    this.openMissing(books.agentId);
  }

  /** What is reserved on an agent that came back smaller may be there again. */
  private openMissing(agentId: AgentId): void {
    const reserved = this.reservations.on(agentId);
    const whole = this.books.get(agentId);
    if (reserved.size === 0 || whole?.agent === undefined) return;
    for (const key of reserved.keys())
      if (this.books.get(`${agentId} ${key}`)?.agent === undefined) {
        this.open(whole.known!);
        return;
      }
  }

  /** A part of it returns to the agent; what attempts it stands for, it still does. */
  giveSome(from: Holding, resources: Resources): void {
    const whole = from as OwnHolding;
    const books = from.books as OwnBooks;
    assert(contains(whole.resources, resources), 'a part is no more than the whole');
    this.counts.count({ ...whole, quantities: quantitiesOf(resources), attempts: 0 }, -1);
    whole.resources = subtractResources(whole.resources, resources);
    whole.quantities = quantitiesOf(whole.resources);
    books.held = subtractResources(books.held, resources);
    this.settle(books);
    if (books.agent !== undefined) this.listener?.grew(books);
  }

  /** The planted bug `resource-freed-twice`: another holding of the same agent loses as much. */
  giveTwice({ books, resources }: Holding): void {
    const own = books as OwnBooks;
    const more = subtractResources(own.held, { ...resources, ports: [] });
    if (isNegative(more)) return;
    own.held = more;
    this.settle(own);
    if (books.agent !== undefined) this.listener?.grew(books);
  }

  /** The planted bug `room-not-told`: whoever waits for room does not hear of it. */
  giveInSilence(holding: Holding): void {
    const { listener } = this;
    this.listener = undefined;
    this.give(holding);
    this.listener = listener;
  }

  /** Of who stands in line: the account stays until `leave`. */
  enter(frameworkId: FrameworkId, role: string): Account {
    const account = this.roles.obtain(role).account(frameworkId);
    if (account.uses === 0) account.order = ++this.lastOrder;
    account.uses += 1;
    return account;
  }

  leave(account: Account): void {
    account.uses -= 1;
    if (account.uses > 0) return;
    account.role.accounts.delete(account.frameworkId);
    this.roles.drop(account.role);
  }

  /**
   * A part of it goes its own way, for one attempt: one of those that the holding stands for, or a further one.
   * Undefined when the agent has as many as it is given.
   */
  part(from: Holding, resources: Resources): Holding | undefined {
    const whole = from as OwnHolding;
    const books = from.books as OwnBooks;
    const isNew = whole.attempts === 0;
    if (isNew && books.attempts >= attemptsPerAgentMax) return undefined;
    assert(contains(whole.resources, resources), 'a part is no more than the whole');
    const holding: OwnHolding = {
      books,
      account: whole.account,
      user: whole.user,
      kind: whole.kind,
      resources,
      quantities: quantitiesOf(resources),
      attempts: 1,
      priority: whole.priority,
      order: ++this.lastOrder,
    };
    whole.resources = subtractResources(whole.resources, resources);
    whole.quantities = quantitiesOf(whole.resources);
    if (isNew) {
      books.attempts += 1;
      this.counts.countTasks(holding, 1);
    } else whole.attempts -= 1;
    whole.account.uses += 1;
    books.holdings.add(holding);
    this.changed.add(books);
    return holding;
  }

  /** `other`, of the same agent and account, becomes a part of `into`. */
  join(into: Holding, other: Holding): void {
    const books = into.books as OwnBooks;
    const whole = into as OwnHolding;
    assert(
      other.books === into.books && other.account === into.account && other !== into,
      'what is joined belongs together',
    );
    this.counts.join(into, other);
    whole.resources = addResources(into.resources, other.resources);
    whole.quantities = quantitiesOf(whole.resources);
    whole.attempts += other.attempts;
    books.holdings.delete(other);
    this.changed.add(books);
    this.leave(other.account);
  }

  /**
   * Adds up again what agents hold that have changed since the last call, the slow way. Those whose books do not balance:
   * a bug of ours, and nothing more may be given there.
   */
  takeUnbalanced(): readonly AgentId[] {
    const wrong: AgentId[] = [];
    for (const books of this.changed) if (!isBalanced(books)) wrong.push(books.agentId);
    this.changed.clear();
    return wrong;
  }

  private *holdings(): Generator<Holding> {
    for (const { holdings } of this.books.values()) yield* holdings;
  }

  private openPart(agent: OpenAgent, total: Resources, reservation: Reservation | undefined): void {
    const books = this.obtain(agent.agentId, reservation);
    // They may have been made for a task, which names a path of its own for a volume.
    books.reservation = reservation;
    books.known = agent;
    if (books.holdings.size > 0) this.listener?.located(books);
    books.agent = { ...agent, total };
    this.settle(books);
    this.roles.agentOpened(quantitiesOf(total));
    this.listener?.opened(books);
  }

  private move(
    agentId: AgentId,
    reservation: Reservation,
    resources: Resources,
    sign: 1 | -1,
  ): void {
    const books = this.books.get(agentId);
    const from = sign === 1 ? books : this.books.get(partKey(agentId, reservation));
    assert(from !== undefined && contains(from.free, resources), 'what moves is free');
    this.rearrange(agentId, () => this.reservations.change(agentId, reservation, resources, sign));
  }

  private partsOf(agentId: AgentId): readonly OwnBooks[] {
    const parts = [this.books.get(agentId)];
    for (const { reservation } of this.reservations.on(agentId).values())
      parts.push(this.books.get(partKey(agentId, reservation)));
    return parts.filter((books) => books !== undefined);
  }

  private obtain(agentId: AgentId, reservation?: Reservation): OwnBooks {
    const key = reservation === undefined ? agentId : partKey(agentId, reservation);
    let books = this.books.get(key);
    if (books === undefined) {
      books = {
        agentId,
        reservation,
        agent: undefined,
        known: undefined,
        held: NOTHING,
        free: NOTHING,
        attempts: 0,
        holdings: new Set(),
      };
      this.books.set(key, books);
    }
    return books;
  }

  private settle(books: OwnBooks): void {
    books.free = books.agent === undefined ? NOTHING : leftOf(books.agent.total, books.held);
    // One that has not registered gets nothing, and is checked when it comes. A master that waits checks none.
    if (books.known !== undefined) this.changed.add(books);
  }

  private dropEmpty(books: OwnBooks): void {
    if (books.agent !== undefined || books.holdings.size > 0) return;
    const { agentId, reservation } = books;
    this.books.delete(reservation === undefined ? agentId : partKey(agentId, reservation));
  }
}

/** No agent's id has a blank. */
function partKey(agentId: AgentId, reservation: Reservation): string {
  return `${agentId} ${reservationKey(reservation)}`;
}
