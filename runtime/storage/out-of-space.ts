/** Recognizes the errors of `node:fs` that freeing some space would cure. */
import { constants } from 'node:os';

/**
 * Whether the file system is full, or the account's quota on it is used up. Node has no name for
 * EDQUOT, so `code` never has that value, and only the number identifies it.
 */
export function isOutOfSpace(error: unknown): boolean {
  const { code, errno } = error as NodeJS.ErrnoException;
  return code === 'ENOSPC' || errno === -constants.errno.EDQUOT;
}
