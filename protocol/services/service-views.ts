/**
 * Services as the public API shows them. The states are those of the charts in machines/services/.
 * Times are milliseconds since 1970. Callers who may not manage a service get no `failure`, no
 * message of an instance or of its end, and no values of changes.
 */
import type { VolumeView } from '../cluster/volume-api.ts';
import type { ResolvedSettings } from './auto-values.ts';
import type { InstanceCount, ServiceSettings } from './service-spec.ts';

export type ServiceState =
  | 'deploying'
  | 'healthy'
  | 'degraded'
  | 'crashLoop'
  | 'completed'
  | 'failed'
  | 'stopping'
  | 'stopped'
  | 'removing'
  | 'removed';

export type DeploymentState =
  | 'waiting'
  | 'preparing'
  | 'canary'
  | 'awaitingPromotion'
  | 'rolling'
  | 'rollingBack'
  | 'succeeded'
  | 'rolledBack'
  | 'failed'
  | 'superseded'
  | 'cancelled';

export type InstanceState =
  | 'pending'
  | 'backoff'
  | 'crashLoop'
  | 'completed'
  | 'failed'
  | 'starting'
  | 'ready'
  | 'available'
  | 'unready'
  | 'unreachable'
  | 'draining'
  | 'stopping'
  | 'stopped';

/** One difference between two versions. The values are abbreviated JSON, and absent if unset. */
export interface FieldChange {
  /** For example `resources.mem`. */
  readonly field: string;
  readonly from?: string;
  readonly to?: string;
}

export interface InstanceFailure {
  readonly index: number;
  /** The failure is that of `beforeDeploy`, and `index` is 0. */
  readonly isBeforeDeploy?: true;
  /** The image could not be fetched, and `index` is 0. */
  readonly isImage?: true;
  /** The task whose output explains the failure, if one was launched. */
  readonly taskId?: string;
  readonly message: string;
}

export type EndCause =
  /** The program exited with any code, or died of a signal that the cluster did not send. */
  | 'exit'
  /** The program could not be started. */
  | 'launch'
  | 'healthCheck'
  /** The task exceeded its memory, its disk or volume, or another limit. */
  | 'memory'
  | 'disk'
  | 'limit'
  /** A user killed the task, or its agent was stopped. */
  | 'kill'
  | 'agentLost'
  | 'preemption'
  | 'drain'
  /** A volume has moved to another agent. */
  | 'move'
  | 'update'
  | 'restart'
  | 'rollback'
  | 'scale'
  /** The service or the cluster was stopped. */
  | 'stop'
  /** Another instance of the same version took the index. */
  | 'replaced';

/** The last task of an index that has ended. It outlasts the instance, until the service is removed. */
export interface InstanceEnd {
  readonly index: number;
  readonly version: number;
  readonly taskId: string;
  readonly agentId?: string;
  readonly atMs: number;
  readonly cause: EndCause;
  readonly exitCode?: number;
  readonly signal?: string;
  /** Set if the task needed SIGKILL: the grace period that it had. */
  readonly killedAfterSeconds?: number;
  /** For example `the service was updated to version 2; SIGTERM`. */
  readonly message?: string;
}

export interface ImageView {
  /** As the file has it, for example `postgres:17`. */
  readonly name: string;
  /** `repository@sha256:…`, or the id `sha256:…` of a local image. */
  readonly reference: string;
}

/**
 * The resolution of an applied file's tag. While it is pending, a deployment's version may still
 * change, and an unchanged file may still get a deployment. Only the check of an unchanged file has
 * the state `failed`; otherwise the deployment fails.
 */
export interface ImageCheck {
  readonly state: 'pending' | 'failed';
  readonly message?: string;
}

export interface DeploymentView {
  /** From 1, for each service. */
  readonly number: number;
  readonly version: number;
  readonly state: DeploymentState;
  readonly cause: 'apply' | 'scale' | 'restart' | 'rollback' | 'config';
  readonly author: string;
  /** The version's image, once an agent has found it. Only for the service's managers. */
  readonly image?: ImageView;
  readonly changes: readonly FieldChange[];
  readonly startedAtMs: number;
  /** Set once the state is final. */
  readonly endedAtMs?: number;
  /** The task that runs `beforeDeploy`, once it is submitted. */
  readonly beforeDeployTaskId?: string;
  /** Why the deployment did not succeed. */
  readonly message?: string;
  readonly failure?: InstanceFailure;
}

export interface InstanceView {
  /** Unique in the cluster. During an update, two instances can have one index. */
  readonly id: string;
  readonly index: number;
  readonly version: number;
  readonly state: InstanceState;
  readonly sinceMs: number;
  readonly restarts: number;
  /** The current task, or between restarts the last one. */
  readonly taskId?: string;
  readonly agentId?: string;
  readonly address?: string;
  readonly ports?: readonly number[];
  /** While it has no running task: the agent on which resources are reserved for the next one. */
  readonly reservedOn?: string;
  /** While it drains: the connections and requests, on all proxies, that postpone its stop signal. */
  readonly awaitedConnections?: number;
  /** What the instance waits for, or why it has failed. */
  readonly message?: string;
}

