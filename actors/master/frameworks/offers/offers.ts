/**
 * Offers that were made and not answered. What is offered is taken from its agent, and returns to it when the offer
 * ends: accepted in part, declined, rescinded, or not answered in time. Each is used once.
 */
import { assert } from '../../../../protocol/core/errors.ts';
import type { AgentId, Epoch, RequestId } from '../../../../protocol/core/ids.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import type { Offer as OfferMessage } from '../../../../protocol/frameworks/framework-api.ts';
import {
  type MesosResource,
  toMesos,
  toMesosAttributes,
} from '../../../../protocol/resources/entries.ts';
import { addResources, NOTHING, type Resources } from '../../../../protocol/resources/resources.ts';
import type { PlantedBugs } from '../../../core/planted.ts';
import type { Clock } from '../../../ports/actor.ts';
import type { Agent, Agents } from '../../agents/agents.ts';
import type { Schedule } from '../../operators/schedule.ts';
import type { Allocator } from '../../scheduling/allocator/allocator.ts';
import type { Placement, WaitingRequest } from '../../scheduling/allocator/contract.ts';
import type { AgentBooks, Holding, Ledger } from '../../scheduling/ledger/ledger.ts';
import type { OfferProblem } from '../causes.ts';
import type { Framework } from '../framework.ts';
import { asFiltered } from './filters.ts';

export interface Offer {
  readonly id: string;
  readonly framework: Framework;
  readonly agentId: AgentId;
  readonly role: string;
  /** Not used yet. Of a bundled framework one for each request, else one for each reservation and one for the rest. */
  readonly holdings: Set<Holding>;
  /** In the order of its requests. */
  readonly answers: readonly Holding[];
  /** What it answers, and returns to the line if nobody takes it. */
  readonly requests: readonly WaitingRequest[];
  readonly madeAtMs: number;
  /** As its framework was told. */
  readonly unreserved: Resources;
  /** It may hold less than that (lending.ts). */
  wasLent: boolean;
}

/** Of one event: cut well below a message, whatever characters they are. */
const CHARACTERS_PER_EVENT = 128 * 1024;

export interface OffersDeps {
  readonly clock: Clock;
  readonly epoch: Epoch;
  readonly agents: Agents;
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  readonly schedule: Pick<Schedule, 'unavailabilityOf'>;
  readonly planted: PlantedBugs;
}

export class Offers {
  private readonly deps: OffersDeps;
  private readonly offers = new Map<string, Offer>();
  private readonly byAgent = new Map<AgentId, Set<Offer>>();
  private made = 0;

  constructor(deps: OffersDeps) {
    this.deps = deps;
  }

  /** What the allocator has decided: an offer for each framework, agent and role, and one for each free room. */
  make(
    placements: readonly Placement[],
    frameworkOf: (placement: Placement) => Framework,
    nameOf: (framework: Framework, request: RequestId) => string,
  ): readonly Offer[] {
    const groups = new Map<string, Placement[]>();
    for (const placement of placements) {
      const { books, account } = placement.holding;
      const answers = placement.request === undefined ? 'anything' : 'requests';
      const key = `${placement.frameworkId} ${books.agentId} ${answers} ${account.role.name}`;
      const group = groups.get(key);
      if (group === undefined) groups.set(key, [placement]);
      else group.push(placement);
    }
    const made: Offer[] = [];
    const messages = new Map<Framework, OfferMessage[]>();
    for (const placed of groups.values()) {
      const framework = frameworkOf(placed[0]!);
      const { offer, message } = this.makeOne(framework, placed, nameOf);
      made.push(offer);
      messages.set(framework, (messages.get(framework) ?? []).concat(message));
    }
    for (const [framework, list] of messages) tell(framework, list);
    return made;
  }

  private makeOne(
    framework: Framework,
    placed: readonly Placement[],
    nameOf: (framework: Framework, request: RequestId) => string,
  ): { readonly offer: Offer; readonly message: OfferMessage } {
    const requests = placed.flatMap(({ request }) => request ?? []);
    const answered = placed.flatMap(({ request, holding, rank }) =>
      request === undefined
        ? []
        : { id: nameOf(framework, request.requestId), resources: entriesOf(holding), rank },
    );
    for (const { request, rank } of placed) {
      if (request === undefined || rank > 0) continue;
      const waited = framework.requests.delete(request.requestId);
      assert(waited, `the request ${request.requestId} was placed and does not wait`);
    }
    const holdings = placed.map(({ holding }) => holding);
    const offer = this.add(framework, holdings, requests);
    const message = {
      ...this.messageOf(offer),
      ...(answered.length > 0 && { requests: answered }),
    };
    return { offer, message };
  }

  get size(): number {
    return this.offers.size;
  }

  all(): Iterable<Offer> {
    return this.offers.values();
  }

  /** The framework's own offers of these ids, all of one agent and role; or why they are not to be had. */
  find(framework: Framework, ids: readonly string[]): readonly Offer[] | OfferProblem {
    const found = new Set<Offer>();
    for (const offerId of ids) {
      const offer = this.get(framework, offerId);
      if (offer === undefined) return { kind: 'offerVoid', offerId };
      if (found.has(offer)) return { kind: 'offerTwice', offerId };
      const [{ role, agentId } = offer] = found;
      if (offer.role !== role) return { kind: 'twoRoles', offerId, its: offer.role, first: role };
      if (offer.agentId !== agentId)
        return { kind: 'twoAgents', offerId, its: offer.agentId, first: agentId };
      found.add(offer);
    }
    return found.size > 0 ? [...found] : { kind: 'noOffers' };
  }

  get(framework: Framework, id: string): Offer | undefined {
    const offer = this.offers.get(id);
    return offer?.framework === framework ? offer : undefined;
  }

