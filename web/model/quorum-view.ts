/**
 * What the connected master sees of the coords and the masters. It answers this request itself, so
 * the reply also comes without a leader or a quorum.
 */
import type { CoordReport } from '../../protocol/cluster/health.ts';

export const quorumRequest = 'page.quorum';

/** How far back the entries go. */
export const HISTORY_MS = 15 * 60_000;
export const ENTRIES_MAX = 200;

export interface ServerView {
  /** `coord-1`, or a master's id without the suffix that changes at each start. */
  readonly name: string;
  /** The session id of its statechart, such as `coordinator.1`. */
  readonly actor: string;
  /** The last known state of that chart, and when it was entered. */
  readonly state?: { readonly path: string; readonly sinceMs: number } | undefined;
  readonly startedAtMs?: number | undefined;
  /** Set while it does not answer. */
  readonly downSinceMs?: number | undefined;
  /** Only a supervisor knows the cause of an exit, such as `SIGKILL`. */
  readonly lastExit?: { readonly atMs: number; readonly cause: string } | undefined;
}

export interface CoordView extends ServerView {
  readonly isVoter: boolean;
  /** Undefined while it does not answer. */
  readonly report?: CoordReport | undefined;
}

export interface QuorumEntry {
  /** `paused` is about writes, and has no server. */
  readonly kind: 'exited' | 'silent' | 'started' | 'returned' | 'elected' | 'serving' | 'paused';
  readonly atMs: number;
  readonly server?: string;
  readonly cause?: string;
  /** Of a pause or a silence that has ended. */
  readonly lastedMs?: number;
  /** The statecharts that show the entry, and the moment. Absent if it precedes the recording. */
  readonly charts?: { readonly actors: readonly string[]; readonly atMs: number } | undefined;
}

export interface QuorumView {
  /** Of earlier times, only each server's last start, exit and election are known. */
  readonly recordedSinceMs: number;
  readonly coords: readonly CoordView[];
  readonly masters: readonly ServerView[];
  /** How many more voters can fail. Negative if the quorum is lost. */
  readonly failureTolerance: number;
  /** Set while no coord leads a majority. */
  readonly writesPausedSinceMs?: number | undefined;
  /** Newest first. */
  readonly entries: readonly QuorumEntry[];
}

export const getServerName = (processName: string): string =>
  processName.replace(/-[0-9a-f]{8}$/, '');
