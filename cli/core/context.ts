/**
 * What a command runs with: output streams, the cluster connection, the terminal and signal
 * handlers.
 */

import type {
  ClusterAddress,
  Connection,
  ConnectTimeouts,
} from '#runtime/nats/client-connection.ts';
import { escapeControls } from '../format/sanitize.ts';

const UNREAD_BYTES_MAX = 1024 * 1024;

export interface Output {
  write(text: string | Uint8Array, onFlushed?: () => void): unknown;
  /** Bytes that are buffered and not yet flushed. */
  readonly writableLength?: number | undefined;
  readonly isTTY?: boolean | undefined;
}

/** The command line's access to its process. Tests substitute a fake. */
export interface Platform {
  readonly stdout: Output;
  readonly stderr: Output;
  /** Whether stdout is /dev/null. Absent only in a test's fake. */
  isStdoutDiscarded?(): boolean;
  /** For `readInput`, which bounds it. */
  openStdin(): AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
  /** Stdin as a stream; undefined unless it is a pipe, socket or file. */
  readonly piped?: InputSource | undefined;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Absent only in a test's fake. */
  workingDirectory?(): WorkingDirectory;
  /** The callback receives progress messages for the user, for example while no master leads. */
  connect(
    address: ClusterAddress,
    onProgress?: (text: string) => void,
    options?: ConnectTimeouts,
  ): Promise<Connection>;
  /** Calls the handler on each Ctrl-C or SIGTERM, until `stop` is called. */
  onInterrupt(handler: (signal: Interrupt) => void): { stop(): void };
  /** Undefined unless both stdin and stdout are a terminal. */
  readonly terminal?: Terminal | undefined;
  /**
   * Calls the handler when stdout or stderr can no longer be written (`| head`, a full disk), just
   * before this process exits.
   */
  onOutputClosed(handler: () => void): { stop(): void };
}
/** A stream of input bytes. Nothing is read before `start`, which must be called only once. */
export interface InputSource {
  start(handlers: { data(bytes: Uint8Array): void; ended(): void }): void;
  pause(): void;
  resume(): void;
  /** Stops reading permanently, so that the process can exit. */
  stop(): void;
}
/** An interactive terminal: its size and its keyboard. */
export interface Terminal {
  size(): { readonly columns: number; readonly rows: number };
  onResize(handler: () => void): { stop(): void };
  /**
   * Delivers single keys without echo until `stop` is called. Ctrl-C arrives as the key `\u0003`.
   */
  onKey(handler: (key: string) => void): { stop(): void };
  /** Keyboard input, either line-edited by the terminal or raw and without echo. */
  input(mode: 'lines' | 'raw'): InputSource;
  /** Calls the handler just before this process exits, unless a signal kills it. */
  onExit(handler: () => void): { stop(): void };
}

/** The working directory and umask of this process. */
export interface WorkingDirectory {
  /** Throws BAD_ARGUMENT if the directory no longer exists. */
  directory(): string;
  readonly umask: number;
}

export type Interrupt = 'SIGINT' | 'SIGTERM';

/** The reason with which an interrupt aborts a request. */
export class InterruptError extends Error {
  override readonly name = 'InterruptError';
  readonly signal: Interrupt;

  constructor(signal: Interrupt) {
    super(`interrupted by ${signal}; the request had no effect`);
    this.signal = signal;
  }
}

export interface Context extends Platform {
  readonly json: boolean;
  readonly connection: Connection;
  /** Writes a result to stdout. */
  print(text: string | Uint8Array): void;
  /** Writes JSON to stdout: on one line for streams of values, otherwise indented. */
  printJson(value: unknown, form?: 'line' | 'indented'): void;
  /** Writes a line of diagnostics to stderr. */
  report(text: string): void;
  /** Whether stdout may contain colours. */
  readonly coloured: boolean;
}

/** Returns the platform with outputs that escape the control characters in text, but not in bytes. */
export function guardOutputs(platform: Platform): Platform {
  const guard = (output: Output): Output => ({
    write: (data, onFlushed) =>
      output.write(typeof data === 'string' ? escapeControls(data) : data, onFlushed),
    get writableLength() {
      return output.writableLength;
    },
    get isTTY() {
      return output.isTTY;
    },
  });
  // Spreading the platform would evaluate its lazy `terminal`.
  const copy = Object.defineProperties({} as Platform, Object.getOwnPropertyDescriptors(platform));
  return Object.assign(copy, { stdout: guard(platform.stdout), stderr: guard(platform.stderr) });
}

export function createContext(platform: Platform, connection: Connection, json: boolean): Context {
  const { stdout, stderr, env } = platform;
  return {
    stdout,
    stderr,
    env,
    ...(platform.workingDirectory !== undefined && { workingDirectory: platform.workingDirectory }),
    isStdoutDiscarded: platform.isStdoutDiscarded,
    openStdin: () => platform.openStdin(),
    piped: platform.piped,
    connect: (address, onProgress, options) => platform.connect(address, onProgress, options),
    onInterrupt: (handler) => platform.onInterrupt(handler),
    onOutputClosed: (handler) => platform.onOutputClosed(handler),
    get terminal() {
      return platform.terminal;
    },
    json,
    connection,
    coloured: stdout.isTTY === true && !json && (env.NO_COLOR ?? '') === '',
    print: (text) => stdout.write(text),
    printJson: (value, form = 'indented') =>
      stdout.write(`${JSON.stringify(value, replaceBytes, form === 'line' ? undefined : 2)}\n`),
    report: (text) => stderr.write(`${text}\n`),
  };
}

/** Resolves when all output is written. Without this, a slow reader such as `less` fills our memory. */
export async function waitForFlush(output: Output): Promise<void> {
  if (output.writableLength) await new Promise<void>((resolve) => output.write('', resolve));
}

/** Returns undefined while stdout and stderr take more, and otherwise a promise for that time. */
export function waitForReader({
  stdout,
  stderr,
}: Pick<Platform, 'stdout' | 'stderr'>): Promise<void> | undefined {
  const full = [stdout, stderr].find(({ writableLength = 0 }) => writableLength > UNREAD_BYTES_MAX);
  return full && waitForFlush(full);
}

/** Resolves at the first Ctrl-C or SIGTERM. */
export function waitForInterrupt(context: Context): Promise<Interrupt> {
  return new Promise((resolve) => {
    const waiting = context.onInterrupt((signal) => {
      waiting.stop();
      resolve(signal);
    });
  });
}

/** A JSON replacer that prints bytes as UTF-8 text instead of as numbers. */
export function replaceBytes(this: unknown, key: string, value: unknown): unknown {
  const raw = (this as Record<string, unknown>)[key];
  return raw instanceof Uint8Array ? Buffer.from(raw).toString('utf8') : value;
}
