/**
 * Encrypts the variables of the tasks that a release up to 1.4 has archived. The leader
 * archives each of them again, and the later record replaces the earlier one on every replica.
 */

import {
  estimateRecordBytes,
  type HistoryRecord,
  type HistoryStore,
  type TaskRecord,
} from '#actors/ports/history-store.ts';
import type { RecordCipher } from '#actors/shared/auth/record-cipher.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';

const PAGE_RECORDS = 500;

/** Yields the encrypted records of each page of the history. They still need a new position. */
export function* encryptHistory(
  store: HistoryStore,
  cipher: RecordCipher,
): Generator<TaskRecord[], undefined> {
  for (const { epoch, upTo } of store.summary().watermarks)
    for (let after = 0, before = -1; after > before && after < upTo;) {
      before = after;
      const page: TaskRecord[] = [];
      let bytes = 0;
      for (const id of store.after(epoch, after, PAGE_RECORDS)) {
        const record = getIfReadable(store, id);
        if (record?.epoch !== epoch) continue;
        after = record.serial;
        const encrypted = 'body' in record && encryptRecord(record, cipher);
        // A later task with the same idempotency key must stay the later record.
        if (encrypted && isLatest(store, record)) page.push(encrypted);
        bytes += estimateRecordBytes(record);
        if (bytes > limits.pageBytes) break;
      }
      yield page;
    }
}

/** Returns undefined if there is nothing to encrypt, or the body is damaged. */
function encryptRecord(record: TaskRecord, cipher: RecordCipher): TaskRecord | undefined {
  try {
    const state = JSON.parse(record.body);
    const task = 'encrypted' in state.task ? state.task : cipher.encrypt(state.task);
    if (task === state.task) return undefined;
    const digest = record.digest && cipher.keyDigest(record.digest);
    return { ...record, digest, body: JSON.stringify({ ...state, task }) };
  } catch {
    return undefined;
  }
}

function isLatest(store: HistoryStore, { id, epoch, serial }: HistoryRecord): boolean {
  const latest = getIfReadable(store, id);
  return latest?.epoch === epoch && latest.serial === serial;
}

function getIfReadable(store: HistoryStore, id: string): HistoryRecord | undefined {
  try {
    return store.get(id);
  } catch (error) {
    if (error instanceof MesozooError) return undefined;
    throw error;
  }
}
