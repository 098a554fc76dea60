/** What the system says of files, in our errors. */
import { constants } from 'node:os';
import { MesozooError } from '../../../protocol/core/errors.ts';

export function isFull(error: unknown): boolean {
  const { code, errno } = error as NodeJS.ErrnoException;
  return code === 'ENOSPC' || code === 'DISK_FULL' || errno === -constants.errno.EDQUOT;
}

/** DISK_FULL or NO_FILE for what is not ours already; `about` goes before its words. */
export function fileError(cause: unknown, about?: string): MesozooError {
  const said = (words: string) => (about === undefined ? words : `${about}: ${words}`);
  if (cause instanceof MesozooError)
    return new MesozooError(cause.code, said(cause.message), { cause });
  if (isFull(cause))
    return new MesozooError(
      'DISK_FULL',
      said('no space is left on the disk; make room and try again'),
      { cause },
    );
  // EACCES: permission denied, open '/a/b'
  const words = (cause as Error).message.replace(/^E[A-Z]+: ([^,]+),.*/s, '$1');
  return new MesozooError('NO_FILE', said(words), { cause });
}
