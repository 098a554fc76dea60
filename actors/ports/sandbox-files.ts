/**
 * The port through which the agent's HTTP API reads sandboxes: with the task's permissions, and
 * never outside the sandbox.
 */
import type { AccountId } from '#protocol/auth/accounts.ts';

export interface SandboxPath {
  readonly attemptId: string;
  /** Undefined for the agent's own account. */
  readonly user: AccountId | undefined;
  /** Relative to the sandbox. Empty for the sandbox itself. */
  readonly path: string;
}

/** A directory entry, as reported by lstat(2). */
export interface SandboxEntry {
  readonly name: string;
  /** Includes the file type bits. */
  readonly mode: number;
  readonly links: number;
  readonly bytes: number;
  readonly modifiedAtMs: number;
  /** A name, or a number if the host's passwd or group file has none. */
  readonly owner: string;
  readonly group: string;
}

export interface SandboxPiece {
  readonly data: Uint8Array;
  /** Greater than the requested offset if old output has been rotated away. */
  readonly offset: number;
  /** The size of the whole file in bytes. */
  readonly size: number;
}

export interface FileAccessError {
  /** `special`: a pipe or device. `crowded`: too many entries to list. `busy`: retry later. */
  readonly refused: 'missing' | 'outside' | 'denied' | 'directory' | 'special' | 'crowded' | 'busy';
}

/** Called once, asynchronously. */
type Done<Result> = (result: Result | FileAccessError) => void;

export interface SandboxFiles {
  /** Returns the absolute path of the attempt's sandbox. */
  getDirectory(attemptId: string): string;
  /** Lists the entries sorted by name. Empty if the path is not a directory. */
  list(location: SandboxPath, done: Done<SandboxEntry[]>): void;
  read(location: SandboxPath, offset: number, length: number, done: Done<SandboxPiece>): void;
}

/** Routes each callback through the actor's mailbox (`input`). */
export function wrapSandboxFiles(
  files: SandboxFiles,
  input: (call: () => void) => void,
): SandboxFiles {
  return {
    getDirectory: (attemptId) => files.getDirectory(attemptId),
    list: (location, done) => files.list(location, (result) => input(() => done(result))),
    read: (location, offset, length, done) =>
      files.read(location, offset, length, (result) => input(() => done(result))),
  };
}
