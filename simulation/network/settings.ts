import type { CrashKind } from '../core/lifetime.ts';

/**
 * Conditions of the simulated network. Probabilities apply per message; ranges are [low, high) in
 * microseconds.
 */
export interface NetworkSettings {
  /** Latency of one hop: process to server, or server to process. */
  readonly latencyUs: readonly [number, number];
  readonly spikeChance: number;
  readonly spikeUs: readonly [number, number];
  /**
   * These apply to subjects whose protocol tolerates loss, duplication and reordering; see
   * `isUnreliable`.
   */
  readonly lossChance: number;
  readonly repeatChance: number;
  readonly disorderChance: number;
  readonly disorderUs: readonly [number, number];
  /**
   * These apply to client requests and their replies. Events to an inbox are lost only with the
   * connection.
   */
  readonly requestLossChance: number;
  readonly requestRepeatChance: number;
  /**
   * Probability that a message published while disconnected is lost instead of sent after the
   * reconnect.
   */
  readonly offlineLossChance: number;
  /** Probability that the server notices a crash at once, and not only by missed pings. */
  readonly deathNoticeChance: Readonly<Record<CrashKind, number>>;
}

export const GOOD_NETWORK: NetworkSettings = {
  latencyUs: [50, 400],
  spikeChance: 0,
  spikeUs: [0, 0],
  lossChance: 0,
  repeatChance: 0,
  disorderChance: 0,
  disorderUs: [0, 0],
  requestLossChance: 0,
  requestRepeatChance: 0,
  offlineLossChance: 0.5,
  // Both outcomes occur for both kinds: a process may take its host down, and a host's failure may
  // be detected early.
  deathNoticeChance: { process: 0.7, host: 0.7 },
};

/**
 * Predictable failure detection: a process crash is always noticed at once, and a power cut never
 * is.
 */
export const PLAIN_NETWORK: NetworkSettings = {
  ...GOOD_NETWORK,
  deathNoticeChance: { process: 1, host: 0 },
};

/** Limits and timeouts of the NATS server and the client library. */
export const networkLimits = {
  /** Capacity of the socket buffers between the server and a process that does not read. */
  socketBytes: 10 * 1024 * 1024,
  /**
   * The server closes a connection whose buffers stay full this long: `write_deadline` in
   * infra/nats.conf.
   */
  writeDeadlineMs: 1_000,
  /** Size of the client library's reconnect buffer. */
  offlineMessages: 5_000,
  /** Number of reply subjects that the simulated server remembers, to recognize replies. */
  replySubjectsMax: 20_000,
  /**
   * A client drops a silent server after this time. Also the timeout of a stalled TCP connection.
   */
  staleMs: 4_000,
  /**
   * The server waits longer, because clients may be busy: two missed pings at an interval of two
   * minutes.
   */
  serverStaleMs: 360_000,
} as const;

/** Begins the names of a second cluster's nodes, whose traffic no checker sees. */
export const FOREIGN_PREFIX = 'foreign-';

export function isForeign(node: string): boolean {
  return node.startsWith(FOREIGN_PREFIX);
}

/** A client cannot tell two clusters apart, so only servers meet the second one. */
export function mayMeet(one: string, other: string): boolean {
  if (isForeign(one) === isForeign(other)) return true;
  return /^(coord|master|agent)\d+$/.test(isForeign(one) ? other : one);
}