  /** It is answered: what is left of it returns to the agent. */
  close(offer: Offer): void {
    this.offers.delete(offer.id);
    const ofAgent = this.byAgent.get(offer.agentId);
    if (ofAgent?.delete(offer) && ofAgent.size === 0) this.byAgent.delete(offer.agentId);
    offer.framework.offers.delete(offer);
    offer.framework.lent.delete(offer);
    for (const holding of offer.holdings) this.deps.ledger.give(holding);
    offer.holdings.clear();
  }

  /** All of one agent and role: used like a single one from now on, the first. */
  unite(offers: readonly Offer[]): Offer {
    const [first, ...others] = offers;
    for (const other of others) {
      for (const holding of other.holdings) first!.holdings.add(holding);
      other.holdings.clear();
      first!.wasLent ||= other.wasLent;
      this.close(other);
    }
    if (!first!.framework.isBundled) this.join(first!.holdings);
    return first!;
  }

  /** What is reserved stays apart. */
  private join(holdings: Set<Holding>): void {
    const byBooks = new Map<AgentBooks, Holding>();
    for (const holding of holdings) {
      const into = byBooks.get(holding.books);
      if (into === undefined) byBooks.set(holding.books, holding);
      else {
        this.deps.ledger.join(into, holding);
        holdings.delete(holding);
      }
    }
  }

  /** What it was meant for goes on waiting. */
  rescind(offer: Offer): void {
    this.close(offer);
    for (const request of offer.requests) {
      offer.framework.requests.set(request.requestId, request);
      this.deps.allocator.requestWaits(request);
    }
    offer.framework.tell({ type: 'RESCIND', rescind: { offer_id: { value: offer.id } } });
  }

  /** Whether it was on offer, and is not any more. */
  rescindHolding(holding: Holding): boolean {
    for (const offer of this.offers.values()) {
      if (!offer.holdings.has(holding)) continue;
      this.rescind(offer);
      return true;
    }
    return false;
  }

  /** The framework is told of its new subscription instead: all offers of the old one are void. */
  closeAll(framework: Framework): void {
    for (const offer of [...framework.offers]) {
      if (this.deps.planted.has('offer-not-returned')) offer.holdings.clear();
      this.close(offer);
    }
  }

  /** Call before the allocator forgets the agent. */
  /** A copy. */
  ofAgent(agentId: AgentId): readonly Offer[] {
    return [...(this.byAgent.get(agentId) ?? [])];
  }

  rescindOfAgent(agentId: AgentId): void {
    for (const offer of this.ofAgent(agentId)) this.rescind(offer);
  }

  private add(
    framework: Framework,
    holdings: readonly Holding[],
    requests: readonly WaitingRequest[],
  ): Offer {
    this.made += 1;
    const { books, account } = holdings[0]!;
    const offer: Offer = {
      id: `${this.deps.epoch}-O${this.made}`,
      framework,
      agentId: books.agentId,
      role: account.role.name,
      holdings: new Set(holdings),
      answers: holdings,
      requests,
      madeAtMs: this.deps.clock.monotonicMs(),
      unreserved: unreservedAmong(holdings)?.resources ?? NOTHING,
      wasLent: false,
    };
    this.offers.set(offer.id, offer);
    this.byAgent.set(offer.agentId, (this.byAgent.get(offer.agentId) ?? new Set()).add(offer));
    framework.offers.add(offer);
    return offer;
  }

  messageOf(offer: Offer): OfferMessage {
    const { info }: Agent = this.deps.agents.get(offer.agentId)!;
    const unavailability = this.deps.schedule.unavailabilityOf(offer.agentId);
    const executors = offer.framework.executors.get(offer.agentId);
    return {
      id: { value: offer.id },
      framework_id: { value: offer.framework.id },
      agent_id: { value: offer.agentId },
      hostname: info!.hostname,
      resources: entriesLeftOf(offer),
      ...(executors && { executor_ids: Array.from(executors.keys(), (value) => ({ value })) }),
      ...(unavailability && { unavailability }),
      allocation_info: { role: offer.role },
      attributes: toMesosAttributes(info!.attributes),
    };
  }
}

/** Whether it has as many as it may have. What it has lent it is not offered once more. */
export function isFull(framework: Framework): boolean {
  return framework.offers.size >= limits.offersPerFramework || framework.lent.size > 0;
}

export function unreservedAmong(holdings: Iterable<Holding>): Holding | undefined {
  for (const holding of holdings) if (holding.books.reservation === undefined) return holding;
  return undefined;
}

/** What is left of it, as filters compare it. */
export function resourcesOf({ holdings }: Offer): Resources {
  let sum = NOTHING;
  for (const { resources, books } of holdings)
    sum = addResources(sum, asFiltered(resources, books.reservation));
  return sum;
}

export function entriesLeftOf({ holdings }: Offer): readonly MesosResource[] {
  return [...holdings].flatMap(entriesOf);
}

function entriesOf({ resources, books }: Holding): readonly MesosResource[] {
  return toMesos(resources, books.reservation);
}

function tell(framework: Framework, offers: readonly OfferMessage[]): void {
  // In this process nothing is cut.
  if (framework.isBundled) framework.tell({ type: 'OFFERS', offers: { offers } });
  else for (const some of cut(offers)) framework.tell({ type: 'OFFERS', offers: { offers: some } });
}

function* cut(offers: readonly OfferMessage[]): Generator<OfferMessage[]> {
  let some: OfferMessage[] = [];
  let characters = 0;
  for (const offer of offers) {
    const size = JSON.stringify(offer).length;
    if (some.length > 0 && characters + size > CHARACTERS_PER_EVENT) {
      yield some;
      some = [];
      characters = 0;
    }
    some.push(offer);
    characters += size;
  }
  if (some.length > 0) yield some;
}
