/** Whether the leader's history is whole: what operators are told, and what it means for idempotency keys. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { HistoryView } from '../../../../protocol/tasks/history-api.ts';
import type { KeyRecord } from '../../../ports/history-store.ts';
import { idOfKey } from '../submit/identity.ts';
import type { Archive, ArchiveDeps } from './archive.ts';
import { type CopyState, reachOf } from './copy.ts';
import { isLasting } from './records.ts';

const LOG_MS = 60_000;
const REMEDY = 'start the master that has it, or go on without it: mesozoo history --accept-loss';

export class HistoryHealth {
  private readonly deps: ArchiveDeps;
  private readonly archive: Archive;
  private logAtMs = 0;

  constructor(deps: ArchiveDeps, archive: Archive) {
    this.deps = deps;
    this.archive = archive;
  }

  /**
   * What a key has made before; undefined where it is new, or the book has its task. Throws where that cannot be
   * known of a lasting key, or it could not be kept: UNAVAILABLE while the history is being fetched, else NO_HISTORY.
   */
  recordOfKey(key: string | undefined, owner: string): KeyRecord | undefined {
    const { copy, book, retention } = this.deps;
    if (key === undefined || book.get(idOfKey(key, owner)) !== undefined) return undefined;
    try {
      const record = copy.store.get(idOfKey(key, owner));
      if (record !== undefined || !isLasting(key)) return record;
    } catch (error) {
      if (isLasting(key) || !(error instanceof MesozooError)) throw error;
      return undefined;
    }
    if (this.missing([copy.own()], 'keysUpTo') > 0)
      throw this.isComing('keysUpTo')
        ? new MesozooError(
            'UNAVAILABLE',
            'the leading master is fetching the history, which knows the idempotency keys: send again soon',
          )
        : new MesozooError(
            'NO_HISTORY',
            `the idempotency key may have been used, in a part of the history that the leading master lacks; ${REMEDY}`,
          );
    if (copy.problem !== undefined && book.endedCount >= 2 * retention.countMax)
      throw new MesozooError(
        'NO_HISTORY',
        `no more idempotency keys can be kept; ${problemOf(copy.own())}`,
      );
    return undefined;
  }

  /** A loss stands in the log too, again and again. */
  tick(): void {
    const { clock, log } = this.deps.bundled.ports;
    if (clock.monotonicMs() < this.logAtMs) return;
    this.logAtMs = clock.monotonicMs() + LOG_MS;
    const warnings = this.warnings();
    if (warnings.length > 0) log.warn('history is not whole', { warnings });
  }

  warnings(): string[] {
    const { copy } = this.deps;
    const { dropped } = this.archive;
    const own = copy.own();
    const warnings = [own, ...copy.others()].filter(({ problem }) => problem).map(problemOf);
    const missing = this.missing([own], 'upTo');
    if (missing > 0)
      warnings.push(
        `the leading master lacks a part of the history, up to ${missing} tasks; ${this.isComing('upTo') ? 'it is being fetched' : REMEDY}`,
      );
    if (dropped > 0 && own.problem !== undefined)
      warnings.push(`${dropped} ended tasks have been forgotten for that`);
    return warnings;
  }

  view(): HistoryView {
    const { copy, book } = this.deps;
    return {
      keptMs: copy.bounds.timeMs,
      bytesMax: copy.bounds.bytesMax,
      tasksInTree: book.endedCount,
      copies: [copy.own(), ...copy.others()].map((one) => {
        const { from: masterId, tasks, bytes, problem } = one;
        return { masterId, tasks, bytes, missing: this.missing([one], 'upTo'), problem };
      }),
      warnings: this.warnings(),
    };
  }

  private isComing(owed: 'upTo' | 'keysUpTo'): boolean {
    const { copy } = this.deps;
    return copy.problem === undefined && this.missing([copy.own(), ...copy.others()], owed) === 0;
  }

  /** How many records none of the copies has. */
  private missing(copies: readonly CopyState[], owed: 'upTo' | 'keysUpTo'): number {
    const wallMs = this.deps.bundled.ports.clock.wallMs();
    let count = 0;
    for (const mark of this.archive.accounts.marks) {
      const reach = Math.max(...copies.map((one) => reachOf(one, mark.epoch)));
      if (mark.untilMs > wallMs) count += Math.max(0, mark[owed] - reach);
    }
    return count;
  }
}

function problemOf({ from, problem }: CopyState): string {
  return `${from} cannot write its history (${problem}): make room on its disk, or mend it`;
}
