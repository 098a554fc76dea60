/** Reads long output from the task's agent, so that it does not pass through the master. */

import { isTransient, MesozooError } from '#protocol/core/errors.ts';
import type { FileRequester } from '#runtime/agent/task-files/client.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

interface OutputRange {
  /** Undefined for the last attempt of a task that has ended. */
  readonly attemptId: string | undefined;
  readonly stream: 'stdout' | 'stderr';
  readonly from: number;
  readonly to: number;
}

/** Less is not worth a grant, which the master records in the audit log. */
const DIRECT_FROM_BYTES = 512 * 1024;
/** A read through the master tells the agent that the output is in use, so one comes this often. */
const RUN_MS = 5_000;
/** After a refusal. It lasts if the caller may read only output, or the agent is of an older release. */
const REFUSAL_PAUSE_MS = 60_000;

export function isLong(bytes: number): boolean {
  return bytes >= DIRECT_FROM_BYTES;
}

export class DirectOutput {
  private readonly connection: Connection;
  private readonly taskId: string;
  private readonly rank: number;
  private opened: (Pick<OutputRange, 'attemptId'> & { requestFile: FileRequester }) | undefined;
  private pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(connection: Connection, taskId: string, rank: number) {
    this.connection = connection;
    this.taskId = taskId;
    this.rank = rank;
  }

  /**
   * Yields a prefix of the range, which may be empty. The caller continues through the master, whose
   * reply also explains a gap or an error.
   */
  async *read({ attemptId, stream, from, to }: OutputRange): AsyncGenerator<Uint8Array> {
    const { clock } = this.connection.ports;
    if (clock.monotonicMs() < this.pausedUntilMs) return;
    try {
      // Most commands never get here, and start faster without these modules.
      const { openTaskDirectory } = await import('./task-directory.ts');
      const { readChunks } = await import('#runtime/agent/task-files/chunks.ts');
      if (this.opened === undefined || this.opened.attemptId !== attemptId) {
        const requestFile = await openTaskDirectory(this.connection, this.taskId, this.rank);
        this.opened = { attemptId, requestFile };
      }
      const { requestFile } = this.opened;
      const read = (offset: number, length: number) =>
        requestFile({ do: 'readStream', attemptId, stream, offset, length });
      const untilMs = clock.monotonicMs() + RUN_MS;
      for await (const data of readChunks(read, from, to)) {
        yield data;
        if (clock.monotonicMs() > untilMs) return;
      }
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.opened = undefined;
      // NO_OUTPUT is a gap, which the next read skips.
      if (!isTransient(error) && error.code !== 'NO_OUTPUT')
        this.pausedUntilMs = clock.monotonicMs() + REFUSAL_PAUSE_MS;
    }
  }
}
