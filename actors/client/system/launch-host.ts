/**
 * How the bundled framework runs attempts through the master's kernel. Calls in both directions are
 * synchronous, so a task and its launches change together and share one record
 * (docs/design/masters.md#one-record-for-a-task-and-its-launches).
 *
 * The bundled framework runs the tasks that users submit, and the kernel is the master's core,
 * which allocates resources and talks to agents. An attempt is one run of a task, and a launch is
 * the kernel's record of it. A gang is a task of several processes (ranks) that start together. A
 * series is several short tasks that run one after another in one allocation. A revocable task runs
 * on lent cpus, which other tasks have been allocated but do not use.
 */
import type { StatusUpdate } from '#protocol/agents/messages.ts';
import type { Prerequisite } from '#protocol/agents/prerequisites.ts';
import type { Revocation } from '#protocol/agents/revocation.ts';
import type { AgentId, AttemptId, TaskId } from '#protocol/core/ids.ts';
import type {
  CallReplies,
  ResourcesRequest,
  TaskInfo,
} from '#protocol/frameworks/framework-api.ts';
import type { TaskStatus } from '#protocol/frameworks/framework-events.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { Constraint, PlacementConstraint } from '#protocol/resources/constraints.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { AttemptRelay } from './attempt-relay.ts';

/** A dry run's request has these too. */
export interface LendingFields {
  /** The task may run on lent cpus: in any role, or if its role has opted in. */
  readonly revocable: 'always' | 'byRole' | undefined;
  readonly hasImage: boolean;
}

/** A task's resource request. */
export interface PlacementRequest extends LendingFields {
  readonly id: TaskId;
  readonly requested: ResourcesRequest;
  /** Within a priority, lower values go first. */
  readonly order: number;
  /** The task may run in a series, in the allocation of another. */
  readonly mayPrefetch: boolean;
  /** The wall time before which it gets no loan. */
  readonly borrowsAfterMs: number | undefined;
}

/** A waiting request, and the hosts on which backfill keeps resources for it. */
export interface BackfillReservation {
  readonly requestId: string;
  readonly constraints: readonly PlacementConstraint[];
  readonly hostnames: readonly string[];
}

/** The resources that the allocator has given to a task, or to one rank of a gang. */
export interface TaskPlacement {
  readonly taskId: TaskId;
  readonly agentId: AgentId;
  readonly hostname: string;
  readonly machineName: string;
  readonly nodeName: string | undefined;
  readonly resources: Resources;
  /** The tasks that follow this one in the same resources, as a series. */
  readonly prefetched: readonly TaskId[];
  /** The cpus are lent. */
  readonly isRevocable?: true;
}

/** The kernel's state of an active launch, as JSON. The framework stores it without reading it. */
export type LaunchRecord = object;

/** What a batch task's wait for an unreachable agent depends on. */
export interface BatchTask {
  readonly taskId: TaskId;
  readonly number: number;
  readonly unreachableSeconds: number | undefined;
  /** It may run twice: it has a retry left or `requeue: true`, or it sends a notification. */
  readonly isRepeatable: boolean;
  /** Its submitter replaces it, as Spark does an executor. */
  readonly isReplaceable: boolean;
  /** The task will not run again: a requeue, an eviction or another rank's end does not count. */
  readonly isBeingKilled: boolean;
}

/** A launch has vanished without notice. `mass`: another host has failed at the same time. */
export type UnannouncedLoss = 'single' | 'mass';

export type Explanation = CallReplies['EXPLAIN'];

/** Which agents lack a prerequisite of a task. Implemented by master/launches/obstacles.ts. */
export interface LaunchObstacles {
  /** No agent is avoided, so the prerequisites need not be listed. */
  readonly isEmpty: boolean;
  isAvoided(prerequisites: readonly Prerequisite[], agentId: AgentId): boolean;
  /** Returns constraints for those prerequisites that some agent lacks now. */
  listConstraints(prerequisites: readonly Prerequisite[]): Constraint[];
  /** Lists the first few hosts that lack a prerequisite, among those that meet the constraints. */
  listFaults(
    prerequisites: readonly Prerequisite[],
    constraints: readonly Constraint[],
  ): NonNullable<Explanation['faults']>;
  /** Avoids the agent until it has answered a probe. */
  suspect(prerequisites: readonly Prerequisite[], agentId: AgentId): void;
  /** Whether one of them has hung or been broken on the agent at any time since that wall time. */
  hasFailed(prerequisites: readonly Prerequisite[], agentId: AgentId, sinceMs: number): boolean;
}

/** An attempt of a job, as far as the comparison of hosts needs it. Times are wall times. */
export interface JobRun {
  readonly owner: string;
  /** The task's number, as users write it. */
  readonly task: string;
  readonly submittedAtMs: number;
  readonly stagedAtMs: number;
  readonly hostnames: readonly string[];
}

/** What `explain` says of a host that a task avoids as suspect. */
export const SUSPECT_REASON = "its owner's tasks have failed there in a row";

/** Where an owner's tasks fail in a row. Implemented by master/launches/suspect-hosts.ts. */
export interface SuspectHosts {
  isAvoided(owner: string, agentId: AgentId): boolean;
  /** Returns a constraint that excludes the hosts which the owner's tasks avoid now, if any. */
  findConstraint(owner: string): Constraint | undefined;
  /** Returns the names of the hosts that the owner's tasks avoid now. */
  listAvoided(owner: string): readonly string[];
  /** Returns the number of the owner's failures in a row on that host. */
  recordFailure(run: JobRun, hostname: string): number;
  /** The failure has ended the task, which only its owner can now run again. */
  recordFinalFailure(run: JobRun, hostname: string): void;
  /** The task that has failed on that host has now failed on another too. */
  withdrawFailure(run: JobRun, hostname: string): void;
  /** May be repeated. */
  recordSuccess(run: JobRun): void;
  /** `listRunningBeside` returns the running jobs that were submitted together with the given one. */
  tick(listRunningBeside: (run: JobRun) => Iterable<JobRun>): void;
}

