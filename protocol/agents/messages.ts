/**
 * The messages between masters and agents, in MessagePack on `mz.master.to.<id>` and
 * `mz.agent.to.<id>`. Each message is declared only here. Each side has a table of handlers:
 * actors/agent/message-dispatcher.ts and actors/master/agents/.
 *
 * Any message may be lost, duplicated or delayed, so each is matched by epoch, attempt and update
 * number.
 *
 * An epoch is the number of a master's leadership. An attempt is one run of a task on an agent. A
 * revocable attempt runs on lent cpus, which other tasks have been allocated but do not use.
 */

import { allowances } from '../auth/user-api.ts';
import { location } from '../cluster/duplicates.ts';
import {
  anyText,
  bytes,
  type Checked,
  check,
  createMessageReader,
  flag,
  integer,
  isMap,
  list,
  type MessagesOf,
  matching,
  numberIn,
  oneOf,
  optional,
  type RecordOf,
  record,
  refine,
  table,
  text,
} from '../core/checks.ts';
import { CLUSTER_VERSION_PATTERN } from '../core/cluster-version.ts';
import { limits } from '../core/limits.ts';
import type { ExecutorInfo, ExecutorProgram, StatusDetails } from '../frameworks/executor-api.ts';
import type { FrameworkInfo } from '../frameworks/framework-info.ts';
import { catalogEntry, proxyReport } from '../services/catalog.ts';
import { imageRequestFields, imageResult } from '../services/spec/images.ts';
import { checkResults } from '../tasks/check-results.ts';
import { outputNames } from '../tasks/spec/process-settings.ts';
import { type SignalTarget, signalTargets, taskSignals } from '../tasks/spec/signals.ts';
import type { TaskInfo } from '../tasks/spec/task-info.ts';
import { type TaskState, taskReasons } from '../tasks/task-states.ts';
import { terminalSize } from './attachment.ts';
import {
  agentFault,
  agentId,
  amount,
  attemptId,
  batchOf,
  epoch,
  execOutput,
  longText,
  markerFileName,
  masterId,
  milliseconds,
  number,
  requestId,
  requestText,
  resources,
  timestampMs,
  token,
  topic,
} from './message-fields.ts';
import { obstacle, prerequisite, prerequisiteKind, probeResultFields } from './prerequisites.ts';
import { revocations } from './revocation.ts';

// ── Master to agent ─────────────────────────────────────────────────────────────────────────────────────────

/** `noop` finishes immediately without a process, for scheduler benchmarks. */
export type ExecutorName = 'process' | 'noop';

const volumeId = matching(/^\w{1,63}-[0-9a-f]{16}$/);
const messageData = text(limits.executorMessageBytes);

const moveId = matching(/^[0-9a-f]{16}$/);

const launchVolume = record({
  id: volumeId,
  name: longText,
  path: longText,
  /** 0: no limit. */
  sizeMiB: amount,
  isReadOnly: optional(flag),
  /** The volume holds a service's data, so the launch must fail if its directory is missing. */
  mustExist: optional(flag),
});
export type LaunchVolume = Checked<typeof launchVolume>;

/** Describes a task that runs under an executor of its framework. */
const membership = record({
  /** The executor's launch. Agents run only those of custom executors. */
  executor: attemptId,
  executorId: longText,
  isCustom: flag,
  /** All tasks of its LAUNCH_GROUP, including this one. */
  group: optional(list(attemptId)),
});
export type Membership = Checked<typeof membership>;

/** The framework and role of a launch, used only for display in the agent's API. */
const origin = record({
  role: longText,
  /** Includes the framework's id. Absent for the bundled framework. */
  framework: optional(check<FrameworkInfo>(isMap)),
  /** Set for a task of a default executor. */
  executor: optional(check<ExecutorInfo>(isMap)),
});
export type Origin = Checked<typeof origin>;

const clusterFields = {
  /**
   * While the cluster has no users, an agent need not map the principals of its credentials file to
   * users.
   */
  hasUsers: optional(flag),
  clusterVersion: optional(refine(longText, (text) => CLUSTER_VERSION_PATTERN.test(text))),
};

