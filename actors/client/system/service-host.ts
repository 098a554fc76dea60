/**
 * What the leading master provides to services, beyond running their tasks.
 *
 * A service runs one instance for each index, and an instance runs one task at a time. A place
 * holds an instance's resources between two tasks, so that a restart or update does not lose them
 * to other work.
 */

import type { AgentMessages, MasterMessages } from '#protocol/agents/messages.ts';
import type { Account } from '#protocol/auth/accounts.ts';
import type { VolumeMoveView, VolumeView } from '#protocol/cluster/volume-api.ts';
import type { ResourcesRequest } from '#protocol/frameworks/framework-api.ts';
import type { Constraint, ImageConstraint, Requirement } from '#protocol/resources/constraints.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { CatalogEntry, ProxyReport } from '#protocol/services/catalog.ts';
import type { ServiceStatus, ServiceSummary } from '#protocol/services/service-views.ts';
import type { VolumeScope } from '#protocol/services/spec/volumes.ts';
import type { MetricFamily } from '../../shared/prometheus.ts';

/** An agent that accepts tasks. */
export interface CandidateAgent {
  readonly agentId: string;
  readonly account?: Account | undefined;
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
  readonly state: 'open' | 'away' | 'unhealthy' | 'draining' | 'pastDrainDeadline';
  /** Also set while the agent is away. */
  readonly isDrained: boolean;
}

export type FileReplacement = Pick<
  MasterMessages['replaceFiles'],
  'attemptId' | 'revision' | 'files'
>;

/** A service whose definition names a volume. */
export interface VolumeClaim {
  readonly service: string;
  readonly application: string | undefined;
  readonly scope: VolumeScope;
  /** False for the volume of an index beyond the count, and while the service is being removed. */
  readonly isWanted: boolean;
  /** False while the service is stopped. */
  readonly isActive: boolean;
  /** Whether a version with this volume has been deployed successfully. */
  readonly hasRun: boolean;
  /** Whether the volume is that of one instance of a `per-agent` service. */
  readonly isPerAgent: boolean;
  /** Whether the service can restore the volume's content by itself. */
  readonly isCache: boolean;
}

export interface VolumeSize {
  readonly name: string;
  readonly sizeMiB: number;
}

export interface ExistingVolume extends Pick<VolumeView, 'sizeMiB' | 'application'> {
  /** Where its next task will run. Once a move stops the instances, that is the move's target. */
  readonly agentId: string;
  /** The agent whose copy counts. */
  readonly currentAgentId: string;
  /** Its current or last move. */
  readonly move?: Pick<VolumeMoveView, 'state'> | undefined;
}

/** Volumes of one owner that move together. */
export interface MovingVolumes extends Pick<VolumeMoveView, 'fromAgentId' | 'toAgentId'> {
  readonly names: readonly string[];
  readonly owner: string;
}

/** What a move waits for, or with `hasFailed`, why it must end. */
export interface MoveObstacle {
  readonly message: string;
  readonly hasFailed: boolean;
}

/** The volumes that users and their services have created. */
export interface ServiceVolumes {
  /** Returns undefined if the owner has no such volume. */
  find(name: string, owner: string): ExistingVolume | undefined;
  /** Whether any volume is moving. */
  hasMoves(): boolean;
  /** Returns a number that changes when a move begins or changes its state. */
  getMovesVersion(): number;
  /** Returns the existing and the lost volumes with these names. */
  list(names: readonly string[], owner: string): VolumeView[];
  /** Returns the cause and the remedy if a volume of this name is lost, and the loss not accepted. */
  explainLoss(name: string, owner: string): string | undefined;
  /** Throws as `mz.volume.create` fails. */
  create(volume: VolumeSize & Pick<VolumeView, 'agentId' | 'application'>, owner: string): void;
  /** Grows all of these existing volumes or none. Throws as `mz.volume.grow` fails. */
  grow(sizes: readonly VolumeSize[], owner: string): void;
  /** Throws as `grow` would. */
  checkGrowth(sizes: readonly VolumeSize[], owner: string): void;
}

/** What keeps an instance from starting now. */
export type Obstacle =
  | 'none'
  /** It will fit when batch work has ended. */
  | 'batchWork'
  /** Other instances have the room, the quota or the allowed agents. */
  | 'instances'
  /** It fits on no open agent even if that is empty, or alone exceeds a quota. */
  | 'size';

export interface Assessment {
  readonly obstacle: Obstacle;
  /** A sentence about the obstacle, as `explain` has it. */
  readonly summary: string;
}

/** Names no service's place, and so asks about an instance that has nothing yet. */
export const ANY_PLACE_ID = '[any]';

