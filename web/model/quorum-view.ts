/**
 * What the coords, masters and supervisors have told the connected master. It answers this request
 * itself, so the reply also comes without a leader or a quorum.
 */
import type { CoordReport } from '../../protocol/cluster/health.ts';
import type { ServerEvent } from '../../protocol/cluster/server-events.ts';
import type { TimelineEntry } from '../../protocol/cluster/server-timeline.ts';

export const quorumRequest = 'page.quorum';

export interface ServerView {
  /** Such as `coord-1` or `master-1 on gpu-1`. */
  readonly name: string;
  /** The session id of its statechart, such as `coordinator.1`. */
  readonly actor: string;
  /** The state of that chart. Undefined while the server does not answer. */
  readonly state?: string | undefined;
  /** Only a supervisor knows that the process does not run. */
  readonly hasExited?: boolean;
  readonly startedAtMs?: number | undefined;
  readonly electedAtMs?: number | undefined;
  readonly lastExit?: ServerEvent | undefined;
}

export interface CoordView extends ServerView {
  readonly isVoter: boolean;
  /** Undefined while it does not answer. */
  readonly report?: CoordReport | undefined;
}

export interface QuorumView {
  readonly coords: readonly CoordView[];
  readonly masters: readonly ServerView[];
  /** How many more voters can fail. Negative if the quorum is lost. */
  readonly failureTolerance: number;
  /** Set while no coord leads a majority. `mayBeOlder`: no coord has seen it begin. */
  readonly pause?: { readonly sinceMs: number; readonly mayBeOlder: boolean } | undefined;
  /** Newest first. */
  readonly entries: readonly TimelineEntry[];
}
