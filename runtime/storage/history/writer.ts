/** The thread that writes the history: a master that waited for a slow disk would lose its session. */
import { parentPort, workerData } from 'node:worker_threads';
import type { HistoryChange, HistorySummary } from '../../../actors/ports/history-store.ts';
import { type DatabaseFailure, failureOf, HistoryDatabase } from './database.ts';

/** One for each change. */
export type Written = HistorySummary | DatabaseFailure;

let database: HistoryDatabase | undefined;

function write(change: HistoryChange): Written {
  try {
    database ??= new HistoryDatabase(workerData as string);
    database.write(change);
    return database.summary();
  } catch (error) {
    return failureOf(error);
  }
}

parentPort!.on('message', (change: HistoryChange) => parentPort!.postMessage(write(change)));
