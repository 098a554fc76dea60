/**
 * A framework that lives in the process of the leading master, for one leadership: what it is given, and what it gives.
 *
 * It uses resources as every framework does, through its link; being so near, its writes leave in one multi with the
 * master's own, and its endpoints are offered and withdrawn with the master's leadership.
 */
import type { z } from 'zod';
import type { NamedVolumes } from '../../../protocol/agents/volume-api.ts';
import type { Metrics } from '../../../protocol/cluster/cluster-api.ts';
import type { MesozooError } from '../../../protocol/core/errors.ts';
import type { AgentId, Epoch, FrameworkId } from '../../../protocol/core/ids.ts';
import type { FrameworkInfo } from '../../../protocol/frameworks/framework-api.ts';
import type { ServiceName } from '../../../protocol/nats/subjects.ts';
import type { Resources } from '../../../protocol/resources/resources.ts';
import type { TaskState } from '../../../protocol/tasks/task-states.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import type { multiOperation } from '../../../protocol/znodes/znode-api.ts';
import type { CoordClient } from '../../client/contract.ts';
import type { TreeMemory, TreeReader } from '../../client/tree-reader.ts';
import type { PlantedBugs } from '../../core/planted.ts';
import type { Ports } from '../../ports/actor.ts';
import type { Caller } from '../auth/caller.ts';
import type { Seal } from '../auth/seal.ts';
import type { Span, Sums } from '../recent-sums.ts';
import type { SchedulerLink } from './scheduler-link.ts';

/** Begins the reason why an agent is not allowed for a task that starts in its submitter's directory. */
export const MISSING_DIRECTORY = 'it does not have the directory';

export type Write = z.input<typeof multiOperation>;
/** Writes that must be decided together. */
export type WriteGroup = readonly Write[];

/** Each is made only when it is asked for. */
export function* oneAfterAnother(all: readonly Iterable<WriteGroup>[]): Generator<WriteGroup> {
  for (const groups of all) yield* groups;
}

export interface Respond {
  (value: unknown): void;
  /** For values whose form depends on that of the answer. */
  readonly form: 'json' | 'msgpack';
}

/** An endpoint of the leading master. */
export interface Route {
  /** NATS service that the endpoint belongs to. */
  readonly service: ServiceName;
  readonly name: string;
  readonly subject: string;
  readonly description: string;
  readonly schema: z.ZodType;
  /** Of one request. */
  readonly bytesMax: number;
  /** A smaller bound for most of them. */
  readonly bytesMaxOf?: (input: Readonly<Record<string, unknown>>) => number;
  /** Throws MesozooError for who asks too often, and is to cost little: asked before a request is read. */
  readonly admitCaller?: (reply: string | undefined) => void;
  /** The same before it is checked. */
  readonly admit?: (input: Readonly<Record<string, unknown>>, reply: string | undefined) => void;
  /** Nobody else gets as far as `handle`. */
  readonly isForOperators?: boolean;
  /** Throws MesozooError for a refusal; answers through `respond`, at once or later, once. */
  readonly handle: (
    request: never,
    respond: Respond,
    refuse: (error: MesozooError) => void,
    caller: Caller,
  ) => void;
  /** The master is being stopped, and nothing more comes: what could be open for long is to be answered now. */
  readonly drained?: () => void;
  /** Told of a refusal that nobody waits for. */
  readonly refused?: (
    input: Readonly<Record<string, unknown>>,
    error: MesozooError,
    caller: Caller,
  ) => void;
}

/** Agents look at it with the rights of `account`, or without one with their own. */
export interface Directory {
  readonly path: string;
  readonly account?: string | undefined;
}

/** `asked`: how many agents. `problem`: why one of them could not look. */
export type DirectoryFound = (agents: readonly AgentId[], asked: number, problem?: string) => void;

/** Which agents have one certain directory, and not another one of the same name. */
export interface DirectorySearch {
  /**
   * `mark`: a file in it, or, where none can be made, what the directory looks like (see protocol/tasks/spec/task-info.ts). `found` is
   * called once, later, also with none; never, if the leadership ends first.
   */
  find(directory: Directory, mark: string, found: DirectoryFound): void;
  /** Further ones that have the same directory as these; `found` is called once, later, or never. */
  findMore(
    directory: Directory,
    known: readonly AgentId[],
    found: (agents: readonly AgentId[]) => void,
  ): void;
}

