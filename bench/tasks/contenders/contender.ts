/**
 * A task runner under comparison, which runs the command `true`. All its processes are descendants
 * of this one.
 */
import type { CommandCost } from './run-command.ts';

/** Unsupported operations are omitted. Each operation throws if a task fails. */
export interface Contender {
  /** Caps the task count for a runner that would otherwise take minutes. */
  readonly tasksMax?: number;
  /** Submits tasks through the API and waits for all of them. */
  many?(tasks: number): Promise<unknown>;
  /** Runs tasks sequentially through the API. Returns the median latency in ms. */
  alone?(tasks: number): Promise<number>;
  /** Submits all tasks with one command and waits for them. */
  array?(tasks: number): Promise<unknown>;
  /** Runs the command that lists tasks. */
  list?(): Promise<CommandCost>;
  /** Runs the command that submits one task and waits for it. */
  one?(): Promise<CommandCost>;
  /** Runs the command that submits an array without waiting, then cancels the array. */
  sweep?(tasks: number): Promise<CommandCost>;
  stop?(): Promise<unknown>;
}

/**
 * Installs the runner in the temporary `directory` and starts it. Throws if it cannot be installed.
 */
export type StartContender = (directory: string) => Promise<Contender>;
