/** What the agent and a worker (worker-main.ts) tell each other. */
import type { ErrorBody } from '../../../protocol/core/errors.ts';
import type { UriSource } from '../../../protocol/tasks/spec/uris.ts';
import type { User } from '../processes/linux/users.ts';

export interface Download {
  readonly source: UriSource;
  readonly checksum: string | undefined;
  /** Of a znode, which the agent reads. */
  readonly data?: Uint8Array;
}

export interface Item extends Download {
  /** Below the sandbox. */
  readonly name: string;
  readonly executable: boolean;
  readonly extract: boolean;
  /** The worker's descriptor of its copy in the cache. */
  readonly cached?: number;
}

export interface Terms {
  /** Undefined: the agent's own. */
  readonly user: User | undefined;
  /** Of all that is written. */
  readonly bytesMax: number;
  /** A download that brings next to nothing for so long is given up. */
  readonly stallMs: number;
}

/** Fills `directory`, or downloads to the first descriptor, whose file lies there. */
export type Job = Terms & { readonly directory: string } & (
    | { readonly items: readonly Item[] }
    | { readonly download: Download }
  );

export type Report =
  | { readonly type: 'began'; readonly index: number }
  | { readonly type: 'done' }
  | { readonly type: 'failed'; readonly error: ErrorBody };

/** Of those that a worker is given; 3 leads to the agent. */
export const FIRST_DESCRIPTOR = 4;
