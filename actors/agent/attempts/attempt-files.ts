/**
 * File handling around an attempt's process: fetches inputs before the start, and stores artifacts
 * after the exit. Most attempts need neither. `files` is undefined only in tests and in the
 * simulation, where an agent may run without that port.
 */

import type { LaunchFailure, LaunchSpec } from '../../ports/processes.ts';
import type { SourceStep } from '../../ports/sources.ts';
import type { EndCauses, Inputs, TaskFiles } from '../../ports/task-files.ts';
import { getTimeoutMs } from '../launch/launch-spec.ts';
import type { Attempt } from '../model/attempt.ts';
import type { Status } from '../model/status.ts';
import { getTaskAccount } from '../model/task.ts';

const MESSAGE_MAX = 1024;

const stepMessages: Readonly<Record<SourceStep, string>> = {
  fetching: 'its agent is fetching its source',
  installing: 'its agent is installing its dependencies',
};

export interface InputHandlers {
  /** Returns the attempt's launch, from which that of an install is derived. */
  describe(): LaunchSpec;
  /** Called when `getStartingStatus` has changed. */
  onStep(): void;
  ready(inputs?: Inputs): void;
  failed(result: LaunchFailure): void;
}

/**
 * Fetches the task's `uris`, then its source, then the artifacts of its dependencies. Calls `ready`
 * or `failed`; `ready` synchronously if there is nothing to fetch.
 */
export function fetchInputs(
  files: TaskFiles | undefined,
  attempt: Attempt,
  handlers: InputHandlers,
): void {
  const { ready, failed } = handlers;
  const next = () =>
    prepareSource(files, attempt, handlers, () => fetchArtifacts(files, attempt, ready, failed));
  if (files === undefined || !hasUris(attempt)) {
    next();
    return;
  }
  const { attemptId, info, program } = attempt.task!;
  // A custom executor also uses the disk of its tasks, which arrive later, so no limit applies yet.
  const diskMiB = program === undefined ? attempt.resources.disk : 0;
  const user = getTaskAccount(attempt.task!);
  const fetch = { attemptId, info, user, diskMiB, timeoutMs: getTimeoutMs(info) };
  attempt.transfer = files.fetchUris(fetch, (failure) => {
    // A kill may have arrived too late to cancel the fetch. The command must not start then.
    if (failure === undefined && attempt.stopping === undefined) next();
    else failed(failure ?? { failure: 'it was killed' });
  });
}

/** Such an attempt may have a sandbox even if it never started. */
export function hasFetchedFiles(attempt: Attempt): boolean {
  return hasUris(attempt) || hasSource(attempt);
}

export function hasSource({ task }: Attempt): boolean {
  return task?.info.command?.source !== undefined;
}

export function getStartingStatus({ sourceStep }: Attempt): Status {
  return { state: 'TASK_STARTING', ...(sourceStep && { message: stepMessages[sourceStep] }) };
}

function hasUris({ task }: Attempt): boolean {
  return Boolean(task?.info.command?.uris?.length);
}

function prepareSource(
  files: TaskFiles | undefined,
  attempt: Attempt,
  { describe, onStep, failed }: InputHandlers,
  ready: () => void,
): void {
  const { source } = attempt.task!.info.command!;
  if (files === undefined || source === undefined) {
    ready();
    return;
  }
  attempt.transfer = files.sources.prepare(
    { source, spec: describe(), hasUris: hasUris(attempt) },
    (step) => {
      attempt.sourceStep = step;
      onStep();
    },
    (failure) => {
      if (failure === undefined && attempt.stopping === undefined) ready();
      else failed(failure ?? { failure: 'it was killed' });
    },
  );
}

function fetchArtifacts(
  files: TaskFiles | undefined,
  attempt: Attempt,
  ready: (inputs?: Inputs) => void,
  failed: (result: LaunchFailure) => void,
): void {
  const { inputs } = attempt.task!.info.command!;
  const user = getTaskAccount(attempt.task!);
  if (files === undefined || inputs === undefined || !isTaskRequest(attempt)) ready();
  else
    attempt.transfer = files.fetch({ attemptId: attempt.attemptId, user }, (result) => {
      if ('failure' in result) failed(result);
      else if (attempt.stopping !== undefined) failed({ failure: 'it was killed' });
      else ready(result);
    });
}

/**
 * Stores the artifacts before the terminal status is reported, so a finished task always has its
 * files. `statusNow` returns the process' status, which changes if the attempt is killed meanwhile.
 */
export function storeResults(
  files: TaskFiles | undefined,
  attempt: Attempt,
  statusNow: () => Status,
  done: (status: Status) => void,
): void {
  const { output, working_directory: directory, artifacts: declared } = attempt.task!.info.command!;
  const artifacts = isTaskRequest(attempt) ? declared : undefined;
  const status = statusNow();
  // Artifacts are stored only if the command has ended by itself: nobody has stopped it, and it was
  // not lost, as in a reboot. Any other end needs work only if the task has asked for a report of
  // the cause in its output file (`endReport`).
  const isOwnEnd = attempt.stopping === undefined && status.state !== 'TASK_LOST';
  const causes = output?.endReport && findEndCauses(attempt, status);
  if (files === undefined || (output ?? artifacts) === undefined || !(isOwnEnd || causes)) {
    done(status);
    return;
  }
  const { exitCode, ...facts } = status;
  const exit = {
    attemptId: attempt.attemptId,
    user: getTaskAccount(attempt.task!),
    directory,
    sourceDirectory: attempt.task!.info.command!.source?.directory,
    output,
    exitCode,
    causes,
    artifacts: isOwnEnd ? artifacts : undefined,
  };
  attempt.transfer = files.finalize(exit, (failure) => {
    // A kill cancels the transfer. We then report the kill, and not the missing results.
    if (failure === undefined || attempt.stopping !== undefined) done(statusNow());
    else
      done({
        // Omit exit code 0, which tools would read as success.
        ...(exitCode === 0 ? facts : status),
        state: 'TASK_FAILED',
        reason: 'REASON_RESULTS_MISSING',
        message: failure.slice(0, MESSAGE_MAX),
      });
  });
}

/** Returns undefined if neither a kill nor the memory limit has affected the attempt. */
function findEndCauses(attempt: Attempt, { memoryKill }: Status): EndCauses | undefined {
  const { stopping, killCause } = attempt;
  const isOom = memoryKill !== undefined;
  if (stopping === undefined) return isOom ? { isOom } : undefined;
  // The task of an abandoned attempt may be running again, with the same file.
  if (stopping.cause === 'abandoned') return undefined;
  if (stopping.cause === 'agentShutdown') return { isOom, stop: 'nodeFailure' };
  // The master names a cause only for a requeue or a preemption.
  return { isOom, stop: stopping.cause === 'timedOut' ? 'timeLimit' : (killCause ?? 'request') };
}

/** Only submitted tasks may use artifacts. Another framework could name another user's files. */
export function isTaskRequest({ attemptId, task }: Attempt): boolean {
  return task!.info.task_id.value === attemptId;
}
