/**
 * Inverse offers ask the frameworks that use an agent whether they can release it for maintenance.
 * The answers are only shown to operators. As in Mesos, a framework is asked again when its filter
 * expires.
 */

import type { AgentId, Epoch } from '#protocol/core/ids.ts';
import type { Filters } from '#protocol/frameworks/framework-api.ts';
import type { InverseOffer } from '#protocol/frameworks/framework-events.ts';
import type { Clock } from '../../ports/actor.ts';
import type { OfferSettings } from '../config/options.ts';
import type { EventStream } from '../model/event-stream.ts';
import type { Framework } from '../model/framework.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { MaintenanceSchedule } from '../state/maintenance-schedule.ts';
import type { OfferManager } from './offer-manager.ts';

const CHECK_INTERVAL_MS = 1_000;

interface SentInverseOffer {
  readonly id: string;
  readonly framework: Framework;
  readonly stream: EventStream;
  readonly agentId: AgentId;
  /** Monotonic time of the next inverse offer; undefined until this one is answered. */
  againAtMs?: number;
}

export interface InverseAnswer {
  readonly inverse_offer_ids: readonly { readonly value: string }[];
  readonly filters?: Filters | undefined;
}

export interface InverseOfferManagerDeps {
  readonly clock: Clock;
  readonly epoch: Epoch;
  readonly agents: AgentRegistry;
  readonly offers: OfferManager;
  readonly schedule: MaintenanceSchedule;
}

export class InverseOfferManager {
  private readonly deps: InverseOfferManagerDeps;
  private readonly settings: Pick<OfferSettings, 'refuseSeconds'>;
  /** Keyed by framework and agent. */
  private readonly sent = new Map<string, SentInverseOffer>();
  private made = 0;
  private nextCheckAtMs = 0;

  constructor(deps: InverseOfferManagerDeps, settings: InverseOfferManager['settings']) {
    this.deps = deps;
    this.settings = settings;
  }

  /** Ignores ids that are not outstanding. */
  handleAnswer(framework: Framework, answer: InverseAnswer, status: 'ACCEPT' | 'DECLINE'): void {
    const ids = new Set(answer.inverse_offer_ids.map(({ value }) => value));
    const requestedSeconds = answer.filters?.refuse_seconds ?? -1;
    const seconds = requestedSeconds >= 0 ? requestedSeconds : this.settings.refuseSeconds;
    for (const sent of this.sent.values()) {
      if (sent.framework !== framework || !ids.has(sent.id) || sent.againAtMs) continue;
      sent.againAtMs = this.deps.clock.monotonicMs() + seconds * 1000;
      this.deps.schedule.recordAnswer(sent.agentId, framework.id, status);
    }
  }

  /** Call when the agent's maintenance window has changed or the agent was removed. */
  rescindOfAgent(agentId: AgentId): void {
    for (const [key, { id, framework, againAtMs, ...question }] of this.sent) {
      if (question.agentId !== agentId) continue;
      this.sent.delete(key);
      if (againAtMs !== undefined) continue;
      const rescind_inverse_offer = { inverse_offer_id: { value: id } };
      framework.send({ type: 'RESCIND_INVERSE_OFFER', rescind_inverse_offer });
    }
  }

  tick(): void {
    const { clock, schedule, agents, offers } = this.deps;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.nextCheckAtMs) return;
    this.nextCheckAtMs = nowMs + CHECK_INTERVAL_MS;
    // A framework's stream is that of its current subscription. If it has changed, the framework
    // has disconnected or subscribed again, and may not know the question, so we ask it anew. An
    // *overdue* agent has been unreachable for so long that frameworks regard it as removed.
    for (const [key, { framework, stream, agentId, againAtMs = Infinity }] of this.sent)
      if (framework.stream !== stream || againAtMs <= nowMs) this.sent.delete(key);
      else if (agents.getUnlessOverdue(agentId) === undefined) this.rescindOfAgent(agentId);
    if (schedule.windows.length === 0) return;
    for (const { framework, agentId } of offers.all()) this.sendInverseOffer(framework, agentId);
    for (const { id, attempts } of agents.all())
      if (schedule.getUnavailability(id) !== undefined)
        for (const { framework } of attempts.values()) this.sendInverseOffer(framework, id);
  }

  private sendInverseOffer(framework: Framework, agentId: AgentId): void {
    const key = `${framework.id}/${agentId}`;
    if (framework.stream === undefined || this.sent.has(key)) return;
    const unavailability = this.deps.schedule.getUnavailability(agentId);
    if (unavailability === undefined || !framework.lifecycle.matches('subscribed')) return;
    const id = `${this.deps.epoch}-I${++this.made}`;
    this.sent.set(key, { id, framework, stream: framework.stream, agentId });
    const offer: InverseOffer = {
      id: { value: id },
      framework_id: { value: framework.id },
      agent_id: { value: agentId },
      unavailability,
    };
    framework.send({ type: 'INVERSE_OFFERS', inverse_offers: { inverse_offers: [offer] } });
  }
}