/** The user who was authorized to attach or exec. Absent for `local`. */
const user = optional(record({ name: longText, credentialVersion: optional(longText) }));

const [isNamedTarget, isStepNumber] = [oneOf(signalTargets), integer()];
const signalTarget = check<SignalTarget>((value) => isNamedTarget(value) || isStepNumber(value));

/** The agent validates `info` separately, so that it can reject an invalid task with an update. */
const launchFields = {
  attemptId,
  info: check<TaskInfo>(isMap),
  volumes: optional(list(launchVolume)),
  membership: optional(membership),
  /** Absent for a submitted task in the default role. */
  origin: optional(origin),
  /** Set if the launch starts a custom executor. */
  program: optional(check<ExecutorProgram>(isMap)),
  /** Absent for `local`. */
  owner: optional(longText),
  /**
   * Absent for root, which may use any account. A task that names none then runs as the agent's
   * account.
   */
  ownerAccount: optional(longText),
  frameworkAccount: optional(longText),
  /** With an image: whether `owner` has the permission `docker`. */
  mayUseDocker: optional(flag),
  /** Only for a submitted task. The agent rejects the launch if its host lacks one of them. */
  prerequisites: optional(list(prerequisite)),
  executor: oneOf<ExecutorName>(['process', 'noop']),
  /**
   * The attempt borrows its cpus, and runs at idle priority. The agent rejects it with
   * REASON_INSUFFICIENT_RESOURCES unless its other resources are free. The agent itself evicts such
   * attempts when an ordinary launch needs those resources, and starts that launch afterwards.
   */
  revocable: optional(flag),
};

/** What distinguishes a launch from a similar one. `command` has only the fields that differ. */
const launchDifference = record({
  attemptId,
  info: check<Pick<TaskInfo, 'name' | 'task_id'> & { command: Partial<TaskInfo['command']> }>(
    isMap,
  ),
});
export type LaunchDifference = Checked<typeof launchDifference>;

/**
 * Tells apart the agents that have one id, because a disk was copied (docs/design/hosts.md#copies).
 * A master names the addressee, and an agent itself.
 */
const incarnation = optional(token);

/** An incarnation that wants to register in place of another. */
const newcomer = record({ incarnation: token, location });

/**
 * `afterSerial` is the `serial` of the agent's last registration when the message was sent. An agent
 * ignores a launch from before the last reply that it has seen.
 */
const fromMaster = { masterId, epoch, incarnation, afterSerial: optional(number) };

