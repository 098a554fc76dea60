/**
 * The worker thread that writes the history. A master that blocked on a slow disk would lose its
 * session.
 */
import { parentPort, workerData } from 'node:worker_threads';
import type { HistoryChange, HistorySummary } from '#actors/ports/history-store.ts';
import { type DatabaseFailure, HistoryDatabase, toDatabaseFailure } from './database.ts';

/** The worker posts one result per change. */
export type WriteResult = HistorySummary | DatabaseFailure;

let database: HistoryDatabase | undefined;

export interface WriteRequest {
  readonly change: HistoryChange;
  readonly rebuildsIndexes: boolean;
}

function write({ change, rebuildsIndexes }: WriteRequest): WriteResult {
  try {
    database ??= new HistoryDatabase(workerData as string);
    database.write(change, rebuildsIndexes);
    return database.summary();
  } catch (error) {
    return toDatabaseFailure(error);
  }
}

parentPort!.on('message', (request: WriteRequest) => parentPort!.postMessage(write(request)));
