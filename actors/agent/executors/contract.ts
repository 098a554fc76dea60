/**
 * What runs attempts. The agent decides when; an executor does it, finds it again after a restart of the agent, and
 * tells how it ended. It keeps no state of its own that a restart would lose.
 */

import type { TerminalSize } from '../../../protocol/agents/attachment.ts';
import type { ExecutorName, StatusUpdate } from '../../../protocol/agents/orders.ts';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import type { SignalTarget, TaskSignal } from '../../../protocol/tasks/spec/signals.ts';
import type { TcpEnds } from '../../ports/actor.ts';
import type { InsideCommand, InsideHandlers, InsideSpec, ProbeTarget } from '../../ports/inside.ts';
import type { LaunchFailure, ProcessEnd, ProcessUsage } from '../../ports/processes.ts';
import type { Inputs } from '../../ports/task-files.ts';
import type { Status } from '../attempts/status-updates.ts';
import type { OrderedTask } from '../launch/task-process.ts';

/** What an executor knows an attempt by: plain data for the journal, without a field `failure`. Nobody else looks into it. */
export type Handle = object;

export type Launched<Own extends Handle = Handle> = Own | LaunchFailure;

/** Runs something outside of the agent, which outlives it. Callbacks are never called inside the call that was given them. */
export interface LastingExecutor<Own extends Handle = Handle> {
  readonly instant: false;
  /** Called only when the task is on disk, and once for each attempt. */
  launch(task: OrderedTask, started: (result: Launched<Own>) => void, inputs?: Inputs): void;
  /**
   * For an attempt whose `launch` may or may not have been called by a former run of the agent. After `undefined` it
   * is certain that nothing of it has run or will ever run, until `launch` is called again.
   */
  find(attemptId: AttemptId): Own | undefined;
  /** A launch that has not been answered is not wanted any more. It is answered all the same, either way. */
  abandon?(attemptId: AttemptId): void;
  /** Told with TASK_RUNNING. */
  pidOf?(handle: Own): number;
  containerStatusOf?(handle: Own): StatusUpdate['container'];
  /** `ended` is called once, also for what ended before the call. With `status` that is told, whatever `end` is. */
  watch(attemptId: AttemptId, handle: Own, ended: (end: ProcessEnd, status?: Status) => void): void;
  /** To all that the attempt consists of; nothing happens when it is gone. */
  signal(handle: Own, signal: TaskSignal, to?: SignalTarget): void;
  /** As `Processes.isPeerOf`. */
  isPeerOf?(handle: Own, connection: TcpEnds): boolean;
  /** Another `Bounds.cpus` for one that runs. */
  weigh?(handle: Own, cpus: number): void;
  /** Of its terminal, if it has one. */
  resize(handle: Own, size: TerminalSize): void;
  /** Undefined when nothing of it runs. */
  usage(handle: Own): ProcessUsage | undefined;
  /** For checks and `mesozoo exec`. An executor over the port Processes has `Processes.runInside` for it. */
  runInside?(
    task: OrderedTask,
    handle: Own,
    spec: InsideSpec,
    handlers: InsideHandlers,
  ): InsideCommand;
  /**
   * Where the agent reaches what the attempt knows as `own`; undefined while that is not known. Without this
   * method the attempt has the network of the machine.
   */
  addressOf?(handle: Own, own: ProbeTarget): ProbeTarget | undefined;
}

/** Is over when the call returns, and leaves nothing behind: it may run again after a restart without harm. */
export interface InstantExecutor {
  readonly instant: true;
  run(task: OrderedTask): ProcessEnd;
}

export type Executor = LastingExecutor | InstantExecutor;
export type Executors = Readonly<Record<ExecutorName, Executor>>;
