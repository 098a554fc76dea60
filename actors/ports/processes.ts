/**
 * The port through which an agent runs commands. Implemented by `runtime/agent/processes/` on Linux
 * and by `simulation/processes/`.
 */

import type { Resumption, TerminalSize } from '#protocol/agents/attachment.ts';
import type { Obstacle, Prerequisite, ProbeAnswer } from '#protocol/agents/prerequisites.ts';
import type { AccountId } from '#protocol/auth/accounts.ts';
import type { ImageRequest, ImageResult } from '#protocol/services/spec/images.ts';
import type { OutputName, ProcessSettings } from '#protocol/tasks/spec/process-settings.ts';
import type { SignalTarget, TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { Rlimits } from '#protocol/tasks/spec/task-limits.ts';
import type { TaskReason } from '#protocol/tasks/task-states.ts';
import type { TcpEnds } from './actor.ts';
import type { ContainerIdentity, ContainerSpec } from './containers.ts';
import type { ExecHandlers, ExecProcess, ProbeResult, ProbeTarget } from './exec.ts';
import type { Lending } from './lending.ts';

/** A byte stream to and from a process or socket. Calls on a closed pipe do nothing. */
export interface Pipe {
  /** Bytes written but not yet consumed. */
  readonly waitingBytes: number;
  /** Takes ownership of `bytes`. */
  write(bytes: Uint8Array): void;
  /** Half-closes the pipe: the peer reads EOF after the remaining data, and can still write. */
  end(): void;
  /** Closes both directions immediately. */
  destroy(): void;
  /** Stops reading until `resume`. */
  pause(): void;
  resume(): void;
}

export interface InputPipe extends Pipe {
  /** How much previous agent processes have written, if one has opened the stream. */
  readonly earlierBytes?: number | undefined;
}

/** Always called asynchronously. */
export interface PipeHandlers {
  /** The receiver owns `bytes`. */
  data(bytes: Uint8Array): void;
  /** The peer has closed its output, but may still read. */
  ended(): void;
  /** Called when `waitingBytes` has returned to 0. */
  drained(): void;
  /** Called once, however the pipe was closed. No other call follows. */
  closed(): void;
}

/** Limits for all processes of a command together. Undefined means unlimited. */
export interface CgroupLimits {
  /** The CPU weight relative to other tasks when the host is busy. */
  readonly cpus: number;
  /** A hard cap that also applies on an idle host. */
  readonly cpusMax?: number | undefined;
  /** Includes swap. */
  readonly memMiBMax?: number | undefined;
  /** Includes threads. */
  readonly processesMax?: number | undefined;
}

export interface LaunchSpec extends ProcessSettings {
  /** The name of the attempt's sandbox directory, which is kept until `removeSandbox`. */
  readonly sandbox: string;
  readonly argv: readonly string[];
  /**
   * The complete environment of the process. The port adds MESOZOO_SANDBOX and MESOS_SANDBOX (the
   * sandbox's working directory), HOME and TMPDIR unless they are set, and PWD if `directory` is
   * set. A name must be non-empty and contain neither "=" nor NUL.
   */
  readonly env: Readonly<Record<string, string>>;
  readonly user?: AccountId;
  /** Set for an instance of a service, for the case that a container's engine stops it. */
  readonly graceMs?: number;
  /**
   * The sandbox belongs to `user`, but the command runs as the agent's account. Used for a
   * container's relay.
   */
  readonly runsAsAgent?: boolean;
  /** The container to run in. The launch fails if the port cannot provide it. */
  readonly container?: ContainerSpec | undefined;
  /** The working directory; defaults to the sandbox. The launch fails if it cannot be entered. */
  readonly directory?: string;
  /**
   * Set if the sandbox has a copy of a source. The command starts in its relative `directory`. With
   * `hasInstall`, the programs that package managers install there come first on the PATH.
   */
  readonly source?: { readonly directory: string; readonly hasInstall: boolean } | undefined;
  /** Checked just before the start. */
  readonly prerequisites?: readonly Prerequisite[] | undefined;
  /**
   * If the command runs for longer and succeeds, the file systems of its sandbox and of the paths in
   * `prerequisites` are synced before its end is reported.
   */
  readonly syncAfterMs?: number | undefined;
  /**
   * The command begins with a prelude that opens files for its output. Without an image, it hands
   * them over on descriptor 3.
   */
  readonly redirectsOutput?: boolean | undefined;
  /** Output that cannot be written is dropped. By default, it fails the command. */
  readonly isOutputLog?: boolean | undefined;
  /** Files written to the sandbox before the start. Paths are relative to the sandbox. */
  readonly files?: readonly {
    readonly path: string;
    readonly bytes: Uint8Array;
    readonly executable: boolean;
  }[];
  /** Enforced as far as the host allows; see the agent's capabilities. */
  readonly cgroupLimits?: CgroupLimits;
  /**
   * The command has idle priority from its first instruction, and is killed first when memory runs
   * out. The launch fails if the port cannot provide that.
   */
  readonly isRevocable?: boolean;
  /**
   * Paths of device nodes. A `closed` device cannot be opened under any name, unless it is also
   * `given`.
   */
  readonly devices?: { readonly closed: readonly string[]; readonly given: readonly string[] };
  /** Per-process rlimits. */
  readonly limits?: Rlimits;
  /**
   * `stream`: stdin is written through `openInput`. A size: all three streams use a terminal.
   * Default: empty stdin.
   */
  readonly input?: 'stream' | TerminalSize;
  /** For `execInTask`. */
  readonly resumption?: Resumption | undefined;
}

/** Identifies a process despite pid reuse. Plain data that can be checkpointed. */
export interface ProcessIdentity {
  readonly pid: number;
  /** The kernel's start time of the process (jiffies since boot), and the boot id. */
  readonly startedAt: string;
  readonly container?: ContainerIdentity;
}

/** The launch started nothing and left nothing behind. */
export interface LaunchFailure {
  /** A message for the task's owner, with cause and remedy. */
  readonly failure: string;
  /** Defaults to REASON_LAUNCH_FAILED. */
  readonly reason?: TaskReason;
  /** The host was shutting down, so the task is not to blame. */
  readonly duringShutdown?: true;
  /** The ids of the volumes whose directories should exist, and do not. */
  readonly missingVolumes?: string[];
  readonly obstacle?: Obstacle | undefined;
}

export type ProbeRequest = Prerequisite & { readonly markerFile?: string | undefined };

/** A resource limit that the task hit. It fails the task only if the command failed too. */
export interface Limitation {
  readonly reason: TaskReason;
  /** States the limit and the peak usage. */
  readonly message: string;
  /** The host's memory ran out, or that of all tasks together, and not the task's own. */
  readonly isOfHost?: true;
  /** With `isOfHost`, if the kernel records it: the peak of all its processes and their page cache. */
  readonly peakMiB?: number | undefined;
}

/** The prefix of stderr when a command's program is missing or not executable. */
export const NOT_EXECUTED = 'mesozoo: failed to execute ';

/** `cpuSeconds` is the user and system time of the process and its children, if known. */
export type ProcessEnd =
  | ({
      readonly kind: 'exited';
      readonly exitCode: number;
      readonly notExecuted?: true;
      /** The command has succeeded, but the host went down before its files were synced. */
      readonly mayLackFiles?: true;
    } & TotalUsage)
  | ({ readonly kind: 'signalled'; readonly signal: string } & TotalUsage)
  /**
   * The process is gone without an exit record: its wrapper was killed too, or the host rebooted.
   */
  | ({ readonly kind: 'vanished'; readonly reason?: string } & Circumstances);

interface Circumstances {
  /** The wall time of an exit that was discovered later. */
  readonly atMs?: number | undefined;
  /** The process ended as its host went down, so its exit status is not the task's result. */
  readonly duringShutdown?: true;
}

/** The usage of a process and of all children that it has waited for. */
interface TotalUsage extends Circumstances {
  readonly cpuSeconds?: number;
  /** The peak resident memory of the largest process. */
  readonly memBytesMax?: number;
  readonly limitation?: Limitation | undefined;
  /** Since `trackStop`, no signal has reached a process that handles it or dies of it. */
  readonly isUnaffected?: true;
}

export interface ProcessUsage {
  readonly cpuSeconds: number;
  readonly memBytes: number;
  readonly processes: number;
}

/** The new content of a file. `path` is relative to the sandbox's working directory. */
export interface FileReplacement {
  readonly path: string;
  readonly data: string;
  readonly signal?: TaskSignal | undefined;
  /** The container mounts this very file, and would keep seeing it if another took its name. */
  readonly isMounted?: boolean;
}

/**
 * Who gets a stop signal. `topmost` is the default: the topmost processes that handle it, and the
 * others when those have exited. `command` is the main process alone. `all` is only for SIGTERM.
 */
export type StopTarget = 'topmost' | 'command' | 'all';

/**
 * Who gets another signal. `handlers` are the topmost processes that handle it; `topmost` means all
 * processes if there are none. `console` is for a signal that only this rank gets: it goes to all
 * processes, but to the tasks of steps through their srun.
 */
export type Recipients = SignalTarget | 'handlers' | 'topmost' | 'console';

export interface Processes {
  /** Undefined if the host cannot enforce idle priority. */
  readonly lending?: Lending | undefined;
  /**
   * When memory runs out, the kernel kills a process of this started command only after those with
   * no protection, unless it is larger than `protectedMiB`. Never throws.
   */
  protectFromOom?(sandbox: string, protectedMiB: number): void;
  /**
   * Starts the command in its own session and process group. stdout and stderr go to files in the
   * sandbox.
   */
  launch(spec: LaunchSpec, started: (result: ProcessIdentity | LaunchFailure) => void): void;
  /**
   * Cancels a slow launch, such as an image pull. `started` is still called, with either result.
   * With `keepsStarted`, a container that is already starting is left alone.
   */
  abandon?(sandbox: string, keepsStarted?: boolean): void;
  /**
   * Keeps a short word with a started command, which lasts as long as the record of its exit. A write
   * needs no free disk block, and does nothing if it fails.
   */
  readonly stopNotes?: {
    write(sandbox: string, cause: string): void;
    read(sandbox: string): string | undefined;
  };
  /** `retain` removes all private networks but those with these keys, each once it is unused. */
  readonly networks?: { retain(keys: readonly string[]): void } | undefined;
  /** `retain` removes the stopped containers of all services but these. */
  readonly keptContainers?: { retain(services: readonly string[]): void } | undefined;
  /** `retain` lets the engine delete the local images of services, except those with these ids. */
  readonly images?: { retain(ids: readonly string[]): void } | undefined;
  /**
   * Calls `ended` once when the process has exited, even if a previous agent process started it or
   * it has already exited.
   */
  watch(sandbox: string, identity: ProcessIdentity, ended: (end: ProcessEnd) => void): void;
  /**
   * Finds a process that the agent launched but had not checkpointed when it crashed. Undefined if
   * nothing was started.
   */
  find(sandbox: string): ProcessIdentity | undefined;
  /**
   * Signals all processes of a command; succeeds if they are gone. With `to` the signal is only
   * forwarded, and no grace period starts.
   */
  signal(identity: ProcessIdentity, signal: TaskSignal, to?: Recipients): void;
  /**
   * Sends the stop signal, by default the image's STOPSIGNAL or SIGTERM. No process gets it twice,
   * even if the call is repeated, by this agent process or a later one.
   */
  terminate?(identity: ProcessIdentity, signal: TaskSignal | undefined, to?: StopTarget): void;
  /** Call once, before the first signal of a stop. See `isUnaffected`; that also survives a restart. */
  trackStop?(identity: ProcessIdentity): void;
  /** Later signals from this agent process do not change `isUnaffected`. */
  endStopTracking?(identity: ProcessIdentity): void;
  /**
   * Atomically replaces each file whose content differs, and then sends the signals of those files
   * to the running command, once each. Returns the reason of a failure.
   */
  replaceFiles?(sandbox: string, files: readonly FileReplacement[]): string | undefined;
  /** Inspects an image, after a pull if requested. Calls `done` once, also if a pull stalls. */
  fetchImage?(request: ImageRequest, done: (result: ImageResult) => void): void;
  /** Undefined once the command's main process has exited. */
  usage(identity: ProcessIdentity): ProcessUsage | undefined;
  /**
   * Reads at most `length` bytes from `offset`, and the current size. Undefined if the file does
   * not exist. If those bytes were rotated away, the result starts later, at `from`.
   */
  readOutput(
    sandbox: string,
    stream: OutputName,
    offset: number,
    length: number,
  ): { readonly bytes: Uint8Array; readonly size: number; readonly from?: number } | undefined;
  /** Whether a container's engine may have discarded a part of its stdout or stderr. */
  mayLackOutput?(sandbox: string): boolean;
  /**
   * Opens the command's stdin. A stream can be opened once per agent process, a terminal at any time.
   * Undefined if the command has no input, or if it is unknown how much of it was written.
   */
  openInput(sandbox: string, handlers: PipeHandlers): InputPipe | undefined;
  /**
   * Whether one of the command's processes is the peer of this connection. May take milliseconds.
   */
  isPeerOf?(identity: ProcessIdentity, connection: TcpEnds): boolean;
  /** Changes `CgroupLimits.cpus` of a running command, if cgroups are in use. */
  setCpuWeight?(identity: ProcessIdentity, cpus: number): void;
  /** Resizes the command's terminal, if it has one. */
  resize(identity: ProcessIdentity, size: TerminalSize): void;
  /**
   * Runs an additional command in the cgroups of the running command of `spec.sandbox`. `spec` is
   * the original launch spec with another `argv` and `env`; `files` is ignored. The command has
   * streams only if `input` is set.
   */
  execInTask(spec: LaunchSpec, handlers: ExecHandlers): ExecProcess;
  /**
   * Calls `done` at most once, asynchronously. There is no timeout: the caller cancels. The
   * connection belongs to `account`, which is the task's, or undefined for the agent's own.
   */
  probe(
    account: AccountId | undefined,
    target: ProbeTarget,
    done: (result: ProbeResult) => void,
  ): { cancel(): void };
  /**
   * Connects to a port on this host or to a Unix socket in a sandbox, as `account`. If nothing
   * listens there, or the socket's name is that of a link, the pipe closes immediately.
   */
  connect(
    account: AccountId | undefined,
    target: number | { readonly sandbox: string; readonly name: string },
    handlers: PipeHandlers,
  ): Pipe;
  /**
   * Probes a directory or another prerequisite. `done` is called once, asynchronously, also if a
   * file system or the name service hangs.
   */
  probeDirectory(request: ProbeRequest, done: (answer: ProbeAnswer) => void): void;
  /** Lists the sandboxes, oldest first as far as that is known. */
  listSandboxes(): readonly string[];
  /** Returns the wall time at which the sandbox's attempt has ended, as far as its files tell. */
  readSandboxEndMs?(sandbox: string): number | undefined;
  /**
   * Measures the disk usage of each sandbox, omitting those that cannot be measured. `measured` is
   * called once.
   */
  measureSandboxes(
    sandboxes: readonly string[],
    measured: (bytes: ReadonlyMap<string, number>) => void,
  ): void;
  removeSandbox(sandbox: string): void;
}
