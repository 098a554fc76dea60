/** What the parts of an agent's HTTP door get. */

import type { AgentMessages } from '../../../protocol/agents/orders.ts';
import type { ContainerId } from '../../../protocol/tasks/spec/container-info.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import type { RoutedRequest } from '../../shared/http/routes.ts';
import type { AgentPorts } from '../agent.ts';
import type { Attempts } from '../attempts/attempts.ts';
import type { Chronicle } from '../attempts/chronicle.ts';
import type { StatusUpdates } from '../attempts/status-updates.ts';
import type { Access } from '../exec/access.ts';
import type { Consoles } from '../exec/consoles/consoles.ts';
import type { Registration } from '../master/registration.ts';
import type { AgentOptions } from '../options.ts';
import type { Sandboxes } from '../resources/sandboxes.ts';
import type { StreamSlots } from './stream-slots.ts';

export interface AgentDeps extends Access {
  readonly ports: AgentPorts;
  readonly options: AgentOptions;
  readonly registration: Registration;
  readonly attempts: Attempts;
  readonly sandboxes: Sandboxes;
  readonly updates: StatusUpdates;
  /** Of the leader, while there is one. */
  masterHostname(): string | undefined;
}

export interface HttpCaller extends Caller {
  /** See `Visitor`. */
  readonly passwordMark: string | undefined;
}

export interface WholeAgent extends AgentDeps {
  readonly slots: StreamSlots;
  readonly started: { readonly wallMs: number; readonly monotonicMs: number };
}

/** What one request may see and reach of it (sight.ts). */
export interface AgentContext extends Omit<WholeAgent, 'chronicle' | 'consoles'> {
  readonly caller: Caller;
  readonly chronicle: Pick<Chronicle, 'all' | 'live'>;
  readonly consoles: Pick<Consoles, 'find' | 'runningNested' | 'launch' | 'remove' | 'attemptOf'>;
  /** For sums over all attempts. */
  readonly whole: WholeAgent;
  /** The caller stays inside an attempt for a while: see `Visits.begin`. */
  visit(attemptId: string | undefined, expel: (why: string) => void): () => void;
  /** Tells the leader that the caller has done this to a container. */
  audit(what: AgentMessages['deed']['what'], id: ContainerId): void;
}

export type ContextOf = (request: RoutedRequest) => AgentContext;
