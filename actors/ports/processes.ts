/** The port through which an agent runs commands: `runtime/agent/processes/` on Linux, `simulation/processes/` in a virtual world. */

import type { TerminalSize } from '../../protocol/agents/attachment.ts';
import type { SignalTarget, TaskSignal } from '../../protocol/tasks/spec/signals.ts';
import type { TaskReason } from '../../protocol/tasks/task-states.ts';
import type { TcpEnds } from './actor.ts';
import type { ContainerIdentity, ContainerSpec } from './containers.ts';
import type { InsideCommand, InsideHandlers, ProbeResult, ProbeTarget } from './inside.ts';

/** Bytes to and from something that runs. Nothing happens on one that is closed. */
export interface Pipe {
  /** Written and not yet taken. */
  readonly waitingBytes: number;
  /** The bytes are the pipe's own from now on. */
  write(bytes: Uint8Array): void;
  /** The reader is told that nothing more comes, once it has read everything; what it writes is still heard. */
  end(): void;
  /** Both directions at once. */
  destroy(): void;
  /** Nothing more is read until `resume`. */
  pause(): void;
  resume(): void;
}

/** Never called inside a call. */
export interface PipeHandlers {
  /** The bytes are the receiver's own. */
  data(bytes: Uint8Array): void;
  /** It writes no more, and may still read. */
  ended(): void;
  /** What was written has been taken, after `waitingBytes` was not 0. */
  drained(): void;
  /** Called once, however it came; nothing follows. */
  closed(): void;
}

/** Of all processes of a command together. What is undefined is not limited. */
export interface Bounds {
  /** Its weight against others while the machine is busy. */
  readonly cpus: number;
  /** Also on an idle machine. */
  readonly cpusMax?: number | undefined;
  /** With swap. */
  readonly memMiBMax?: number | undefined;
  /** With threads. */
  readonly processesMax?: number | undefined;
}

export interface LaunchSpec {
  /** Names the sandbox directory: files of one attempt, kept until `removeSandbox`. */
  readonly sandbox: string;
  readonly argv: readonly string[];
  /**
   * Replaces the whole environment of the process. The port adds what only it knows: MESOZOO_SANDBOX and
   * MESOS_SANDBOX (the sandbox's working directory), HOME and TMPDIR where none is given, and PWD of a directory. Any name will do that
   * is not empty and has neither "=" nor NUL.
   */
  readonly env: Readonly<Record<string, string>>;
  readonly user?: string;
  /** The sandbox is the user's, but the command runs as the agent does: for the relay of a container. */
  readonly keepsAccount?: boolean;
  /** What it runs in. A port that cannot give it that fails the launch. */
  readonly container?: ContainerSpec | undefined;
  /** Where it starts; without it in its sandbox. The launch fails where it cannot be entered. */
  readonly directory?: string;
  /** In octal digits. */
  readonly umask?: string;
  /** In the sandbox before it starts; paths lie below it. */
  readonly files?: readonly {
    readonly path: string;
    readonly bytes: Uint8Array;
    readonly executable: boolean;
  }[];
  /** Enforced as far as the machine can; the agent's abilities say how far that is. */
  readonly bounds?: Bounds;
  /** Paths of device nodes. `closed` cannot be opened, under whatever name, unless the same device is `given`. */
  readonly devices?: { readonly closed: readonly string[]; readonly given: readonly string[] };
  /** Of each process. */
  readonly limits?: {
    readonly openFiles?: number;
    readonly addressSpaceMiB?: number;
    readonly fileSizeMiB?: number;
  };
  /** A standard input that is written with `openInput`, or a terminal of this size for all three; else it is empty. */
  readonly input?: 'stream' | TerminalSize;
}

/** What identifies a process for good: a pid alone may be used again. Plain data, fit for a checkpoint. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Start time as the kernel tells it (jiffies since boot), and the boot's id. */
  readonly startedAt: string;
  readonly container?: ContainerIdentity;
}

/** Nothing was started, and nothing is left of the try. */
export interface LaunchFailure {
  /** For the task's owner: what went wrong, and what to do. */
  readonly failure: string;
  /** Without one REASON_LAUNCH_FAILED. */
  readonly reason?: TaskReason;
}

/** A limit that it ran into. That fails it only where its command has failed too. */
export interface Limitation {
  readonly reason: TaskReason;
  /** With the limit, and the most that was used. */
  readonly message: string;
}

/** How the stderr of a command begins whose program is not there, or not executable. */
export const NOT_EXECUTED = 'mesozoo: failed to execute ';

