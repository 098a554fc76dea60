/** What the parts of an agent's HTTP door get. */

import type { ContainerId } from '../../../../protocol/container-info.ts';
import type { AgentMessages } from '../../../../protocol/orders.ts';
import type { Asker } from '../../../asker.ts';
import type { RoutedRequest } from '../../../http/routes.ts';
import type { Access } from '../../access.ts';
import type { AgentPorts } from '../../agent.ts';
import type { Attempts } from '../../attempts.ts';
import type { Chronicle } from '../../chronicle.ts';
import type { Consoles } from '../../consoles/consoles.ts';
import type { AgentOptions } from '../../options.ts';
import type { Registration } from '../../registration.ts';
import type { Sandboxes } from '../../sandboxes.ts';
import type { StatusUpdates } from '../../status-updates.ts';
import type { StreamSlots } from './stream-slots.ts';

export interface AgentParts extends Access {
  readonly ports: AgentPorts;
  readonly options: AgentOptions;
  readonly registration: Registration;
  readonly attempts: Attempts;
  readonly sandboxes: Sandboxes;
  readonly updates: StatusUpdates;
  /** Of the leader, while there is one. */
  masterHostname(): string | undefined;
}

export interface HttpAsker extends Asker {
  /** See `Visitor`. */
  readonly passwordMark: string | undefined;
}

export interface WholeAgent extends AgentParts {
  readonly slots: StreamSlots;
  readonly started: { readonly wallMs: number; readonly monotonicMs: number };
}

/** What one request may see and reach of it (sight.ts). */
export interface AgentContext extends Omit<WholeAgent, 'chronicle' | 'consoles'> {
  readonly asker: Asker;
  readonly chronicle: Pick<Chronicle, 'all' | 'live'>;
  readonly consoles: Pick<Consoles, 'find' | 'runningNested' | 'launch' | 'remove' | 'attemptOf'>;
  /** For sums over all attempts. */
  readonly whole: WholeAgent;
  /** The asker stays inside an attempt for a while: see `Visits.begin`. */
  visit(attemptId: string | undefined, expel: (why: string) => void): () => void;
  /** Tells the leader that the asker has done this to a container. */
  audit(what: AgentMessages['deed']['what'], id: ContainerId): void;
}

export type ContextOf = (request: RoutedRequest) => AgentContext;
