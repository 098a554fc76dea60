/**
 * Stores each problem in a znode, with the time at which it began and with what the webhook has
 * accepted about it. A new leader therefore posts only the difference.
 */

import { createHash } from 'node:crypto';
import { z } from 'zod';
import {
  compareSeverity,
  getProblemKey,
  type Problem,
  type ProblemCode,
  severities,
} from '#protocol/cluster/problems.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { RecordStore } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import { sortFairly } from '../problems/registry.ts';
import { Damper } from './damper.ts';

/** The limit of the changes in one post, and of the ended problems that were never posted. */
export const CHANGES_MAX = 100;

const problemRecord = z.object({
  problem: z.object({
    // A later release may have written a code that we do not know.
    code: z.string().transform((code) => code as ProblemCode),
    severity: z.enum(severities),
    object: z.string(),
    message: z.string(),
    remedy: z.string(),
    sinceMs: z.number().optional(),
    owner: z.string().optional(),
    cause: z.string().optional(),
  }),
  /** `pending` has not lasted yet. `resolved` is deleted when the webhook has accepted it. */
  state: z.enum(['pending', 'raised', 'resolved']),
  /** The webhook has accepted a post that raised the problem. */
  isPosted: z.boolean(),
  /** The problem must be posted again, because it has returned, got worse or been muted. */
  isOutdated: z.boolean().optional(),
});
export type ProblemRecord = Readonly<z.output<typeof problemRecord>>;

export class ProblemTracker {
  readonly store = new RecordStore(treePaths.problems);
  private readonly isMuted: (problem: Problem) => boolean;
  /** This map and the next two are keyed by `getProblemKey`. */
  private readonly records = new Map<string, ProblemRecord>();
  private readonly dampers = new Map<string, Damper>();
  /** The problems of the last check. Their messages may change often, and so cause no write. */
  private present = new Map<string, Problem>();

  constructor(isMuted: (problem: Problem) => boolean) {
    this.isMuted = isMuted;
  }

  recover(reader: RecordReader): void {
    this.store.recoverAll(reader, (name, stored) => {
      const record = problemRecord.parse(stored);
      const key = getProblemKey(record.problem);
      if (name !== toZnodeName(key)) throw new RangeError('it belongs to another problem');
      this.records.set(key, record);
      this.dampers.set(key, new Damper());
    });
  }

  /** Returns the wall time at which a problem that exists now began. For a new one, it is `nowMs`. */
  resolveSinceMs(problem: Problem, nowMs: number): number {
    const key = getProblemKey(problem);
    const record = this.records.get(key);
    const known = record && record.state !== 'resolved' ? record.problem : this.present.get(key);
    const sinceMs = known?.sinceMs ?? problem.sinceMs ?? nowMs;
    // A client sees the problem before the next check does, which must then store the same time.
    if (known === undefined) this.present.set(key, { ...problem, sinceMs });
    return sinceMs;
  }

  /**
   * Takes all present problems, each with its `sinceMs`, once in `CHECK_INTERVAL_MS`. Unless the
   * list `isComplete`, nothing is raised or resolved.
   */
  check(problems: readonly Problem[], isComplete: boolean): void {
    this.present = new Map(problems.map((problem) => [getProblemKey(problem), problem]));
    for (const [key, problem] of this.present) {
      if (!this.dampers.has(key)) this.dampers.set(key, new Damper());
      if (!this.records.has(key)) this.put({ problem, state: 'pending', isPosted: false });
    }
    for (const [key, damper] of this.dampers) {
      damper.observe(this.present.has(key));
      const record = this.records.get(key);
      if (record !== undefined && isComplete) this.update(record, damper, this.present.get(key));
      if (record === undefined && damper.isExpired) this.dampers.delete(key);
    }
    // The webhook may be away for years, while ever new objects have problems.
    const missed = this.listRecords().filter((one) => one.state === 'resolved' && !one.isPosted);
    for (const record of missed.slice(CHANGES_MAX)) this.delete(record);
  }

  /** Returns the problems that are raised and not muted, the most severe first. */
  listRaised(): Problem[] {
    return this.listRecords()
      .filter(({ state, problem }) => state === 'raised' && !this.isMuted(problem))
      .map((record) => this.describe(record));
  }

  /** Returns what the webhook has yet to accept, the most severe first. */
  listChanges(): ProblemRecord[] {
    return this.listRecords().filter(
      ({ state, problem, isPosted, isOutdated }) =>
        state === 'resolved' ||
        (state === 'raised' && (!isPosted || isOutdated) && !this.isMuted(problem)),
    );
  }

  /** Returns the record's problem with its latest message. */
  describe({ problem }: ProblemRecord): Problem {
    return this.present.get(getProblemKey(problem)) ?? problem;
  }

  /** Takes records from `listChanges`. One that has changed since then will be posted again. */
  acknowledge(changes: readonly ProblemRecord[]): void {
    for (const record of changes) {
      const current = this.records.get(getProblemKey(record.problem));
      const isOutdated = current !== record;
      if (record.state === 'raised')
        this.put({ ...(current ?? record), isPosted: true, isOutdated });
      else if (!isOutdated) this.delete(record);
    }
  }

  /** Call it for a new webhook, which knows of no problem. */
  forgetPosts(): void {
    for (const record of this.records.values()) this.put({ ...record, isPosted: false });
  }

  /** `problem` is undefined if it is absent from this check. */
  private update(record: ProblemRecord, damper: Damper, problem: Problem | undefined): void {
    const isMuted = this.isMuted(record.problem);
    if (record.state !== 'raised') {
      if (problem !== undefined && damper.hasBegun) {
        damper.countRaise();
        // The receiver may have seen the end, although we got no response.
        this.put({ ...record, problem, state: 'raised', isOutdated: true });
      } else if (problem === undefined && record.state === 'pending') this.delete(record);
    } else if (damper.hasEnded) {
      if (isMuted && !record.isPosted) this.delete(record);
      else this.put({ ...record, state: 'resolved' });
    } else if (problem !== undefined && compareSeverity(problem, record.problem) < 0)
      // The record keeps the highest severity, so a value around a threshold is posted once.
      this.put({ ...record, problem, isOutdated: true });
    else if (isMuted && !record.isOutdated) this.put({ ...record, isOutdated: true });
  }

  private listRecords(): ProblemRecord[] {
    return sortFairly(this.records.values(), ({ problem }) => problem);
  }

  private put(record: ProblemRecord): void {
    const key = getProblemKey(record.problem);
    this.records.set(key, record);
    this.store.put(toZnodeName(key), record);
  }

  private delete({ problem }: ProblemRecord): void {
    const key = getProblemKey(problem);
    this.records.delete(key);
    this.store.delete(toZnodeName(key));
  }
}

/** An object's name may have characters that a path must not have. */
function toZnodeName(key: string): string {
  return createHash('sha256').update(key).digest('hex').slice(0, 32);
}
