/**
 * The interface between the master and the bundled framework, which runs in the leading master's
 * process, for one leadership. Its writes go into the same multis as the master's, and its
 * endpoints are served and withdrawn with the leadership.
 *
 * The bundled framework runs the tasks, schedules and services that users submit. A turn is one
 * batch of the master's inputs, and its changes are committed to the znode tree together. A standby
 * is a master that does not lead.
 */

import type { z } from 'zod';
import type { Prerequisite } from '#protocol/agents/prerequisites.ts';
import type { Metrics } from '#protocol/cluster/cluster-api.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import type { TimeLimits } from '#protocol/cluster/role-api.ts';
import type { Feature } from '#protocol/core/cluster-version.ts';
import type { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId, AttemptId, Epoch, FrameworkId, TaskId } from '#protocol/core/ids.ts';
import type { FrameworkInfo } from '#protocol/frameworks/framework-api.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { NamedVolumes } from '#protocol/resources/volumes.ts';
import type { NamedSecret } from '#protocol/tasks/spec/named-secrets.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import type { multiOperation } from '#protocol/znodes/znode-api.ts';
import type { CommitSlicer } from '../../core/commit-slicer.ts';
import type { Ports } from '../../ports/actor.ts';
import type { SourceName } from '../../ports/source-store.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import type { RecordCipher } from '../../shared/auth/record-cipher.ts';
import type { Seal } from '../../shared/auth/seal.ts';
import type { MetricFamily } from '../../shared/prometheus.ts';
import type { BundledEndpoint, EndpointHandlers } from '../../shared/scheduler/handlers.ts';
import type { Sums, TimeWindow } from '../../shared/sliding-window.ts';
import type { CoordClient } from '../contract.ts';
import type { SkipRecord, TreeCache, TreeReader } from '../tree-reader.ts';
import type { LaunchHost, LaunchListener, LaunchRecovery, StoredLaunch } from './launch-host.ts';
import type { ServiceHost } from './service-host.ts';
import type { WorkerChannel } from './worker-channel.ts';

export type Write = z.input<typeof multiOperation>;
/** Writes that must be committed atomically. */
export type WriteGroup = readonly Write[];
/** May send a multi at once. With `guards`, it succeeds only if the leader's earlier multis do. */
export type DependentWriter = (guards: WriteGroup) => void;

/** Concatenates lazily: each group is built only when it is consumed. */
export function* concatWriteGroups(all: readonly Iterable<WriteGroup>[]): Generator<WriteGroup> {
  for (const groups of all) yield* groups;
}

/**
 * A directory that agents probe with the permissions of `account`, or by default with their own.
 */
export interface Directory {
  readonly path: string;
  readonly account?: string | undefined;
}

export interface DirectoryResult {
  readonly agents: readonly AgentId[];
  /** False if a host that is away, silent or at fault may have the directory too. */
  readonly isComplete: boolean;
  /** The agents that have just answered that they lack it. Undefined in a cached result. */
  readonly lacking?: ReadonlySet<AgentId> | undefined;
  /** Why an agent could not probe. */
  readonly error?: string | undefined;
}
export type DirectoryFound = (result: DirectoryResult) => void;

/** Finds the agents that share one particular directory, not merely a path of the same name. */
export interface DirectorySearch {
  /**
   * `marker` is a marker file in the directory or, if none can be created, its fingerprint (see
   * protocol/tasks/spec/task-info.ts). `found` is called once, asynchronously, possibly with no
   * agents; never if the leadership ends first.
   */
  find(directory: Directory, marker: string, found: DirectoryFound): void;
  /** Like `find`, but asks every agent, whatever it has answered recently. */
  findAll(directory: Directory, marker: string, found: DirectoryFound): void;
  /**
   * Finds more agents that share the directory with the `known` ones, or that see the `marker`.
   * `found` is called asynchronously, for each of the two at most once.
   */
  findMore(
    directory: Directory,
    known: readonly AgentId[],
    marker: string | undefined,
    found: (agents: readonly AgentId[]) => void,
  ): void;
  /**
   * Asks whether every host answers that it has no such account or path. `done` is called once, now
   * or later; never if the leadership ends first.
   */
  isMissingEverywhere(prerequisite: Prerequisite, done: (isMissing: boolean) => void): void;
}

