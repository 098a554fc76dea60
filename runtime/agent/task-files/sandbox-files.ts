/** Implements the SandboxFiles port with the per-account reader processes. */
import { join } from 'node:path';
import type { Logger } from '#actors/ports/actor.ts';
import type { FileAccessError, SandboxFiles } from '#actors/ports/sandbox-files.ts';
import { limits } from '#protocol/core/limits.ts';
import type { ReaderPool } from '../file-readers/reader-pool.ts';
import { getWorkDirectory } from '../sandbox/layout.ts';

/** `sandboxes` is the absolute path of the directory of all sandboxes. */
export function createSandboxFiles(
  sandboxes: string,
  readers: ReaderPool,
  log: Logger,
): SandboxFiles {
  const getSandboxPath = (attemptId: string) => getWorkDirectory(join(sandboxes, attemptId));
  let inFlight = 0;

  async function withLimit<Result>(work: () => Promise<Result>): Promise<Result | FileAccessError> {
    if (inFlight >= limits.concurrentSandboxReads) return { refused: 'busy' };
    inFlight += 1;
    try {
      return await work();
    } catch (error) {
      log.warn('failed to read a sandbox', { reason: (error as Error).message });
      return { refused: 'busy' };
    } finally {
      inFlight -= 1;
    }
  }

  return {
    getDirectory: getSandboxPath,
    list: ({ attemptId, user, path }, done) =>
      void withLimit(() =>
        readers.forAccount(user)('listSandbox', getSandboxPath(attemptId), path),
      ).then(done),
    read: ({ attemptId, user, path }, offset, length, done) =>
      void withLimit(() =>
        readers.forAccount(user)('readSandbox', getSandboxPath(attemptId), path, offset, length),
      ).then(done),
  };
}
