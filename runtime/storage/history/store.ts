/** The port to the history over a file of SQLite: read in this thread, written in another, which lives while it is needed. */
import { existsSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import type { Logger, Saved } from '../../../actors/ports/actor.ts';
import type {
  Columns,
  HistoryChange,
  HistoryQuery,
  HistoryRecord,
  HistoryStore,
  HistorySummary,
  Place,
} from '../../../actors/ports/history-store.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { programStart } from '../../process/programs.ts';
import { type DatabaseFailure, failureOf, HistoryDatabase } from './database.ts';
import type { Written } from './writer.ts';

/** The thread takes 10 MB, and a twentieth of a second to start. */
const WRITER_IDLE_MS = 3_000;

/**
 * A damaged file is set aside, so that a new one is filled from the other masters. Where that is noticed after the start,
 * an exception ends the process: what it has said of its copy is no longer true.
 */
export class SqliteHistory implements HistoryStore {
  private readonly file: string;
  private readonly waiting: Saved[] = [];
  private reader: HistoryDatabase | undefined;
  private writer: Worker | undefined;
  private writerEnd: NodeJS.Timeout | undefined;
  /** Of the last writer. */
  private writerEnded: Promise<unknown> | undefined;
  private hasFailed = false;
  /** Undefined while there is no file, or none that can be read. */
  private known: HistorySummary | undefined;

  /** The directory is there, and this process' alone. */
  constructor(directory: string, log: Pick<Logger, 'error'>) {
    this.file = join(directory, 'history.sqlite');
    if (!existsSync(this.file)) return;
    try {
      this.reader = new HistoryDatabase(this.file);
      this.known = this.reader.summary();
    } catch (error) {
      const failure = failureOf(error);
      log.error('history cannot be read', { file: this.file, error: failure.message });
      this.reader?.close();
      this.reader = undefined;
      if (failure.kind === 'damaged') this.setAside();
    }
  }

  summary(): HistorySummary {
    return this.known ?? { marks: [], tasks: 0, bytes: 0 };
  }

  get(id: string): HistoryRecord | undefined {
    return this.read((database) => database.get(id));
  }

  list(query: HistoryQuery): readonly Place[] {
    return this.read((database) => database.list(query)) ?? [];
  }

  columns(after: Columns | undefined, limit: number): readonly Columns[] {
    return this.read((database) => database.columns(after, limit)) ?? [];
  }

  after(epoch: number, serial: number, limit: number): readonly string[] {
    return this.read((database) => database.after(epoch, serial, limit)) ?? [];
  }

  write(change: HistoryChange, saved: Saved): void {
    if (this.changesNothing(change)) {
      queueMicrotask(() => saved());
      return;
    }
    clearTimeout(this.writerEnd);
    const [file, source] = programStart('history-writer');
    this.writer ??= new Worker(file, {
      argv: [source],
      workerData: this.file,
      execArgv: [],
    }).on('message', (written: Written) => this.written(written));
    this.waiting.push(saved);
    this.writer.postMessage(change);
  }

  /** What is not saved by now may be lost. */
  async close(): Promise<void> {
    this.endWriter();
    await this.writerEnded;
    this.reader?.close();
  }

  private endWriter(): void {
    clearTimeout(this.writerEnd);
    this.writerEnded = this.writer?.terminate() ?? this.writerEnded;
    this.writer = undefined;
  }

  /** Old records are looked for every minute, mostly in vain. After a failure only a write shows that it is over. */
  private changesNothing(change: HistoryChange): boolean {
    if (change.records.length > 0 || change.mark !== undefined) return false;
    if (this.writer !== undefined || this.hasFailed) return false;
    try {
      return this.read((database) => database.hasOld(change)) === false;
    } catch (error) {
      // The writer will say what is wrong.
      if (error instanceof MesozooError) return false;
      throw error;
    }
  }

  private written(written: Written): void {
    const saved = this.waiting.shift()!;
    if (this.waiting.length === 0)
      this.writerEnd = setTimeout(() => this.endWriter(), WRITER_IDLE_MS).unref();
    this.hasFailed = 'kind' in written;
    if ('kind' in written) {
      this.endIfDamaged(written);
      saved({
        code: written.kind === 'full' ? 'DISK_FULL' : 'DISK_FAILED',
        message: `${this.file}: ${written.message}`,
      });
    } else {
      this.known = written;
      saved();
    }
  }

  private read<Value>(read: (database: HistoryDatabase) => Value): Value | undefined {
    if (this.known === undefined) return undefined;
    try {
      this.reader ??= new HistoryDatabase(this.file);
      return read(this.reader);
    } catch (cause) {
      const failure = failureOf(cause);
      this.endIfDamaged(failure);
      throw new MesozooError(
        'NO_HISTORY',
        `the leading master cannot read ${this.file} (${failure.message}): mend its disk, or stop it so that another leads`,
        { cause },
      );
    }
  }

  private endIfDamaged({ kind, message }: DatabaseFailure): void {
    if (kind !== 'damaged') return;
    this.setAside();
    throw new Error(
      `${this.file} is damaged (${message}) and was set aside: start the master again`,
    );
  }

  private setAside(): void {
    for (const ending of ['-wal', '-shm', ''])
      if (existsSync(this.file + ending))
        renameSync(this.file + ending, `${this.file}.damaged${ending}`);
  }
}
