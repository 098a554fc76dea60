/**
 * Ends an agent that the master has refused, because another one has its id
 * (docs/design/hosts.md#copies).
 */
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { createDuplicateError, formatLocation } from '#protocol/cluster/duplicates.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import type { AgentOptions } from '../model/options.ts';
import type { Registration } from './registration.ts';

export interface RefusalDeps {
  readonly options: AgentOptions;
  readonly registration: Registration;
  readonly attempts: AttemptManager;
}

export class Refusal {
  private readonly deps: RefusalDeps;
  private error: Error | undefined;

  constructor(deps: RefusalDeps) {
    this.deps = deps;
  }

  /** Throws DUPLICATE_IDENTITY, unless there are attempts to stop first. */
  begin(holder: string): void {
    const { options, registration, attempts } = this.deps;
    if (!registration.lifecycle.trySend({ type: 'DUPLICATE_DETECTED' })) return;
    const name = `agent ${getAgentName(registration.agentId)}`;
    this.error = createDuplicateError({ name, holder, refused: formatLocation(options) });
    // It has started nothing, so the processes in its checkpoint are the original's.
    if (registration.isNewcomer) throw this.error;
    for (const { attemptId } of [...attempts.live()]) attempts.abandon(attemptId);
  }

  /** Throws DUPLICATE_IDENTITY once the attempts of a refused agent have ended. */
  endTurn(): void {
    if (this.error !== undefined && [...this.deps.attempts.live()].length === 0) throw this.error;
  }
}
