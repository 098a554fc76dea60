/**
 * Exec: an additional command inside a running attempt, for a health check or `mesozoo exec`. It is
 * not checkpointed, and ends with the attempt or, unless it is resumable, with the agent process.
 */
import type { Resumption, TerminalSize } from '#protocol/agents/attachment.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { LaunchFailure, LaunchSpec, Pipe, PipeHandlers } from './processes.ts';

/** The command inherits the attempt's account, environment, directory, limits and mounts. */
export interface ExecSpec {
  readonly argv: readonly string[];
  /** Added to the attempt's variables, overriding them. */
  readonly env: Readonly<Record<string, string>>;
  /** If set, all three streams use a terminal of this size. */
  readonly terminal?: TerminalSize | undefined;
  /** The command needs no input or output streams. */
  readonly isSilent?: boolean;
  /** The command is part of the task's definition, and so may contain references `${{ … }}`. */
  readonly isCheck?: boolean;
  readonly resumption?: Resumption | undefined;
}

/**
 * Exit codes follow the shell: 128 + n for signal n, 127 for a missing program. A LaunchFailure
 * means that the command could not be started.
 */
export type ExecExit = { readonly exitCode: number } | LaunchFailure;

/** Always called asynchronously. */
export interface ExecHandlers {
  /** With a terminal all output is `stdout`. The receiver owns `bytes`. */
  output(stream: 'stdout' | 'stderr', bytes: Uint8Array): void;
  drained: PipeHandlers['drained'];
  /** Called once, after all output, even after `destroy`. */
  ended(end: ExecExit): void;
}

/**
 * Usable immediately. `write` and `end` apply to stdin, `pause` and `resume` to both outputs.
 * `destroy` kills the command and its descendants, but not the attempt.
 */
export interface ExecProcess extends Pipe {
  resize(size: TerminalSize): void;
  /**
   * Signals the command and its descendants. The signal is deferred while the command is starting.
   */
  signal(signal: TaskSignal): void;
  /** Leaves a resumable command running. Absent if the runtime cannot resume one. */
  detach?(): void;
}

/** Derives the spec for `Processes.execInTask` from the attempt's launch spec. */
export function toExecLaunchSpec(
  own: LaunchSpec,
  { argv, env, terminal, isSilent, resumption }: ExecSpec,
): LaunchSpec {
  const input = isSilent ? undefined : (terminal ?? 'stream');
  return { ...own, argv, env: { ...own.env, ...env }, input, resumption };
}

const nothing = () => undefined;
/** A pipe that discards its input and produces nothing. A base for partial implementations. */
export const NULL_PIPE: Pipe = {
  waitingBytes: 0,
  write: nothing,
  end: nothing,
  destroy: nothing,
  pause: nothing,
  resume: nothing,
};

/** Routes each callback through the actor's mailbox (`input`). */
export function wrapExecHandlers(
  handlers: ExecHandlers,
  input: (call: () => void) => void,
): ExecHandlers {
  return {
    output: (stream, bytes) => input(() => handlers.output(stream, bytes)),
    drained: () => input(() => handlers.drained()),
    ended: (end) => input(() => handlers.ended(end)),
  };
}

/** A TCP probe of a task's port, or with `http` a GET request. Certificates are not verified. */
export interface ProbeTarget {
  readonly host: string;
  readonly port: number;
  /** Set if `host` is the address of this sandbox's container, to which the host may have no route. */
  readonly sandbox?: string;
  readonly http?: {
    readonly path: string;
    readonly isSecure: boolean;
    readonly headers?: Readonly<Record<string, string>> | undefined;
  };
}

/**
 * `refused` says why the connection or request failed. A LaunchFailure means that the agent could
 * not run the probe.
 */
export type ProbeResult =
  { readonly statusCode?: number | undefined } | { readonly refused: string } | LaunchFailure;
