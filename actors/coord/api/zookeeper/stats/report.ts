/**
 * A coord's status: the input of the four-letter words, the admin commands and the metrics. The
 * gateway builds it on demand, and the formatters only read it.
 */
import type { SingleMetric } from '#actors/shared/prometheus.ts';

export interface ServerReport {
  /**
   * For example `3.9.3-mesozoo-1.0.0`. Clients parse the leading numbers as the ZooKeeper version.
   */
  readonly version: string;
  /** For example `2026-11-25 06:00 UTC`. */
  readonly builtOn: string;
  /**
   * False without a quorum (unless read-only mode is enabled), and after a start until the coord
   * has caught up. Most commands then return only `NOT_SERVING`.
   */
  readonly isServing: boolean;
  readonly mode: ServerMode;
  readonly serverId: number;
  /** Undefined while this coord knows no leader: during an election, or without a quorum. */
  readonly leaderId: number | undefined;
  /** The leader's client address, for example `127.0.0.1`. */
  readonly leaderAddress: string | undefined;
  readonly members: readonly MemberReport[];

  readonly latencyMs: LatencyReport;
  readonly received: number;
  readonly sent: number;
  readonly outstanding: number;
  readonly zxid: bigint;
  /** Sizes of the leader's proposals, or -1 if unknown. */
  readonly proposalBytes: SizeReport;
  readonly responseBytes: SizeReport;
  /** The lists can be long, so they are computed while they are iterated. */
  readonly connections: Iterable<ConnectionReport>;
  readonly connectionCount: number;
  readonly sessions: Iterable<SessionReport>;
  readonly sessionCount: number;
  /** Only the watches of this coord's connections. */
  readonly watchesBySession: Iterable<readonly [sessionId: bigint, paths: Iterable<string>]>;
  readonly watchesByPath: Iterable<readonly [path: string, sessionIds: Iterable<bigint>]>;
  /** Counts each combination of session, path and kind. */
  readonly watchCount: number;

  readonly nodeCount: number;
  readonly ephemeralsCount: number;
  readonly approximateDataBytes: number;
  readonly dataDirectory: string;
  readonly dataBytes: number;
  readonly logBytes: number;
  /** The last snapshot that this coord has saved or received since it started. */
  readonly lastSnapshot: { readonly zxid: number; readonly savedAtMs: number } | undefined;
  /** Newest last. */
  readonly digests: readonly { readonly zxid: bigint; readonly digest: bigint }[];

  readonly uptimeMs: number;
  readonly openFiles: number;
  readonly openFilesMax: number;
  /** The lines of `envi` after the version, in order, starting with `host.name`. */
  readonly environment: readonly (readonly [name: string, value: string])[];
  readonly configuration: ConfigurationReport;
  /** The text of zoo.cfg, or empty without one. */
  readonly initialConfiguration: string;
  /** Further metrics, under ZooKeeper's names where they exist, such as `commit_count`. */
  readonly metrics: readonly SingleMetric[];
  readonly summaries: readonly SummaryReport[];
  /** Metrics that only Prometheus gets. */
  readonly series: readonly SingleMetric[];
}

export type ServerMode = 'leader' | 'follower' | 'observer' | 'standalone' | 'read-only';

export interface MemberReport {
  readonly id: number;
  readonly address: string;
  readonly clientPort: number;
  /** The quorum addresses from the member's `server.N` line, if it has one. */
  readonly quorum:
    | { readonly host: string; readonly port: number; readonly electionPort: number }
    | undefined;
  readonly role: 'participant' | 'observer';
  /** This and `isSynced` are the local coord's view. */
  readonly isConnected: boolean;
  /** Connected and up to date. */
  readonly isSynced: boolean;
}

export interface LatencyReport {
  readonly min: number;
  readonly avg: number;
  readonly max: number;
}

export interface SizeReport {
  readonly last: number;
  readonly min: number;
  readonly max: number;
}

export interface ConnectionReport {
  readonly address: string;
  readonly port: number;
  readonly isSecure: boolean;
  readonly queued: number;
  readonly received: number;
  readonly sent: number;
  /** Undefined until the handshake is complete, and for the connection of a four-letter word. */
  readonly session: ConnectedReport | undefined;
}

export interface ConnectedReport {
  readonly sessionId: bigint;
  readonly timeoutMs: number;
  readonly establishedAtMs: number;
  /** ZooKeeper's abbreviation, such as `GETD` or `PING`. `NA` before the first request. */
  readonly lastOperation: string;
  readonly lastXid: number;
  readonly lastZxid: bigint;
  readonly lastResponseAtMs: number;
  readonly lastLatencyMs: number;
  readonly latencyMs: LatencyReport;
}

export interface SessionReport {
  readonly sessionId: bigint;
  readonly timeoutMs: number;
  readonly expiresAtMs: number;
  readonly ephemeralCount: number;
  readonly ephemerals: Iterable<string>;
}

export interface ConfigurationReport {
  readonly clientPort: number;
  readonly secureClientPort: number | undefined;
  readonly tickTimeMs: number;
  readonly maxClientConnections: number;
  readonly sessionTimeoutMinMs: number;
  readonly sessionTimeoutMaxMs: number;
  readonly clientPortListenBacklog: number | undefined;
}

/** Summary statistics of a series of samples. */
export interface SummaryReport {
  readonly name: string;
  readonly count: number;
  readonly sum: number;
  readonly min: number;
  readonly max: number;
  /** Ascending. */
  readonly quantiles: readonly { readonly quantile: number; readonly value: number }[];
}

/** ZooKeeper's response while it is not serving. */
export const NOT_SERVING = 'This ZooKeeper instance is not currently serving requests';

export const hex = (id: bigint) => `0x${BigInt.asUintN(64, id).toString(16)}`;

/** Formats like Java's `BigDecimal` with up to four decimal places: `0.0`, `3.8`, `0.3333`. */
export function formatAverage(value: number): string {
  const rounded = Math.round(value * 10_000) / 10_000;
  return Number.isInteger(rounded) ? rounded.toFixed(1) : String(rounded);
}
