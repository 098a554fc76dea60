/**
 * What masters and agents say to each other, in MessagePack on `mz.master.to.<id>` and `mz.agent.to.<id>`. Each message
 * is declared here alone; what comes of it stands in a table of handlers on either side: actors/agent/master/orders.ts and
 * actors/master/agents/messages.ts.
 *
 * Any message may be lost, repeated or late: each is matched by epoch, attempt and update id.
 */

import {
  bytes,
  type Check,
  type Checked,
  check,
  flag,
  isMap,
  like,
  list,
  type MessagesOf,
  messageReader,
  numberIn,
  oneOf,
  optional,
  type RecordOf,
  record,
  such,
  table,
  text,
  whole,
} from '../core/checks.ts';
import type { AgentId, AttemptId, Epoch, MasterId, TaskId } from '../core/ids.ts';
import { limits } from '../core/limits.ts';
import type { ExecutorInfo, ExecutorProgram, StatusDetails } from '../frameworks/executor-api.ts';
import type { FrameworkInfo } from '../frameworks/framework-info.ts';
import { isOwnName, ownNames, type Resources, scalarNames } from '../resources/resources.ts';
import { signalTargets, taskSignals } from '../tasks/spec/signals.ts';
import { directoryMarkForm, type TaskInfo } from '../tasks/spec/task-info.ts';
import { type TaskState, taskReasons } from '../tasks/task-states.ts';
import { terminalSize } from './attachment.ts';
import { checkResults } from './check-results.ts';

// Ids become tokens of subjects and names of files.
const agentId = like<AgentId>(/^[A-Za-z0-9_-]{1,128}$/);
const masterId = like<MasterId>(/^[A-Za-z0-9_-]{1,128}$/);
/** `<taskId>.<submission>.<number>`. */
const attemptId = like<AttemptId>(/^[A-Za-z0-9][A-Za-z0-9_-]{0,127}(\.[A-Za-z0-9]{1,16}){1,2}$/);
const topic = like<TaskId>(/^[A-Za-z0-9][A-Za-z0-9_-]{0,127}$/);
const requestId = text(128);
const token = like(/^[A-Za-z0-9_-]{0,64}$/);
const directoryMark = like(directoryMarkForm);
const epoch = whole<Epoch>();
const number = whole(1);
const milliseconds = numberIn(0, Number.MAX_SAFE_INTEGER);
/** Of the wall clock: up to the last moment that JavaScript's dates know. */
const moment = numberIn(0, 8.64e15);
const amount = numberIn(0, limits.memMiBMax);
const words = text(64 * 1024);
const requestText = text(limits.taskRequestBytes);
const execOutput = text(limits.execOutputBytes);

const PORT_MAX = 65_535;
const resources: Check<Resources> = check((value) => {
  if (!isMap(value) || !Array.isArray(value.ports)) return false;
  for (const name of scalarNames) if (!amount(value[name])) return false;
  for (const name of ownNames(value as Resources))
    if (!isOwnName(name) || !amount(value[name])) return false;
  return arePorts(value.ports);
});

/** Ranges that ascend and do not overlap. */
function arePorts(ranges: readonly unknown[]): boolean {
  let before = -1;
  for (const range of ranges) {
    if (!Array.isArray(range) || range.length !== 2) return false;
    const [first, last] = range as unknown[];
    if (!Number.isSafeInteger(first) || !Number.isSafeInteger(last)) return false;
    if ((first as number) <= before || (last as number) < (first as number)) return false;
    before = last as number;
  }
  return before <= PORT_MAX;
}

// ── What masters order ──────────────────────────────────────────────────────────────────────────────────────

/** `noop` ends at once without a process: for measuring the scheduler. */
export type ExecutorName = 'process' | 'noop';

/** Grows when an agent of before could not carry out what is ordered now: it is then given nothing to launch. */
export const ORDERS_VERSION = 6;

const volumeId = like(/^\w{1,63}-[0-9a-f]{16}$/);
const messageData = text(limits.executorMessageBytes);

const orderedVolume = record({ id: volumeId, name: words, path: words, sizeMiB: amount });
export type OrderedVolume = Checked<typeof orderedVolume>;

/** Of a task that runs under an executor of its framework. */
const membership = record({
  /** The launch of the executor; agents know only those of custom ones. */
  executor: attemptId,
  executorId: words,
  isCustom: flag,
  /** All of its LAUNCH_GROUP, itself too. */
  group: optional(list(attemptId)),
});
export type Membership = Checked<typeof membership>;

/** Whose a launch is: only for what the agent shows of it. */
const origin = record({
  role: words,
  /** With its id; missing for the bundled one. */
  framework: optional(check<FrameworkInfo>(isMap)),
  /** Of a task of a default executor. */
  executor: optional(check<ExecutorInfo>(isMap)),
});
export type Origin = Checked<typeof origin>;