/** Implemented by master/bundled/bundled-owner.ts. */
export interface LaunchHost {
  readonly relay: AttemptRelay;
  readonly obstacles: LaunchObstacles;
  readonly suspects: SuspectHosts;
  /** Returns the Unix account of a user; undefined for root. */
  getAccount(owner: string): string | undefined;
  /** Adds or replaces resource requests. A request that is replaced loses its backfill reservation. */
  request(requests: readonly PlacementRequest[], withdrawn: readonly TaskId[]): void;
  /** Changes the constraints of a pending request, which keeps its backfill reservation. */
  amendRequest(request: PlacementRequest): void;
  listBackfillReservations(): readonly BackfillReservation[];
  /**
   * Call within `onPlaced`. The launch is sent after the turn's commit. With `info.series`, it
   * shares the placement of that launch. Returns the terminal status of a rejected launch.
   */
  launch(placement: TaskPlacement, info: TaskInfo): TaskStatus | undefined;
  /** A repeated call can only shorten the grace period. Ignored for an ended launch. */
  kill(attemptId: AttemptId, graceMs: number, isRequeued: boolean): void;
  /** The unreachable launch of a batch task is lost at the next tick. Ignored for any other. */
  giveUp(attemptId: AttemptId): void;
  /** Replaces the time limit, and suspends or resumes the launch. Ignored for an ended launch. */
  amend(attemptId: AttemptId, limit: TaskInfo['max_completion_time'], isSuspended?: boolean): void;
  isActive(attemptId: AttemptId): boolean;
  /** Returns undefined for an ended launch. */
  getRecord(attemptId: AttemptId): LaunchRecord | undefined;
  /** Returns undefined unless the request is pending. The queue position is expensive. */
  explainRequest(requestId: string, skipQueuePosition?: boolean): Explanation | undefined;
  /** Returns undefined for an ended launch. */
  explainLaunch(attemptId: AttemptId): Explanation | undefined;
  /** Whether one of the agents could run the request, or one rank of it, if it were idle. */
  couldFit(requested: ResourcesRequest, agentIds: readonly AgentId[]): boolean;
  /**
   * Lists the agents for which `couldFit` holds, also those that are expected back. Undefined while
   * a new leader does not know all agents.
   */
  listFitting(requested: ResourcesRequest): { agentId: AgentId; hostname: string }[] | undefined;
  /** Whether the agents that are in service could run all ranks of the request, if they were idle. */
  couldRun(requested: ResourcesRequest): boolean;
  /** Whether the agent's tasks really use so much memory that this much more would not fit. */
  lacksMemory(agentId: AgentId, memMiB: number): boolean;
  /** Explains where and when a request would be placed, without making it. */
  dryRun(requested: ResourcesRequest, lending?: LendingFields): Explanation;
}

/** Implemented by the bundled framework. */
export interface LaunchListener {
  listPrerequisites(attemptId: AttemptId): readonly Prerequisite[];
  /** Whether the launch must not be sent until the other ranks of its gang have started. */
  awaitsOtherRanks(attemptId: AttemptId): boolean;
  /** Returns all ranks of the gang that has this one; none for another attempt. */
  listRanks(attemptId: AttemptId): readonly AttemptId[];
  /** Whether the end of one rank has ended its gang. Undefined for another attempt than a rank. */
  hasGangEnded(attemptId: AttemptId): boolean | undefined;
  /** A gang's placements are in rank order. Those that are not launched now are released. */
  onPlaced(placements: readonly TaskPlacement[]): void;
  /** A revocable launch has become an ordinary one. */
  onPromoted(attemptId: AttemptId): void;
  /** Each status is reported once. TASK_KILLING may be reported from within `LaunchHost.kill`. */
  onStatus(status: TaskStatus, revocation?: Revocation, loss?: UnannouncedLoss): void;
  /**
   * An agent reports on an attempt that has no launch, such as one that was given up. Nothing has
   * checked that the attempt exists, or that it ran on this agent.
   */
  onLateUpdate(agentId: AgentId, update: StatusUpdate): void;
  /** Returns undefined for a task of a service. */
  findBatchTask(attemptId: AttemptId): BatchTask | undefined;
  /** The next commit must include the launch's record. */
  persist(attemptId: AttemptId): void;
}

/** An active launch, as its task's record describes it. */
export interface StoredLaunch {
  readonly record: LaunchRecord;
  /** The znode that has the record. */
  readonly path: string;
  readonly user: string;
  readonly resources: Resources;
  readonly stagedAtMs: number;
  /** Not called for a record that the master has preloaded as a standby. May throw. */
  buildInfo(): TaskInfo;
}

/** The new leader's side of the bundled framework's recovery. */
export interface LaunchRecovery {
  /** Reports and skips an invalid record. */
  add(launch: StoredLaunch): void;
  /**
   * Returns the statuses that the task must still apply, oldest first. Undefined unless a migration
   * has just added the launch to its task's record, where either may have been ahead of the other.
   */
  findBacklog(attemptId: AttemptId): readonly TaskStatus[] | undefined;
  /** For a task whose record was skipped: its agent keeps running the attempt, if it has one. */
  keepRunning(taskId: TaskId): void;
  /** Call after the last `add`, and before the first call of the LaunchHost. */
  load(): Steps<void>;
}
