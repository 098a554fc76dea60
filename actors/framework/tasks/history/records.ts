/** Converts tasks to history records. */

import type { TaskRecord } from '#actors/ports/history-store.ts';
import type { RecordCipher } from '#actors/shared/auth/record-cipher.ts';
import { hashRequest, isUserKey } from '../model/identity.ts';
import type { SealedPayload } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { type TaskStateNode, toStateNode, toTaskNode } from '../model/task-codec.ts';
import { toColumns } from '../store/filter.ts';

/** How long a client-generated key is kept: much longer than any client retries a request. */
const AUTOMATIC_KEY_MS = 3_600_000;

/**
 * `payload` must include its content. A key's lifetime starts now, because the task's end time
 * comes from another host's clock.
 */
export function toHistoryRecord(
  task: Task,
  payload: SealedPayload | undefined,
  { epoch, serial, nowMs, keptMs }: Record<'epoch' | 'serial' | 'nowMs' | 'keptMs', number>,
  cipher: RecordCipher,
): TaskRecord {
  const key = task.request.idempotencyKey;
  const node = cipher.encrypt({ ...toTaskNode(task), payload });
  const body: TaskStateNode = { ...toStateNode(task), task: node };
  const { function: _, ...columns } = toColumns(task);
  return Object.assign(columns, {
    epoch,
    serial,
    digest: key === undefined ? '' : cipher.keyDigest(hashRequest(task)),
    keyUntilMs: key === undefined ? 0 : nowMs + (isUserKey(key) ? keptMs : AUTOMATIC_KEY_MS),
    body: JSON.stringify(body),
  });
}
