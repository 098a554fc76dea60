/**
 * The records of the services framework. Each is stored as JSON, except for its `volatile` part,
 * which a new leader starts afresh. Times there are monotonic; all others are wall times.
 *
 * A *service* has numbered *versions* of its definition. A *deployment* moves the service to one
 * version. An *instance* runs one version at one *index* (0 to count - 1), in one task after
 * another. A *place* holds the resources of an index between its tasks, so that nothing else takes
 * them.
 */

import type { KeptAllocation } from '#actors/client/system/service-host.ts';
import { CRASH_LOOP_THRESHOLD } from '#machines/services/instance.ts';
import type { InstanceCount, ServiceSettings } from '#protocol/services/service-spec.ts';
import type {
  Blocker,
  DeploymentState,
  DeploymentView,
  EndCause,
  InstanceEnd,
  InstanceFailure,
} from '#protocol/services/service-views.ts';
import type { ServiceSchedules } from '#protocol/services/spec/commands.ts';
import type { ContainerUser } from '#protocol/services/spec/container-user.ts';
import type { ImageRequest, ImageResult, ResolvedImage } from '#protocol/services/spec/images.ts';
import type { deploymentChart, instanceChart, serviceChart } from './charts.ts';
import type { TaskTemplate } from './contract.ts';

/** Bounds the size of records. */
export const MESSAGE_MAX = 400;

/** Everything about a service except its count. */
export interface Definition extends TaskTemplate {
  readonly settings: ServiceSettings;
  /** Keyed hashes of the encrypted fields, by which versions are compared. */
  readonly digests: Readonly<Record<string, string>>;
  /** The values of named secrets and of the keys with `onChange: rollout`: part of the version. */
  readonly pins: readonly ConfigPin[];
  /** What `request.image` named when it was deployed. Absent until then, and before release 1.2. */
  readonly image?: VersionImage;
  /**
   * Set while no agent has said which image the tag names now. No task may start yet, and `image`
   * is only what the tag named in an earlier version.
   */
  readonly isUnresolved?: true;
  /** Absent in a version from before release 1.2, whose image runs like a batch task's. */
  readonly containerUser?: ContainerUser;
  /** `request.readinessCheck` is only a default, which the image's `HEALTHCHECK` replaces. */
  readonly writesNoCheck?: true;
  /** The number of the last `restart` deployment, which replaces instances that are otherwise equal. */
  readonly restartedBy?: number;
}

export interface VersionImage extends ResolvedImage {
  /** The agent on which the tag named this image. */
  readonly foundOn: string;
  /** For a local image: the agents that had it when they were last asked. */
  readonly holders?: readonly string[];
}

/** A request to an agent (needs/image-fetches.ts). */
export interface ImageFetch extends ImageRequest {
  readonly agentId: string;
  readonly requestId: number;
  sentAtMs?: number;
  /** When the agent last replied, or else when the fetch began. */
  heardAtMs: number;
  result?: ImageResult;
}

export interface ConfigPin {
  readonly key: string;
  readonly version: number;
  /** Identifies the value in the configuration store. */
  readonly sequence: number;
  readonly digest: string;
}

/** Immutable, except through `ServiceStore.recordWrittenValues` and `setImage`. */
export interface Version extends Definition {
  readonly number: number;
  /** Versions with equal hashes run the same task, so an instance passes between them unrestarted. */
  readonly taskHash: string;
}

export interface Deployment extends Omit<DeploymentView, 'state' | 'endedAtMs'> {
  chart: ReturnType<typeof deploymentChart.restore>;
  /** When the chart entered its state. */
  sinceMs: number;
  readonly idempotencyKey?: string;
  /** Set if the deployment begins in `waiting`. Others begin in `canary`. */
  readonly preparation?: {
    /** The services whose deployments must succeed first. */
    readonly after: readonly string[];
    /** The tag is being resolved. The result may change the version, and the next two fields. */
    readonly awaitsImage?: boolean;
    readonly runsBeforeDeploy: boolean;
    readonly usesCanaries: boolean;
    /** The last good version keeps the indexes below this one meanwhile, and gets no others. */
    readonly keptCount: number;
  };
  beforeDeployTaskId?: string;
  /** Set when an instance of this version has used its tries: the number of its crashes. */
  crashes: number;
  message?: string;
  failure?: InstanceFailure;
}