/** Stores the secrets of tasks on the masters' disks. */
export interface SecretStorage {
  /**
   * Calls `next` with the set's id, now or later, when all running masters have stored the set.
   * DISK_FULL, DISK_FAILED and a MesozooError of `next` are passed to `refuse`. Neither is called if
   * the leadership ends first. Throws TOO_MANY_REQUESTS.
   */
  store(
    owner: string,
    variables: Readonly<Record<string, string>>,
    next: (id: string) => void,
    refuse: (error: MesozooError) => void,
  ): void;
  /** Returns undefined if this master lacks the set. */
  read(id: string): Readonly<Record<string, string>> | undefined;
  /** Call once after recovery. Starts the garbage collection of sets that are no longer in use. */
  watchUse(inUse: SecretsInUse): void;
}

/** Where a process receives a named secret. `id` is the set that has its value as the only entry. */
export interface SecretDelivery extends NamedSecret {
  readonly id: string | undefined;
}

export interface SecretsInUse {
  /** Returns the named secrets that the attempt of a submitted task is to receive now. */
  listDeliveries(attemptId: AttemptId): readonly SecretDelivery[];
  /** Includes the sets of completed tasks that still have znodes. Visits all tasks. */
  listIds(): ReadonlySet<string>;
  /** Maps the id of each set that a live task, a schedule or a service needs to its owner. */
  findOwners(): Map<string, string>;
  hasLiveTask(id: string): boolean;
  /** How long a task can be rerun after its znodes were removed. */
  readonly keptMs: number;
}

/** The sources that users have committed. */
export interface SourceCatalog {
  /** Restarts the source's age. Throws NO_SOURCE, also for a source of another owner. */
  require(source: SourceName): void;
  /** Call once after recovery. Starts the expiry of the sources that are no longer in use. */
  watchUse(inUse: SourcesInUse): void;
}

export interface SourcesInUse {
  /**
   * Lists sources, with repetitions. `live`: those of live tasks, schedules and deployed versions.
   * `kept` adds the versions to roll back to, and `all` the ended tasks that still have znodes.
   */
  list(scope: 'live' | 'kept' | 'all'): Iterable<SourceName>;
  /** How long a task can be rerun after its znodes were removed. */
  readonly keptMs: number;
}

export interface BundledDeps {
  /** These and `client` stop working when the leadership ends (leadership-scope.ts). */
  readonly ports: Ports;
  readonly cluster: string;
  readonly epoch: Epoch;
  /** False once another master may have been elected. */
  readonly mayLead: () => boolean;
  /** Whether the cluster version allows the feature. */
  readonly isEnabled: (feature: Feature) => boolean;
  readonly launches: LaunchHost;
  readonly workers: WorkerChannel;
  /** For reading the state that a previous leader wrote. */
  readonly client: CoordClient;
  /** The part of that state which the master preloaded as a standby. */
  readonly memory: TreeCache;
  /** Reports a record that cannot be recovered. */
  readonly skipRecord: SkipRecord;
  /** The ACL of system znodes. */
  readonly acl: AclEntry[];
  /** The ACL of the znodes that hold task commands. */
  readonly privateAcl: () => AclEntry[];
  /** Returns a caller with the user's current permissions. A removed user has none. */
  readonly getCaller: (owner: string) => Caller;
  /** Returns the Unix account of the user's tasks. Undefined only if `local` is root. */
  readonly getAccount: (owner: string) => string | undefined;
  /** Returns a value that changes whenever the user's password does. */
  readonly getCredentialVersion: (name: string) => string | undefined;
  /** Runs `effect` once all earlier changes are committed; never if the leadership ends first. */
  readonly afterCommit: (effect: () => void) => void;
  /** Calls `writer` once the changes up to the latest `beforeWrites` have been sent. */
  readonly afterSend: (writer: DependentWriter) => void;
  /** Returns the number of pending effects, for admission control. */
  readonly backlog: () => number;
  /** Returns the current size limit of a stored task, schedule or service version. */
  readonly getRecordBytesMax: () => number;
  /** Spreads large changes over several commits. */
  readonly slicer: CommitSlicer;
  /** Encrypts data that only agents may read. */
  readonly seal: Seal;
  /** Encrypts the variables in stored records. */
  readonly cipher: RecordCipher;
  readonly secrets: SecretStorage;
  readonly sources: SourceCatalog;
  readonly directories: DirectorySearch;
  readonly serviceHost: ServiceHost;
  /** Throws NO_VOLUME, or BAD_REQUEST if the volumes are not all on one agent. */
  readonly checkVolumes: (named: NamedVolumes, owner: string) => void;
  readonly getTimeLimits: (role: string) => TimeLimits;
  /** In MiB for each cpu. */
  readonly getDefaultMemory: (role: string) => number | undefined;
  /** Throws NOT_ALLOWED if the role must be configured before the caller may add work to it. */
  readonly requireUsableRole: (caller: Caller, role: string) => void;
  /** Returns undefined if the owner has no volume of this name. */
  readonly getVolumeId: (name: string, owner: string) => string | undefined;
  /** Returns the wall time at which a pending request is expected to be placed, if that is known. */
  readonly getExpectedStartMs: (requestId: string) => number | undefined;
  /** The request must be pending. */
  readonly hasRequestsAhead: (requestId: string) => boolean;
}

