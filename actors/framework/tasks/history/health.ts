/**
 * Checks whether the leader's history is complete. Produces warnings for operators, and guards
 * idempotency keys against gaps.
 */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { HistoryView } from '../../../../protocol/tasks/history-api.ts';
import type { KeyRecord } from '../../../ports/history-store.ts';
import { idOfKey } from '../model/identity.ts';
import type { Archive, ArchiveDeps } from './archiver.ts';
import { isLasting } from './records.ts';
import { type CopyState, reachOf } from './replica.ts';

const LOG_MS = 60_000;
const REMEDY =
  'start the master that has it, or continue without it: mesozoo history --accept-loss';

export class HistoryHealth {
  private readonly deps: ArchiveDeps;
  private readonly archive: Archive;
  private logAtMs = 0;

  constructor(deps: ArchiveDeps, archive: Archive) {
    this.deps = deps;
    this.archive = archive;
  }

  /**
   * Returns the archived record of an idempotency key, or undefined if the key is new or its task
   * is still in memory. Throws if a user-chosen key cannot be checked or stored: UNAVAILABLE while
   * the history is being fetched, otherwise NO_HISTORY.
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
            'the leading master is still fetching the history, which contains the idempotency keys: try again shortly',
          )
        : new MesozooError(
            'NO_HISTORY',
            `the idempotency key may have been used, in a part of the history that the leading master lacks; ${REMEDY}`,
          );
    if (copy.problem !== undefined && book.endedCount >= 2 * retention.countMax)
      throw new MesozooError(
        'NO_HISTORY',
        `cannot store more idempotency keys; ${problemOf(copy.own())}`,
      );
    return undefined;
  }

  /** Periodically logs the warnings. */
  tick(): void {
    const { clock, log } = this.deps.bundled.ports;
    if (clock.monotonicMs() < this.logAtMs) return;
    this.logAtMs = clock.monotonicMs() + LOG_MS;
    const warnings = this.warnings();
    if (warnings.length > 0) log.warn('history is incomplete', { warnings });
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
      warnings.push(`as a result, ${dropped} ended tasks have been dropped`);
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

  /** Counts the required records that none of these replicas has. */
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
  return `${from} cannot write its history (${problem}): free space on its disk, or repair it`;
}