/** Why the cluster stops an instance's task. `message` is a clause: `the agent a1 was drained`. */
export interface StopReason {
  readonly cause: EndCause;
  readonly message: string;
}

/** Why an instance or a deployment cannot take its next step (placement/waits.ts). */
export interface Wait {
  readonly kind: StartCondition | 'room' | 'successor' | 'beforeDeploy';
  /** The cause, if other services may share it. An alert names it. */
  readonly blocker?: Blocker | undefined;
  /** May examine every agent, and find that the wait is over. Call it only when somebody asks. */
  explain(): string | undefined;
}

/** What a task needs before it is submitted. */
export type StartCondition = 'network' | 'service' | 'link' | 'singleton' | 'volume' | 'image';

export interface Instance {
  readonly id: string;
  readonly service: string;
  readonly index: number;
  version: number;
  chart: ReturnType<typeof instanceChart.restore>;
  sinceMs: number;
  restarts: number;
  /** The current task; while the instance waits, the last one. */
  taskId?: string;
  /** Set while the current task has an agent. */
  location?: { readonly agentId: string; readonly address: string; readonly ports: number[] };
  /** What its place keeps unused, for the next leader. Only the place's newest instance has it. */
  kept?: readonly KeptAllocation[];
  lastFailure?: InstanceFailure;
  /** Its latest consecutive crashes, counted from the start of the deployment with this number. */
  tries?: Readonly<Record<'deployment' | 'crashes' | 'firstAtMs' | 'lastAtMs', number>>;
  /** The failures of its program that count toward `maxRestarts`. */
  failures?: number;
  /** The instance was available when it last crashed. */
  hasCrashedLate?: boolean;
  /** Set while the cluster stops the current task. It becomes part of the index's last end. */
  stopReason?: StopReason;
  /** The ports of other services that the current task was given (needs/links.ts). */
  links?: Readonly<Record<string, number>>;
  /** The revision of the configuration files that the current task has. */
  filesRevision?: number;
  readonly volatile: {
    /** When the chart entered its state, or this leader recovered it. */
    enteredAtMs: number;
    /** When the pending instance first had room only on an agent that has its share (placement/spreading.ts). */
    crowdedSinceMs?: number;
    /** When a draining instance was first absent from the znodes, and the catalog's revision then. */
    withdrawn?: { readonly atMs: number; readonly revision: number };
    /** When this leader first saw the instance retired. */
    retiredAtMs?: number;
    /** When the agent of this task first and last announced that it waits for the task's end. */
    shutdown?: { readonly taskId: string; readonly firstMs: number; readonly lastMs: number };
    filesSent?: { readonly atMs: number; readonly revision: number };
    filesError?: string;
    /** Why the pending instance is not submitted, or the outdated one not retired. */
    wait?: Wait;
    /** Its checks fail only by timing out. */
    isBusy?: boolean;
    /** A task that was killed in the queue, and whose successor is therefore no restart. */
    withdrawnTaskId?: string;
  };
}

/** Where an index with a volume has last run, with the ports that it gets again. */
export type StableLocation = NonNullable<Instance['location']> & { readonly index: number };

/** The agent of an application with networks. Of two choices, the higher generation is the later. */
export interface AgentBinding {
  readonly agentId: string;
  readonly generation: number;
  /** Where it returns if it cannot be launched here. Absent after a return, so that it does not alternate. */
  readonly formerAgentId?: string;
}

/** What a service had before the last apply of its application that changed it (rollout/last-apply.ts). */
export interface LastApply {
  /** The services of an application that were changed together have the same number. */
  readonly number: number;
  /** Absent if that apply has added the service. */
  readonly version?: number;
  /** Absent if they are too large for the record. */
  readonly schedules?: ServiceSchedules;
  readonly isUndone?: true;
}

