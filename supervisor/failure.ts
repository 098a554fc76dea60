/** Reports the error that ends a supervisor, and chooses its exit code. */

import { MesozooError } from '#protocol/core/errors.ts';
import { EXIT_INTERNAL, EXIT_UNSUPPORTED_FORMAT } from '#runtime/process/exit-codes.ts';
import { isOutOfSpace } from '#runtime/storage/out-of-space.ts';
import type { DataDirectory } from './config/data-directory.ts';
import type { Reporter } from './core/reporter.ts';

/** systemd must not restart after these. A refused copy would win when its original restarts. */
const FINAL_CODES = ['UNSUPPORTED_FORMAT', 'DUPLICATE_IDENTITY'];

export function reportFailure(
  error: NodeJS.ErrnoException,
  data: DataDirectory,
  reporter: Pick<Reporter, 'error'>,
): number {
  if (isOutOfSpace(error)) {
    reporter.error(
      `cannot write to ${error.path ?? data.path} (${error.message}): free some space, and start again`,
    );
    return 1;
  }
  if (error instanceof MesozooError) {
    reporter.error(error.message);
    return FINAL_CODES.includes(error.code) ? EXIT_UNSUPPORTED_FORMAT : 1;
  }
  reporter.error(error.stack ?? String(error));
  return EXIT_INTERNAL;
}
