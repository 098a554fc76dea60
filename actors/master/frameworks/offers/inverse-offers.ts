/**
 * Asks the frameworks that hold something of an agent whether they can do without it while its machine is maintained. Their
 * answers are for operators alone; after the time of its filter each is asked again, as in Mesos.
 */

import type { AgentId } from '../../../../protocol/core/ids.ts';
import type { Filters, InverseOffer } from '../../../../protocol/frameworks/framework-api.ts';
import type { Kernel } from '../../leadership/kernel.ts';
import type { OfferSettings } from '../../options.ts';
import type { EventStream } from '../event-stream.ts';
import type { Framework } from '../framework.ts';

const LOOK_INTERVAL_MS = 1_000;

interface Question {
  readonly id: string;
  readonly framework: Framework;
  readonly stream: EventStream;
  readonly agentId: AgentId;
  /** Monotonic; undefined until it is answered. */
  againAtMs?: number;
}

export interface InverseAnswer {
  readonly inverse_offer_ids: readonly { readonly value: string }[];
  readonly filters?: Filters | undefined;
}

type Deps = Pick<Kernel, 'clock' | 'epoch' | 'agents' | 'offers' | 'schedule'>;

export class InverseOffers {
  private readonly deps: Deps;
  private readonly settings: Pick<OfferSettings, 'refuseSeconds'>;
  /** By framework and agent. */
  private readonly questions = new Map<string, Question>();
  private made = 0;
  private lookAtMs = 0;

  constructor(deps: Deps, settings: InverseOffers['settings']) {
    this.deps = deps;
    this.settings = settings;
  }

  /** Ids that are not open are left alone. */
  answer(framework: Framework, answer: InverseAnswer, status: 'ACCEPT' | 'DECLINE'): void {
    const ids = new Set(answer.inverse_offer_ids.map(({ value }) => value));
    const said = answer.filters?.refuse_seconds ?? -1;
    const seconds = said >= 0 ? said : this.settings.refuseSeconds;
    for (const question of this.questions.values()) {
      if (question.framework !== framework || !ids.has(question.id) || question.againAtMs) continue;
      question.againAtMs = this.deps.clock.monotonicMs() + seconds * 1000;
      this.deps.schedule.answered(question.agentId, framework.id, status);
    }
  }

  /** Its window is another one, or it is gone. */
  rescindOfAgent(agentId: AgentId): void {
    for (const [key, { id, framework, againAtMs, ...question }] of this.questions) {
      if (question.agentId !== agentId) continue;
      this.questions.delete(key);
      if (againAtMs !== undefined) continue;
      const rescind_inverse_offer = { inverse_offer_id: { value: id } };
      framework.tell({ type: 'RESCIND_INVERSE_OFFER', rescind_inverse_offer });
    }
  }

  tick(): void {
    const { clock, schedule, agents, offers } = this.deps;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.lookAtMs) return;
    this.lookAtMs = nowMs + LOOK_INTERVAL_MS;
    for (const [key, { framework, stream, agentId, againAtMs = Infinity }] of this.questions)
      if (framework.stream !== stream || againAtMs <= nowMs) this.questions.delete(key);
      else if (agents.get(agentId) === undefined) this.rescindOfAgent(agentId);
    if (schedule.windows.length === 0) return;
    for (const { framework, agentId } of offers.all()) this.ask(framework, agentId);
    for (const { id, attempts } of agents.all())
      if (schedule.unavailabilityOf(id) !== undefined)
        for (const { framework } of attempts.values()) this.ask(framework, id);
  }

  private ask(framework: Framework, agentId: AgentId): void {
    const key = `${framework.id}/${agentId}`;
    if (framework.isBundled || this.questions.has(key)) return;
    const unavailability = this.deps.schedule.unavailabilityOf(agentId);
    if (unavailability === undefined || !framework.lifecycle.matches('subscribed')) return;
    const id = `${this.deps.epoch}-I${++this.made}`;
    this.questions.set(key, { id, framework, stream: framework.stream!, agentId });
    const offer: InverseOffer = {
      id: { value: id },
      framework_id: { value: framework.id },
      agent_id: { value: agentId },
      unavailability,
    };
    framework.tell({ type: 'INVERSE_OFFERS', inverse_offers: { inverse_offers: [offer] } });
  }
}
