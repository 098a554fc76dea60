/**
 * The recordings of a release are in recorded/VERSION. Each is an archive of a host's files, with
 * `recorded.json`, which says what the release had stored in them.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import type { Contents } from './contents.ts';
import type { Listing } from './listing.ts';

export const KINDS = [
  /** A data directory after `mesozoo down`. */
  'stopped',
  'backup',
  /** A data directory after kill -9 of all processes, with tasks in every state. */
  'killed',
  /** Has been through every release since the first. Its last upgrade is not finalized. */
  'unfinalized',
  'unfinalized-backup',
  /** The volumes of Docker Compose. */
  'compose',
  'compose-backup',
] as const;
export type Kind = (typeof KINDS)[number];

export interface Recorded {
  readonly contents: readonly Contents[];
  readonly listing: Listing;
  readonly busyTasks?: readonly TaskView[];
}

export const RECORDED_FILE = 'recorded.json';
export const RECORDINGS = join(import.meta.dirname, 'recorded');
export const getRecordingPath = (release: string, kind: Kind): string =>
  join(RECORDINGS, release, `${kind}.tgz`);

/** Needs root, because the files keep their owners. */
export function unpackRecording(release: string, kind: Kind, directory: string): Recorded {
  const path = getRecordingPath(release, kind);
  execFileSync('tar', ['-xzf', path, '--numeric-owner', '-C', directory]);
  return JSON.parse(readFileSync(join(directory, RECORDED_FILE), 'utf8'));
}