/** Something outside a service that keeps its instances or its deployment from succeeding. */
export interface Blocker {
  readonly kind: 'agent' | 'engine' | 'volume' | 'move' | 'service';
  /**
   * The id of an agent that is unavailable or has no Docker engine, or the name of a lost, full or
   * moving volume, or of a dependency.
   */
  readonly name: string;
}

export interface ServiceSummary
  extends Pick<ServiceSettings, 'name' | 'application' | 'listen' | 'protocol' | 'ports'> {
  readonly owner: string;
  readonly queue: string;
  readonly dependsOn?: readonly string[];
  readonly state: ServiceState;
  /** The version that is being deployed, or else the one that new instances get. */
  readonly version: number;
  /** The last version that was deployed successfully. */
  readonly stableVersion?: number;
  readonly count: InstanceCount;
  /** `count` as a number; 0 while the service is stopped. */
  readonly desired: number;
  /** The instances that pass their checks. */
  readonly ready: number;
  /** The instances that have exited with 0 and are not restarted, if there are any. */
  readonly completed?: number;
  /** The available or completed instances of `version`. */
  readonly updated: number;
  readonly deploymentState: DeploymentState;
  /** Set once the latest deployment has ended. */
  readonly deploymentEndedAtMs?: number;
  readonly blockedBy?: Blocker;
  /** A missing instance fits on no active agent even if that is idle, or alone exceeds a quota. */
  readonly isUnschedulable?: true;
}

export interface ServiceStatus extends ServiceSummary, Pick<ResolvedSettings, 'update'> {
  readonly deployment: DeploymentView;
  /** The image of `version`, as in a deployment. */
  readonly image?: ImageView;
  readonly imageCheck?: ImageCheck;
  /** What the service waits for before it starts, replaces or stops instances. */
  readonly waitingFor?: string;
  /** The sums over the running instances that their agents have measured, if any. */
  readonly usage?: Readonly<Record<'allocated' | 'used', { cpus: number; mem: number }>>;
  /** By index, then by age. */
  readonly instances: readonly InstanceView[];
  /** By index. */
  readonly lastEnds?: readonly InstanceEnd[];
  /** While canaries run: the requests (with `tcp`: connections) that the proxies have forwarded. */
  readonly canary?: { readonly requests: number; readonly totalRequests: number };
  /** The existing and the lost volumes of the wanted indexes; at most 1,000. */
  readonly volumes?: readonly VolumeView[];
  /** What its managers should know about the version of `deployment`. */
  readonly notes?: readonly string[];
  /** For example, that an agent's proxy cannot bind the port. */
  readonly warnings: readonly string[];
}

export interface ServiceDefinition {
  readonly version: number;
  /**
   * The fields of `service.apply`, with their defaults. It is for reading, not for applying:
   * `secrets`, `sealedEnv` and `files` are lists of names.
   */
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface ServiceChangeReply {
  readonly name: string;
  /** False if the service already was as requested. */
  readonly changed: boolean;
  /** The deployment that carries out the request. For `stop` and `remove`, the latest one. */
  readonly deployment: DeploymentView;
  /** Why the deployment cannot finish with the present agents and quotas, and the remedy. */
  readonly warning?: string;
  readonly imageCheck?: ImageCheck;
  /** As in the status, which has more once the image is known. */
  readonly notes?: readonly string[];
}

/** What `service.applyAll` does to one schedule. */
export interface ScheduleChange {
  readonly name: string;
  readonly action: 'create' | 'update' | 'remove' | 'none';
  readonly cron: string;
  readonly timeZone: string;
}

export interface ServicePlan {
  readonly name: string;
  readonly action: 'create' | 'update' | 'none';
  readonly changes: readonly FieldChange[];
  /** The fields whose value is `auto`, written or by default. */
  readonly auto?: readonly string[];
  /** Instance indexes, by what would happen to them. */
  readonly instances: Readonly<Record<'start' | 'replace' | 'stop' | 'keep', readonly number[]>>;
  /** Whether the new instances, including surge and canaries, fit into what is free now. */
  readonly fits: boolean;
  /** One sentence that explains `fits`. */
  readonly capacity: string;
  /** Why `apply` would be refused: a missing key or volume, or a port that is taken. */
  readonly errors: readonly string[];
}

/** The last 4 KiB of each stream; empty if the agent no longer has the output. */
export interface InstanceOutput extends Pick<InstanceView, 'index' | 'version'> {
  readonly taskId: string;
  readonly stdout: string;
  readonly stderr: string;
}

export interface ApplicationRollback {
  /** The services that are on their way to the earlier version. */
  readonly services: ServiceChangeReply[];
  /** The services that the undone apply had added. They keep their volumes. */
  readonly stopped: string[];
  readonly schedules: ScheduleChange[];
}
