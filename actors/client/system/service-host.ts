/** What the leading master provides to services, beyond running their tasks. */

import type { MasterMessages } from '../../../protocol/agents/messages.ts';
import type { VolumeView } from '../../../protocol/cluster/volume-api.ts';
import type { Constraint } from '../../../protocol/resources/constraints.ts';
import type { Resources } from '../../../protocol/resources/resources.ts';
import type { CatalogEntry, ProxyReport } from '../../../protocol/services/catalog.ts';
import type { MetricFamily } from '../../shared/prometheus.ts';

/** An agent that accepts tasks. */
export interface CandidateAgent {
  readonly agentId: string;
  readonly hostname: string;
  readonly total: Resources;
  readonly free: Resources;
  /** Returns the value that a constraint on this attribute tests. */
  readonly getAttribute: (name: string) => string | undefined;
}

export interface AgentCondition {
  /** Undefined until the agent has registered with this leader. */
  readonly address: string | undefined;
  /** `away`: unreachable, stopping, or not yet registered with this leader. */
  readonly state: 'open' | 'away' | 'draining' | 'pastDrainDeadline';
}

export type FileReplacement = Pick<
  MasterMessages['replaceFiles'],
  'attemptId' | 'revision' | 'files'
>;

/** A service whose definition names a volume. */
export interface VolumeClaim {
  readonly service: string;
  readonly isShared: boolean;
  /** False for the volume of an index beyond the count, and while the service is being removed. */
  readonly isWanted: boolean;
  /** False while the service is stopped. */
  readonly isActive: boolean;
  /** Whether a version with this volume has been deployed successfully. */
  readonly hasRun: boolean;
}

export interface VolumeSize {
  readonly name: string;
  readonly sizeMiB: number;
}

/** The volumes that users and their services have created. */
export interface ServiceVolumes {
  /** Returns undefined if the owner has no such volume. */
  find(name: string, owner: string): { agentId: string; sizeMiB: number } | undefined;
  /** Returns the existing and the lost volumes with these names. */
  list(names: readonly string[], owner: string): VolumeView[];
  /** Returns the cause and the remedy if a volume of this name is lost, and the loss not accepted. */
  explainLoss(name: string, owner: string): string | undefined;
  /** Throws as `mz.volume.create` fails. */
  create(volume: VolumeSize & { readonly agentId: string }, owner: string): void;
  /** Grows all of these existing volumes or none. Throws as `mz.volume.grow` fails. */
  grow(sizes: readonly VolumeSize[], owner: string): void;
  /** Throws as `grow` would. */
  checkGrowth(sizes: readonly VolumeSize[], owner: string): void;
}

/** The master's calls to the services. */
export interface ServiceListener {
  listClaims(volume: string, owner: string): readonly VolumeClaim[];
  /** Returns the agents that must return, or be marked as gone, before a service can continue. */
  listAwaitedAgents(): readonly string[];
  /** Returns the names of the services that have an instance on the agent, or wait for it. */
  listServicesOn(agentId: string): readonly string[];
  /** A drain leaves such an attempt to its service, which first starts a replacement. */
  isInstance(attemptId: string): boolean;
  listMetrics(): MetricFamily[];
  /** The attempt's agent waits for it to end. Returns whether a service will retire it. */
  onAgentShutdown(attemptId: string): boolean;
  onProxyReport(): void;
  onFilesReplaced(attemptId: string, revision: number, error: string | undefined): void;
}

/** Replicates the service catalog to the proxies of all agents. */
export interface ServiceCatalog {
  listener: ServiceListener | undefined;
  /** Makes the agents drop the services of earlier leaders, even if none is published. */
  invalidate(): void;
  /** Returns the revision that contains the entry. An unchanged entry keeps its revision. */
  publish(entry: CatalogEntry): number;
  withdraw(name: string): void;
  /** Whether all proxies route by the service's current entry, or have had ample time to. */
  isApplied(name: string): boolean;
  /** Whether all proxies have the revision that removed the endpoint, and no connection to it. */
  isDrained(endpointId: string, revision: number): boolean;
  /** Returns the last report of each connected agent. */
  listReports(): readonly (ProxyReport & { readonly hostname: string })[];
}

export interface ServiceHost {
  readonly catalog: ServiceCatalog;
  readonly volumes: ServiceVolumes;
  /** Returns the finalized release, such as `1.1` (protocol/core/cluster-version.ts). */
  clusterVersion(): string;
  /** Whether the live agents have had time to register with this leader. */
  isSettled(): boolean;
  /** For how long agents have been able to register with this leader. */
  servingForMs(): number;
  /** Returns the agents that accept tasks and satisfy the constraints. */
  listAgents(constraints: readonly Constraint[]): readonly CandidateAgent[];
  /** Returns undefined for an agent that has left or was removed. */
  getAgent(agentId: string): AgentCondition | undefined;
  /** Whether the agent is connected, and has had time to report the tasks that ended in its absence. */
  isAgentReconciled(agentId: string): boolean;
  /** Whether one of the cluster's own servers is known to listen on the port. */
  isClusterPort(port: number): boolean;
  /** Whether the user may submit tasks in at least one role. */
  maySubmit(user: string): boolean;
  /**
   * Whether a lost attempt is known to have no process, or its agent is marked as gone. If neither,
   * the agent is told to stop the attempt and to confirm its end: ask again later.
   */
  confirmEnded(agentId: string, attemptId: string): boolean;
  /** Sends one message after the commit. The listener gets the agent's reply, unless it is lost. */
  replaceFiles(agentId: string, replacement: FileReplacement): void;
}