export interface Room {
  /** How many of the instances fit on the agents. */
  readonly fitting: number;
  /** Whether the quotas would allow all of them, if no batch work ran. */
  readonly isWithinQuota: boolean;
}

/** What counts as free, apart from what is. */
export interface Release {
  readonly placeIds: readonly string[];
  readonly attemptIds: readonly string[];
  readonly hasBatchWorkEnded: boolean;
}

/** The resources that a service wants for the next task of one index. */
export interface PlaceDemand {
  /** Changes whenever the request does. */
  readonly key: string;
  readonly getRequest: () => ResourcesRequest;
  /** The running attempt whose resources the next task may count on. */
  readonly predecessor?: string | undefined;
  /** Where the last task ran. That agent is tried first. */
  readonly lastAgentId?: string | undefined;
  /** The part of the request's disk that is for volumes which do not exist yet. */
  readonly newVolumesMiB?: number;
}

/** One of the allocations that a place keeps unused, as JSON that the services store. */
export interface KeptAllocation {
  readonly agentId: string;
  /** The key of the reservation that has the resources, if one does. */
  readonly reservation?: string | undefined;
  readonly role: string;
  readonly user: string;
  readonly kind?: string | undefined;
  readonly priority: number;
  readonly resources: Resources;
  /** What it adds to the role's number of tasks. */
  readonly attempts: number;
  /** The quotas have allowed it only in place of the running task. */
  readonly isSubstitute?: true | undefined;
}

/**
 * The resources that instances keep between their tasks (docs/design/services.md#places). A place's
 * id begins with `<service>[`. When an instance's task ends, its place keeps the resources until
 * `declare` omits it.
 */
export interface ServicePlaces {
  /** Replaces all places of the service. One without a demand keeps what it has, and gets no more. */
  declare(service: string, places: ReadonlyMap<string, PlaceDemand | undefined>): void;
  /** Returns the agent on which the place has all that this demand needs, once the predecessor has ended. */
  findSecuredAgent(placeId: string, demand: PlaceDemand): string | undefined;
  /**
   * Gives the place room for the demand now, if possible on the preferred agent, and returns its
   * agent. A demand that has already waited is left to the allocator, which knows whose turn it is.
   */
  secure(placeId: string, demand: PlaceDemand, preferredAgentId?: string): string | undefined;
  /** Like `secure`, and frees the disk for the new volumes, which the caller must create in this turn. */
  prepareVolumes(placeId: string, demand: PlaceDemand): string | undefined;
  /** Returns what the place keeps unused, if anything. */
  getKept(placeId: string): { readonly agentId: string; readonly resources: Resources } | undefined;
  /** Like `getKept`, with all that the next leader needs to restore it. Never returns an empty list. */
  listKept(placeId: string): readonly KeptAllocation[] | undefined;
  /** Returns what would keep this demand waiting. Changes nothing. */
  findObstacle(placeId: string, demand: PlaceDemand): Obstacle;
  /** Like `findObstacle`, with an explanation for which every agent is examined. */
  assess(placeId: string, demand: PlaceDemand): Assessment;
  /** Returns the room for `count` instances with this demand. Examines every agent. */
  measureRoom(demand: PlaceDemand, count: number, release: Release): Room;
}

export interface PlaceListener {
  /** Returns the place of a task or attempt that a service has submitted and still waits for. */
  findPlaceId(taskOrAttemptId: string): string | undefined;
  isPerAgentInstance(taskOrAttemptId: string): boolean;
  onPlaceSecured(service: string): void;
}

/** The ports that the instance of a place gets again on this agent, in ascending order. */
export interface PortClaim {
  readonly placeId: string;
  readonly agentId: string;
  readonly ports: readonly number[];
}

