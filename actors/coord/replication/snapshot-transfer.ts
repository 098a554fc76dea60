/**
 * Snapshot transfer to a member that lags too far behind, over the bulk connection.
 *
 * The receiver requests pieces of the file, one window at a time, which provides flow control; the
 * sender is stateless. A lost piece is requested again. If the file was deleted meanwhile, the
 * sender answers with a newer one and the transfer restarts. The received file counts as a snapshot
 * only after it has been restored successfully.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import type { MemberId, Slot } from '#protocol/core/ids.ts';
import { NO_SLOT } from '#protocol/core/ids.ts';
import type { Ports, Storage, Timer } from '../../ports/actor.ts';
import { stopOnFailure } from '../log/log.ts';
import type { RestoredState } from '../log/restore.ts';
import { FETCHED_FILE, listSnapshots, snapshotName } from '../log/snapshots.ts';
import type { SnapshotPiece, SnapshotRead } from '../peers/peer-messages.ts';

export const PIECE_BYTES = 256 * 1024;
const WINDOW_BYTES = 4 * PIECE_BYTES;

/** Yields the pieces that answer a read, in order, each at most `messageBytesMax` long. */
export function* readPieces(
  storage: Storage,
  member: MemberId,
  read: SnapshotRead,
  messageBytesMax: number,
): Generator<SnapshotPiece> {
  const pieceBytes = Math.min(PIECE_BYTES, messageBytesMax);
  const files = listSnapshots(storage);
  const requested = files.find(({ slot }) => slot === read.slot);
  const file = requested ?? files[files.length - 1];
  const piece = { type: 'snapshotPiece', from: member } as const;
  // We had a snapshot when the receiver chose us, but our disk may have been wiped or damaged
  // since. The empty piece makes the receiver give up.
  if (file === undefined) {
    yield { ...piece, slot: NO_SLOT, offset: 0, size: 0, bytes: new Uint8Array(0) };
    return;
  }
  // The receiver's first read names no snapshot, and a later one may name one that we have deleted
  // since. Either way it gets our newest from the beginning.
  const start = file === requested ? read.offset : 0;
  const end = Math.min(file.bytes, start + Math.min(read.length, WINDOW_BYTES));
  for (let offset = start; offset < end; offset += pieceBytes) {
    const length = Math.min(pieceBytes, end - offset);
    const bytes = storage.read(snapshotName(file.slot), offset, length);
    yield { ...piece, slot: file.slot, offset, size: file.bytes, bytes };
  }
}

export interface SnapshotFetchOptions extends Pick<Ports, 'clock' | 'log'> {
  readonly storage: Storage;
  readonly member: MemberId;
  readonly from: MemberId;
  /** Only a snapshot above this slot is useful. */
  readonly above: Slot;
  readonly send: (to: MemberId, read: SnapshotRead) => void;
  /** After this long without a new piece, the window is requested again. */
  readonly timeoutMs: number;
  /** Restores in steps. Throws LOG_DAMAGED unless the file is a complete and valid snapshot. */
  readonly restore: (name: string, slot: Slot) => Generator<void, RestoredState>;
  /**
   * Called when the snapshot is on disk under its final name, or with undefined if the transfer
   * failed.
   */
  readonly done: (fetched: RestoredState | undefined) => void;
}

const ATTEMPTS_MAX = 5;

export class SnapshotFetch {
  readonly from: MemberId;
  private readonly options: SnapshotFetchOptions;
  private slot: Slot = NO_SLOT;
  private size = 0;
  private received = 0;
  private requestedUpTo = 0;
  private attempts = 0;
  private timer: Timer | undefined;
  /** Whether the whole file has arrived; any further piece is a duplicate. */
  private complete = false;
  private ended = false;

  constructor(options: SnapshotFetchOptions) {
    this.options = options;
    this.from = options.from;
  }

  start(): void {
    this.options.storage.remove(FETCHED_FILE, stopOnFailure);
    this.request(0, PIECE_BYTES);
  }

  cancel(): void {
    this.ended = true;
    this.timer?.cancel();
  }

  onPiece(piece: SnapshotPiece): void {
    // A piece from another member is a late answer to an earlier transfer.
    if (this.ended || this.complete || piece.from !== this.from) return;
    if (piece.slot <= this.options.above) {
      this.fail('the other member has no newer snapshot');
      return;
    }
    if (piece.slot !== this.slot) this.restart(piece);
    // A duplicate, or a piece after a lost one. The timeout requests the missing bytes again.
    if (piece.offset !== this.received || piece.bytes.length === 0) return;
    this.received += piece.bytes.length;
    this.attempts = 0;
    const isLast = this.received >= this.size;
    this.options.storage.append(FETCHED_FILE, [piece.bytes], (failure) => {
      stopOnFailure(failure);
      if (isLast && !this.ended) this.restore(this.options.restore(FETCHED_FILE, this.slot));
    });
    this.complete = isLast;
    if (isLast) this.timer?.cancel();
    else this.extendWindow();
  }

  private restart(piece: SnapshotPiece): void {
    if (this.received > 0) this.options.storage.remove(FETCHED_FILE, stopOnFailure);
    this.slot = piece.slot;
    this.size = piece.size;
    this.received = 0;
    this.requestedUpTo = piece.offset === 0 ? piece.bytes.length : 0;
    this.options.log.info('snapshot transfer started', {
      from: this.from,
      slot: this.slot,
      bytes: this.size,
    });
  }

  /** Requests more when half of the window has arrived. */
  private extendWindow(): void {
    const outstanding = this.requestedUpTo - this.received;
    if (outstanding > WINDOW_BYTES / 2) {
      this.armTimeout();
      return;
    }
    const from = Math.max(this.requestedUpTo, this.received);
    this.request(from, Math.min(this.size - from, WINDOW_BYTES / 2));
  }

  private request(offset: number, length: number): void {
    this.requestedUpTo = offset + length;
    const { member } = this.options;
    // Near the end of the file, everything has been requested already, and we only wait.
    if (length > 0) {
      this.options.send(this.from, {
        type: 'snapshotRead',
        from: member,
        slot: this.slot,
        offset,
        length,
      });
    }
    this.armTimeout();
  }

  private armTimeout(): void {
    this.timer?.cancel();
    this.timer = this.options.clock.after(this.options.timeoutMs, () => this.onTimeout());
  }

  private onTimeout(): void {
    if (this.ended) return;
    this.attempts += 1;
    // `size` is 0 until the first piece has arrived, so we then repeat the first request.
    if (this.attempts > ATTEMPTS_MAX) this.fail('no answer');
    else this.request(this.received, this.size === 0 ? PIECE_BYTES : WINDOW_BYTES);
  }

  /** Runs one step, and schedules the next after pending messages and timers. */
  private restore(steps: Generator<void, RestoredState>): void {
    let step: IteratorResult<void, RestoredState>;
    try {
      step = steps.next();
    } catch (error) {
      if (!(error instanceof MesozooError && error.code === 'LOG_DAMAGED')) throw error;
      this.fail(error.message);
      return;
    }
    if (step.done === true) this.publish(step.value);
    else this.timer = this.options.clock.after(0, () => this.restore(steps));
  }

  private publish(restored: RestoredState): void {
    this.options.storage.rename(FETCHED_FILE, snapshotName(this.slot), (failure) => {
      stopOnFailure(failure);
      if (this.ended) return;
      this.cancel();
      this.options.done(restored);
    });
  }

  private fail(reason: string): void {
    this.options.log.warn('snapshot transfer failed', {
      from: this.from,
      slot: this.slot,
      reason,
    });
    this.cancel();
    this.options.done(undefined);
  }
}
