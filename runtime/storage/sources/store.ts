/** The port `SourceStore` on a directory. Its thread starts with the first operation. */
import { existsSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import type {
  SourceOperation,
  SourceOutcome,
  SourceRequest,
  SourceStore,
} from '#actors/ports/source-store.ts';
import type { Keyring } from '#protocol/auth/keyring.ts';
import { getProgramArgs } from '../../process/programs.ts';
import { expectBulkData } from '../../process/v8-flags.ts';
import { countBuffers } from './buffers.ts';
import type { ThreadReply, ThreadRequest } from './thread.ts';

export class DiskSourceStore implements SourceStore {
  isUnused: boolean;
  private readonly directory: string;
  private readonly getKeyring: () => Keyring;
  private readonly waiting = new Map<number, (outcome: SourceOutcome) => void>();
  private requests = 0;
  private thread: Worker | undefined;

  constructor(directory: string, getKeyring: () => Keyring) {
    this.directory = directory;
    this.getKeyring = getKeyring;
    this.isUnused = !existsSync(directory);
  }

  run<Name extends SourceOperation>(
    name: Name,
    request: SourceRequest<Name>,
    done: (outcome: SourceOutcome<Name>) => void,
  ): void {
    this.isUnused = false;
    this.thread ??= this.startThread();
    const number = ++this.requests;
    this.waiting.set(number, done as (outcome: SourceOutcome) => void);
    const message: ThreadRequest = { number, name, request, keyring: this.getKeyring() };
    this.thread.postMessage(message);
  }

  /** What no `verify` has confirmed may be lost. */
  async close(): Promise<void> {
    await this.thread?.terminate();
  }

  private startThread(): Worker {
    expectBulkData();
    const [file, source] = getProgramArgs('source-store');
    const options = { argv: [source], workerData: this.directory, execArgv: [] };
    return new Worker(file, options).on('message', ({ number, outcome }: ThreadReply) => {
      const done = this.waiting.get(number)!;
      this.waiting.delete(number);
      done(outcome);
      if ('value' in outcome) countBuffers(outcome.value);
    });
  }
}
