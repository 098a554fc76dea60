/**
 * Manages outstanding offers. Offered resources are allocated in the ledger, and the unused part is
 * released when the offer is accepted, declined, rescinded or timed out. Each offer can be used
 * once.
 */

import { assert } from '#protocol/core/errors.ts';
import type { AgentId, Epoch } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Offer as OfferMessage } from '#protocol/frameworks/framework-events.ts';
import { toMesosAttributes } from '#protocol/resources/mesos-resources.ts';
import { isNothing, NOTHING } from '#protocol/resources/resources.ts';
import type { Clock } from '../../ports/actor.ts';
import type { Agent } from '../model/agent.ts';
import type { OfferError } from '../model/causes.ts';
import type { Framework } from '../model/framework.ts';
import { getRequestName } from '../model/framework.ts';
import {
  findUnreserved,
  listRemainingResources,
  type Offer,
  setRevocableCpus,
  toMesosResources,
} from '../model/offer.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Allocation, Ledger, ResourcePool } from '../scheduling/ledger/ledger.ts';
import type { PendingRequest, Placement } from '../scheduling/placement/request.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { FrameworkStore } from '../state/framework-store.ts';
import type { MaintenanceSchedule } from '../state/maintenance-schedule.ts';

/** Keeps an OFFERS event well below the message size limit, even with multi-byte characters. */
const CHARACTERS_PER_EVENT = 128 * 1024;

export interface OfferManagerDeps {
  readonly clock: Clock;
  readonly epoch: Epoch;
  readonly agents: AgentRegistry;
  readonly frameworkStore: FrameworkStore;
  readonly allocator: Allocator;
  readonly ledger: Ledger;
  readonly schedule: Pick<MaintenanceSchedule, 'getUnavailability'>;
}

export class OfferManager {
  private readonly deps: OfferManagerDeps;
  private readonly offers = new Map<string, Offer>();
  private readonly byAgent = new Map<AgentId, Set<Offer>>();
  private made = 0;

  constructor(deps: OfferManagerDeps) {
    this.deps = deps;
  }

  /**
   * Turns placements into offers and sends them: one per framework, agent and role, with
   * unsolicited offers separate from requested ones.
   */
  sendOffers(placements: readonly Placement[]): readonly Offer[] {
    const groups = Map.groupBy(placements, (placement) => {
      const { pool, account } = placement.allocation;
      // A placement without a request is unsolicited: it is for a framework that takes whatever is
      // free, as in Mesos.
      const answers = placement.request === undefined ? 'anything' : 'requests';
      return `${placement.frameworkId} ${pool.agentId} ${answers} ${account.role.name}`;
    });
    const made: Offer[] = [];
    const messages = new Map<Framework, OfferMessage[]>();
    for (const placed of groups.values()) {
      const framework = this.deps.frameworkStore.get(placed[0]!.frameworkId)!;
      const { offer, message } = this.createOffer(framework, placed);
      made.push(offer);
      messages.set(framework, (messages.get(framework) ?? []).concat(message));
    }
    for (const [framework, list] of messages)
      for (const offers of splitIntoEvents(list))
        framework.send({ type: 'OFFERS', offers: { offers } });
    return made;
  }

  private createOffer(
    framework: Framework,
    placed: readonly Placement[],
  ): { readonly offer: Offer; readonly message: OfferMessage } {
    const requests = placed.flatMap(({ request }) => request ?? []);
    const answered = placed.flatMap(({ request, allocation }) =>
      request === undefined
        ? []
        : {
            id: getRequestName(framework, request.requestId),
            resources: toMesosResources(allocation),
            rank: 0,
          },
    );
    for (const { requestId } of requests)
      assert(
        framework.requests.delete(requestId),
        `the placed request ${requestId} is not pending`,
      );
    const allocations = placed.map(({ allocation }) => allocation);
    const withheld = placed.flatMap((placement) => this.withhold(placement));
    const offer = this.add(framework, allocations, requests);
    offer.withheld = withheld;
    offer.revocableCpus = placed.find(({ revocable }) => revocable)?.revocable?.cpus ?? 0;
    const message = {
      ...this.toMessage(offer),
      ...(answered.length > 0 && { requests: answered }),
    };
    return { offer, message };
  }

  /**
   * Revocable tasks run on loans, which the allocator counts as free. An offer of revocable cpus
   * must not list memory that is lent already, because a further revocable task could not get it.
   * So we split that part off, and hold it until the offer is closed.
   */
  private withhold({ allocation, revocable }: Placement): readonly Allocation[] {
    if (revocable === undefined || isNothing(revocable.withheld)) return [];
    const { ledger } = this.deps;
    const { account, pool } = allocation;
    ledger.releasePart(allocation, revocable.withheld);
    return [ledger.allocateTo(account, pool, { user: '' }, revocable.withheld, 0)];
  }

  releaseWithheld(offer: Offer): void {
    for (const allocation of offer.withheld) this.deps.ledger.release(allocation);
    offer.withheld = [];
  }

  get size(): number {
    return this.offers.size;
  }

  all(): Iterable<Offer> {
    return this.offers.values();
  }

