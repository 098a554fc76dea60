/**
 * What the journal says of attempts, record by record, and what is left of it when all have been read.
 * Records of one attempt stand in the order in which they happened; an attempt without records is unknown.
 */

import type { StatusUpdate } from '../../../../protocol/agents/orders.ts';
import { pack, unpack } from '../../../../protocol/core/codec.ts';
import type { AttemptId } from '../../../../protocol/core/ids.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import type { Handle } from '../../executors/contract.ts';
import type { OrderedTask } from '../../launch/task-process.ts';
import type { Moment } from '../run-time.ts';
import { type FormerRecord, withoutFormer } from './former-records.ts';

/** Why an attempt is being ended, and so what its last update says. `givenUp`: it says nothing. */
export type StopCause = 'ordered' | 'agentStops' | 'timedOut' | 'failed' | 'givenUp';

/** What is told of an attempt that the agent ends for a reason of its own, however its command then exits. */
export type Verdict = Pick<StatusUpdate, 'state' | 'reason' | 'message'>;

export interface Stopping {
  readonly cause: StopCause;
  readonly graceMs: number;
  /** With the cause `failed`, and where an agent that stops hands its tasks back. */
  readonly verdict?: Verdict;
}

/** In MiB: the most that a custom executor ever had with its tasks. Programs seldom give memory back. */
export interface Allowance {
  readonly mem: number;
  readonly disk: number;
}

export type JournalRecord =
  /** Written before anything is started. */
  | { readonly kind: 'launch'; readonly task: OrderedTask }
  /** Nothing of it will ever be started. */
  | { readonly kind: 'refused'; readonly attemptId: AttemptId }
  | ({ readonly kind: 'started'; readonly attemptId: AttemptId; readonly handle: Handle } & Moment)
  | ({ readonly kind: 'stopping'; readonly attemptId: AttemptId } & Stopping)
  | { readonly kind: 'allowed'; readonly attemptId: AttemptId; readonly allowed: Allowance }
  | { readonly kind: 'update'; readonly update: StatusUpdate }
  | { readonly kind: 'acknowledged'; readonly attemptId: AttemptId; readonly number: number }
  | { readonly kind: 'forgotten'; readonly attemptIds: readonly AttemptId[] };

/** One attempt as the journal left it. */
export interface CheckpointedAttempt {
  readonly attemptId: AttemptId;
  /** Undefined where it was refused. */
  readonly task: OrderedTask | undefined;
  readonly started?: { readonly handle: Handle } & Moment;
  readonly stopping?: Stopping;
  readonly allowed?: Allowance | undefined;
  /** Not acknowledged yet, in order. */
  readonly updates: readonly StatusUpdate[];
  /** The last one made, acknowledged or not. */
  readonly lastUpdate?: StatusUpdate;
}

export interface Replayed {
  readonly attempts: ReadonlyMap<AttemptId, CheckpointedAttempt>;
  /** Ended and acknowledged, newest last: an order for one of these is a late repeat. */
  readonly forgotten: readonly AttemptId[];
}

export function encodeRecord(record: JournalRecord): Uint8Array {
  return pack(record);
}

export function decodeRecord(bytes: Uint8Array): JournalRecord {
  return withoutFormer(unpack(bytes) as JournalRecord | FormerRecord);
}

export function replay(records: Iterable<JournalRecord>): Replayed {
  const attempts = new Map<AttemptId, CheckpointedAttempt>();
  const forgotten = new Set<AttemptId>();
  const change = (attemptId: AttemptId, fields: Partial<CheckpointedAttempt>): void => {
    const attempt = attempts.get(attemptId);
    // Its first record may be among the damaged ones: then there is nothing to go on from.
    if (attempt !== undefined) attempts.set(attemptId, { ...attempt, ...fields });
  };
  for (const record of records) {
    switch (record.kind) {
      case 'launch': {
        const { task } = record;
        attempts.set(task.attemptId, { attemptId: task.attemptId, task, updates: [] });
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
        change(record.attemptId, { stopping: stoppingOf(record) });
        break;
      case 'allowed':
        change(record.attemptId, { allowed: record.allowed });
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
  return { attempts, forgotten: [...forgotten] };
}

/** The records that say of an attempt what is true now: for a journal written again. */
export function recordsOf(attempt: CheckpointedAttempt): JournalRecord[] {
  const { attemptId, task, started, stopping, allowed, updates, lastUpdate } = attempt;
  const records: JournalRecord[] = [
    task === undefined ? { kind: 'refused', attemptId } : { kind: 'launch', task },
  ];
  if (started !== undefined) records.push({ kind: 'started', attemptId, ...started });
  if (allowed !== undefined) records.push({ kind: 'allowed', attemptId, allowed });
  if (stopping !== undefined) records.push({ kind: 'stopping', attemptId, ...stopping });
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

/** Without what else the object has. */
export function stoppingOf({ cause, graceMs, verdict }: Stopping): Stopping {
  return { cause, graceMs, ...(verdict !== undefined && { verdict }) };
}