export interface Service {
  readonly name: string;
  readonly owner: string;
  count: InstanceCount;
  chart: ReturnType<typeof serviceChart.restore>;
  sinceMs: number;
  /** Oldest first, and never empty. Only the last one can be in progress. */
  deployments: Deployment[];
  lastVersion: number;
  lastInstance: number;
  /**
   * The last version that was deployed successfully, and the one before it. They are absent until
   * the first and the second version have succeeded; see also `hasWorked`.
   */
  stableVersion?: number;
  previousVersion?: number;
  /**
   * Set from the success of a new version until one of its instances has stayed available for a
   * while. A crash loop in that time still rolls it back, which restores this `previousVersion`.
   * `replacedVersion` is set if it differs from the new one only in its secrets.
   */
  probation?: Readonly<{ version: number; previousVersion?: number; replacedVersion?: number }>;
  /** Set from the start of a stopped service until all its instances have been available. */
  isResuming?: true;
  /** Configuration changes up to this sequence number have had their deployment. */
  configSequence: number;
  /** The task of `beforeDeploy` until it has ended, even if its deployment was superseded. */
  beforeDeploy?: { readonly taskId: string; readonly deployment: number; isWithdrawn?: true };
  /** An unchanged file was applied, and gets a deployment only if its tag names another image. */
  imageCheck?: {
    readonly author: string;
    readonly after: readonly string[];
    readonly applyNumber?: number;
    error?: string;
  };
  lastApply?: LastApply;
  /** The versions whose `beforeDeploy` has succeeded. */
  preparedVersions?: number[];
  /** With `count: per-agent`: each agent's instance index. */
  agentIndexes: [agentId: string, index: number][];
  /** Never empty, and replaced as a whole (discovery/stable-ports.ts). */
  stableLocations?: readonly StableLocation[];
  /** The agents of the instances when all were last ready. A restarted cluster waits for them. */
  knownAgents?: string[];
  /** Each service of the application has a copy (placement/application-agent.ts). */
  binding?: AgentBinding;
  /** By instance index, its fixed address on the application's networks (needs/networks.ts). */
  addressIndexes?: readonly number[];
  /** A singleton's lost attempts, whose processes may still run. Never empty. */
  unconfirmed?: { readonly agentId: string; readonly attemptId: string }[];
  readonly volatile: {
    readonly versions: Map<number, Version>;
    /** Oldest first. */
    readonly instances: Set<Instance>;
    /** By index. Like versions and instances, each is a record of its own. */
    readonly lastEnds: Map<number, InstanceEnd>;
    /** For the metrics: the restarts of instances, and the deployments that have reached each state. */
    readonly counts: Partial<Record<'restarts' | DeploymentState, number>>;
    /** Emptied for each deployment and each `imageCheck`. */
    readonly imageFetches: Map<string, ImageFetch>;
    /** Why the agent of a new instance could not fetch the image, in this pass. */
    imageFailure?: string;
    /** The indexes that should have an instance. */
    indexes: readonly number[];
    /** What the deployment waits for in its first two states, or else its `imageCheck`. */
    wait?: Wait;
    /** The indexes that have no instance and no place, because `beforeDeploy` needs their room. */
    yieldedIndexes?: readonly number[];
    /** The waiting instances have no places, because a dependency needs their room. */
    yieldsToDependency?: boolean;
    /** An earlier version whose `listen` ports other instances still use. */
    linkedVersion?: Version;
    /** The dependents that are still stopping. Until they have, the service keeps serving. */
    stopsAfter?: readonly string[];
    /** The latest crashes, oldest first (placement/suspects.ts). */
    crashes?: readonly { agentId: string; taskHash: string; weight: number; atMs: number }[];
    /** Set while the deployment lacks room that it cannot make (placement/blockage.ts). */
    blockedSinceMs?: number;
    /** A new instance has needed the room of an old one. Kept until the instances are complete. */
    roomWarning?: string;
    /** The most updated instances that the deployment has had in its state, and since when. */
    progress?: { readonly updated: number; readonly atMs: number; readonly isInstalling: boolean };
  };
}

export function getDeployment({ deployments }: Service): Deployment {
  return deployments.at(-1)!;
}

export function getVersion(service: Service, number: number): Version {
  return service.volatile.versions.get(number)!;
}

/** Returns the version that is being deployed, or else the last good one, or else the last one tried. */
export function getTargetVersion(service: Service): Version {
  const { chart, version } = getDeployment(service);
  return getVersion(service, chart.isActive ? version : (service.stableVersion ?? version));
}

/** Returns the last good version and the target version, which may be the same. */
export function listLiveVersions(service: Service): Version[] {
  const target = getTargetVersion(service);
  return [...new Set([getVersion(service, service.stableVersion ?? target.number), target])];
}

/** Returns the live versions, and those of the instances that have an agent. */
export function listPlacedVersions(service: Service): Version[] {
  const placed = listInstances(service).filter(({ location }) => location !== undefined);
  const versions = placed.map(({ version }) => getVersion(service, version));
  return [...new Set([...listLiveVersions(service), ...versions])];
}

