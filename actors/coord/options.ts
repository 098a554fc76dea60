/** What a coord is started with, and its times. */
import type { MemberId, Slot } from '../../protocol/core/ids.ts';
import { limits } from '../../protocol/core/limits.ts';
import { BEAT_MS, SLOW_BEAT_MS } from '../core/beat.ts';
import type { PlantedBugs } from '../core/planted.ts';
import type { Gss, Http, Ports, Storage, Tcp, Transport } from '../ports/actor.ts';
import type { GatewaySettings } from './api/zookeeper/config/settings.ts';
import type { ProcessFacts } from './api/zookeeper/stats/server-report.ts';
import type { Bootstrap } from './log/identity.ts';
import { SNAPSHOT_CHUNK_BYTES } from './log/snapshots.ts';
import type { Applied } from './znodes/contract.ts';

export type CoordPorts = Ports & {
  readonly storage: Storage;
  /** A second connection, for what is large. */
  readonly bulk: Transport;
  /** Absent where no client of ZooKeeper can connect. */
  readonly tcp?: Tcp;
  /** Absent where nobody can ask for its pages. */
  readonly http?: Http;
  /** Absent where no client proves itself with Kerberos. */
  readonly gss?: Gss | undefined;
};

export interface CoordOptions {
  /** Name of the cluster: the first token of every subject. */
  readonly cluster: string;
  readonly member: MemberId;
  /** Creates a cluster where the storage is empty; ignored where it already holds this one. */
  readonly bootstrap?: Bootstrap;
  /** `user:password` that guards the system's znodes. */
  readonly systemDigest: string;
  /** Where clients of ZooKeeper connect. */
  readonly zookeeper?: {
    readonly host: string;
    readonly port: number;
    readonly settings: GatewaySettings;
    readonly process: ProcessFacts;
    /** Names and passwords of SASL; absent where there are none. */
    readonly saslUsers?: ReadonlyMap<string, string> | undefined;
  };
  readonly timing?: Partial<CoordTiming>;
  readonly bounds?: Partial<CoordBounds>;
  readonly planted?: PlantedBugs;
  /** Told of every slot that this member applies, at a restart also of those that it applies again. */
  readonly observe?: { readonly applied: (slot: AppliedSlot) => void };
}

export interface AppliedSlot {
  readonly slot: Slot;
  /** An entry's bytes; a noop or a configuration as text. */
  readonly value: Uint8Array | string;
  readonly applied: readonly Applied[];
  /** Of the tree after it. */
  readonly digest: string;
}

export interface CoordTiming {
  readonly heartbeatMs: number;
  /** A follower that hears no leader for this long, plus up to as much again, begins an election. */
  readonly electionTimeoutMs: number;
  /** Accepts, prepares, forwards and questions without an answer are sent again after this long. */
  readonly resendMs: number;
  /** Deadlines, reports of sessions, expiry: everything that need not be prompt. */
  readonly housekeepingMs: number;
  /** When nothing was asked of the quorum for this long, a lull begins (tempo.ts). */
  readonly calmMs: number;
  /** The longest time between two heartbeats of a lull: a little more than between the pings of a master. */
  readonly lullMs: number;
  /** The same while some client pings more often: its session is short, and a leader that is gone must be missed sooner. */
  readonly shortLullMs: number;
  /** In a lull the leader waits this long for more reports of sessions, to confirm them in one round. */
  readonly gatherMs: number;
  /** Containers and nodes with a time to live that nobody needs any more are looked for this often. */
  readonly containerCheckIntervalMs: number;
  /** So long a container is kept that never had a child; undefined is for ever. What the leader's say counts. */
  readonly containerUnusedMs: number | undefined;
  /** Without a leader for this long a member answers no pings: its clients move while their sessions live. */
  readonly contactPatienceMs: number;
  /** Without a leader for this long a member takes no new requests from the queue. */
  readonly withdrawAfterMs: number;
  /** A member that stops answers what is under way, but waits no longer than this. */
  readonly leavePatienceMs: number;
  /** Between two chunks of a snapshot, at least. */
  readonly snapshotPauseMs: number;
  /** Without a piece of a snapshot for this long it is asked for again. */
  readonly transferTimeoutMs: number;
  /** Decided entries are applied this long at a stretch, then messages and timers have their turn. */
  readonly applyStretchMs: number;
  /** An operation waits for the rest of a crowd of writers no longer than this (proposals.ts). */
  readonly crowdPatienceMs: number;
}

/**
 * A follower must not begin an election because a loaded machine was late with a few heartbeats; a dead leader must
 * be replaced within a second, with everything that comes after its detection.
 */
export const defaultTiming: CoordTiming = {
  heartbeatMs: 50,
  electionTimeoutMs: 400,
  resendMs: 200,
  housekeepingMs: 200,
  calmMs: 1000,
  lullMs: SLOW_BEAT_MS + 20,
  shortLullMs: BEAT_MS + 20,
  gatherMs: 10,
  containerCheckIntervalMs: 10_000,
  containerUnusedMs: undefined,
  contactPatienceMs: 300,
  withdrawAfterMs: 1300,
  leavePatienceMs: 1000,
  snapshotPauseMs: 2,
  transferTimeoutMs: 1000,
  applyStretchMs: 20,
  crowdPatienceMs: 4,
};

export interface CoordBounds {
  /** A segment of the log is sealed when it has grown to this. */
  readonly segmentBytes: number;
  /** Zeros that a segment is laid out with at a time, ahead of its records: whole blocks of a disk. */
  readonly aheadBytes: number;
  /**
   * A snapshot is taken after so many slots, so many operations (or half as many as there are znodes), or so many bytes
   * of log (or half as many as the last snapshot has). Under load it takes four times the operations or bytes.
   */
  readonly snapshotSlots: number;
  readonly snapshotOperations: number;
  readonly snapshotLogBytes: number;
  /** Written, and read back, between two turns of everything else. */
  readonly snapshotChunkBytes: number;
  readonly slotsInFlight: number;
  /** With so many slots in flight, a small batch waits for company. */
  readonly slotsBeforeGathering: number;
  /** A batch of so many operations is not small. */
  readonly gatheredOperations: number;
  /** With so many operations under way their writers are a crowd (proposals.ts). */
  readonly crowdOperations: number;
  /** Entries that the Paxos core keeps below the snapshot, for members who lag a little. */
  readonly keptSlots: number;
  /** Of decided values, beside those on disk. */
  readonly memoryBytes: number;
}

export const defaultBounds: CoordBounds = {
  segmentBytes: 32 * 1024 * 1024,
  aheadBytes: 256 * 1024,
  snapshotSlots: 100_000,
  snapshotOperations: 50_000,
  snapshotLogBytes: 64 * 1024 * 1024,
  snapshotChunkBytes: SNAPSHOT_CHUNK_BYTES,
  slotsInFlight: limits.slotsInFlight,
  slotsBeforeGathering: 4,
  gatheredOperations: 256,
  crowdOperations: 16,
  keptSlots: 4096,
  memoryBytes: 256 * 1024,
};
