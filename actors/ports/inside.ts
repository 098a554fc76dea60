/**
 * A further command inside a running attempt: that of a check, or of `mesozoo exec`. Unlike the attempt it is not kept:
 * it ends with the attempt, and with the agent that has started it.
 */
import type { TerminalSize } from '../../protocol/agents/attachment.ts';
import type { TaskSignal } from '../../protocol/tasks/spec/signals.ts';
import type { LaunchFailure, LaunchSpec, Pipe, PipeHandlers } from './processes.ts';

/** It has the account, environment, directory, limits and view of the machine that the attempt has. */
export interface InsideSpec {
  readonly argv: readonly string[];
  /** Beside those of the attempt, or in their place. */
  readonly env: Readonly<Record<string, string>>;
  /** A terminal of this size for all three streams. */
  readonly terminal?: TerminalSize | undefined;
  /** Nobody writes to it or reads it, so it need not be given any streams. */
  readonly isSilent?: boolean;
}

/** As shells tell it: 128 + n for signal n, 127 for a program that is not there. A failure: it could not be tried. */
export type InsideEnd = { readonly exitCode: number } | LaunchFailure;

/** Never called inside a call. */
export interface InsideHandlers {
  /** Of a terminal all is `stdout`. The bytes are the receiver's own. */
  output(stream: 'stdout' | 'stderr', bytes: Uint8Array): void;
  drained: PipeHandlers['drained'];
  /** Called once, behind all of its output; also after `destroy`. */
  ended(end: InsideEnd): void;
}

/**
 * May be used at once. `write` and `end` are for its standard input, `pause` and `resume` for both outputs; `destroy`
 * kills it with all that it has started, and leaves the attempt alone.
 */
export interface InsideCommand extends Pipe {
  resize(size: TerminalSize): void;
  /** To the command and what it has started; one that is still starting gets it afterwards. */
  signal(signal: TaskSignal): void;
}

/** For `Processes.runInside`, from what the attempt was launched with. */
export function insideOf(
  own: LaunchSpec,
  { argv, env, terminal, isSilent }: InsideSpec,
): LaunchSpec {
  const input = isSilent ? undefined : (terminal ?? 'stream');
  return { ...own, argv, env: { ...own.env, ...env }, input };
}

const nothing = () => undefined;
/** Takes everything and gives nothing: for who has only a part of a pipe. */
export const IDLE_PIPE: Pipe = {
  waitingBytes: 0,
  write: nothing,
  end: nothing,
  destroy: nothing,
  pause: nothing,
  resume: nothing,
};

/** For a host: each call passes through `input`. */
export function hostedInside(
  handlers: InsideHandlers,
  input: (call: () => void) => void,
): InsideHandlers {
  return {
    output: (stream, bytes) => input(() => handlers.output(stream, bytes)),
    drained: () => input(() => handlers.drained()),
    ended: (end) => input(() => handlers.ended(end)),
  };
}

/** A connection to a port of a task, and with `http` a GET on it. Certificates are not looked at. */
export interface ProbeTarget {
  readonly host: string;
  readonly port: number;
  readonly http?: { readonly path: string; readonly isSecure: boolean };
}

/** `refused`: why there is no connection, or no answer. A failure: the agent could not try. */
export type ProbeResult =
  | { readonly statusCode?: number | undefined }
  | { readonly refused: string }
  | LaunchFailure;
