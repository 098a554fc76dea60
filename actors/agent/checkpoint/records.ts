/**
 * The record types of the checkpoint journal, and their replay into per-attempt state. The records
 * of one attempt are in chronological order.
 */

import { applyDifference } from '#protocol/agents/batches.ts';
import type { LaunchDifference, StatusUpdate } from '#protocol/agents/messages.ts';
import { anyText, check, isMap, list, record, unpackChecked } from '#protocol/core/checks.ts';
import { pack } from '#protocol/core/codec.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { WorkerEnd } from '#protocol/tasks/calls/worker-messages.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { Allowance, Amendment, StartRecord } from '../model/attempt.ts';
import type { Stopping } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';

export type JournalRecord =
  /** Written before anything is started. */
  | { readonly kind: 'launch'; readonly task: AssignedTask }
  /** A launch that is stored as its difference from the earlier launch `to`, to save space. */
  | ({ readonly kind: 'similar'; readonly to: AttemptId } & LaunchDifference)
  /** The launch was rejected; the attempt will never start. */
  | { readonly kind: 'refused'; readonly attemptId: AttemptId }
  | ({ readonly kind: 'started'; readonly attemptId: AttemptId } & StartRecord)
  | ({ readonly kind: 'stopping'; readonly attemptId: AttemptId } & Stopping)
  | { readonly kind: 'allowed'; readonly attemptId: AttemptId; readonly allowed: Allowance }
  | { readonly kind: 'amended'; readonly attemptId: AttemptId; readonly amendment: Amendment }
  | { readonly kind: 'promoted'; readonly attemptId: AttemptId }
  | { readonly kind: 'warned'; readonly attemptId: AttemptId; readonly limitMs: number }
  | { readonly kind: 'update'; readonly update: StatusUpdate }
  | { readonly kind: 'acknowledged'; readonly attemptId: AttemptId; readonly number: number }
  /** Stays when its attempt is forgotten. */
  | { readonly kind: 'workerEnded'; readonly attemptId: AttemptId; readonly end: WorkerEnd }
  | { readonly kind: 'forgotten'; readonly attemptIds: readonly AttemptId[] };

/** The state of one attempt after replay. */
export interface CheckpointedAttempt {
  readonly attemptId: AttemptId;
  /** Undefined if the launch was rejected. */
  readonly task: AssignedTask | undefined;
  readonly started?: StartRecord;
  readonly stopping?: Stopping;
  readonly allowed?: Allowance | undefined;
  readonly amendment?: Amendment | undefined;
  readonly isPromoted?: boolean | undefined;
  readonly warnedLimitMs?: number | undefined;
  /** The unacknowledged updates, in order. */
  readonly updates: readonly StatusUpdate[];
  /** The latest update, acknowledged or not. */
  readonly lastUpdate?: StatusUpdate;
}

export interface Replayed {
  readonly attempts: ReadonlyMap<AttemptId, CheckpointedAttempt>;
  /**
   * Tombstones of completed attempts, newest last. A launch of one of these is a late duplicate.
   */
  readonly forgotten: readonly AttemptId[];
  /** Newest last. */
  readonly workerEnds: ReadonlyMap<AttemptId, WorkerEnd>;
}

export function encodeRecord(record: JournalRecord): Uint8Array {
  return pack(record);
}

const ofAttempt = record({ attemptId: anyText });
/** Checks only the fields that identify a record's attempts. */
const isRecord = check<JournalRecord>((value) => {
  if (!isMap(value)) return false;
  if (value.kind === 'launch') return ofAttempt(value.task);
  if (value.kind === 'similar' && !isMap(value.info)) return false;
  if (value.kind === 'update') return ofAttempt(value.update);
  return value.kind === 'forgotten' ? list(anyText)(value.attemptIds) : ofAttempt(value);
});

/** Returns undefined for a malformed record. */
export function decodeRecord(bytes: Uint8Array): JournalRecord | undefined {
  return unpackChecked(bytes, isRecord);
}