export type TaskMetrics = Pick<
  Metrics,
  'taskSchedulingDelay' | 'taskSuccessRate' | 'tasksNeverStarted' | 'counters' | 'queues'
>;

/** Sums of task outcomes, from which ratios are computed. */
export type Outcomes = {
  /** Without `neverStarted`. */
  readonly ended: number;
  /** Ended without an attempt, such as those that were killed while they waited. */
  readonly neverStarted: number;
  readonly finished: number;
  /** Neither finished nor killed. */
  readonly failed: number;
  /** Summed over the tasks that ran before they ended. */
  readonly runSeconds: number;
  readonly sinceSubmissionSeconds: number;
  readonly started: number;
  /** From submission to start. */
  readonly delaySeconds: number;
};

/** Resources that a task held between two wall times. */
export interface PastAllocation {
  readonly role: string;
  readonly resources: Resources;
  readonly fromMs: number;
  readonly toMs: number;
}

export interface TaskMetricsSource {
  report(): TaskMetrics;
  /**
   * Returns `Outcomes` per role (including subroles), and the total under `''`: within the window,
   * or of all known tasks.
   */
  outcomes(span?: TimeWindow): Sums;
  /** Returns the total outcomes of each minute of the last hour, oldest first. */
  outcomesByMinute(): readonly Partial<Outcomes>[];
}

export interface BundledFramework {
  readonly attempts: LaunchListener;
  readonly metricsCollector: TaskMetricsSource;
  readonly handlers: EndpointHandlers<BundledEndpoint>;
  /** Returns the id for a task's number, and any other text unchanged. Throws NO_HISTORY. */
  resolveTaskId(text: string): string;
  /** After `takeChanges`: returns the znode whose creation commits a new task. */
  getRecordPath(taskId: TaskId): string;
  /** Returns undefined for a task that is unknown or archived. */
  identifyTask(taskId: string): { readonly name: string; readonly number: number } | undefined;
  /** Loads the state that the previous leader left, and calls `ready` once. */
  recover(launches: LaunchRecovery, ready: () => void): void;
  /** Called periodically. */
  tick(): void;
  /**
   * The last chance in a turn to make requests. No state changes between this and
   * `takeChanges`.
   */
  beforeWrites(): void;
  /** True while its requests at the master are out of date. Nothing is allocated meanwhile. */
  isCatchingUp(): boolean;
  /** Returns this turn's writes. */
  takeChanges(): Iterable<WriteGroup>;
  /** After `recover`: the allocations of completed tasks that still have znodes. */
  pastAllocations(): Iterable<PastAllocation>;
  /** Lists the problems of the history, tasks, schedules and their tables. */
  listProblems(): Iterable<Problem>;
  listMetrics(): MetricFamily[];
  /** Returns the id of a live task that uses this volume of `owner`. */
  taskWithVolume(name: string, owner: string): string | undefined;
  /** Whether any task is pending or running. */
  hasLiveTasks(): boolean;
  /** Writes the records again that have variables, so that those are encrypted. */
  encryptClearRecords(): void;
  /** The owners of live tasks, schedules and services, with repetitions. */
  listOwners(): Iterable<string>;
  /** The ids of the agents that a service would wait for if they were not gone, with repetitions. */
  listServiceAgents(): Iterable<string>;
  /** The longest time for which a task has been in TASK_QUEUED at `wallMs`; 0 if none is. */
  queueAgeMs(wallMs: number): number;
  countByState(): Readonly<Record<TaskState, number>>;
}

/** Creates the bundled framework for each leadership. Every master has one, leading or not. */
export interface BundledFrameworkFactory {
  readonly id: FrameworkId;
  readonly info: FrameworkInfo;
  create(deps: BundledDeps): BundledFramework;
  /** Called on a standby: reads ahead the records that `recover` will need. */
  preload(reader: TreeReader, cipher: RecordCipher, found: (launch: StoredLaunch) => void): void;
}
