/** Groups offers by agent, so that a framework can allocate its tasks' resources from their sum. */
import type { Offer } from '#protocol/frameworks/framework-events.ts';
import { fromMesos, omitRevocable } from '#protocol/resources/mesos-resources.ts';
import {
  type ResourceRequest,
  type Resources,
  subtractResources,
  takeRequested,
} from '#protocol/resources/resources.ts';

/** All offers of one agent. They must be accepted together. */
export class AgentOffers {
  readonly agent_id: Offer['agent_id'];
  readonly hostname: string;
  readonly attributes: Readonly<Record<string, string>>;
  readonly offers: readonly Offer[];
  private remaining: Resources;
  private remainingRevocable: number;

  /** Requires at least one offer; all must come from the same agent. */
  constructor(offers: readonly [Offer, ...Offer[]]) {
    const [first] = offers;
    this.agent_id = first.agent_id;
    this.hostname = first.hostname;
    this.attributes = Object.fromEntries(
      first.attributes.map(({ name, text }) => [name, text.value]),
    );
    this.offers = offers;
    const entries = offers.flatMap(({ resources }) => resources);
    this.remaining = fromMesos(omitRevocable(entries));
    this.remainingRevocable = fromMesos(entries.filter(({ revocable }) => revocable)).cpus;
  }

  /** The offered resources that have not been allocated yet, without revocable cpus. */
  get available(): Resources {
    return this.remaining;
  }

  /**
   * Allocates the requested resources (`ports` is a count). Returns undefined, and allocates
   * nothing, if they do not fit.
   */
  allocate(request: Partial<ResourceRequest>): Resources | undefined {
    const taken = takeRequested(this.remaining, {
      cpus: 0,
      mem: 0,
      disk: 0,
      gpus: 0,
      ports: 0,
      ...request,
    });
    if (taken !== undefined) this.remaining = subtractResources(this.remaining, taken);
    return taken;
  }

  /** The revocable cpus that have not been allocated yet. They need REVOCABLE_RESOURCES. */
  get revocableCpus(): number {
    return this.remainingRevocable;
  }

  /** Like `allocate`, but takes revocable cpus. The task must be built with `usesRevocableCpus`. */
  allocateRevocable(request: Partial<ResourceRequest> & { cpus: number }): Resources | undefined {
    const { cpus } = request;
    const others = cpus <= this.remainingRevocable && this.allocate({ ...request, cpus: 0 });
    if (!others) return undefined;
    this.remainingRevocable = Math.round((this.remainingRevocable - cpus) * 1000) / 1000;
    return { ...others, cpus };
  }
}

export function byAgent(offers: readonly Offer[]): AgentOffers[] {
  const groups = new Map<string, [Offer, ...Offer[]]>();
  for (const offer of offers) {
    const group = groups.get(offer.agent_id.value);
    if (group === undefined) groups.set(offer.agent_id.value, [offer]);
    else group.push(offer);
  }
  return [...groups.values()].map((group) => new AgentOffers(group));
}
