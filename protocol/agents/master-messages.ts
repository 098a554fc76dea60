/**
 * The messages from masters to agents, on `mz.agent.to.<id>`. Their handlers are in
 * actors/agent/message-dispatcher.ts, and the rules for both directions in messages.ts.
 */

import { allowances } from '../auth/user-api.ts';
import { location } from '../cluster/duplicates.ts';
import {
  anyText,
  type Checked,
  check,
  createMessageReader,
  flag,
  integer,
  isMap,
  list,
  type MessagesOf,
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
import type { ExecutorInfo, ExecutorProgram } from '../frameworks/executor-api.ts';
import type { FrameworkInfo } from '../frameworks/framework-info.ts';
import { catalogEntry } from '../services/catalog.ts';
import { imageRequestFields } from '../services/spec/images.ts';
import { workerOrderFields } from '../tasks/calls/worker-messages.ts';
import { outputNames } from '../tasks/spec/process-settings.ts';
import { type SignalTarget, signalTargets, taskSignals } from '../tasks/spec/signals.ts';
import type { TaskInfo } from '../tasks/spec/task-info.ts';
import { terminalSize } from './attachment.ts';
import {
  agentId,
  amount,
  attemptId,
  batchOf,
  epoch,
  incarnation,
  longText,
  markerFileName,
  masterId,
  messageData,
  milliseconds,
  moveId,
  newcomer,
  number,
  requestId,
  requestText,
  topic,
  volumeId,
} from './message-fields.ts';
import { prerequisite, prerequisiteKind } from './prerequisites.ts';

/** `noop` finishes immediately without a process, for scheduler benchmarks. */
export type ExecutorName = 'process' | 'noop';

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
  /** For the worker that this attempt runs. */
  calls: { attemptId, ...workerOrderFields },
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
    /**
     * Set for a rank, which may then report a result of its own. With `ended`, another rank's end has
     * decided the gang's result, which no later signal can have affected.
     */
    gang: optional(oneOf(['running', 'ended'] as const)),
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
