/**
 * The part of the Processes port that an agent has if it can run commands at idle priority. Commands
 * are named by their sandbox. No call throws, and one for a command that has ended does nothing.
 */
export interface Lending {
  /** Whether idle priority also yields to containers of an image. */
  readonly yieldsToImages: boolean;
  /** Whether a container of an image can have idle priority. */
  readonly runsImages: boolean;
  readHost(): HostLoad;
  /** Ends idle priority. `cpus` is the command's weight from then on. May be repeated. */
  raisePriority(sandbox: string, cpus: number): void;
  /** Whether a thread of a started command is running or waiting for a cpu. */
  isRunnable(sandbox: string): boolean;
}

export interface HostLoad {
  /** The idle time of the cpus that tasks may use, since any fixed moment. */
  readonly idleCpuSeconds: number;
  readonly isShortOfMemory: boolean;
}
