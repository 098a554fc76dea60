/**
 * The messages from agents to masters, on `mz.master.to.<id>`. Their handlers are in
 * actors/master/agents/, and the rules for both directions in messages.ts.
 */

import {
  bytes,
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
import { limits } from '../core/limits.ts';
import type { StatusDetails } from '../frameworks/executor-api.ts';
import { proxyReport } from '../services/catalog.ts';
import { imageResult } from '../services/spec/images.ts';
import { workerReportFields } from '../tasks/calls/worker-messages.ts';
import { checkResults } from '../tasks/check-results.ts';
import { type TaskState, taskReasons } from '../tasks/task-states.ts';
import {
  agentFault,
  agentId,
  amount,
  attemptId,
  batchOf,
  epoch,
  execOutput,
  incarnation,
  longText,
  messageData,
  moveId,
  newcomer,
  number,
  requestId,
  resources,
  timestampMs,
  token,
  volumeId,
} from './message-fields.ts';
import { obstacle, probeResultFields } from './prerequisites.ts';
import { revocations } from './revocation.ts';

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
  /** From the worker that this attempt runs. */
  callReport: { attemptId, ...workerReportFields },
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
  outputRead: {
    requestId,
    found: flag,
    data: bytes,
    offset: integer(),
    size: integer(),
    mayHaveGap: optional(flag),
  },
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
