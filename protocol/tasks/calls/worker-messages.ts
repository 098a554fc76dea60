/**
 * What the leading master and a worker tell each other (docs/design/calls.md#the-protocol). The
 * worker's agent relays both directions. Any message may be lost or repeated.
 *
 * The master numbers the attempts that it gives to one worker: their *sequence*. It commits an
 * attempt before it sends it, and the worker starts each number at most once.
 */

import {
  anyNumber,
  anyText,
  type Checked,
  flag,
  integer,
  list,
  numberIn,
  oneOf,
  optional,
  parseChecked,
  type RecordOf,
  record,
  text,
} from '../../core/checks.ts';
import { limits } from '../../core/limits.ts';

/** Marks the task of a worker. Only the services set it. */
export const WORKER_LABEL = 'mesozoo.worker';

const sequence = integer(1);
const milliseconds = numberIn(0, Number.MAX_SAFE_INTEGER);

const assignment = record({
  sequence,
  taskId: anyText,
  /** The task's number. */
  number: integer(1),
  /** Counts the attempts of the task, from 1. */
  attempt: integer(1),
  /** Who has submitted the call. */
  caller: anyText,
  /** Without its owner. */
  function: anyText,
  /** JSON. */
  input: optional(anyText),
  timeoutMs: optional(milliseconds),
  /** How long the function may take to end after its time limit. */
  graceMs: milliseconds,
  traceparent: optional(anyText),
  tracestate: optional(anyText),
});
export type Assignment = Checked<typeof assignment>;

/** The fields of the master's message `calls`, besides the worker's `attemptId`. */
export const workerOrderFields = {
  /**
   * In ascending order, possibly with gaps. The worker ignores them all unless it has `received`
   * at least `after`, and ignores each whose sequence is not above `received`.
   */
  assignments: list(assignment),
  after: integer(),
  /** The results that the master has committed. So are all with a sequence below `oldest`. */
  acknowledged: list(sequence),
  oldest: integer(),
  /** Aborts the signal of these attempts, if they run. */
  aborted: list(sequence),
  /** The worker replies at once, and its agent resends the results that it has kept for a second. */
  isPoll: optional(flag),
  /** The reply must have the `declaration`. */
  needsDeclaration: optional(flag),
  /** The master has stored the declaration, so the worker is ready. */
  isAccepted: optional(flag),
  /** Why the master refuses the declaration. The worker prints this and exits with 1. */
  refusal: optional(anyText),
};
export type WorkerOrder = RecordOf<typeof workerOrderFields> & { readonly epoch: number };

/** The worker shortens a longer text. */
export const callError = record({
  name: text(limits.callErrorNameCharacters),
  message: text(limits.callErrorCharacters),
  stack: optional(text(limits.callErrorCharacters)),
});
export type CallError = Checked<typeof callError>;

/** The end of what an attempt has printed to one stream so far, and the size of all of it. */
const printed = record({ tail: text(limits.callOutputBytes), bytes: integer() });
export type Printed = Checked<typeof printed>;

/** Each field is the whole state, and replaces an earlier one. An absent field changes nothing. */
const observedFields = {
  sequence,
  /** JSON. */
  progress: optional(text(limits.callProgressBytes)),
  stdout: optional(printed),
  stderr: optional(printed),
};
const callUpdate = record(observedFields);
export type CallUpdate = Checked<typeof callUpdate>;

const callResult = record({
  ...observedFields,
  /**
   * `aborted` and `timedOut`: the signal was aborted before the function ended, so even a returned
   * value may be incomplete. `refused`: the function has not started, as when the worker is stopping.
   */
  outcome: oneOf(['finished', 'failed', 'aborted', 'timedOut', 'refused'] as const),
  /** By the worker's wall clock. */
  startedAtMs: anyNumber,
  durationMs: milliseconds,
  /** With `finished`: JSON, unless the function has returned undefined. */
  result: optional(text(limits.callResultBytes)),
  error: optional(callError),
  /** With `failed`: no retry follows. */
  isPermanent: optional(flag),
  /** With `failed`: replaces the delay before the next attempt. */
  retryAfterMs: optional(milliseconds),
});
export type CallResult = Checked<typeof callResult>;

const workerState = record({
  /** That of the last order that the worker has read. */
  epoch: integer(),
  /** The highest sequence that it has accepted, or 0. */
  received: integer(),
  /** It starts no further call. */
  isStopping: optional(flag),
  /** The JSON of a `WorkerDeclaration`. */
  declaration: optional(text(limits.workerDeclarationBytes)),
});

/**
 * The worker keeps this JSON in its task's report (`keepsReport`), which outlasts its process. It
 * writes `started` before each function starts.
 */
const workerJournal = record({
  /** No attempt with a higher sequence has started. */
  started: integer(),
  /** These attempts have outlasted their time limit and its grace period, so the worker exits. */
  timedOut: optional(list(sequence)),
});
export type WorkerJournal = Checked<typeof workerJournal>;

export function parseWorkerJournal(report: string | undefined): WorkerJournal | undefined {
  return report === undefined ? undefined : parseChecked(report, workerJournal);
}

const workerEnd = record({
  /** The process was neither stopped nor lost with its host. */
  hasDied: flag,
  /** Absent if it may be incomplete. */
  journal: optional(workerJournal),
});
export type WorkerEnd = Checked<typeof workerEnd>;

/** The fields of the agent's message `callReport`, besides the worker's `attemptId`. */
export const workerReportFields = {
  /** Absent if the agent sends the report by itself. */
  state: optional(workerState),
  results: list(callResult),
  updates: list(callUpdate),
  /** From the agent: the worker has no process here, and no result is left after these. */
  isEnded: optional(flag),
  /** With `isEnded`. A master that has given the worker's task up ignores that task's last status. */
  end: optional(workerEnd),
};
export type WorkerReport = RecordOf<typeof workerReportFields>;
