/** Converts file system errors into MesozooErrors. */
import { constants } from 'node:os';
import { MesozooError } from '#protocol/core/errors.ts';

export function isFull(error: unknown): boolean {
  const { code, errno } = error as NodeJS.ErrnoException;
  return code === 'ENOSPC' || code === 'DISK_FULL' || errno === -constants.errno.EDQUOT;
}

/**
 * Maps a system error to DISK_FULL or NO_FILE; a MesozooError keeps its code. `context` is
 * prepended to the message.
 */
export function toFileError(cause: unknown, context?: string): MesozooError {
  const withContext = (message: string) =>
    context === undefined ? message : `${context}: ${message}`;
  if (cause instanceof MesozooError)
    return new MesozooError(cause.code, withContext(cause.message), { cause });
  if (isFull(cause))
    return new MesozooError(
      'DISK_FULL',
      withContext('no space is left on the disk; free some space and try again'),
      { cause },
    );
  // EACCES: permission denied, open '/a/b'
  const message = (cause as Error).message.replace(/^E[A-Z]+: ([^,]+),.*/s, '$1');
  return new MesozooError('NO_FILE', withContext(message), { cause });
}
