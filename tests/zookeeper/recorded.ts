/** The transcripts that `record.ts` recorded from real ZooKeeper servers, by case name. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Transcript } from './conformance-case.ts';

export type Recorded = Readonly<Record<string, Transcript>>;

/** `newer` holds only the cases in which 3.9.7 differs from 3.8.0. */
export const recordings = {
  older: join(import.meta.dirname, 'recorded.json'),
  newer: join(import.meta.dirname, 'recorded-newer.json'),
} as const;

const read = (path: string): Recorded => JSON.parse(readFileSync(path, 'utf8'));

/** ZooKeeper 3.8.0. */
export const olderTranscripts = read(recordings.older);
/** ZooKeeper 3.9.7. */
export const newerTranscripts: Recorded = { ...olderTranscripts, ...read(recordings.newer) };