const masterMessages = {
  /**
   * The reply to `register`. `abandon` lists the attempts to kill because the master has given them
   * up.
   */
  registered: {
    /** Counts the registrations with this leader, from 1. */
    serial: optional(numberIn(1, Number.MAX_SAFE_INTEGER)),
    /**
     * The `round` of the `register` that this answers. An agent that is registering ignores a
     * delayed reply to an earlier round: launches may follow that reply which the master has
     * abandoned since.
     */
    round: optional(numberIn(0, Number.MAX_SAFE_INTEGER)),
    pingIntervalMs: milliseconds,
    pingTimeoutMs: numberIn(1, 86_400_000),
    abandon: list(attemptId),
    /**
     * The agent is marked gone or down for maintenance. It gets this reply only so that it kills
     * its tasks.
     */
    isRejected: optional(flag),
    ...clusterFields,
  },
  /** The master does not know the agent, which must register again. */
  registerAgain: {},
  /**
   * Another process wants to register under this agent's id. Either the host has rebooted, or its
   * disk was copied. The master asks the registered incarnation, and refuses the newcomer if that
   * answers.
   */
  challenge: { newcomer },
  /** The reply to `register` if the incarnation on `holder` has answered. The addressee exits. */
  duplicate: { holder: location },
  ping: {
    ...clusterFields,
    /** The current size of each of the agent's volumes, by id. A volume can grow while it is used. */
    volumeSizesMiB: optional(table(amount)),
    /** Attempts to abandon, and to list in `pong.ended` once their tasks have no process here. */
    confirmEnded: optional(list(attemptId)),
    /** Ranks of gangs that have another rank on a silent agent. */
    partitioned: optional(list(attemptId)),
    /**
     * The next ping may take this long, because the agent is idle
     * (docs/design/masters.md#agents-without-sessions).
     */
    nextInMs: optional(numberIn(1, 86_400_000)),
  },
  /** The reply to `draining`: the master drains and kills these of its `instances`. */
  retiring: { attemptIds: list(attemptId) },
  launch: launchFields,
  /** The launches and acknowledgements of one turn (batches.ts). */
  batch: {
    launches: batchOf(record({ first: record(launchFields), others: batchOf(launchDifference) })),
    acknowledgements: batchOf(record({ attemptId, number })),
  },
  /** `cause` is only for the task's `endReport`. */
  kill: {
    attemptId,
    graceMs: milliseconds,
    /** The task first gets its warning signal and this time. A later kill without it ends the wait. */
    warningMs: optional(milliseconds),
    cause: optional(oneOf(['requeue', 'preemption'] as const)),
  },
  /**
   * Replaces the attempt's time limit, and suspends or resumes it. `isSuspended` is absent if it
   * never was. Repeated until the agent replies with `amended`; a lower `revision` is stale.
   */
  amend: {
    attemptId,
    revision: number,
    timeoutMs: optional(numberIn(0, Number.MAX_VALUE)),
    isSuspended: optional(flag),
  },
  /**
   * Makes a revocable attempt ordinary, as does a repeated launch without `revocable`. Send it before
   * launches that could evict the attempt. There is no reply: repeat it while `usage` or `register`
   * lists the attempt as revocable. Until it arrives, the agent may still revoke the attempt.
   */
  promote: { attemptId },
  /** Kills the attempt without further status updates, because the master has given it up. */
  abandon: { attemptId },
  /** A message from a framework to its custom executor. */
  message: { attemptId, data: messageData },
  /**
   * Brings the agent's service catalog from the revision `since` to `revision`; each epoch counts
   * from 0. `names` lists all services. The agent ignores the changes unless its own revision is
   * between the two, and always replies with `catalogApplied`.
   */
  catalog: {
    since: integer(),
    revision: number,
    names: list(text(64)),
    changed: list(catalogEntry),
  },
  /**
   * Atomically replaces files in the attempt's sandbox, and then sends the signals of those that have
   * changed. Repeated until the agent replies with `filesReplaced`; a lower `revision` is stale.
   */
  replaceFiles: {
    attemptId,
    revision: number,
    files: list(
      record({ path: longText, data: longText, signal: optional(oneOf([...taskSignals])) }),
    ),
  },
  /** Repeated until `imageFetched` has a result. */
  fetchImage: { service: longText, requestId: integer(), ...imageRequestFields },
  /** The volume was destroyed. Repeated until the agent replies with `volumeRemoved`. */
  removeVolume: { volumeId },
  probeVolume: { requestId, volumeId },
  /** Repeated until the source of a move replies with `volumesUnused`. */
  confirmUnused: { moveId, volumeIds: list(volumeId) },
  /**
   * Has the target of a move fetch each `sourceId` from the agent `source`, as the volume `id`. A dry
   * run only checks that it could. Repeated until `copyReport` says that it is done.
   */
  copyVolumes: {
    moveId,
    isDryRun: flag,
    source: agentId,
    grant: anyText,
    volumes: list(record({ id: volumeId, sourceId: volumeId, mustExist: flag })),
  },
  /** This update and all earlier ones are committed. */
  acknowledge: { attemptId, number },
  readOutput: {
    requestId,
    attemptId,
    stream: oneOf(outputNames),
    offset: integer(),
    length: integer(1),
  },
  /**
   * Publishes new output as that of `taskId`, on the subjects of each user in `listeners` (default:
   * `local`).
   */
  follow: {
    requestId,
    attemptId,
    taskId: topic,
    leaseMs: milliseconds,
    listeners: optional(list(longText)),
  },
  /** A client wants to attach to the task (attachment.ts). */
  attach: { requestId, attemptId, user },
  /**
   * Runs a command inside the attempt, at most once. With `buffered` the reply comes when it exits;
   * otherwise a client attaches.
   */
  exec: {
    requestId,
    attemptId,
    argv: list(requestText),
    env: table(requestText),
    user,
    /** That of `user`. */
    allowance: oneOf([...allowances]),
    terminal: optional(terminalSize),
    buffered: optional(record({ stdin: requestText, timeoutMs: milliseconds })),
  },
  /** Delivered at most once, even if the message is repeated. */
  signal: {
    requestId,
    attemptId,
    signal: oneOf([...taskSignals]),
    to: signalTarget,
    /** No target was chosen, so the agent ignores `to`. */
    isDefaultTarget: optional(flag),
  },
  /**
   * Checks that `account` (default: the agent's) can see the directory, and `markerFile`
   * if one is named. With `kind` it checks that prerequisite, and `path` may be empty.
   */
  probeDirectory: {
    requestId,
    account: optional(longText),
    /** `account` is a uid in decimal digits, and not a name. */
    isUid: optional(flag),
    kind: optional(prerequisiteKind),
    path: longText,
    markerFile: optional(markerFileName),
  },
};

