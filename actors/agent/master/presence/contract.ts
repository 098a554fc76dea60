/** How an agent learns who leads, and is seen in the tree: by a session of its own, or through the leader. */
import type { Ports } from '../../../ports/actor.ts';
import type { Attempts } from '../../attempts/attempts.ts';
import type { AgentOptions, AgentTiming } from '../../options.ts';
import type { LeadingMaster, Registration } from '../registration.ts';

export type SeenMaster = LeadingMaster & { readonly hostname?: string };

export interface AgentPresence {
  /** `leaderSeen` may be told the same again, and an older leader after a newer one; undefined: none leads. */
  start(leaderSeen: (master: SeenMaster | undefined) => void): void;
  /** The agent's state, or what it has free, may have changed. */
  changed(): void;
  close(done: () => void): void;
}

export interface PresenceDeps extends Ports {
  readonly options: AgentOptions;
  readonly timing: AgentTiming;
  readonly registration: Registration;
  readonly attempts: Pick<Attempts, 'available'>;
}
