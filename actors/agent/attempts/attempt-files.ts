/** What is done about files before an attempt's process starts, and after it has ended. Most attempts need neither. */
import type { LaunchFailure } from '../../ports/processes.ts';
import type { Inputs, TaskFiles } from '../../ports/task-files.ts';
import { timeoutMsOf } from '../launch/task-process.ts';
import type { Attempt } from './attempt.ts';
import type { Status } from './status-updates.ts';

const MESSAGE_MAX = 1024;

/** Its `uris`, then what its dependencies have made. Calls one of the two; `ready` at once where it gets nothing. */
export function withInputs(
  files: TaskFiles | undefined,
  attempt: Attempt,
  ready: (inputs?: Inputs) => void,
  failed: (result: LaunchFailure) => void,
): void {
  const next = () => withMadeFiles(files, attempt, ready, failed);
  if (files === undefined || !hasUris(attempt)) {
    next();
    return;
  }
  const { attemptId, info, program } = attempt.task!;
  // A custom executor has the disk of its tasks too, which come later.
  const diskMiB = program === undefined ? attempt.resources.disk : 0;
  const fetch = { attemptId, info, diskMiB, timeoutMs: timeoutMsOf(info) };
  attempt.transfer = files.fetchUris(fetch, (failure) => {
    if (failure === undefined && attempt.stopping === undefined) next();
    else failed(failure ?? { failure: 'it was killed' });
  });
}

/** Then it may have a sandbox without having started. */
export function hasUris({ task }: Attempt): boolean {
  return Boolean(task?.info.command?.uris?.length);
}

function withMadeFiles(
  files: TaskFiles | undefined,
  attempt: Attempt,
  ready: (inputs?: Inputs) => void,
  failed: (result: LaunchFailure) => void,
): void {
  const { inputs, user } = attempt.task!.info.command!;
  if (files === undefined || inputs === undefined || !isTaskRequest(attempt)) ready();
  else
    attempt.transfer = files.fetch({ attemptId: attempt.attemptId, user }, (result) => {
      if ('failure' in result) failed(result);
      else if (attempt.stopping !== undefined) failed({ failure: 'it was killed' });
      else ready(result);
    });
}

/**
 * Its end is told only when what it has made is kept, so a task that has finished has its files.
 * `statusNow`: of its process; it may be killed meanwhile.
 */
export function withResults(
  files: TaskFiles | undefined,
  attempt: Attempt,
  statusNow: () => Status,
  done: (status: Status) => void,
): void {
  const {
    output,
    user,
    working_directory: directory,
    makes: promised,
  } = attempt.task!.info.command!;
  const makes = isTaskRequest(attempt) ? promised : undefined;
  const status = statusNow();
  const isOwnEnd = attempt.stopping === undefined && status.state !== 'TASK_LOST';
  if (files === undefined || (output ?? makes) === undefined || !isOwnEnd) {
    done(status);
    return;
  }
  const { exitCode, ...facts } = status;
  const ending = { attemptId: attempt.attemptId, user, directory, output, makes, exitCode };
  attempt.transfer = files.conclude(ending, (failure) => {
    if (failure === undefined || attempt.stopping !== undefined) done(statusNow());
    else
      done({
        // Tools that see exit code 0 look no further.
        ...(exitCode === 0 ? facts : status),
        state: 'TASK_FAILED',
        reason: 'REASON_RESULTS_MISSING',
        message: failure.slice(0, MESSAGE_MAX),
      });
  });
}

/** Another framework could name the place of somebody else's files. */
function isTaskRequest({ attemptId, task }: Attempt): boolean {
  return task!.info.task_id.value === attemptId;
}
