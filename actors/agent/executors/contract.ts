/**
 * The interface of executors. The agent decides when an attempt runs. An executor launches it,
 * finds it again during agent recovery, and reports its exit. It keeps no state that a restart
 * would lose.
 */

import type { TerminalSize } from '#protocol/agents/attachment.ts';
import type { ExecutorName, StatusUpdate } from '#protocol/agents/messages.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { Report } from '#protocol/tasks/task-views.ts';
import type { TcpEnds } from '../../ports/actor.ts';
import type { ExecHandlers, ExecProcess, ExecSpec, ProbeTarget } from '../../ports/exec.ts';
import type {
  LaunchFailure,
  LaunchSpec,
  ProcessEnd,
  ProcessUsage,
  Recipients,
  StopTarget,
} from '../../ports/processes.ts';
import type { Inputs } from '../../ports/task-files.ts';
import type { Handle } from '../model/attempt.ts';
import type { Status } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';

export type Launched<Own extends Handle = Handle> = Own | LaunchFailure;

/**
 * Runs an attempt outside the agent process, so that it survives a restart. Callbacks are always
 * asynchronous.
 */
export interface ProcessBackedExecutor<Own extends Handle = Handle> {
  readonly instant: false;
  /** Called once per attempt, after the task is checkpointed. */
  launch(task: AssignedTask, started: (result: Launched<Own>) => void, inputs?: Inputs): void;
  /** Returns the process that `launch` would start, without its inputs and volumes. */
  describe?(task: AssignedTask): LaunchSpec;
  /**
   * Finds an attempt that a previous agent process may have launched. `undefined` guarantees that
   * it has not run, and will not until `launch` is called again.
   */
  find(attemptId: AttemptId): Own | undefined;
  /** Cancels a launch in progress. Its callback is still called, with either result. */
  abandon?(attemptId: AttemptId): void;
  /** Reported with TASK_RUNNING. */
  getPid?(handle: Own): number;
  getContainerStatus?(handle: Own): StatusUpdate['container'];
  /** Returns the message of the status TASK_RUNNING. */
  getWarning?(handle: Own): string | undefined;
  /**
   * Calls `ended` once, even if the attempt has already exited. If `status` is passed, it is
   * reported instead of `end`.
   */
  watch(attemptId: AttemptId, handle: Own, ended: (end: ProcessEnd, status?: Status) => void): void;
  /** Signals all processes of the attempt. Does nothing if they are gone. */
  signal(handle: Own, signal: TaskSignal, to?: Recipients): void;
  /** As `Processes.terminate`. */
  terminate?(handle: Own, signal: TaskSignal | undefined, to?: StopTarget): void;
  /** As in `Processes`. */
  trackStop?(handle: Own): void;
  endStopTracking?(handle: Own): void;
  /** As `Processes.isPeerOf`. */
  isPeerOf?(handle: Own, connection: TcpEnds): boolean;
  /** Changes `CgroupLimits.cpus` of a running attempt. */
  setCpuWeight?(handle: Own, cpus: number): void;
  /** Resizes the attempt's terminal, if it has one. */
  resize(handle: Own, size: TerminalSize): void;
  /** Returns undefined if no process of the attempt is running. */
  usage(handle: Own): ProcessUsage | undefined;
  /** Returns the report of an attempt that has exited, if it wrote one. */
  readReport?(attemptId: AttemptId): Report | undefined;
  /** Runs a command inside the attempt, for checks and `mesozoo exec`. */
  execInTask?(task: AssignedTask, handle: Own, spec: ExecSpec, handlers: ExecHandlers): ExecProcess;
  /**
   * Translates an address as the attempt sees it into one that the agent can reach; undefined while
   * unknown. Without this method the attempt uses the host's network.
   */
  resolveAddress?(handle: Own, own: ProbeTarget): ProbeTarget | undefined;
}

/**
 * Finishes synchronously and leaves nothing behind, so running it again after a restart is
 * harmless.
 */
export interface InstantExecutor {
  readonly instant: true;
  run(task: AssignedTask): ProcessEnd;
}

export type Executor = ProcessBackedExecutor | InstantExecutor;
export type Executors = Readonly<Record<ExecutorName, Executor>>;
