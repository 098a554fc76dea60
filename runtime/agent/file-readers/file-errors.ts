/** Converts file system errors into MesozooErrors. */
import { MesozooError } from '#protocol/core/errors.ts';
import { isOutOfSpace } from '../../storage/out-of-space.ts';

export function isFull(error: unknown): boolean {
  return isOutOfSpace(error) || (error as NodeJS.ErrnoException).code === 'DISK_FULL';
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