export type MasterMessages = MessagesOf<typeof masterMessages, RecordOf<typeof fromMaster>>;
export type MasterMessage = MasterMessages[keyof MasterMessages];
/** A master's message without `masterId` and `epoch`. */
export type MasterMessageBody = MessagesOf<typeof masterMessages>[keyof typeof masterMessages];
/** Throws BAD_REQUEST for an invalid message. */
export const readMasterMessage = createMessageReader(masterMessages, fromMaster);

/**
 * Announces the leader to agents that cannot watch the election. With `spreadMs` the leader has
 * just recovered, and waiting agents should spread their registrations over that time. Throws
 * BAD_REQUEST for an invalid message.
 */
export const readLeaderAnnouncement = createMessageReader(
  { leading: { hostname: longText, spreadMs: optional(integer()) } },
  fromMaster,
);

// ── Agent to master ─────────────────────────────────────────────────────────────────────────────────────────

const attemptStates = [
  'TASK_STARTING',
  'TASK_RUNNING',
  'TASK_KILLING',
  'TASK_FINISHED',
  'TASK_FAILED',
  'TASK_KILLED',
  'TASK_LOST',
] as const satisfies readonly TaskState[];
export type AttemptState = (typeof attemptStates)[number];

const agentInfo = record({
  hostname: longText,
  ip: optional(text(64)),
  /** The HTTP port, if HTTP is enabled. */
  port: optional(integer()),
  total: resources,
  attributes: table(longText),
  version: longText,
  /** The account that the agent runs as. */
  account: optional(record({ name: longText, uid: integer() })),
  /** The agent's `formatVersions.agentProtocol`. */
  protocolVersion: optional(integer()),
  /** Why the agent never lends cpus, and the remedy. */
  whyNotLending: optional(longText),
});
export type AgentInfo = Checked<typeof agentInfo>;

