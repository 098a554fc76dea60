/** The errors of `node:fs` name a system call, and often a temporary file or none. */
import { getSystemErrorMessage } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { toDatabaseFailure } from '#runtime/storage/history/database.ts';
import { isOutOfSpace } from '#runtime/storage/out-of-space.ts';

export function isDiskFull(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return isOutOfSpace(error) || code === 'DISK_FULL' || toDatabaseFailure(error).kind === 'full';
}

/** Turns an error of a file into DISK_FULL or DISK_FAILED, "cannot `action`: …". Returns any other. */
export function explainFileError(action: string, cause: unknown): unknown {
  const { errno, code, message } = cause as NodeJS.ErrnoException;
  if (isDiskFull(cause))
    return new MesozooError(
      'DISK_FULL',
      `cannot ${action}: the disk is full; free some space, and try again`,
      { cause },
    );
  if (errno === undefined && code !== 'ERR_SQLITE_ERROR') return cause;
  const reason = errno === undefined ? message : getSystemErrorMessage(errno);
  return new MesozooError('DISK_FAILED', `cannot ${action}: ${reason}`, { cause });
}

export function withFileErrors<Result>(action: string, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    throw explainFileError(action, error);
  }
}
