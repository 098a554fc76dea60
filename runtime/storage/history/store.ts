/**
 * Implements the HistoryStore port with an SQLite file. Reads run in this thread; writes run in a
 * worker thread that is started on demand.
 */
import { existsSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import type { Logger, SaveCallback } from '#actors/ports/actor.ts';
import type {
  ArchivedEnd,
  BlockRecord,
  Columns,
  HistoryChange,
  HistoryQuery,
  HistoryRecord,
  HistoryStore,
  HistorySummary,
  ListedBlock,
  ListPosition,
  SearchHints,
  SearchPage,
} from '#actors/ports/history-store.ts';
import { isBlockId } from '#actors/ports/history-store.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { getProgramArgs } from '../../process/programs.ts';
import { DamagedRecordError } from './checksums.ts';
import {
  type DatabaseFailure,
  HISTORY_FILE,
  HistoryDatabase,
  toDatabaseFailure,
} from './database.ts';
import { KeyFilter } from './key-filter.ts';
import { Scrubber } from './scrubber.ts';
import type { WriteRequest, WriteResult } from './writer.ts';

/**
 * The idle time after which the writer thread is stopped. It uses 10 MB, and takes 50 ms to start.
 */
const WRITER_IDLE_MS = 3_000;
/** Each listed record is read again and again. Further ones are found by later reads. */
const DAMAGED_MAX = 100;

/**
 * A corrupt file is renamed, and a new one is filled from the other masters. If the corruption is
 * detected after startup, an exception ends the process, because the watermarks that it has
 * announced no longer hold. A single damaged record is only listed, and a write replaces it.
 */
export class SqliteHistory implements HistoryStore {
  private readonly file: string;
  private readonly pendingCallbacks: SaveCallback[] = [];
  private reader: HistoryDatabase | undefined;
  private writer: Worker | undefined;
  private writerIdleTimer: NodeJS.Timeout | undefined;
  /** Resolves when the previous writer thread has terminated. */
  private writerTerminated: Promise<unknown> | undefined;
  private readonly log: Pick<Logger, 'error'>;
  private readonly scrubber = new Scrubber((after) => this.scrub(after));
  private readonly keyFilter = new KeyFilter(
    (after, limit) => this.read((database) => database.listKeyIds(after, limit)) ?? [],
  );
  private readonly damaged = new Set<string>();
  private hasDamagedIndex = false;
  private hasFailed = false;
  /** Undefined while the file is missing or unreadable. */
  private cachedSummary: HistorySummary | undefined;

  /** The directory must exist and be locked by this process. Throws UNSUPPORTED_FORMAT. */
  constructor(directory: string, log: Pick<Logger, 'error'>) {
    this.file = join(directory, HISTORY_FILE);
    this.log = log;
    if (!existsSync(this.file)) return;
    try {
      this.reader = new HistoryDatabase(this.file);
      this.cachedSummary = this.reader.summary();
    } catch (error) {
      if (error instanceof MesozooError) throw error;
      const failure = toDatabaseFailure(error);
      log.error('history cannot be read', { file: this.file, error: failure.message });
      this.reader?.close();
      this.reader = undefined;
      if (failure.kind === 'damaged') this.quarantine();
    }
  }

  summary(): HistorySummary {
    return this.cachedSummary ?? { watermarks: [], tasks: 0, compactedTasks: 0, bytes: 0 };
  }

  get(id: string): HistoryRecord | undefined {
    const isAbsent = !this.damaged.has(id) && !this.keyFilter.mayHave(id);
    return isAbsent ? undefined : this.read((database) => database.get(id));
  }

  getBlock(id: string): BlockRecord | undefined {
    return this.read((database) => database.getBlock(id));
  }

  listBlocks(afterSlot: number, limit: number): readonly ListedBlock[] {
    const page = this.read((database) => database.listBlocks(afterSlot, limit)) ?? [];
    for (const { id, block } of page) if (block === undefined) this.onDamaged(id);
    return page;
  }

  /**
   * Reads each listed record again, because a write may have replaced it. One that is still damaged
   * throws, and stays listed.
   */
  listDamaged(): readonly string[] {
    for (const id of [...this.damaged])
      try {
        if (isBlockId(id)) this.getBlock(id);
        else this.get(id);
        this.damaged.delete(id);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
      }
    return [...this.damaged];
  }

  list(query: HistoryQuery): readonly ListPosition[] {
    return this.read((database) => database.list(query)) ?? [];
  }

  seek(query: HistoryQuery, count: number): ListPosition | undefined {
    return this.read((database) => database.seek(query, count));
  }

  columns(after: Columns | undefined, limit: number): readonly Columns[] {
    return this.read((database) => database.columns(after, limit)) ?? [];
  }

  searchCompacted(hints: SearchHints, after: SearchPage['next'], count: number): SearchPage {
    return this.read((database) => database.searchCompacted(hints, after, count)) ?? { rows: [] };
  }

  after(epoch: number, serial: number, limit: number): readonly string[] {
    return this.read((database) => database.after(epoch, serial, limit)) ?? [];
  }

  listEnds(after: number, upTo: number): readonly ArchivedEnd[] {
    return this.read((database) => database.listEnds(after, upTo)) ?? [];
  }

  findNextEnd(owner: string, after: number): number | undefined {
    return this.read((database) => database.findNextEnd(owner, after));
  }

  write(change: HistoryChange, saved: SaveCallback): void {
    if (this.isNoop(change)) {
      queueMicrotask(() => saved());
      return;
    }
    clearTimeout(this.writerIdleTimer);
    const [file, source] = getProgramArgs('history-writer');
    this.writer ??= new Worker(file, {
      argv: [source],
      workerData: this.file,
      execArgv: [],
    }).on('message', (result: WriteResult) => this.result(result));
    this.pendingCallbacks.push((failure) => {
      for (const { id } of change.records) this.keyFilter.add(id);
      saved(failure);
    });
    this.writer.postMessage({
      change,
      rebuildsIndexes: this.hasDamagedIndex,
    } satisfies WriteRequest);
    this.hasDamagedIndex = false;
  }

  /** Writes that have not been confirmed yet may be lost. */
  async close(): Promise<void> {
    this.scrubber.stop();
    this.stopWriter();
    await this.writerTerminated;
    this.reader?.close();
  }

  private stopWriter(): void {
    clearTimeout(this.writerIdleTimer);
    this.writerTerminated = this.writer?.terminate() ?? this.writerTerminated;
    this.writer = undefined;
  }

  /**
   * Avoids starting the writer for the pruning that runs every minute and usually finds nothing.
   * After a failure, only a real write can show that the disk has recovered.
   */
  private isNoop(change: HistoryChange): boolean {
    if (change.records.length > 0 || change.watermark || change.discarded) return false;
    if (change.blocks?.length || change.deletedBlocks || this.summary().hasBacklog) return false;
    if (this.writer !== undefined || this.hasFailed || this.hasDamagedIndex) return false;
    try {
      return this.read((database) => database.hasExpired(change)) === false;
    } catch (error) {
      // Let the writer report the error.
      if (error instanceof MesozooError) return false;
      throw error;
    }
  }

  private result(result: WriteResult): void {
    const saved = this.pendingCallbacks.shift()!;
    if (this.pendingCallbacks.length === 0)
      this.writerIdleTimer = setTimeout(() => this.stopWriter(), WRITER_IDLE_MS).unref();
    this.hasFailed = 'kind' in result;
    if ('kind' in result) {
      this.crashIfDamaged(result);
      saved({
        code: result.kind === 'full' ? 'DISK_FULL' : 'DISK_FAILED',
        message: `${this.file}: ${result.message}`,
      });
    } else {
      this.cachedSummary = result;
      saved();
    }
  }

  private read<Value>(read: (database: HistoryDatabase) => Value): Value | undefined {
    if (this.cachedSummary === undefined) return undefined;
    try {
      this.reader ??= new HistoryDatabase(this.file);
      return read(this.reader);
    } catch (cause) {
      if (cause instanceof DamagedRecordError) {
        this.onDamaged(cause.id);
        const record = isBlockId(cause.id) ? `${cause.id} of calls` : `of task ${cause.id}`;
        const message = `the history's record ${record} is damaged: try again shortly, since it is fetched from another master that has it, and check the leading master's disk`;
        throw new MesozooError('NO_HISTORY', message, { cause });
      }
      const failure = toDatabaseFailure(cause);
      this.crashIfDamaged(failure);
      throw new MesozooError(
        'NO_HISTORY',
        `the leading master cannot read ${this.file} (${failure.message}); repair its disk, or stop it so that another master takes over`,
        { cause },
      );
    }
  }

  private scrub(after: string): string | undefined {
    // One damaged block has many records. We wait for their repair, and then repeat the step, or the
    // ones that did not fit into the list would be found only on the next day.
    const isListFull = () => this.damaged.size >= DAMAGED_MAX;
    if (isListFull()) return after;
    try {
      const step = this.read((database) => database.scrub(after));
      for (const id of step?.damaged ?? []) this.onDamaged(id);
      if (step?.hasDamagedIndex && !this.hasDamagedIndex) {
        this.log.error('history has a damaged index, which will be rebuilt', { file: this.file });
        this.hasDamagedIndex = true;
      }
      return isListFull() ? after : step?.last;
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.log.error('history cannot be verified', { file: this.file, error: error.message });
      return undefined;
    }
  }

  private onDamaged(taskId: string): void {
    if (this.damaged.has(taskId) || this.damaged.size >= DAMAGED_MAX) return;
    this.damaged.add(taskId);
    this.log.error('history record is damaged', { file: this.file, taskId });
  }

  private crashIfDamaged({ kind, message }: DatabaseFailure): void {
    if (kind !== 'damaged') return;
    this.quarantine();
    throw new Error(`${this.file} is corrupt (${message}) and was renamed; restart the master`);
  }

  private quarantine(): void {
    for (const suffix of ['-wal', '-shm', ''])
      if (existsSync(this.file + suffix))
        renameSync(this.file + suffix, `${this.file}.damaged${suffix}`);
  }
}
