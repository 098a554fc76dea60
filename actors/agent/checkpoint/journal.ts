/**
 * The checkpoint journal: an append-only file of attempt records. The records of one turn are
 * written with one sync (group commit), and the file is compacted when most of it is obsolete. A
 * caller that needs durability passes a callback.
 */

import { findDifference } from '#protocol/agents/batches.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Logger, Storage, StorageFailure } from '../../ports/actor.ts';
import type { RecordCipher } from '../../shared/auth/record-cipher.ts';
import type { AssignedTask } from '../model/task.ts';
import { frame, readFrames } from './frames.ts';
import {
  decodeRecord,
  encodeRecord,
  type JournalRecord,
  type Replayed,
  replay,
} from './records.ts';

export const JOURNAL_FILE = 'attempts.journal';

export interface JournalOptions {
  /**
   * The journal is compacted when it exceeds both this and four times its size after the last
   * compaction.
   */
  readonly compactBytes: number;
  readonly cipher: RecordCipher;
}

export class Journal {
  private readonly storage: Storage;
  private readonly log: Logger;
  private readonly options: JournalOptions;
  private waiting: Uint8Array[] = [];
  private callbacks: (() => void)[] = [];
  /**
   * A callback is waiting. Records without one are written only along with it, or by
   * `commit(true)`.
   */
  private urgent = false;
  /** The task of the last whole launch record in `waiting`. */
  private lastLaunched: AssignedTask | undefined;
  private bytes = 0;
  private compactAtBytes = 0;

  constructor(storage: Storage, log: Logger, options: JournalOptions) {
    this.storage = storage;
    this.log = log;
    this.options = options;
  }

  /**
   * Replays the journal; must be called first. Truncates a torn tail and rewrites the rest: if the
   * previous process died of a failed sync, the content may exist only in the page cache, and a
   * status that is reported to a master must survive a host crash. Throws DISK_FAILED if it cannot read.
   */
  recover(): Replayed {
    const file = this.storage.list().find((entry) => entry.name === JOURNAL_FILE);
    this.compactAtBytes = this.options.compactBytes;
    if (file === undefined) return replay([]);
    const content = this.storage.read(JOURNAL_FILE);
    // A crash during an append leaves an incomplete last record, the torn tail, which nobody was
    // told is durable. Anything else that is unreadable is damage, and we recover what is left.
    const frames = readFrames(content);
    const records = frames.payloads.flatMap((payload) => this.decode(payload) ?? []);
    if (frames.corruptBytes > 0 || records.length < frames.payloads.length)
      this.log.error('journal is corrupt: attempts may be missing', {
        file: JOURNAL_FILE,
        damagedBytes: frames.corruptBytes,
        records: records.length,
      });
    if (frames.end < content.length)
      this.log.warn('truncated torn tail of the journal', { bytes: content.length - frames.end });
    // Rewrite from offset 0: the file does not record how far it was synced, and compaction keeps
    // it short.
    try {
      this.storage.truncate(JOURNAL_FILE, frames.end, 0);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      // Only a running agent can stop its tasks. It replaces the file as soon as the disk allows.
      this.log.error('the journal cannot be written', { reason: error.message });
    }
    this.bytes = frames.end;
    return replay(records);
  }

  /** Buffers a record for the next `commit`. `saved` is called when it is durable. */
  add(record: JournalRecord, saved?: () => void): void {
    const bytes = this.encode(this.shorten(record));
    this.waiting.push(bytes);
    this.bytes += bytes.length;
    if (saved !== undefined) this.whenSaved(saved);
  }

  /** Calls `saved` when all records added before the next `commit` are durable. */
  whenSaved(saved: () => void): void {
    this.urgent = true;
    this.callbacks.push(saved);
  }

  /** Called once per turn. With `all`, writes even if no callback is waiting. */
  commit(all = false): void {
    if (!this.urgent && (!all || this.waiting.length === 0)) return;
    const { waiting, callbacks } = this;
    this.waiting = [];
    this.callbacks = [];
    this.urgent = false;
    this.lastLaunched = undefined;
    this.storage.append(JOURNAL_FILE, waiting, (failure) => {
      throwOnFailure(failure);
      for (const saved of callbacks) saved();
    });
  }

  get wantsCompaction(): boolean {
    return this.bytes > this.compactAtBytes;
  }

  /**
   * Rewrites the journal. `live` must describe the complete current state, including buffered
   * records.
   */
  compact(live: Iterable<JournalRecord>): void {
    this.commit(true);
    const pieces = [...live].map((record) => this.encode(record));
    const bytes = pieces.reduce((sum, piece) => sum + piece.length, 0);
    const content = new Uint8Array(bytes);
    let offset = 0;
    for (const piece of pieces) {
      content.set(piece, offset);
      offset += piece.length;
    }
    this.bytes = bytes;
    this.compactAtBytes = Math.max(this.options.compactBytes, 4 * bytes);
    this.storage.replace(JOURNAL_FILE, content, throwOnFailure);
  }

  private encode(record: JournalRecord): Uint8Array {
    return frame(encodeRecord(hasTask(record) ? this.options.cipher.encrypt(record) : record));
  }

  /** Returns undefined for a damaged record. */
  private decode(payload: Uint8Array): JournalRecord | undefined {
    const record = decodeRecord(payload);
    try {
      return record && hasTask(record) ? this.options.cipher.decrypt(record) : record;
    } catch {
      return undefined;
    }
  }

  /** Writes what the launches of one commit have in common only once. */
  private shorten(record: JournalRecord): JournalRecord {
    // Replay drops a forgotten attempt, and could not rebuild a later launch that refers to it.
    if (record.kind === 'forgotten') this.lastLaunched = undefined;
    if (record.kind !== 'launch') return record;
    const { lastLaunched } = this;
    const difference = lastLaunched && findDifference(lastLaunched, record.task);
    if (difference) return { kind: 'similar', to: lastLaunched.attemptId, ...difference };
    this.lastLaunched = record.task;
    return record;
  }
}

function hasTask({ kind }: JournalRecord): boolean {
  return kind === 'launch' || kind === 'similar';
}

/** A write that the storage does not repeat is fatal: the process exits, and recovers its tasks once the disk works again. */
export function throwOnFailure(failure: StorageFailure | undefined): void {
  if (failure !== undefined) throw new MesozooError(failure.code, failure.message);
}
