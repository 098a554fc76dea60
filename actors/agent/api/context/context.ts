/** The state that the handlers of the agent's HTTP API work on. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import type { RoutedRequest } from '#actors/shared/http/routes.ts';
import type { AgentMessages } from '#protocol/agents/messages.ts';
import type { ContainerId } from '#protocol/tasks/spec/container-info.ts';
import type { AttemptHistory } from '../../attempts/attempt-history.ts';
import type { AttemptManager } from '../../attempts/attempt-manager.ts';
import type { Console } from '../../exec/console.ts';
import type { ConsoleRegistry, NestedCommand } from '../../exec/console-registry.ts';
import type { TaskAccess } from '../../exec/task-access.ts';
import type { Registration } from '../../master/registration.ts';
import type { AgentOptions } from '../../model/options.ts';
import type { AgentPorts } from '../../model/ports.ts';
import type { SandboxGarbageCollector } from '../../resources/sandbox-gc.ts';
import type { StatusUpdateManager } from '../../status-updates/status-update-manager.ts';
import type { StreamSlots } from './stream-slots.ts';

export interface AgentDeps extends TaskAccess {
  readonly ports: AgentPorts;
  readonly options: AgentOptions;
  readonly registration: Registration;
  readonly attempts: AttemptManager;
  readonly sandboxes: SandboxGarbageCollector;
  readonly updates: StatusUpdateManager;
  /** The hostname of the leading master, if there is one. */
  masterHostname(): string | undefined;
  /** The cpus that ordinary attempts have and do not use. */
  getLendableCpus(): number;
}

export interface HttpCaller extends Caller {
  /** Changes whenever the user's password does. */
  readonly credentialVersion: string | undefined;
}

export interface ServerContext extends AgentDeps {
  readonly slots: StreamSlots;
  readonly started: { readonly wallMs: number; readonly monotonicMs: number };
}

/** The part of the agent that one request is authorized to see (../authorized-view.ts). */
export interface AgentContext extends Omit<ServerContext, 'history' | 'consoles'> {
  readonly caller: Caller;
  readonly history: Pick<AttemptHistory, 'all' | 'live'>;
  readonly consoles: Pick<
    ConsoleRegistry,
    'find' | 'runningNested' | 'remove' | 'findAttemptId'
  > & {
    /** As `ConsoleRegistry.launch`, within the caller's share. */
    launch(id: Required<ContainerId>, command: NestedCommand): Console | undefined;
  };
  /** The unfiltered state, for totals over all attempts. */
  readonly unfiltered: ServerContext;
  /** Registers a long-lived stream into an attempt: see `ExecSessions.begin`. */
  beginSession(attemptId: string | undefined, revoke: (reason: string) => void): () => void;
  /** Sends the leader an audit event for the caller's action on a container. */
  audit(what: AgentMessages['auditEvent']['action'], id: ContainerId): void;
}

export type ContextFactory = (request: RoutedRequest) => AgentContext;
