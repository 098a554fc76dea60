/** What the users of functions have asked for, and have been told. */

export interface CallInput {
  /** Unique to one submitted call. */
  readonly label: string;
  /** The key of a throttle. */
  readonly group: string;
  /** Without it, the function never ends by itself. */
  readonly ms?: number | undefined;
  /** The function throws in this many attempts. */
  readonly failures?: number | undefined;
  readonly isPermanent?: boolean | undefined;
  /** It ends the process instead of throwing. */
  readonly crashes?: boolean | undefined;
  /** It keeps the event loop. */
  readonly blocks?: boolean | undefined;
  readonly ignoresSignal?: boolean | undefined;
}

export interface RunInput extends CallInput {
  readonly step: CallInput;
  readonly compensation: CallInput;
}

export interface RunOutput {
  /** The keys of the events that the machine has taken. */
  readonly counted: readonly string[];
  /** The result of the step. */
  readonly ticket?: string;
}

export interface SubmittedCall {
  readonly label: string;
  /** As written in its request, or else in its function. */
  readonly attempts: number;
  /** Set when the submission is acknowledged. */
  taskId?: string;
}

export class CallRecords {
  /** By label. */
  readonly submitted = new Map<string, SubmittedCall>();
  /** The labels of calls without a key whose request the network has delivered twice. */
  readonly duplicated = new Set<string>();
  /** The ids of the calls for which a user has sent that request. */
  readonly killed = new Set<string>();
  readonly requeued = new Set<string>();
  /** By the label of a workflow's step: that of its compensation, and the reverse. */
  readonly counterparts = new Map<string, string>();
  /** By key: an event's run, and what its sender has been told. */
  readonly events = new Map<string, { readonly taskId: string; readonly outcomes: Set<string> }>();
  /** By id of a command: the call on which it depends, if any. */
  readonly commands = new Map<string, string | undefined>();
}
