/** Compares what an agent would recover from its journal before and after a compaction. */
import { isDeepStrictEqual } from 'node:util';
import {
  type CheckpointedAttempt,
  hasEnded,
  type Replayed,
} from '#actors/agent/checkpoint/records.ts';

type Field = keyof CheckpointedAttempt;

const STATUS_FIELDS: readonly Field[] = ['updates', 'lastUpdate'];
const PROCESS_FIELDS: readonly Field[] = [
  'task',
  'started',
  'stopping',
  'allowed',
  'amendment',
  'isPromoted',
];

/** Yields what the compaction has lost or changed. Each restart compacts, so this also checks recovery. */
export function* listCompactionLosses(before: Replayed, after: Replayed): Generator<string> {
  const forgotten = new Set(after.forgotten);
  for (const attemptId of before.forgotten)
    if (!forgotten.has(attemptId)) yield `the tombstone of ${attemptId}`;
  for (const attemptId of before.workerEnds.keys())
    if (!after.workerEnds.has(attemptId)) yield `the end of the worker ${attemptId}`;
  for (const [attemptId, attempt] of before.attempts) {
    const compacted = after.attempts.get(attemptId);
    if (compacted === undefined) {
      if (!forgotten.has(attemptId)) yield `the attempt ${attemptId}`;
      continue;
    }
    const needed = [
      ...(attempt.stopping?.cause === 'abandoned' ? [] : STATUS_FIELDS),
      ...(hasEnded(attempt) ? [] : PROCESS_FIELDS),
    ];
    for (const field of needed)
      if (!isDeepStrictEqual(attempt[field], compacted[field]))
        yield `the field "${field}" of ${attemptId}`;
  }
}