/** `cpuSeconds`: user and system time of the process and its children, where it is known. */
export type ProcessEnd =
  | ({
      readonly kind: 'exited';
      readonly exitCode: number;
      readonly notExecuted?: true;
    } & UsedInAll)
  | ({ readonly kind: 'signalled'; readonly signal: string } & UsedInAll)
  /** It is gone and left no record: its supervisor was killed too, or the machine was started again. */
  | { readonly kind: 'vanished'; readonly why?: string };

/** By a process and all that it has waited for. */
interface UsedInAll {
  /** Wall time of an end that was found afterwards. */
  readonly atMs?: number;
  readonly cpuSeconds?: number;
  /** The most that one of them has had resident. */
  readonly memBytesMax?: number;
  readonly limitation?: Limitation | undefined;
}

export interface ProcessUsage {
  readonly cpuSeconds: number;
  readonly memBytes: number;
  readonly processes: number;
}

export interface Processes {
  /** Starts a session and process group of its own; stdout and stderr go to files in the sandbox. */
  launch(spec: LaunchSpec, started: (result: ProcessIdentity | LaunchFailure) => void): void;
  /** A launch that takes long, as for an image, is not wanted any more. It is answered all the same, either way. */
  abandon?(sandbox: string): void;
  /** Calls `ended` once, when the process is gone; also for one that a former agent process started, or that ended meanwhile. */
  watch(sandbox: string, identity: ProcessIdentity, ended: (end: ProcessEnd) => void): void;
  /** Finds what an agent had launched when it crashed before it could note the identity; undefined when nothing was started. */
  find(sandbox: string): ProcessIdentity | undefined;
  /** To all processes of one that was launched, found or watched; that they are gone is no failure. With `to` it is only passed on: no grace begins. */
  signal(identity: ProcessIdentity, signal: TaskSignal, to?: SignalTarget): void;
  usage(identity: ProcessIdentity): ProcessUsage | undefined;
  /**
   * Bytes of an output from `offset`, at most `length`, and the size so far; undefined when there is no such file. Where
   * those have been dropped, the piece begins later, at `from`.
   */
  readOutput(
    sandbox: string,
    stream: 'stdout' | 'stderr',
    offset: number,
    length: number,
  ): { readonly bytes: Uint8Array; readonly size: number; readonly from?: number } | undefined;
  /**
   * What is written is read by the command. Once for each launch with a stream as its input: undefined when a former
   * agent process has written there, or the command was given none. A terminal can be opened at any time.
   */
  openInput(sandbox: string, handlers: PipeHandlers): Pipe | undefined;
  /** Whether one of its processes is the peer of this connection. It may take milliseconds. */
  isPeerOf?(identity: ProcessIdentity, connection: TcpEnds): boolean;
  /** Another `Bounds.cpus` for one that runs, where that is enforced. */
  weigh?(identity: ProcessIdentity, cpus: number): void;
  /** Of the terminal that the command runs in; nothing happens where it has none. */
  resize(identity: ProcessIdentity, size: TerminalSize): void;
  /**
   * A further command in the groups of the running command of `spec.sandbox`. `spec` is what that was launched with, but
   * for `argv` and `env`; `files` are left out. With an `input` it has streams, else none.
   */
  runInside(spec: LaunchSpec, handlers: InsideHandlers): InsideCommand;
  /** `done` is called at most once, never inside the call. It waits until it is cancelled. */
  probe(target: ProbeTarget, done: (result: ProbeResult) => void): { cancel(): void };
  /** To a port of this machine. One that nobody listens on is closed at once. */
  connect(port: number, handlers: PipeHandlers): Pipe;
  /**
   * Which directory is there, by its `print` (see protocol/tasks/spec/task-info.ts); none where there is no directory, or no file `mark`
   * in it, as far as `account` can see. `problem`: why the agent cannot look as that account.
   * `seen` is never called inside the call, and perhaps never, where a remote file system does not answer.
   */
  lookAtDirectory(
    look: { readonly path: string; readonly mark?: string; readonly account?: string },
    seen: (found: { readonly print?: string; readonly problem?: string }) => void,
  ): void;
  /** The oldest first, as far as that is known. */
  listSandboxes(): readonly string[];
  /** What each takes of the disk, by name; what cannot be measured is left out. `measured` is called once. */
  measureSandboxes(
    sandboxes: readonly string[],
    measured: (bytes: ReadonlyMap<string, number>) => void,
  ): void;
  removeSandbox(sandbox: string): void;
}
