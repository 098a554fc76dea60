/**
 * The port through which an agent stores, fetches and serves the files of tasks. Implemented in
 * runtime/agent/task-files/.
 */
import type { AccountId } from '#protocol/auth/accounts.ts';
import type { AttemptLocation } from '#protocol/tasks/spec/task-files.ts';
import type { DeclaredArtifacts, TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import type { HttpResponse } from './actor.ts';
import type { LaunchFailure } from './processes.ts';
import { type SandboxFiles, wrapSandboxFiles } from './sandbox-files.ts';
import { type Sources, wrapSources } from './sources.ts';

/** Directories with the artifacts of an attempt's dependencies. */
export interface Inputs {
  /** Laid out as `<name>/<path>`, or `<name>/<index>/<path>` for an array. */
  readonly byTask: string;
  /** Laid out as `<path>`. Has the paths that exactly one dependency produced. */
  readonly merged: string;
}

/** What ended an attempt from outside, for the `endReport` of its output. */
export interface EndCauses {
  readonly stop?: 'request' | 'timeLimit' | 'nodeFailure' | 'requeue' | 'preemption';
  /** The kernel has killed one of its processes for memory. */
  readonly isOom: boolean;
}

export interface AttemptExit extends AttemptLocation {
  readonly causes?: EndCauses | undefined;
  /** Undefined if a signal ended the command. */
  readonly exitCode: number | undefined;
  readonly artifacts?: DeclaredArtifacts | undefined;
}

export interface Transfer {
  /** The transfer's `done` is called soon, with a failure unless it had already completed. */
  cancel(): void;
}

export interface UriFetch {
  readonly attemptId: string;
  readonly info: TaskInfo;
  /** Undefined if the task runs under the agent's own account. */
  readonly user?: AccountId | undefined;
  /** 0 if the task requests no disk. */
  readonly diskMiB: number;
  readonly timeoutMs: number | undefined;
}

/** Discards the oldest output of attempts, even while the agent is down. */
export interface OutputRotation {
  /** Also called for a recovered attempt. `keepBytes` replaces the agent's setting. */
  start(attemptId: string, keepBytes?: number): void;
  /** Called for every attempt, rotated or not. Returns how many bytes it wrote. */
  ended(attemptId: string): { readonly stdoutBytes: number; readonly stderrBytes: number };
}

export interface DiskSpace {
  readonly freeBytes: number;
  /** With less free space, the agent deletes what it can fetch again. */
  readonly lowBytes: number;
  /** The free space that is left to the journal and to the other processes of the host. */
  readonly headroomBytes: number;
}

/** Directories that ended attempts have left, for their garbage collection. */
export interface KeptDirectories {
  /** Returns the names, oldest first. */
  list(): readonly string[];
  /** Returns the wall time of the last write, if it is known. */
  readEndMs(name: string): number | undefined;
  remove(name: string): void;
}

/** Each `done` is called once, asynchronously. Failures are messages for the task's submitter. */
export interface TaskFiles {
  /**
   * Must be called first. Starts serving on the agent's subject, and deletes the inputs of all
   * attempts not listed. An agent that starts from a copied data directory has the same subject as
   * its original, and both would answer. `mayAnswer` is false while this one may be such a copy.
   * `onOutputRead` is called whenever a client reads an attempt's stdout or stderr.
   */
  open(
    agentId: string,
    attemptIds: readonly string[],
    mayAnswer: () => boolean,
    onOutputRead: (attemptId: string) => void,
  ): void;
  /** Handles a `fileRequest` that arrived over HTTP. */
  answer(body: Uint8Array, done: (answer: HttpResponse) => void): void;
  /** Fetches the attempt's inputs, resuming the work of a previous agent process. */
  fetch(
    place: AttemptLocation,
    done: (result: Inputs | { readonly failure: string }) => void,
  ): Transfer;
  /**
   * Empties the sandbox and fetches the task's URIs into it. Only before the launch. A failure
   * leaves no files.
   */
  fetchUris(fetch: UriFetch, done: (failure: LaunchFailure | undefined) => void): Transfer;
  /**
   * Checks that the output fit on disk and, after exit code 0, stores the artifacts durably.
   * Idempotent.
   */
  finalize(exit: AttemptExit, done: (failure: string | undefined) => void): Transfer;
  dropInputs(attemptId: string): void;
  /**
   * Evicts cached downloads if disk space is low. Returns how many bytes still have to be freed.
   */
  reclaimDisk(): number;
  /** Reads the space on the disk of the sandboxes; undefined if that fails. */
  measureDisk(): DiskSpace | undefined;
  /** Named by `DeclaredArtifacts.submission`. */
  readonly artifacts?: KeptDirectories | undefined;
  readonly rotation: OutputRotation;
  readonly sandboxes: SandboxFiles;
  readonly sources: Sources;
}

/** Routes each callback through the actor's mailbox (`input`). */
export function wrapTaskFiles(files: TaskFiles, input: (call: () => void) => void): TaskFiles {
  return {
    open: (agentId, attemptIds, mayAnswer, onOutputRead) =>
      files.open(agentId, attemptIds, mayAnswer, (id) => input(() => onOutputRead(id))),
    answer: (body, done) => files.answer(body, (answer) => input(() => done(answer))),
    fetch: (place, done) => files.fetch(place, (result) => input(() => done(result))),
    fetchUris: (fetch, done) => files.fetchUris(fetch, (failure) => input(() => done(failure))),
    reclaimDisk: () => files.reclaimDisk(),
    measureDisk: () => files.measureDisk(),
    artifacts: files.artifacts,
    rotation: files.rotation,
    sandboxes: wrapSandboxFiles(files.sandboxes, input),
    sources: wrapSources(files.sources, input),
    finalize: (exit, done) => files.finalize(exit, (failure) => input(() => done(failure))),
    dropInputs: (attemptId) => files.dropInputs(attemptId),
  };
}
