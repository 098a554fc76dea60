/**
 * Checks whether the leader's history is complete. Produces warnings for operators, and guards
 * idempotency keys against gaps.
 *
 * Each master has its own copy of the history, and one that was down lacks the tasks that were
 * archived meanwhile. The tree has a *watermark* for each leadership: the serial of its last
 * archived record (`upTo`), and of the last one with a user's idempotency key (`keysUpTo`).
 */

import { getTrustedClock } from '#actors/core/retention-clock.ts';
import type { KeyRecord } from '#actors/ports/history-store.ts';
import {
  createMasterWarning,
  formatProblem,
  type Problem,
  type ProblemText,
} from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { HistoryView } from '#protocol/tasks/history-api.ts';
import { deriveTaskId, hashRequest, isUserKey } from '../model/identity.ts';
import type { RequiredWatermark } from './accounting.ts';
import type { Archiver, ArchiverDeps } from './archiver.ts';
import type { ReplicaStatus } from './messages.ts';
import { getWatermark } from './replica.ts';

const LOG_MS = 60_000;
/** How long a new leader expects a master that has a missing part of the history to appear. */
const PEER_WAIT_MS = 30_000;
const REMEDY =
  'start the master that has it, or continue without it: mesozoo status history --accept-loss';

export class HistoryHealth {
  private readonly deps: ArchiverDeps;
  private readonly archiver: Archiver;
  private readonly electedAtMs: number;
  private logAtMs = 0;

  constructor(deps: ArchiverDeps, archiver: Archiver) {
    this.deps = deps;
    this.archiver = archiver;
    this.electedAtMs = deps.bundled.ports.clock.monotonicMs();
  }

  /**
   * Returns the archived record of an idempotency key, or undefined if the key is new or expired, or its task
   * is still in memory. Throws if a user-chosen key cannot be checked or stored: UNAVAILABLE while
   * the history is being fetched, otherwise NO_HISTORY.
   */
  findKeyRecord(
    key: string | undefined,
    owner: string,
  ): Pick<KeyRecord, 'id' | 'state' | 'digest'> | undefined {
    const { replica, taskStore, retention } = this.deps;
    if (key === undefined) return undefined;
    const id = deriveTaskId(key, owner);
    if (taskStore.get(id) !== undefined) return undefined;
    try {
      const record = replica.store.get(id);
      if (record !== undefined && replica.holdsKey(record)) return record;
      const call = taskStore.archivedCalls?.get(id);
      if (call !== undefined) return { id, state: call.chart.state, digest: hashRequest(call) };
      if (!isUserKey(key)) return undefined;
    } catch (error) {
      // The history cannot be read. Clients also generate keys, only to retry a request safely. We
      // take such a key for new, or a broken history would block ordinary submissions.
      if (isUserKey(key) || !(error instanceof MesozooError)) throw error;
      return undefined;
    }
    if (this.isIncomplete('keysUpTo'))
      throw this.isBeingFetched('keysUpTo')
        ? new MesozooError(
            'UNAVAILABLE',
            'the leading master is still fetching the history, which contains the idempotency keys: try again shortly',
          )
        : new MesozooError(
            'NO_HISTORY',
            `the idempotency key may have been used, in a part of the history that the leading master lacks; ${REMEDY}`,
          );
    // While the history cannot be written, ended tasks with a user's key stay in the tree, because
    // dropping one would let its key run a second task. We refuse new keys before the tree
    // overflows.
    if (replica.writeError !== undefined && taskStore.endedCount >= 2 * retention.countMax)
      throw new MesozooError(
        'NO_HISTORY',
        `cannot store more idempotency keys; ${formatProblem(describeWriteError(replica.status()))}`,
      );
    return undefined;
  }

  /** Throws UNAVAILABLE if the leader lacks records that it may soon have, or else NO_HISTORY. */
  requireComplete(): void {
    const { bundled } = this.deps;
    if (!this.isIncomplete('upTo')) return;
    const problem = 'the leading master lacks a part of the history';
    const isNew = bundled.ports.clock.monotonicMs() - this.electedAtMs < PEER_WAIT_MS;
    throw isNew || this.isBeingFetched('upTo')
      ? new MesozooError('UNAVAILABLE', `${problem}: try again shortly`)
      : new MesozooError('NO_HISTORY', `${problem}; ${REMEDY}`);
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
    return this.listProblems().map(formatProblem);
  }

