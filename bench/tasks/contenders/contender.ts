/** Something that runs the command `true` for people. All its processes descend from this one. */
import type { CommandCost } from './run-command.ts';

/** What it cannot do is left out. Each throws where a task fails. */
export interface Contender {
  /** For one that would take minutes for more. */
  readonly tasksMax?: number;
  /** From a program, until all have ended. */
  many?(tasks: number): Promise<unknown>;
  /** From a program, one after the other: the median of the milliseconds until each has ended. */
  alone?(tasks: number): Promise<number>;
  /** By one command, until all have ended. */
  array?(tasks: number): Promise<unknown>;
  /** The command that lists tasks. */
  list?(): Promise<CommandCost>;
  /** The command that runs one task and waits for it. */
  one?(): Promise<CommandCost>;
  /** The command that submits an array and does not wait. Nothing of it is left afterwards. */
  sweep?(tasks: number): Promise<CommandCost>;
  stop?(): Promise<unknown>;
}

/** Installs what it needs in `directory`, which is removed afterwards; throws where that cannot be done. */
export type StartContender = (directory: string) => Promise<Contender>;
