/** The port through which an agent reads sandboxes for its HTTP door: with the rights of the task, and nothing outside. */

export interface SandboxPath {
  readonly attemptId: string;
  /** Undefined for the agent's own account. */
  readonly user: string | undefined;
  /** Below the sandbox; empty for the sandbox itself. */
  readonly path: string;
}

/** As lstat(2) tells it. */
export interface SandboxEntry {
  readonly name: string;
  /** With the bits of its type. */
  readonly mode: number;
  readonly links: number;
  readonly bytes: number;
  readonly modifiedAtMs: number;
  /** Names, or numbers where the machine's own files have none. */
  readonly owner: string;
  readonly group: string;
}

export interface SandboxPiece {
  readonly data: Uint8Array;
  /** Later than was asked for where old output has been dropped. */
  readonly offset: number;
  /** Of the whole file, in bytes. */
  readonly size: number;
}

export interface FileRefusal {
  /** `special`: a pipe or a device. `busy`: it may be tried again. */
  readonly refused: 'missing' | 'outside' | 'denied' | 'directory' | 'special' | 'crowded' | 'busy';
}

/** Called once, never inside the call. */
type Done<Result> = (result: Result | FileRefusal) => void;

export interface SandboxFiles {
  /** From "/" on. */
  directoryOf(attemptId: string): string;
  /** Sorted by name; empty for what is no directory. */
  list(where: SandboxPath, done: Done<SandboxEntry[]>): void;
  read(where: SandboxPath, offset: number, length: number, done: Done<SandboxPiece>): void;
}

/** `input`: lets a call in through the actor's mailbox. */
export function hostedSandboxFiles(
  files: SandboxFiles,
  input: (call: () => void) => void,
): SandboxFiles {
  return {
    directoryOf: (attemptId) => files.directoryOf(attemptId),
    list: (where, done) => files.list(where, (result) => input(() => done(result))),
    read: (where, offset, length, done) =>
      files.read(where, offset, length, (result) => input(() => done(result))),
  };
}
