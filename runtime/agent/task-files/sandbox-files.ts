/** The port SandboxFiles over the readers of the accounts. */
import { join } from 'node:path';
import type { Logger } from '../../../actors/ports/actor.ts';
import type { FileRefusal, SandboxFiles } from '../../../actors/ports/sandbox-files.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { workDirectory } from '../processes/sandbox/runs.ts';
import type { Readers } from './readers.ts';

/** `sandboxes`: their directory, from "/" on. */
export function sandboxFiles(sandboxes: string, readers: Readers, log: Logger): SandboxFiles {
  const directoryOf = (attemptId: string) => workDirectory(join(sandboxes, attemptId));
  let underWay = 0;

  async function bounded<Result>(work: () => Promise<Result>): Promise<Result | FileRefusal> {
    if (underWay >= limits.sandboxReadsAtOnce) return { refused: 'busy' };
    underWay += 1;
    try {
      return await work();
    } catch (error) {
      log.warn('a sandbox could not be read', { message: (error as Error).message });
      return { refused: 'busy' };
    } finally {
      underWay -= 1;
    }
  }

  return {
    directoryOf,
    list: ({ attemptId, user, path }, done) =>
      void bounded(() => readers.as(user)('listSandbox', directoryOf(attemptId), path)).then(done),
    read: ({ attemptId, user, path }, offset, length, done) =>
      void bounded(() =>
        readers.as(user)('readSandbox', directoryOf(attemptId), path, offset, length),
      ).then(done),
  };
}