/** Returns the version to which a crash loop during the probation would roll back. */
export function getFallbackVersion(service: Service): Version | undefined {
  const { probation, previousVersion, volatile } = service;
  return probation && volatile.versions.get(probation.replacedVersion ?? previousVersion ?? 0);
}

/** Returns the versions that have an instance, or may get one although nobody asks for it. */
export function listNeededVersions(service: Service): Version[] {
  const running = listInstances(service).map(({ version }) => getVersion(service, version));
  return [...new Set(running.concat(listLiveVersions(service), getFallbackVersion(service) ?? []))];
}

/** Returns the versions whose `listen` ports the service holds. */
export function listListeningVersions(service: Service): Version[] {
  return listLiveVersions(service).concat(service.volatile.linkedVersion ?? []);
}

export function listInstances(service: Service): Instance[] {
  return [...service.volatile.instances];
}

/**
 * Whether the service has had a good version, or has a ready instance. While a version whose
 * instances have ended is being replaced, `stableVersion` is unset, and only `previousVersion`
 * shows that.
 */
export function hasWorked(service: Service): boolean {
  const goodVersion = service.stableVersion ?? service.previousVersion;
  return goodVersion !== undefined || listInstances(service).some(isReady);
}

export function hasCanaries(service: Service): boolean {
  const { value } = getDeployment(service).chart;
  return value === 'canary' || value === 'awaitingPromotion';
}

/** Whether the deployment may not replace any instance yet. */
export function isPreparing(service: Service): boolean {
  const { value } = getDeployment(service).chart;
  return value === 'waiting' || value === 'preparing';
}

/** Whether the deployment does not know its image yet. */
export function awaitsImage(service: Service): boolean {
  const { chart, preparation } = getDeployment(service);
  return chart.value === 'waiting' && preparation?.awaitsImage === true;
}

export function isResolvingImage(service: Service): boolean {
  const { imageCheck } = service;
  return awaitsImage(service) || (imageCheck !== undefined && imageCheck.error === undefined);
}

/** Whether the service belongs in discovery. */
export function isServing({ chart, volatile }: Service): boolean {
  return chart.isActive || Boolean(volatile.stopsAfter?.length);
}

/** Names the place (rollout/places.ts) that an instance shares with its successors, but not with a canary. */
export function getPlaceId(
  service: Service,
  { index, version }: { readonly index: number; readonly version?: number },
): string {
  const isCanary = hasCanaries(service) && version === getDeployment(service).version;
  return `${service.name}[${index}]${isCanary ? ' (canary)' : ''}`;
}

export function getCommandPlaceId({ name }: Service): string {
  return `${name}[beforeDeploy]`;
}

export function isReady({ chart }: Instance): boolean {
  return chart.value === 'ready' || chart.value === 'available';
}

export function hasCompleted({ chart }: Instance): boolean {
  return chart.value === 'completed';
}

export function hasFailed({ chart }: Instance): boolean {
  return chart.value === 'failed';
}

/** Whether the instance's program has ended, and is not restarted. */
export function hasEnded(instance: Instance): boolean {
  return hasCompleted(instance) || hasFailed(instance);
}

/** A deployment replaces the instances that had failed before it began. */
export function isDueForRetry(service: Service, instance: Instance): boolean {
  const { chart, number } = getDeployment(service);
  if (!hasFailed(instance) || !chart.isActive || isPreparing(service)) return false;
  return instance.tries?.deployment !== number;
}

export function isRetired({ chart }: Instance): boolean {
  return chart.value === 'draining' || chart.value === 'stopping';
}

/**
 * An instance that has become available has left its crash loop. The exception is a program that
 * keeps crashing only after it has become available (`hasCrashedLate`), which would otherwise seem
 * to recover at each restart.
 */
export function isInCrashLoop({ chart, hasCrashedLate = false }: Instance): boolean {
  if (chart.context.crashes < CRASH_LOOP_THRESHOLD) return false;
  return chart.value !== 'available' || hasCrashedLate;
}

export function countEvent({ volatile }: Service, event: 'restarts' | DeploymentState): void {
  volatile.counts[event] = (volatile.counts[event] ?? 0) + 1;
}

/** Counts the available or completed instances of the target version. */
export function countUpdated(service: Service): number {
  const { number } = getTargetVersion(service);
  return listInstances(service).filter(
    (one) => one.version === number && (one.chart.value === 'available' || hasCompleted(one)),
  ).length;
}
