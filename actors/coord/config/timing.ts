/** Timeouts and intervals of a coord, with their defaults. */
import { COALESCING_PERIOD_MS, SLOW_COALESCING_PERIOD_MS } from '../../core/timer-coalescing.ts';

export interface CoordTiming {
  readonly heartbeatMs: number;
  /**
   * A follower starts an election after this long without the leader, plus a random time of up to
   * the same length.
   */
  readonly electionTimeoutMs: number;
  /**
   * Unanswered accepts, prepares, forwards and read index requests are resent after this long.
   * Accepts then back off.
   */
  readonly resendMs: number;
  /**
   * How long the commit index waits for other records before it is written alone. A backup waits
   * for it. It must not exceed `quiesceAfterMs`, after which the Paxos core's time almost stops.
   */
  readonly commitIndexLingerMs: number;
  /** Interval of deadline checks, session reports and other work that is not urgent. */
  readonly housekeepingMs: number;
  /**
   * The quorum quiesces after this long without requests (timing/quiescence.ts). It is short, so
   * that a cluster with a request or two per second is quiescent between them.
   */
  readonly quiesceAfterMs: number;
  /**
   * The longest heartbeat interval during quiescence; slightly longer than a master's ping
   * interval.
   */
  readonly quiescentIntervalMs: number;
  /**
   * The same while some client pings more often: its session is short, so a failed leader must be
   * detected sooner.
   */
  readonly shortQuiescentIntervalMs: number;
  /**
   * During quiescence the leader waits this long for more session reports, to confirm them in one
   * round.
   */
  readonly reportLingerMs: number;
  /** How often the leader looks for empty containers and expired TTL nodes. */
  readonly containerCheckIntervalMs: number;
  /**
   * How long a container that never had a child is kept; undefined means forever. The leader's
   * value applies.
   */
  readonly containerUnusedMs: number | undefined;
  /**
   * After this long without a leader a member stops confirming pings, so that its clients move
   * before their sessions expire.
   */
  readonly leaderContactTimeoutMs: number;
  /** After this long without a leader a member leaves the NATS queue group. */
  readonly withdrawAfterMs: number;
  /** How long a stopping member waits to answer pending requests. */
  readonly shutdownTimeoutMs: number;
  /** Minimum pause between two chunks of a snapshot. */
  readonly snapshotPauseMs: number;
  /** A snapshot piece that has not arrived after this long is requested again. */
  readonly transferTimeoutMs: number;
  /** Time slice for applying decided entries; messages and timers run between slices. */
  readonly applySliceMs: number;
  /**
   * Group commit: the longest time an operation waits for other writers
   * (replication/group-commit.ts).
   */
  readonly groupCommitLingerMs: number;
}

/**
 * A few late heartbeats on a loaded host must not cause an election, yet a dead leader must be
 * detected and replaced within a second.
 */
export const defaultTiming: CoordTiming = {
  heartbeatMs: 50,
  electionTimeoutMs: 400,
  resendMs: 200,
  commitIndexLingerMs: 100,
  housekeepingMs: 200,
  quiesceAfterMs: 100,
  quiescentIntervalMs: SLOW_COALESCING_PERIOD_MS + 20,
  shortQuiescentIntervalMs: COALESCING_PERIOD_MS + 20,
  reportLingerMs: 10,
  containerCheckIntervalMs: 10_000,
  containerUnusedMs: undefined,
  leaderContactTimeoutMs: 300,
  withdrawAfterMs: 1300,
  shutdownTimeoutMs: 1000,
  snapshotPauseMs: 2,
  transferTimeoutMs: 1000,
  applySliceMs: 20,
  groupCommitLingerMs: 4,
};