/** The master's calls to the services. */
export interface ServiceListener extends PlaceListener {
  /** Returns the stored results of `listKept`, by the id of the place. */
  listStoredPlaces(): ReadonlyMap<string, readonly KeptAllocation[]>;
  /** False while the last preempted instance stops, and for a while until it is replaced. */
  mayPreempt(): boolean;
  /** Returns a number from 1. Of two instances, the one with the lower number is preempted first. */
  getPreemptionCost(attemptId: string): number;
  /** Retires the attempt's instance. Returns false if the attempt is not that of an instance. */
  preempt(attemptId: string, message: string): boolean;
  listClaims(volume: string, owner: string): readonly VolumeClaim[];
  /** Returns whether the services that name the volume may run on the agent, for each agent. */
  createVolumeFilter(volume: string, owner: string): (agentId: string) => boolean;
  /** Returns the move's volumes, and the others on its source that must stay beside them. */
  listTiedVolumes(move: MovingVolumes): readonly string[];
  /** Returns the cause and the remedy if a service could not run on the target, which must be open. */
  findMoveRefusal(move: MovingVolumes): string | undefined;
  /** Prepares the open target. Call it until it returns undefined: the instances could then start there. */
  prepareMove(move: MovingVolumes): MoveObstacle | undefined;
  /** Returns a reason while a running service has not yet served with a volume on the target. */
  explainUnserved(move: MovingVolumes): string | undefined;
  /** Returns the agents that must return, or be marked as gone, before a service can continue. */
  listAwaitedAgents(): readonly string[];
  /** Returns the names of the services that have an instance on the agent, or wait for it. */
  listServicesOn(agentId: string): readonly string[];
  /** A drain leaves such an attempt to its service, which first starts a replacement. */
  isInstance(attemptId: string): boolean;
  findInstanceIndex(attemptId: string): number | undefined;
  listMetrics(): MetricFamily[];
  listSummaries(): ServiceSummary[];
  /** The attempt's agent waits for it to end. Returns whether a service will retire it. */
  onAgentShutdown(attemptId: string): boolean;
  onProxyReport(): void;
  onImageFetched(reply: AgentMessages['imageFetched']): void;
  onFilesReplaced(attemptId: string, revision: number, error: string | undefined): void;
}

/** Replicates the service catalog to the proxies of all agents. */
export interface ServiceCatalog {
  listener: ServiceListener | undefined;
  /** Call it once all recovered services are published. Until then, the agents are sent nothing. */
  markComplete(): void;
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
  listReports(): readonly (ProxyReport &
    Readonly<Record<'agentId' | 'hostname' | 'proxyHost', string>>)[];
}

export interface ServiceHost {
  readonly catalog: ServiceCatalog;
  readonly volumes: ServiceVolumes;
  readonly places: ServicePlaces;
  /** Returns a number that changes when an agent begins or ceases to accept tasks. */
  getAgentsVersion(): number;
  /** Whether all known agents accept tasks, so that what fits on none of them needs a new one. */
  areAllAgentsOpen(): boolean;
  /** Whether the live agents have had time to register with this leader. */
  isSettled(): boolean;
  /** For how long agents have been able to register with this leader. */
  servingForMs(): number;
  /** Returns the open agents on which the allocator may place each of the requests, given room. */
  listAgents(requests: readonly ResourcesRequest[]): readonly CandidateAgent[];
  /** For a request that the open agents cannot take: names the hosts that could, but are down. */
  explainDownHosts(request: ResourcesRequest): string | undefined;
  /** Returns the allocator's reason why `listAgents` omits this open agent: `not allowed: …`. */
  judgeAgent(
    agentId: string,
    request: ResourcesRequest,
  ): { readonly description: string; readonly requirement?: Requirement | undefined };
  /**
   * Whether a drained agent still needs its per-agent services: other work runs or may start there.
   * False if the agent is known to violate the constraints.
   */
  isDrainingWithWork(agentId: string, constraints?: readonly Constraint[]): boolean;
  /** Returns undefined for an agent that has left or was removed. */
  getAgent(agentId: string): AgentCondition | undefined;
  /** Returns undefined before the attempt's first sample, and while its agent is unreachable. */
  getUsage(agentId: string, attemptId: string): ServiceStatus['usage'];
  /** Whether an operator has marked the agent as gone. */
  isAgentGone(agentId: string): boolean;
  /** Whether the agent is connected, and has had time to report the tasks that ended in its absence. */
  isAgentReconciled(agentId: string): boolean;
  /** Replaces the service's claims, which the master does not store. Never change a passed list. */
  claimPorts(service: string, claims: readonly PortClaim[] | undefined): void;
  /** Whether one of the cluster's own servers is known to listen on the port. */
  isClusterPort(port: number): boolean;
  /** Whether the user may submit tasks in at least one role. */
  maySubmit(user: string): boolean;
  /** Whether the owner's images may run on this agent, or without `agentId` on at least one. */
  isImageAllowed(owner: string, agentId?: string): boolean;
  /** Returns what limits the owner's images to such agents. The master adds it to their requests. */
  listPermissionConstraints(owner: string): ImageConstraint[];
  /**
   * Whether a lost attempt is known to have no process, or its agent is marked as gone. If neither,
   * the agent is told to stop the attempt and to confirm its end: ask again later.
   */
  confirmEnded(agentId: string, attemptId: string): boolean;
  /** Sends one message after the commit. The listener gets the agent's reply, unless it is lost. */
  replaceFiles(agentId: string, replacement: FileReplacement): void;
  /** Like `replaceFiles`. */
  fetchImage(
    agentId: string,
    request: Omit<MasterMessages['fetchImage'], 'type' | 'masterId' | 'epoch'>,
  ): void;
}