/** While the cluster has no users, an agent need not ask who somebody of its credentials file is. */
const ofPeople = { hasUsers: optional(flag) };

/** Who is let into an attempt, unless it is `local`: see `Visitor`. */
const visitor = optional(record({ name: words, passwordMark: optional(words) }));

const fromMaster = { masterId, epoch };

const orders = {
  /** Answer to `register`; `giveUp` are attempts that are to be killed because their task was decided without them. */
  registered: {
    pingIntervalMs: milliseconds,
    pingTimeoutMs: numberIn(1, 86_400_000),
    giveUp: list(attemptId),
    /** It is gone for good, or down for maintenance: it is answered only so that it ends what it runs. */
    isTurnedAway: optional(flag),
    ...ofPeople,
  },
  /** The master does not know the agent (any more): register again. */
  registerAgain: {},
  ping: ofPeople,
  /** `info` is read with its own schema when the agent comes to run it: what it does not understand is refused by an update. */
  launch: {
    attemptId,
    info: check<TaskInfo>(isMap),
    volumes: optional(list(orderedVolume)),
    membership: optional(membership),
    /** Missing for a submitted task in the default role. */
    origin: optional(origin),
    /** What is launched is a custom executor. */
    program: optional(check<ExecutorProgram>(isMap)),
    /** Missing for `local`. */
    owner: optional(words),
    /** Missing for root, who may be anybody: a task that names no account runs as the agent's own then. */
    ownerAccount: optional(words),
    frameworkAccount: optional(words),
    executor: oneOf<ExecutorName>(['process', 'noop']),
  },
  kill: { attemptId, graceMs: milliseconds },
  /** Killed without a further word: the task was decided without this attempt. */
  giveUp: { attemptId },
  /** For a custom executor, from its framework. */
  message: { attemptId, data: messageData },
  /** It was destroyed. Ordered until `volumeRemoved` comes. */
  removeVolume: { volumeId },
  /** The update, and those before it, are in the tree. */
  acknowledge: { attemptId, number },
  readOutput: {
    requestId,
    attemptId,
    stream: oneOf(['stdout', 'stderr']),
    offset: whole(),
    length: whole(1),
  },
  /** What is written is published as the output of `taskId`, under the token of each of `listeners`, or for `local`. */
  follow: {
    requestId,
    attemptId,
    taskId: topic,
    leaseMs: milliseconds,
    listeners: optional(list(words)),
  },
  /** A client wants to speak with the agent itself: protocol/agents/attachment.ts. */
  attach: { requestId, attemptId, visitor },
  /** A further command inside it, once. With `whole` it is answered at its end, else streamed to a client. */
  exec: {
    requestId,
    attemptId,
    argv: list(requestText),
    env: table(requestText),
    visitor,
    terminal: optional(terminalSize),
    whole: optional(record({ stdin: requestText, timeoutMs: milliseconds })),
  },
  /** Carried out once, however often it comes. */
  signal: { requestId, attemptId, signal: oneOf([...taskSignals]), to: oneOf([...signalTargets]) },
  /** Whether a directory is there, and in it the file `mark`, where one is named: for `account`, or for the agent's own. */
  lookAtDirectory: {
    requestId,
    account: optional(words),
    path: text(limits.pathBytes),
    mark: optional(directoryMark),
  },
};

export type MasterOrders = MessagesOf<typeof orders, RecordOf<typeof fromMaster>>;
export type MasterOrder = MasterOrders[keyof MasterOrders];
/** Without what is the same in all. */
export type OrderBody = MessagesOf<typeof orders>[keyof typeof orders];
/** Throws BAD_REQUEST for anything but an order. */
export const readOrder = messageReader(orders, fromMaster);

/**
 * Who leads, for agents that cannot see it in the tree. With `spreadMs` it has just recovered: all that wait for it are
 * to register within so long. Throws BAD_REQUEST for anything else.
 */
export const readLeading = messageReader(
  { leading: { hostname: words, spreadMs: optional(whole()) } },
  fromMaster,
);

// ── What agents tell ────────────────────────────────────────────────────────────────────────────────────────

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
  hostname: words,
  ip: optional(text(64)),
  /** Of HTTP, where it listens for that. */
  port: optional(whole()),
  total: resources,
  attributes: table(words),
  version: words,
  /** That it runs as. */
  account: optional(record({ name: words, uid: whole() })),
  /** ORDERS_VERSION of the agent. The first ones did not say it. */
  orders: optional(whole()),
});
export type AgentInfo = Checked<typeof agentInfo>;