/** The updates of an attempt are numbered from 1, and are retried in order until acknowledged. */
const statusUpdate = record({
  attemptId,
  number,
  state: oneOf(attemptStates),
  atMs: timestampMs,
  reason: optional(oneOf(taskReasons)),
  message: optional(longText),
  /** Set, with TASK_KILLED and REASON_CONTAINER_PREEMPTED, if the agent revoked the attempt. */
  revocation: optional(oneOf(revocations)),
  /** Present, possibly empty, in an update that a custom executor sent. */
  details: optional(check<StatusDetails>(isMap)),
  exitCode: optional(integer(Number.MIN_SAFE_INTEGER)),
  /** With REASON_AGENT_RESTARTED: the host has rebooted without a shutdown. */
  hostCrashed: optional(flag),
  signal: optional(text(32)),
  /** The program was missing or not executable, or a submitted task's output could not be opened. */
  notExecuted: optional(flag),
  /** See `KillDetails`. */
  killedAfterSeconds: optional(numberIn(0, Number.MAX_SAFE_INTEGER)),
  memoryKill: optional(text(200)),
  /** It failed while its host lacked disk space, a prerequisite, or the memory of its allocation. */
  failedWithHost: optional(flag),
  /** The launch failed because the directories of these volumes are missing. */
  missingVolumes: optional(list(volumeId)),
  /** Why the launch was rejected. */
  obstacle: optional(obstacle),
  checks: optional(checkResults),
  /** The pid of the started process, or of the task's custom executor. */
  pid: optional(integer()),
  /** Set for a task with an image. `address` is set unless it uses the host's network. */
  container: optional(record({ id: text(128), network: text(128), address: optional(text(64)) })),
  /** The report file of an ended attempt. */
  report: optional(text(limits.reportBytes)),
  /** See `Report`. */
  reportTruncated: optional(flag),
  reportAltered: optional(flag),
  /** The total usage of an ended attempt. `memMiB` is the observed peak. */
  used: optional(
    record({
      cpuSeconds: numberIn(0, Number.MAX_VALUE),
      memMiB: optional(amount),
      /** Set only if the wall clock was changed while the attempt ran. */
      wallSeconds: optional(amount),
      stdoutBytes: optional(integer()),
      stderrBytes: optional(integer()),
    }),
  ),
});
export type StatusUpdate = Checked<typeof statusUpdate>;

/** An attempt that the agent still tracks: live, or ended with unacknowledged updates. */
const attemptReport = refine(
  record({
    attemptId,
    state: oneOf<AttemptState | 'TASK_STAGING'>([...attemptStates, 'TASK_STAGING']),
    resources,
    /** The attempt was launched as revocable, and has not been promoted. */
    revocable: optional(flag),
    unacknowledged: list(statusUpdate),
  }),
  (report) => report.unacknowledged.every((update) => update.attemptId === report.attemptId),
);
export type AttemptReport = Checked<typeof attemptReport>;

const fromAgent = { agentId, incarnation };