/** Where the secrets of tasks are kept: on the disks of the masters. */
export interface SecretKeeping {
  /**
   * `done` gets the id of the set, or DISK_FULL or DISK_FAILED, when the masters that run have it: at once or later; never,
   * if the leadership ends first. Throws TOO_MANY_REQUESTS.
   */
  keep(
    owner: string,
    variables: Readonly<Record<string, string>>,
    done: (result: string | MesozooError) => void,
  ): void;
  /** Once, after recovery: from then on sets are removed that have not been in use for their time. */
  watchUse(inUse: SecretsInUse): void;
}

export interface SecretsInUse {
  /** `endedToo`: also by tasks that have ended and are still in the tree. */
  ids(which: { readonly endedToo: boolean }): ReadonlySet<string>;
  /** For so long after it has left the tree a task can be run again. */
  readonly keptMs: number;
}

export interface BundledDeps {
  /** Its transport is the master's. */
  readonly ports: Ports;
  readonly cluster: string;
  readonly epoch: Epoch;
  readonly link: SchedulerLink;
  /** For reading what a former leadership has written. */
  readonly client: CoordClient;
  /** What was read ahead of that. */
  readonly memory: TreeMemory;
  /** Of the system's znodes. */
  readonly acl: AclEntry[];
  /** Of those that say what a task runs. */
  readonly privateAcl: () => AclEntry[];
  /** With the rights that he has now; one who is no user any more has none. */
  readonly callerOf: (owner: string) => Caller;
  /** That his tasks run as; undefined only for `local`, where that is root. */
  readonly accountOf: (owner: string) => string | undefined;
  /** See `Visitor`. */
  readonly passwordMarkOf: (name: string) => string | undefined;
  /** Runs once everything that was changed before is decided; never, if the leadership ends first. */
  readonly afterwards: (effect: () => void) => void;
  /** How many effects wait: what bounds how many requests are taken. */
  readonly backlog: () => number;
  /** For what agents alone may read. */
  readonly seal: Seal;
  readonly secrets: SecretKeeping;
  readonly directories: DirectorySearch;
  /** Throws NO_VOLUME, or BAD_REQUEST where no one agent has them all. */
  readonly checkVolumes: (named: NamedVolumes, owner: string) => void;
  readonly planted: PlantedBugs;
}

export type TaskMetrics = Pick<
  Metrics,
  'taskSchedulingDelay' | 'taskSuccessRate' | 'counters' | 'queues'
>;

/** What became of tasks: sums, of which ratios are made. */
export type Outcomes = {
  readonly ended: number;
  readonly finished: number;
  /** Neither finished nor killed. */
  readonly failed: number;
  /** Of those that ended after running. */
  readonly runSeconds: number;
  readonly sinceSubmissionSeconds: number;
  readonly started: number;
  /** From submission to start. */
  readonly delaySeconds: number;
};

/** Wall times. */
export interface PastHolding {
  readonly role: string;
  readonly resources: Resources;
  readonly fromMs: number;
  readonly toMs: number;
}

export interface BundledFramework {
  readonly id: FrameworkId;
  readonly info: FrameworkInfo;
  readonly routes: readonly Route[];
  /** Reads what a former leadership has left; `ready` is called once, in order to be subscribed. */
  recover(ready: () => void): void;
  /** From time to time. */
  tick(): void;
  /** Before the writes of a turn: what it still has to call. Then nothing changes until they are taken. */
  beforeWrites(): void;
  /** What has changed in this turn: decided before what the master itself has to write. */
  takeChanges(): Iterable<WriteGroup>;
  metrics(): TaskMetrics;
  /** `Outcomes` by role with those below it, and under `''` of all: of late, or of all tasks that are still known. */
  outcomes(span?: Span): Sums;
  /** Those of all in each minute of the last hour, the oldest first. */
  outcomesByMinute(): readonly Partial<Outcomes>[];
  /** After `recover`: what tasks that have ended held, as far as the tree still has it. */
  pastHoldings(): Iterable<PastHolding>;
  /** Sentences for operators: what is wrong, and what to do. */
  warnings(): readonly string[];
  /** The id of one that names this volume of its owner and has not ended. */
  taskWithVolume(name: string, owner: string): string | undefined;
  /** Some task waits or runs. */
  hasLiveTasks(): boolean;
  countByState(): Readonly<Record<TaskState, number>>;
  end(): void;
}

/** What a master has of such a framework, whether it leads or not. */
export interface BundledMaker {
  readonly id: FrameworkId;
  make(deps: BundledDeps): BundledFramework;
  /** While it does not lead: asks for the `records` that `recover` will ask for. */
  readAhead(reader: TreeReader): void;
}
