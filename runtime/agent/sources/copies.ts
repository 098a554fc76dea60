/**
 * Tracks the copies of sources in sandboxes. A sandbox is kept for days, and a large array would fill
 * the disk with copies. So those of ended attempts have a budget, beyond which the oldest are
 * *pruned*: they lose the files that the task has not changed. Until then a copy pins its manifests.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { MIB } from '#protocol/core/units.ts';
import { succeeds, tryRead } from '../../basics/try-read.ts';
import type { User } from '../host/users.ts';
import type { Pins, SourceCache } from './cache.ts';
import { runOnTree } from './trees.ts';

/** The least that a copy counts for, which limits their number. */
const CHARGED_BYTES_MIN = MIB;
/** The latest copies stay whole for a while whatever their size, for a client that fetches results. */
const SPARED_COPIES = 4;
const SPARED_MS = 60_000;

/** Stored for the next agent process. */
export interface CopyRecord {
  readonly user: User | undefined;
  readonly manifests: readonly string[];
  readonly bytes: number;
}

interface Copy extends CopyRecord {
  readonly pins: Pins;
}

export interface CopiesOptions {
  readonly directory: string;
  readonly cache: SourceCache;
  readonly bytesMax: number;
  readonly getWork: (sandbox: string) => string;
}

export class Copies {
  private readonly options: CopiesOptions;
  /** Both maps are keyed by attempt, and `ended` has the oldest first. */
  private readonly live = new Map<string, Copy>();
  private readonly ended = new Map<string, Copy & { readonly endedAtMs: number }>();
  private endedBytes = 0;
  private pruning = 0;

  constructor(options: CopiesOptions) {
    this.options = options;
  }

  /** Adopts the copies of an earlier agent process. */
  adopt(liveAttemptIds: readonly string[]): void {
    const { directory } = this.options;
    const found = (tryRead(() => readdirSync(directory)) ?? []).map((attemptId) => {
      const path = join(directory, attemptId);
      const record = tryRead((): CopyRecord => JSON.parse(readFileSync(path, 'utf8')));
      return { attemptId, record, atMs: tryRead(() => statSync(path).mtimeMs) ?? 0 };
    });
    for (const { attemptId, record } of found.sort((a, b) => a.atMs - b.atMs)) {
      // A power cut may have left the record empty.
      if (record === undefined) this.removeRecord(attemptId);
      else this.track(attemptId, record);
      if (!liveAttemptIds.includes(attemptId)) this.end(attemptId);
    }
  }

  add(attemptId: string, record: CopyRecord): void {
    const { directory } = this.options;
    this.track(attemptId, record);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    writeFileSync(join(directory, attemptId), JSON.stringify(record));
  }

  /** Does nothing for an attempt without a copy. */
  end(attemptId: string): void {
    const copy = this.live.get(attemptId);
    if (copy === undefined) return;
    this.live.delete(attemptId);
    this.ended.set(attemptId, { ...copy, endedAtMs: performance.now() });
    this.endedBytes += copy.bytes;
  }

  /** Begins to prune what exceeds the budget, or all copies if the disk is low on space. */
  collect(isDiskLow = false): void {
    for (const [attemptId, copy] of this.ended) {
      const isSpared =
        this.ended.size <= SPARED_COPIES && performance.now() - copy.endedAtMs < SPARED_MS;
      if (!isDiskLow && (isSpared || this.endedBytes <= this.options.bytesMax)) return;
      if (this.pruning >= availableParallelism()) return;
      this.ended.delete(attemptId);
      this.endedBytes -= copy.bytes;
      void this.prune(attemptId, copy).then(() => this.collect(isDiskLow));
    }
  }

  private async prune(sandbox: string, { user, manifests, pins }: Copy): Promise<void> {
    const { cache, getWork } = this.options;
    using _released = pins;
    this.pruning += 1;
    // The sandbox may be gone already. What a failure leaves is removed with it.
    await runOnTree(
      cache.directory,
      { directory: getWork(sandbox), sandbox, user },
      'prune',
      manifests,
    ).catch(() => undefined);
    this.pruning -= 1;
    this.removeRecord(sandbox);
  }

  private track(attemptId: string, record: CopyRecord): void {
    // An attempt that an earlier agent process had not launched yet is copied again.
    this.live.get(attemptId)?.pins[Symbol.dispose]();
    const pins = this.options.cache.pin();
    for (const manifest of record.manifests) pins.add(manifest);
    const bytes = Math.max(record.bytes, CHARGED_BYTES_MIN);
    this.live.set(attemptId, { ...record, bytes, pins });
  }

  private removeRecord(attemptId: string): void {
    succeeds(() => rmSync(join(this.options.directory, attemptId)));
  }
}
