/**
 * The `identity` file: cluster, member and disk id of a data directory, and which log segments must
 * exist.
 *
 * It is replaced atomically. If it is corrupt, a copy still identifies the data; the copy may be
 * older, so the disk then counts as having lost data.
 */

import { crc32 } from 'node:zlib';
import { upgradeIdentity } from '#formats/coord.ts';
import {
  anyText,
  check,
  flag,
  integer,
  list,
  optional,
  record,
  refine,
} from '#protocol/core/checks.ts';
import { assertClusterVersion, OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { tryParseJson } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { assertFormat, formatVersions } from '#protocol/core/formats.ts';
import type { DiskId, MemberId, Slot } from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import type { SaveCallback, Storage } from '../../ports/actor.ts';

export const IDENTITY_FILE = 'identity';
export const IDENTITY_COPY_FILE = 'identity.copy';

export interface Identity {
  readonly format: number;
  /** Empty until a joining member has learned it. */
  readonly clusterId: string;
  readonly member: MemberId;
  readonly disk: DiskId;
  /**
   * True for a bootstrapped disk. Any other disk votes only after a configuration entry has
   * admitted it.
   */
  readonly mayVote: boolean;
  /**
   * The configuration before the first entry: the bootstrap's, or empty if the disk joined later.
   */
  readonly configuration: Configuration;
  readonly log: LogExtent;
  /** Keeps older releases off this disk. */
  readonly clusterVersion: string;
}

export interface LogExtent {
  /** Segments `first` to `last` must exist; both are 0 before the first segment. */
  readonly first: number;
  readonly last: number;
  /** Slots up to here may be missing from the log, because a snapshot covers them. */
  readonly compactedUpTo: Slot;
  /**
   * Damage in segments up to this one is already known, and was handled by assigning this disk id.
   */
  readonly damageKnownUpTo: number;
}

const memberId = refine(integer<MemberId>(1), (id) => id <= 255);
const server = { id: memberId, address: optional(anyText) };
export const isConfiguration = check<Configuration>(
  record({
    members: list(record({ ...server, disk: anyText })),
    observers: optional(list(record(server))),
  }),
);
const isIdentity = check<Identity>(
  record({
    clusterId: anyText,
    member: memberId,
    disk: anyText,
    mayVote: flag,
    configuration: isConfiguration,
    clusterVersion: anyText,
    log: record({
      first: integer(),
      last: integer(),
      compactedUpTo: integer(),
      damageKnownUpTo: integer(),
    }),
  }),
);
const hasFormat = record({ format: integer() });
const isBootstrap = record({ clusterId: anyText, members: list(memberId) });

const NEW_LOG: LogExtent = {
  first: 0,
  last: 0,
  compactedUpTo: 0 as Slot,
  damageKnownUpTo: 0,
};

export interface Bootstrap {
  readonly clusterId: string;
  readonly members: readonly MemberId[];
}

/**
 * A bootstrap request stored on the member's own disk. It is written while all disks of the new
 * cluster are empty, and removed once the identity is saved. Because it is lost with the disk, a
 * member whose disk was wiped rejoins, whatever its command line, and never creates a second
 * cluster.
 */
export const BOOTSTRAP_FILE = 'bootstrap';

export function encodeBootstrap(bootstrap: Bootstrap): Uint8Array {
  return Buffer.from(`${JSON.stringify(bootstrap)}\n`);
}

/** Throws LOG_DAMAGED unless the content was made by `encodeBootstrap`. */
export function decodeBootstrap(content: Uint8Array): Bootstrap {
  const parsed = tryParseJson(Buffer.from(content).toString('utf8'));
  if (isBootstrap(parsed) && parsed.clusterId !== '') return parsed;
  throw new MesozooError(
    'LOG_DAMAGED',
    `the file "${BOOTSTRAP_FILE}" is damaged: empty the data directories of all new coords and bootstrap the cluster again`,
  );
}

/**
 * A bootstrapped member's disk id is derived, so that all members know it without communicating.
 */
function bootstrapDisk(clusterId: string, member: MemberId): DiskId {
  return `${clusterId}-${member}` as DiskId;
}

export function bootstrapIdentity(bootstrap: Bootstrap, member: MemberId): Identity {
  if (!bootstrap.members.includes(member)) {
    throw new MesozooError(
      'BAD_ARGUMENT',
      `member ${member} is not one of the bootstrap members ${bootstrap.members.join(', ')}`,
    );
  }
  return {
    format: formatVersions.coordIdentity,
    clusterVersion: OLDEST_CLUSTER_VERSION,
    clusterId: bootstrap.clusterId,
    member,
    disk: bootstrapDisk(bootstrap.clusterId, member),
    mayVote: true,
    configuration: {
      members: [...bootstrap.members]
        .sort((one, other) => one - other)
        .map((id) => ({ id, disk: bootstrapDisk(bootstrap.clusterId, id) })),
    },
    log: NEW_LOG,
  };
}

/**
 * Identity of a new or wiped disk. It learns the configuration from its peers, and votes once an
 * entry has admitted it.
 */
export function joiningIdentity(clusterId: string, member: MemberId, disk: DiskId): Identity {
  return {
    format: formatVersions.coordIdentity,
    clusterVersion: OLDEST_CLUSTER_VERSION,
    clusterId,
    member,
    disk,
    mayVote: false,
    configuration: { members: [] },
    log: NEW_LOG,
  };
}

export function newDisk(member: MemberId, randomBytes: Uint8Array): DiskId {
  return `disk-${member}-${Buffer.from(randomBytes).toString('hex')}` as DiskId;
}

function encodeIdentity(identity: Identity): Uint8Array {
  const text = JSON.stringify(identity);
  return Buffer.from(`${text}\n${checksumLine(text)}\n`);
}

/** Writes the identity file and its copy. */
export function saveIdentity(
  storage: Pick<Storage, 'replace'>,
  identity: Identity,
  saved: SaveCallback,
): void {
  const content = encodeIdentity(identity);
  storage.replace(IDENTITY_FILE, content, saved);
  storage.replace(IDENTITY_COPY_FILE, content, saved);
}

/** Throws UNSUPPORTED_FORMAT, and LOG_DAMAGED for a bad checksum. */
export function decodeIdentity(content: Uint8Array): Identity {
  const [text = '', checksum] = Buffer.from(content).toString('utf8').split('\n');
  const damaged = () => new MesozooError('LOG_DAMAGED', `the file "${IDENTITY_FILE}" is damaged`);
  const stored = tryParseJson(text);
  if (checksum !== checksumLine(text) || !hasFormat(stored)) throw damaged();
  assertFormat('coordIdentity', stored.format, "the coord's data directory");
  const identity = upgradeIdentity(stored);
  if (!isIdentity(identity)) throw damaged();
  assertClusterVersion(identity.clusterVersion, "the coord's data directory");
  return identity;
}

/** Throws WRONG_DATA_DIRECTORY if the data belong to another member or cluster. */
export function checkIdentity(
  identity: Identity,
  expected: { readonly member: MemberId; readonly clusterId: string | undefined },
): void {
  if (identity.member !== expected.member) {
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `the data belong to member ${identity.member}, this is member ${expected.member}: give it its own data directory`,
    );
  }
  // A member that joined with an empty disk may not have learned the cluster's id yet, and a coord
  // may be started without an expected id. There is nothing to compare then.
  const known = identity.clusterId !== '' && expected.clusterId !== undefined;
  if (known && identity.clusterId !== expected.clusterId) {
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `the data belong to the cluster ${identity.clusterId}, not to ${expected.clusterId}: use another data directory, or empty this one to start over`,
    );
  }
}

function checksumLine(text: string): string {
  return `crc32 ${crc32(text).toString(16).padStart(8, '0')}`;
}