  /**
   * Returns the framework's offers with these ids, which must share one agent and role; otherwise
   * the error.
   */
  find(framework: Framework, ids: readonly string[]): readonly Offer[] | OfferError {
    const found = new Set<Offer>();
    for (const offerId of ids) {
      const offer = this.get(framework, offerId);
      if (offer === undefined) return { kind: 'offerVoid', offerId };
      if (found.has(offer)) return { kind: 'offerTwice', offerId };
      const [{ role, agentId } = offer] = found;
      if (offer.role !== role)
        return { kind: 'twoRoles', offerId, actual: offer.role, first: role };
      if (offer.agentId !== agentId)
        return { kind: 'twoAgents', offerId, actual: offer.agentId, first: agentId };
      found.add(offer);
    }
    return found.size > 0 ? [...found] : { kind: 'noOffers' };
  }

  get(framework: Framework, id: string): Offer | undefined {
    const offer = this.offers.get(id);
    return offer?.framework === framework ? offer : undefined;
  }

  /** Removes the offer and releases its remaining resources. */
  close(offer: Offer): void {
    this.offers.delete(offer.id);
    const agentOffers = this.byAgent.get(offer.agentId);
    if (agentOffers?.delete(offer) && agentOffers.size === 0) this.byAgent.delete(offer.agentId);
    offer.framework.offers.delete(offer);
    offer.framework.optimisticOffers.delete(offer);
    for (const allocation of offer.allocations) this.deps.ledger.release(allocation);
    offer.allocations.clear();
    this.releaseWithheld(offer);
  }

  /** Merges offers of one agent and role into the first. */
  merge(offers: readonly Offer[]): Offer {
    const [first, ...others] = offers;
    for (const other of others) {
      for (const allocation of other.allocations) first!.allocations.add(allocation);
      other.allocations.clear();
      first!.wasOptimistic ||= other.wasOptimistic;
      setRevocableCpus(first!, first!.revocableCpus + other.revocableCpus);
      this.close(other);
    }
    this.mergeByPool(first!.allocations);
    return first!;
  }

  /** Merges allocations of the same pool. */
  private mergeByPool(allocations: Set<Allocation>): void {
    const byPool = new Map<ResourcePool, Allocation>();
    for (const allocation of allocations) {
      const into = byPool.get(allocation.pool);
      if (into === undefined) byPool.set(allocation.pool, allocation);
      else {
        this.deps.ledger.merge(into, allocation);
        allocations.delete(allocation);
      }
    }
  }

  /** Rescinds the offer and queues its requests again. */
  rescind(offer: Offer): void {
    this.close(offer);
    for (const request of offer.requests) {
      offer.framework.requests.set(request.requestId, request);
      this.deps.allocator.enqueue(request);
    }
    offer.framework.send({ type: 'RESCIND', rescind: { offer_id: { value: offer.id } } });
  }

  /** Rescinds the offer that holds this allocation, and returns whether there was one. */
  rescindAllocation(allocation: Allocation): boolean {
    for (const offer of this.offers.values()) {
      if (!offer.allocations.has(allocation) && !offer.withheld.includes(allocation)) continue;
      this.rescind(offer);
      return true;
    }
    return false;
  }

  /** Sends no RESCIND: a new subscription implicitly invalidates all offers of the old one. */
  closeAll(framework: Framework): void {
    for (const offer of [...framework.offers]) {
      this.close(offer);
    }
  }

  /** Returns a copy. */
  listByAgent(agentId: AgentId): readonly Offer[] {
    return [...(this.byAgent.get(agentId) ?? [])];
  }

  /** Call before the agent is closed in the ledger. */
  rescindOfAgent(agentId: AgentId): void {
    for (const offer of this.listByAgent(agentId)) this.rescind(offer);
  }

  private add(
    framework: Framework,
    allocations: readonly Allocation[],
    requests: readonly PendingRequest[],
  ): Offer {
    this.made += 1;
    const { pool, account } = allocations[0]!;
    const offer: Offer = {
      id: `${this.deps.epoch}-O${this.made}`,
      framework,
      agentId: pool.agentId,
      role: account.role.name,
      allocations: new Set(allocations),
      requests,
      madeAtMs: this.deps.clock.monotonicMs(),
      unreserved: findUnreserved(allocations)?.resources ?? NOTHING,
      wasOptimistic: false,
      revocableCpus: 0,
      withheld: [],
    };
    this.offers.set(offer.id, offer);
    this.byAgent.getOrInsertComputed(offer.agentId, () => new Set()).add(offer);
    framework.offers.add(offer);
    return offer;
  }

  toMessage(offer: Offer): OfferMessage {
    const { info }: Agent = this.deps.agents.get(offer.agentId)!;
    const unavailability = this.deps.schedule.getUnavailability(offer.agentId);
    const executors = offer.framework.executors.get(offer.agentId);
    return {
      id: { value: offer.id },
      framework_id: { value: offer.framework.id },
      agent_id: { value: offer.agentId },
      hostname: info!.machineName,
      resources: listRemainingResources(offer),
      ...(executors && { executor_ids: Array.from(executors.keys(), (value) => ({ value })) }),
      ...(unavailability && { unavailability }),
      allocation_info: { role: offer.role },
      attributes: toMesosAttributes(info!.attributes),
    };
  }
}

/**
 * Whether the framework gets no further offers. An optimistic offer is an unanswered one whose
 * resources we have released for others, so its framework would be offered them twice.
 */
export function isAtOfferLimit(framework: Framework): boolean {
  return framework.offers.size >= limits.offersPerFramework || framework.optimisticOffers.size > 0;
}

function* splitIntoEvents(offers: readonly OfferMessage[]): Generator<OfferMessage[]> {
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
