/** Requests about an attempt's processes, which the leading master relays to its agent. */
import type { MesozooError } from '#protocol/core/errors.ts';
import type { ExecFields, ExecReply } from '#protocol/tasks/exec-api.ts';
import type { OutputName } from '#protocol/tasks/spec/process-settings.ts';
import type { SignalTarget, TaskSignal } from '#protocol/tasks/spec/signals.ts';

export interface RelayTarget {
  readonly attemptId: string;
  readonly agentId: string;
  /** For a task of an external framework, whose pending requests are limited. */
  readonly external?: { readonly frameworkId: string; readonly taskId: string };
}

/** Calls one of the callbacks once, now or later. A silent agent causes UNAVAILABLE. */
type Relayed<Request, Reply> = (
  target: RelayTarget,
  request: Request,
  respond: (reply: Reply) => void,
  refuse: (error: MesozooError) => void,
) => void;

/** Implemented by master/relay/relay.ts. */
export interface AttemptRelay {
  /** Fails with NO_OUTPUT. */
  readonly readOutput: Relayed<
    { stream: OutputName; offset: number; length: number },
    { data: Uint8Array; offset: number; size: number; mayHaveGap?: true }
  >;
  /** Starts or renews a lease on live output for the users in `listeners`. Fails with NO_OUTPUT. */
  readonly follow: Relayed<
    { topic: string; listeners: string[] },
    { stdoutOffset: number; stderrOffset: number }
  >;
  /** Replies with a subject on which the user reaches the agent directly. Fails with NO_OUTPUT. */
  readonly attach: Relayed<{ onBehalfOf: string }, { subject: string }>;
  /** Fails with NOT_RUNNING. */
  readonly signal: Relayed<{ signal: TaskSignal; to?: SignalTarget }, object>;
  /** Fails with NOT_RUNNING or LAUNCH_FAILED, or with TIMEOUT if the agent does not reply. */
  readonly exec: Relayed<ExecFields & { onBehalfOf: string }, ExecReply>;
}
