/** The port through which an agent has the files of its tasks kept, fetched and served: runtime/agent/task-files/. */
import type { AttemptPlace } from '../../protocol/tasks/spec/task-files.ts';
import type { Promised, TaskInfo } from '../../protocol/tasks/spec/task-info.ts';
import type { HttpAnswer } from './actor.ts';
import type { LaunchFailure } from './processes.ts';
import { hostedSandboxFiles, type SandboxFiles } from './sandbox-files.ts';

/** Directories with what the dependencies of an attempt have made. */
export interface Inputs {
  /** `<name>/<path>`, of an array `<name>/<index>/<path>`. */
  readonly byTask: string;
  /** `<path>`, for those that only one has made. */
  readonly merged: string;
}

export interface Ending extends AttemptPlace {
  /** Undefined where a signal has ended it. */
  readonly exitCode: number | undefined;
  readonly makes?: Promised | undefined;
}

export interface Transfer {
  /** Its `done` is called soon, with a failure unless it was over already. */
  cancel(): void;
}

export interface UriFetch {
  readonly attemptId: string;
  readonly info: TaskInfo;
  /** 0: it names none. */
  readonly diskMiB: number;
  readonly timeoutMs: number | undefined;
}

/** Drops the oldest output of attempts, also while the agent is away; not what somebody is reading, while there is room. */
export interface OutputRotation {
  /** Also for one that was found again. */
  started(attemptId: string): void;
  /** Says how much it has written. */
  ended(attemptId: string): { readonly stdoutBytes: number; readonly stderrBytes: number };
  /** Somebody is about to read it from its beginning; it need not have started. */
  followed(attemptId: string): void;
  read(attemptId: string, stream: 'stdout' | 'stderr', offset: number): void;
}

/** Each `done` is called once, never inside the call. Failures are sentences for the task's submitter. */
export interface TaskFiles {
  /** Once, before all else: answers on the agent's subject from now on, and drops the inputs of all other attempts. */
  open(agentId: string, attemptIds: readonly string[]): void;
  /** A `fileRequest` that came over HTTP. */
  answer(body: Uint8Array, done: (answer: HttpAnswer) => void): void;
  /** Goes on where a former process of the agent has left off. */
  fetch(
    place: AttemptPlace,
    done: (result: Inputs | { readonly failure: string }) => void,
  ): Transfer;
  /** Into its sandbox, which is emptied first: only before its launch. A failure leaves nothing. */
  fetchUris(fetch: UriFetch, done: (failure: LaunchFailure | undefined) => void): Transfer;
  /** Looks whether its output had room; after exit code 0 keeps what it has made, durably. May be repeated. */
  conclude(ending: Ending, done: (failure: string | undefined) => void): Transfer;
  dropInputs(attemptId: string): void;
  /** Where the disk is short, gives up cached downloads. Says how many bytes are missing still. */
  makeRoom(): number;
  readonly rotation: OutputRotation;
  readonly sandboxes: SandboxFiles;
}

/** `input`: lets a call in through the actor's mailbox. */
export function hostedTaskFiles(files: TaskFiles, input: (call: () => void) => void): TaskFiles {
  return {
    open: (agentId, attemptIds) => files.open(agentId, attemptIds),
    answer: (body, done) => files.answer(body, (answer) => input(() => done(answer))),
    fetch: (place, done) => files.fetch(place, (result) => input(() => done(result))),
    fetchUris: (fetch, done) => files.fetchUris(fetch, (failure) => input(() => done(failure))),
    makeRoom: () => files.makeRoom(),
    rotation: files.rotation,
    sandboxes: hostedSandboxFiles(files.sandboxes, input),
    conclude: (ending, done) => files.conclude(ending, (failure) => input(() => done(failure))),
    dropInputs: (attemptId) => files.dropInputs(attemptId),
  };
}