  listProblems(): Problem[] {
    const { replica } = this.deps;
    const { dropped } = this.archiver;
    const status = replica.status();
    const copies = [status, ...replica.peerStatuses()];
    const texts = copies.filter(({ writeError }) => writeError).map(describeWriteError);
    for (const { from, damaged = [] } of copies)
      if (damaged.length > 0)
        texts.push({
          message: `the history of ${from} has damaged records (${damaged.length}, such as that of ${damaged[0]}); they are repaired if a running master has them`,
          remedy:
            'check its disk; if no master has them, delete them from the leader with: mesozoo status history --accept-loss',
        });
    const missing = this.missing([status], 'upTo') + status.oldUnfetched!;
    if (missing > 0)
      texts.push({
        message: `the leading master lacks a part of the history, up to ${missing} tasks or blocks of calls`,
        remedy: this.isBeingFetched('upTo') ? 'wait while it is being fetched' : REMEDY,
      });
    if (dropped > 0 && status.writeError !== undefined)
      texts.push({ message: `as a result, ${dropped} ended tasks have been dropped`, remedy: '' });
    return texts.map((text) => createMasterWarning('history', text));
  }

  getView(): HistoryView {
    const { replica, taskStore } = this.deps;
    return {
      keptMs: replica.historyLimits.timeMs,
      retryMs: replica.historyLimits.fullMs,
      bytesMax: replica.historyLimits.bytesMax,
      tasksInTree: taskStore.endedCount,
      calls: {
        keptMs: 1000 * limits.callRetentionSeconds,
        bytesMax: replica.historyLimits.callBytesMax,
        inTree: taskStore.endedCalls.size,
      },
      copies: [replica.status(), ...replica.peerStatuses()].map((one) => {
        const { from: masterId, tasks, compactedTasks, bytes, calls, callBytes, writeError } = one;
        const missing = this.missing([one], 'upTo') + (one.oldUnfetched ?? 0);
        return { masterId, tasks, compactedTasks, bytes, calls, callBytes, missing, writeError };
      }),
      warnings: this.warnings(),
    };
  }

  /** This runs for each new key, so it avoids the replica's status, and mostly the clock. */
  private isIncomplete(required: 'upTo' | 'keysUpTo'): boolean {
    const { store, blocks } = this.deps.replica;
    if (blocks.unreadable.size > 0)
      throw new MesozooError(
        'NO_HISTORY',
        'the history of the leading master has a damaged block of calls: try again shortly, since it is fetched from another master that has it; if none has it, run: mesozoo status history --accept-loss',
      );
    const summary = store.summary();
    const isBehind = (one: RequiredWatermark) => one[required] > getWatermark(summary, one.epoch);
    return (
      this.archiver.accounting.watermarks.some(isBehind) && this.missing([summary], required) > 0
    );
  }

  private isBeingFetched(required: 'upTo' | 'keysUpTo'): boolean {
    const { replica } = this.deps;
    return (
      replica.writeError === undefined &&
      this.missing([replica.status(), ...replica.peerStatuses()], required) === 0
    );
  }

  /** Counts the required records that none of these replicas has. */
  private missing(
    copies: readonly Pick<ReplicaStatus, 'watermarks'>[],
    required: 'upTo' | 'keysUpTo',
  ): number {
    const nowMs = getTrustedClock(this.deps.bundled.ports).nowMs();
    let count = 0;
    for (const watermark of this.archiver.accounting.watermarks) {
      const reached = Math.max(...copies.map((one) => getWatermark(one, watermark.epoch)));
      if (watermark.untilMs > nowMs) count += Math.max(0, watermark[required] - reached);
    }
    return count;
  }
}

function describeWriteError({ from, writeError }: ReplicaStatus): ProblemText {
  const message = `${from} cannot write its history (${writeError})`;
  return { message, remedy: 'free space on its disk, or repair it' };
}