const agentMessages = {
  /**
   * `epoch` is that of the leader that the agent detected. A master with another epoch ignores the
   * message.
   */
  register: {
    epoch,
    info: agentInfo,
    attempts: list(attemptReport),
    /**
     * The `serial` of this leader's last `registered`, or 0. A delayed registration lacks the
     * attempts that were launched after it was sent. The master gives up a missing attempt only if
     * this number shows that the report is recent enough.
     */
    afterSerial: optional(numberIn(0, Number.MAX_SAFE_INTEGER)),
    /** The same in a registration and its retries. The master echoes it in `registered`. */
    round: optional(numberIn(0, Number.MAX_SAFE_INTEGER)),
    /** No master has accepted this incarnation yet: the host has rebooted, or is a copy. */
    isNewcomer: optional(flag),
  },
  challengeAnswered: { newcomer },
  /**
   * The agent has checkpointed the epoch and rejects older ones, so the master may launch tasks on
   * it. `serial` is that of the `registered` on which it has acted.
   */
  epochAccepted: { epoch, serial: optional(numberIn(1, Number.MAX_SAFE_INTEGER)) },
  pong: {
    epoch,
    /** The GPUs and ports that programs outside the cluster use, and the failed GPUs of no attempt. */
    externallyUsed: optional(resources),
    fault: optional(agentFault),
    /** The last measurement of each volume of the ping, by id. */
    volumeUsageMiB: optional(table(amount)),
    ended: optional(list(attemptId)),
  },
  status: { epoch, update: statusUpdate },
  /** Several `status` messages, in order. */
  statuses: { epoch, updates: batchOf(statusUpdate) },
  /** Sent each second while attempts run, and sooner if `lendableCpus` rises while cpus are lent. */
  usage: {
    epoch,
    /** Includes the attempts that have ended since the previous sample. */
    cpus: amount,
    memMiB: amount,
    /** The part of `cpus` that revocable attempts used. Absent if 0. */
    revocableCpus: optional(amount),
    /**
     * The cpus that ordinary attempts have and do not use, including those that are lent already.
     * Absent if 0.
     */
    lendableCpus: optional(amount),
    /** Why the agent lends nothing at present, whatever is unused. */
    whyNotLending: optional(longText),
    attempts: list(
      record({
        attemptId,
        cpuSeconds: numberIn(0, Number.MAX_VALUE),
        /** The average since the previous sample. */
        cpus: optional(amount),
        processes: optional(integer()),
        gpuLoadPercent: optional(amount),
        gpuMemMiB: optional(amount),
        revocable: optional(flag),
        memMiB: amount,
      }),
    ),
  },
  /** The agent rejected a message with a stale epoch. `epoch` is the newest that it knows. */
  refused: { epoch, messageType: longText },
  /**
   * The agent is shutting down. It rejects launches and reports the attempts that end; `leaving`
   * follows. It repeats this at each ping, with the `instances` of services that must end with it.
   */
  draining: { epoch, instances: optional(list(attemptId)) },
  /** A message from a custom executor to its framework. */
  message: { attemptId, data: messageData },
  volumeRemoved: { volumeId },
  /** `hasFiles` is false also for a directory that is missing or cannot be read. */
  volumeProbed: { requestId, hasFiles: flag },
  /** No attempt that uses one of the volumes of `confirmUnused` has a process, or can get one. */
  volumesUnused: { moveId },
  /** With `isDone` and without `error`, the copies are verified and on disk. */
  copyReport: {
    moveId,
    isDryRun: flag,
    copiedBytes: integer(),
    totalBytes: optional(integer()),
    isDone: flag,
    error: optional(text(512)),
  },
  /**
   * The catalog revision by which the agent's proxy routes, or 0 if it has none of this epoch. Also
   * sent when `report.draining` or `report.errors` changes.
   */
  catalogApplied: { epoch, revision: integer(), report: proxyReport },
  /** With `error`, the master tries again later. */
  filesReplaced: { attemptId, revision: number, error: optional(text(512)) },
  /** Without `result`, the agent is still at work. */
  imageFetched: { service: longText, requestId: integer(), result: optional(imageResult) },
  /** This revision of `amend`, or a later one, is checkpointed. */
  amended: { attemptId, revision: number },
  /** An action of a user on the agent's HTTP API, for the audit log. */
  auditEvent: {
    principal: text(256),
    from: text(128),
    attemptId,
    action: oneOf(['LAUNCH_CONTAINER', 'KILL_CONTAINER', 'ATTACH_CONTAINER']),
  },
  /** A request that the agent's HTTP API refused. `user` is empty unless it was authenticated. */
  auditRefusal: { user: text(256), address: text(128), route: text(128), status: number },
  /** The state that the leader writes to the agent's znode. */
  presence: { state: text(32), available: resources },
  /** With `restarts` the agent's attempts keep running, and the master should expect it back. */
  leaving: { epoch, restarts: optional(flag) },
  outputRead: { requestId, found: flag, data: bytes, offset: integer(), size: integer() },
  following: { requestId, found: flag, stdoutOffset: integer(), stderrOffset: integer() },
  /**
   * `found`: the attempt is running. `token` identifies the subject on which the agent listens to
   * the client.
   */
  attached: { requestId, found: flag, token },
  /** Has one of `token`, `result` and `failure`, or none if the attempt is not running. */
  executed: {
    requestId,
    token: optional(token),
    result: optional(
      record({
        exitCode: integer(),
        stdout: execOutput,
        stderr: execOutput,
        truncated: flag,
        timedOut: flag,
      }),
    ),
    failure: optional(longText),
  },
  signalled: { requestId, found: flag },
  directoryProbed: { requestId, ...probeResultFields },
};

export type AgentMessages = MessagesOf<typeof agentMessages, RecordOf<typeof fromAgent>>;
export type AgentMessage = AgentMessages[keyof AgentMessages];
export type Withdrawal = Pick<AgentMessages['pong'], 'externallyUsed' | 'fault'>;
/** An agent's message without `agentId`. */
export type AgentMessageBody = MessagesOf<typeof agentMessages>[keyof typeof agentMessages];
/** Throws BAD_REQUEST for an invalid message. */
export const readAgentMessage = createMessageReader(agentMessages, fromAgent);
