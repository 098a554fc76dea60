/**
 * The history of all znode clients: their requests, replies and watch events in order. Workloads
 * write it and checkers read it.
 */

/**
 * `failed`: a definite error, so nothing changed. `unknown`: the operation may have taken effect.
 */
export type Outcome = 'pending' | 'ok' | 'failed' | 'unknown';

export type ClientOperation =
  | 'create'
  | 'set'
  | 'delete'
  | 'multi'
  | 'get'
  | 'children'
  | 'exists'
  | 'sync';

export interface HistoryEntry {
  readonly client: string;
  /** Unique name of the client's session. */
  readonly session: string;
  readonly operation: ClientOperation;
  readonly path: string;
  /** The data written; unique within a run. */
  readonly written?: string;
  readonly linearizable: boolean;
  readonly watch: boolean;
  readonly invokedMs: number;
  /** Highest version of the path that any client had seen before this request; -1 if none. */
  readonly versionBefore: number;
  /** Highest version of the path that this session had seen before this request. */
  readonly sessionVersionBefore: number;
  /** The version that the reply must have, if this client is the path's only writer. */
  readonly versionExpected?: number;
  outcome: Outcome;
  /** Position among all replies and events of this client. */
  repliedAt?: number;
  error?: string;
  zxid?: number;
  version?: number;
  /** Path of the created znode. */
  createdPath?: string;
  /** The data read. */
  read?: string;
}

export interface WatchEventEntry {
  readonly client: string;
  readonly session: string;
  readonly type: string;
  readonly path: string;
  readonly zxid: number;
  /** Position among all replies and events of this client. */
  readonly at: number;
}

export class History {
  readonly entries: HistoryEntry[] = [];
  readonly events: WatchEventEntry[] = [];
  private readonly versions = new Map<string, number>();
  private readonly sessionVersions = new Map<string, number>();
  private readonly positions = new Map<string, number>();

  getVersion(path: string): number {
    return this.versions.get(path) ?? -1;
  }

  getSessionVersion(session: string, path: string): number {
    return this.sessionVersions.get(`${session} ${path}`) ?? -1;
  }

  /** Records that a reply contained this version of the path. */
  recordVersion(session: string, path: string, version: number): void {
    if (version > this.getVersion(path)) this.versions.set(path, version);
    if (version > this.getSessionVersion(session, path))
      this.sessionVersions.set(`${session} ${path}`, version);
  }

  nextPosition(client: string): number {
    const position = (this.positions.get(client) ?? 0) + 1;
    this.positions.set(client, position);
    return position;
  }
}

/** The workload's znodes at the end of the run. */
export interface FinalTree {
  readonly nodes: ReadonlyMap<string, { readonly data: string; readonly version: number }>;
}
