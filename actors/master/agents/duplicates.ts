/**
 * Decides which incarnation of an agent may register (docs/design/hosts.md#copies), and turns the
 * refusals of agents, servers and hosts into warnings of the leading master.
 *
 * An *incarnation* is an agent's data directory during one boot of one machine. A second one
 * appears after a reboot, or when a disk was copied. A copy would run every task twice, so we
 * challenge the registered incarnation, and refuse the newcomer if that answers.
 *
 * Every agent since release 1.3 names its incarnation. An older one is not supported, but may still
 * register, and then gets no tasks. Its incarnation is undefined, so we cannot detect its copy.
 */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { AgentMessages } from '#protocol/agents/messages.ts';
import {
  type DuplicateReport,
  describeDuplicate,
  duplicateReport,
  formatLocation,
} from '#protocol/cluster/duplicates.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { unpackChecked } from '#protocol/core/checks.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { Ports } from '../../ports/actor.ts';
import type { MasterTiming } from '../config/options.ts';
import { type Agent, isConnected } from '../model/agent.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { LeaderStatus } from '../state/leader-status.ts';

/** A refused copy exits, so nothing tells when its machine has been dealt with. */
const WARNING_MS = 120_000;
const WARNINGS_MAX = 32;
/** How long a new leader awaits an original on which no attempt is at stake. */
const IDLE_ORIGINAL_MS = 1_500;

export interface DuplicateDetectorDeps extends Pick<Ports, 'clock' | 'log' | 'transport'> {
  readonly subjects: Subjects;
  readonly timing: MasterTiming;
  readonly leader: LeaderStatus;
  readonly agents: AgentRegistry;
  readonly messenger: AgentMessenger;
}

export class DuplicateDetector {
  private readonly deps: DuplicateDetectorDeps;
  /** The latest refusal of each name, with its monotonic time. */
  private readonly refusals = new Map<string, DuplicateReport & { readonly atMs: number }>();

  constructor(deps: DuplicateDetectorDeps) {
    this.deps = deps;
    deps.transport.subscribe(deps.subjects.duplicates(), ({ payload }) => {
      const report = unpackChecked(payload, duplicateReport);
      if (report !== undefined) this.record(report);
    });
  }

  /**
   * Returns whether the sender may register now. If not, it tries again until the registered
   * incarnation has answered the challenge, or has become unreachable.
   */
  admit(message: AgentMessages['register']): boolean {
    const { agentId, incarnation, info } = message;
    const agent = this.deps.agents.get(agentId);
    // No incarnation has registered with this leader yet, so there is none to challenge. The agent
    // is either unknown, or known only from recovered state such as its launches.
    if (agent?.info === undefined) return !this.awaitsOriginal(message, agent);
    if (agent.incarnation === incarnation || !isConnected(agent)) return true;
    const newcomer = { incarnation: incarnation ?? '', location: formatLocation(info) };
    this.deps.messenger.send(agentId, { type: 'challenge', newcomer });
    return false;
  }

  /** Only this answer proves that both run. Any other message may have been sent before a reboot. */
  onChallengeAnswered(agent: Agent, { newcomer }: AgentMessages['challengeAnswered']): void {
    const holder = formatLocation(agent.info!);
    this.deps.messenger.refuse(agent.id, newcomer.incarnation, holder);
    this.record({ name: `agent ${getAgentName(agent.id)}`, holder, refused: newcomer.location });
  }

  listProblems(): Problem[] {
    this.forgetOldRefusals();
    return Array.from(this.refusals.values(), describeDuplicate);
  }

  /**
   * A new leader does not know which incarnation was registered, and a copy could win by
   * registering first. So an incarnation that calls itself a newcomer, or that lacks a started
   * attempt, must wait until the original has had time to register.
   */
  private awaitsOriginal(message: AgentMessages['register'], agent: Agent | undefined): boolean {
    const { leader, timing } = this.deps;
    const waitMs = agent?.attempts.size ? timing.pingTimeoutMs : IDLE_ORIGINAL_MS;
    if (message.incarnation === undefined || leader.servingForMs >= waitMs) return false;
    if (message.isNewcomer) return true;
    // One that was replaced while it was cut off lacks the attempts of its successor.
    const reported = new Set(message.attempts.map(({ attemptId }) => attemptId));
    return [...(agent?.attempts ?? [])].some(
      ([attemptId, { updateNumber }]) => updateNumber > 0 && !reported.has(attemptId),
    );
  }

  private record({ name, holder, refused }: DuplicateReport): void {
    const { clock, log } = this.deps;
    this.forgetOldRefusals();
    if (!this.refusals.has(name)) {
      if (this.refusals.size >= WARNINGS_MAX) return;
      log.warn('a copy was refused', { name, holder, refused });
    }
    this.refusals.set(name, { name, holder, refused, atMs: clock.monotonicMs() });
  }

  private forgetOldRefusals(): void {
    const sinceMs = this.deps.clock.monotonicMs() - WARNING_MS;
    for (const { name, atMs } of this.refusals.values())
      if (atMs < sinceMs) this.refusals.delete(name);
  }
}