/** Updates of one attempt are numbered 1, 2, …; sent again until acknowledged, in order. */
const statusUpdate = record({
  attemptId,
  number,
  state: oneOf(attemptStates),
  atMs: moment,
  reason: optional(oneOf(taskReasons)),
  message: optional(words),
  /** There, if only empty, in what a custom executor has said itself. */
  details: optional(check<StatusDetails>(isMap)),
  exitCode: optional(whole(Number.MIN_SAFE_INTEGER)),
  signal: optional(text(32)),
  /** Its program is not there, or not executable. */
  notExecuted: optional(flag),
  checks: optional(checkResults),
  /** When it has started: of its process, or of its custom executor. */
  pid: optional(whole()),
  /** Of one with an image; `address`: in a network that is not the machine's. */
  container: optional(record({ id: text(128), network: text(128), address: optional(text(64)) })),
  /** Of an attempt that has ended; memory: the most that was seen. */
  used: optional(
    record({
      cpuSeconds: numberIn(0, Number.MAX_VALUE),
      memMiB: optional(amount),
      /** Only where the clock was set while it ran. */
      wallSeconds: optional(amount),
      stdoutBytes: optional(whole()),
      stderrBytes: optional(whole()),
    }),
  ),
});
export type StatusUpdate = Checked<typeof statusUpdate>;

/** An attempt that the agent still knows: live, or ended with updates that were not acknowledged. */
const attemptReport = such(
  record({
    attemptId,
    state: oneOf<AttemptState | 'TASK_STAGING'>([...attemptStates, 'TASK_STAGING']),
    resources,
    unacknowledged: list(statusUpdate),
  }),
  (report) => report.unacknowledged.every((update) => update.attemptId === report.attemptId),
);
export type AttemptReport = Checked<typeof attemptReport>;

const fromAgent = { agentId };

const agentMessages = {
  /** `epoch`: of the leader that it registers with, as the tree tells it. Another leadership does not take it. */
  register: { epoch, info: agentInfo, attempts: list(attemptReport) },
  /** The agent has stored the epoch and refuses older ones from now on: the master may use it. */
  epochAccepted: { epoch },
  /** `taken`: GPUs and ports that programs outside the cluster use, and that are not to be offered. */
  pong: { epoch, taken: optional(resources) },
  status: { epoch, update: statusUpdate },
  usage: {
    epoch,
    cpus: amount,
    memMiB: amount,
    attempts: list(
      record({
        attemptId,
        cpuSeconds: numberIn(0, Number.MAX_VALUE),
        /** Since the last look; agents of before do not tell it. */
        cpus: optional(amount),
        processes: optional(whole()),
        memMiB: amount,
      }),
    ),
  },
  /** An order with an older epoch was refused; carries the newer one. */
  refused: { epoch, order: words },
  /** It stops in good order: it takes no launch from now on, and tells the ends of its attempts; `leaving` follows. */
  draining: { epoch },
  /** Of a custom executor, for its framework. */
  message: { attemptId, data: messageData },
  volumeRemoved: { volumeId },
  /** For the audit: what somebody has done at its HTTP door. */
  deed: {
    who: text(256),
    from: text(128),
    attemptId,
    what: oneOf(['LAUNCH_CONTAINER', 'KILL_CONTAINER', 'ATTACH_CONTAINER']),
  },
  /** Of a joined machine, which has no session: what the leader is to write into its znode, beside its `info`. */
  presence: { state: text(32), available: resources },
  /** `restarts`: its attempts run on, and it is expected back. */
  leaving: { epoch, restarts: optional(flag) },
  outputRead: { requestId, found: flag, data: bytes, offset: whole(), size: whole() },
  following: { requestId, found: flag, stdoutOffset: whole(), stderrOffset: whole() },
  /** `found`: it runs. `token`: of the subject on which the agent hears the client. */
  attached: { requestId, found: flag, token },
  /** One of the three; none where the attempt does not run. */
  executed: {
    requestId,
    token: optional(token),
    result: optional(
      record({
        exitCode: whole(),
        stdout: execOutput,
        stderr: execOutput,
        truncated: flag,
        timedOut: flag,
      }),
    ),
    failure: optional(words),
  },
  signalled: { requestId, found: flag },
  /** Without a print it is not there. The same directory has the same one wherever it is seen, until something changes in it. */
  directorySeen: { requestId, print: optional(text(128)), problem: optional(words) },
};

export type AgentMessages = MessagesOf<typeof agentMessages, RecordOf<typeof fromAgent>>;
export type AgentMessage = AgentMessages[keyof AgentMessages];
/** Without what is the same in all. */
export type AgentMessageBody = MessagesOf<typeof agentMessages>[keyof typeof agentMessages];
/** Throws BAD_REQUEST for anything but a message of an agent. */
export const readAgentMessage = messageReader(agentMessages, fromAgent);