export function replay(records: Iterable<JournalRecord>): Replayed {
  const attempts = new Map<AttemptId, CheckpointedAttempt>();
  const forgotten = new Set<AttemptId>();
  const workerEnds = new Map<AttemptId, WorkerEnd>();
  const change = (attemptId: AttemptId, fields: Partial<CheckpointedAttempt>): void => {
    const attempt = attempts.get(attemptId);
    // If the attempt's first record was corrupt, its later records are ignored.
    if (attempt !== undefined) attempts.set(attemptId, { ...attempt, ...fields });
  };
  for (const record of records) {
    switch (record.kind) {
      case 'launch': {
        const { task } = record;
        attempts.set(task.attemptId, { attemptId: task.attemptId, task, updates: [] });
        break;
      }
      case 'similar': {
        const { attemptId, to } = record;
        const first = attempts.get(to)?.task;
        // The record that it refers to may have been corrupt. This attempt is then lost too.
        if (first !== undefined)
          attempts.set(attemptId, { attemptId, task: applyDifference(first, record), updates: [] });
        break;
      }
      case 'refused': {
        const { attemptId } = record;
        attempts.set(attemptId, { attemptId, task: undefined, updates: [] });
        break;
      }
      case 'started': {
        const { kind, attemptId, ...started } = record;
        change(attemptId, { started });
        break;
      }
      case 'stopping':
        change(record.attemptId, { stopping: pickStopping(record) });
        break;
      case 'allowed':
        change(record.attemptId, { allowed: record.allowed });
        break;
      case 'amended':
        change(record.attemptId, { amendment: record.amendment });
        break;
      case 'promoted':
        change(record.attemptId, { isPromoted: true });
        break;
      case 'warned':
        change(record.attemptId, { warnedLimitMs: record.limitMs });
        break;
      case 'update': {
        const { attemptId } = record.update;
        const updates = attempts.get(attemptId)?.updates ?? [];
        change(attemptId, { updates: [...updates, record.update], lastUpdate: record.update });
        break;
      }
      case 'acknowledged': {
        const updates = attempts.get(record.attemptId)?.updates ?? [];
        change(record.attemptId, {
          updates: updates.filter((update) => update.number > record.number),
        });
        break;
      }
      case 'workerEnded':
        workerEnds.set(record.attemptId, record.end);
        break;
      case 'forgotten':
        for (const attemptId of record.attemptIds) {
          attempts.delete(attemptId);
          forgotten.delete(attemptId);
          forgotten.add(attemptId);
        }
        break;
      default:
        record satisfies never;
    }
  }
  return { attempts, forgotten: [...forgotten], workerEnds };
}

/** Returns the minimal records that describe an attempt's current state, for compaction. */
export function toRecords(attempt: CheckpointedAttempt): JournalRecord[] {
  const { attemptId, task, started, stopping, allowed, amendment, updates, lastUpdate } = attempt;
  const records: JournalRecord[] = [
    task === undefined ? { kind: 'refused', attemptId } : { kind: 'launch', task },
  ];
  if (started !== undefined) records.push({ kind: 'started', attemptId, ...started });
  if (allowed !== undefined) records.push({ kind: 'allowed', attemptId, allowed });
  if (amendment !== undefined) records.push({ kind: 'amended', attemptId, amendment });
  if (attempt.isPromoted) records.push({ kind: 'promoted', attemptId });
  if (attempt.warnedLimitMs !== undefined)
    records.push({ kind: 'warned', attemptId, limitMs: attempt.warnedLimitMs });
  if (stopping !== undefined) records.push({ kind: 'stopping', attemptId, ...stopping });
  // All updates are acknowledged. We keep the last one, because after a restart it gives the
  // attempt's state and the number of its next update.
  if (lastUpdate !== undefined && updates.length === 0)
    records.push(
      { kind: 'update', update: lastUpdate },
      { kind: 'acknowledged', attemptId, number: lastUpdate.number },
    );
  for (const update of updates) records.push({ kind: 'update', update });
  return records;
}

export function hasEnded(attempt: CheckpointedAttempt): boolean {
  return attempt.lastUpdate !== undefined && isFinal(attempt.lastUpdate.state);
}

/** Copies only the fields of `Stopping`. */
export function pickStopping({ cause, graceMs, atAgeMs, verdict, killCause }: Stopping): Stopping {
  return {
    cause,
    graceMs,
    ...(atAgeMs !== undefined && { atAgeMs }),
    ...(verdict !== undefined && { verdict }),
    ...(killCause !== undefined && { killCause }),
  };
}
