/** The messages between the agent and a fetch worker (worker-main.ts). */
import type { ErrorBody } from '#protocol/core/errors.ts';
import type { UriSource } from '#protocol/tasks/spec/uris.ts';
import type { User } from '../host/users.ts';

export interface Download {
  readonly source: UriSource;
  readonly checksum: string | undefined;
  /** The content of a znode source, which the agent reads for the worker. */
  readonly data?: Uint8Array;
}

export interface Item extends Download {
  /** The path relative to the sandbox. */
  readonly name: string;
  readonly executable: boolean;
  readonly extract: boolean;
  /** The worker's descriptor for the cached copy. */
  readonly cached?: number;
}

export interface FetchSettings {
  /** Undefined for the agent's own account. */
  readonly user: User | undefined;
  /** The limit on the total bytes written. */
  readonly bytesMax: number;
  /** A download without progress for this long is aborted. */
  readonly stallMs: number;
}

/**
 * Either fills `directory` with items, or downloads to the first descriptor, whose file is in
 * `directory`.
 */
export type Job = FetchSettings & { readonly directory: string } & (
    | { readonly items: readonly Item[] }
    | { readonly download: Download }
  );

export type Report =
  | { readonly type: 'began'; readonly index: number }
  | { readonly type: 'done' }
  | { readonly type: 'failed'; readonly error: ErrorBody };

/** The first descriptor passed to a worker; 3 is the IPC channel. */
export const FIRST_DESCRIPTOR = 4;
