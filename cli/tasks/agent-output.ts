/** Reads an attempt's long output from its agent, under the grant that `task.output` has returned. */

import { MesozooError } from '#protocol/core/errors.ts';
import type { FileAccess } from '#protocol/tasks/spec/task-files.ts';
import { readChunks } from '#runtime/agent/task-files/chunks.ts';
import type { FileRequester } from '#runtime/agent/task-files/client.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { createFileRequester } from './task-directory.ts';

export class AgentOutput {
  private readonly connection: Connection;
  /** Kept between reads, because it looks for the agent's HTTP port only once. */
  private requestFile: FileRequester | undefined;

  constructor(connection: Connection) {
    this.connection = connection;
  }

  /** Ends early at a gap, whose length the next `task.output` tells. */
  async *read(
    access: FileAccess,
    stream: 'stdout' | 'stderr',
    from: number,
    to: number,
  ): AsyncGenerator<Uint8Array> {
    this.requestFile ??= createFileRequester(this.connection, access);
    const { requestFile } = this;
    const read = (offset: number, length: number) =>
      requestFile({ do: 'readStream', stream, offset, length });
    try {
      yield* readChunks(read, from, to);
    } catch (cause) {
      this.requestFile = undefined;
      if (!(cause instanceof MesozooError)) throw cause;
      if (cause.code === 'NO_OUTPUT') return;
      // The grant has expired while the reader was away, or the sandbox is gone. As for an agent that
      // does not answer, the caller asks the master again, and reports the error if it lasts.
      if (cause.code === 'AUTH_FAILED' || cause.code === 'NO_FILE')
        throw new MesozooError('NO_OUTPUT', cause.message, { cause });
      throw cause;
    }
  }
}
