/**
 * Opens a member's data directory at startup: the identity, the newest valid snapshot and the log
 * after it.
 *
 * A member that has lost synced data keeps every promise that it can still read, but gets a new
 * disk id. It does not vote until it has fetched what it lost and a configuration entry has
 * readmitted it.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import { type Ballot, type MemberId, NO_BALLOT, NO_SLOT, type Slot } from '#protocol/core/ids.ts';
import type { Configuration } from '#protocol/znodes/operations.ts';
import type { Ports, Storage } from '../../ports/actor.ts';
import type { Recovered } from '../paxos/model/contract.ts';
import type { ZnodeState } from '../znodes/model/contract.ts';
import { runAtOnce } from '../znodes/model/steps.ts';
import { znodeStates } from '../znodes/state-machine.ts';
import {
  BOOTSTRAP_FILE,
  type Bootstrap,
  bootstrapIdentity,
  checkIdentity,
  decodeBootstrap,
  decodeIdentity,
  IDENTITY_COPY_FILE,
  IDENTITY_FILE,
  type Identity,
  joiningIdentity,
  newDisk,
  saveIdentity,
} from './identity.ts';
import { stopOnFailure } from './log.ts';
import type { RecordLocation } from './log-index.ts';
import { type AcceptedValue, type LogContent, readLog, type SegmentSummary } from './recovery.ts';
import { restoreInSteps } from './restore.ts';
import { segmentNumber } from './segments.ts';
import { listSnapshots, removePartialSnapshot, snapshotName } from './snapshots.ts';

export interface OpenOptions extends Pick<Ports, 'log' | 'random'> {
  readonly storage: Storage;
  readonly member: MemberId;
  readonly bootstrap?: Bootstrap;
  /** Data of any other cluster are refused. */
  readonly clusterId?: string | undefined;
}

export interface OpenedData {
  readonly identity: Identity;
  readonly recovered: Recovered;
  readonly state: ZnodeState;
  readonly segments: readonly SegmentSummary[];
  /** Locations of the entries accepted above the snapshot. */
  readonly index: ReadonlyMap<Slot, RecordLocation>;
  /** Size of the restored snapshot; 0 for none. */
  readonly snapshotBytes: number;
}

/**
 * Throws WRONG_DATA_DIRECTORY, UNSUPPORTED_FORMAT, DISK_FAILED, and LOG_DAMAGED for a malformed
 * bootstrap file or record.
 */
export function openData(options: OpenOptions): OpenedData {
  const { storage, log } = options;
  const { identity: found, isNew, hasBootstrapFile, lost: identityLost } = findIdentity(options);
  const snapshot = restoreNewest(options, found.configuration);
  removePartialSnapshot(storage);
  const content = readLog(storage, found.log);
  const contiguousEnd = contiguousUpTo(snapshot.slot, content);
  // Each of these shows that slots were decided, even the name of a snapshot that we cannot read.
  // If the snapshot and the log that we could read end earlier, this disk has lost data.
  const knownDecided = Math.max(
    content.decidedUpTo,
    found.log.compactedUpTo,
    snapshot.slot,
    ...snapshot.damaged,
  );
  const lost = describeLoss(content, contiguousEnd, knownDecided);
  if (identityLost !== undefined) lost.push(identityLost);
  const identity =
    lost.length > 0 ? replaceDiskAfterLoss(options, found, content, knownDecided) : found;
  if (lost.length > 0) {
    log.error('log damaged', { lost, formerDisk: found.disk, disk: identity.disk });
  }
  if (isNew || identity !== found || !hasIntactCopy(storage)) {
    saveIdentity(storage, identity, stopOnFailure);
  }
  // The bootstrap file tells an empty disk to found a cluster. We remove it only after the identity
  // is saved (storage keeps the order of calls), so a crash leaves at least one of them.
  if (hasBootstrapFile) storage.remove(BOOTSTRAP_FILE, stopOnFailure);
  for (const slot of snapshot.damaged) storage.remove(snapshotName(slot), stopOnFailure);
  const accepted = acceptedAbove(snapshot.slot, content);
  const recovered: Recovered = {
    disk: identity.disk,
    promised: Math.max(content.promised, snapshot.promised) as Ballot,
    accepted,
    // After a loss the recorded commit index can lie beyond a gap. The core must fetch the gap.
    decidedUpTo: Math.min(contiguousEnd, Math.max(content.decidedUpTo, snapshot.slot)) as Slot,
    snapshotSlot: snapshot.slot,
    configuration: snapshot.state.configuration,
    mayVote: identity.mayVote,
  };
  log.info('recovered', {
    disk: identity.disk,
    promised: recovered.promised,
    snapshotSlot: snapshot.slot,
    decidedUpTo: recovered.decidedUpTo,
    accepted: recovered.accepted.length,
    mayVote: recovered.mayVote,
    tornBytes: content.tornBytes,
  });
  return {
    identity,
    recovered,
    state: snapshot.state,
    segments: content.segments,
    index: new Map(accepted.map(({ slot, location }) => [slot, location])),
    snapshotBytes: snapshot.bytes,
  };
}

interface FoundIdentity {
  readonly identity: Identity;
  readonly isNew: boolean;
  readonly hasBootstrapFile: boolean;
  /** Set if the copy had to be used: the error from reading the identity file. */
  readonly lost?: string;
}

function findIdentity(options: OpenOptions): FoundIdentity {
  const { storage, member, random } = options;
  const names = new Set(storage.list().map(({ name }) => name));
  const hasBootstrapFile = names.has(BOOTSTRAP_FILE);
  const holdsData = [...names].some(
    (name) => segmentNumber(name) !== undefined || /^(identity|snapshot)/.test(name),
  );
  if (!holdsData) {
    // The bootstrap file is read only if there are no data; otherwise even a damaged one is
    // ignored.
    const bootstrap =
      options.bootstrap ??
      (hasBootstrapFile ? decodeBootstrap(storage.read(BOOTSTRAP_FILE)) : undefined);
    // Only the founding members of a cluster get a bootstrap. Any other empty disk is new or wiped,
    // and joins. Unless it was given the cluster's id, it learns that from its peers.
    const identity =
      bootstrap === undefined
        ? joiningIdentity(options.clusterId ?? '', member, newDisk(member, random.bytes(8)))
        : bootstrapIdentity(bootstrap, member);
    return { identity, isNew: true, hasBootstrapFile };
  }
  const found = readIdentity(storage, names);
  checkIdentity(found.identity, {
    member,
    clusterId: options.clusterId ?? options.bootstrap?.clusterId,
  });
  return { ...found, isNew: false, hasBootstrapFile };
}

function readIdentity(
  storage: Storage,
  names: ReadonlySet<string>,
): Pick<FoundIdentity, 'identity' | 'lost'> {
  const errors: MesozooError[] = [];
  for (const name of [IDENTITY_FILE, IDENTITY_COPY_FILE]) {
    try {
      if (!names.has(name)) throw new MesozooError('LOG_DAMAGED', `the file "${name}" is missing`);
      const identity = decodeIdentity(storage.read(name));
      const [firstError] = errors;
      return { identity, ...(firstError && { lost: firstError.message }) };
    } catch (error) {
      if (!(error instanceof MesozooError && error.code === 'LOG_DAMAGED')) throw error;
      errors.push(error);
    }
  }
  throw new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `cannot identify the data directory (${errors.map(({ message }) => message).join('; ')}): empty the data directory, and the member will rejoin and fetch everything from its peers`,
  );
}

/** The copy of the identity may have rotted, or a crash may have come between the two writes. */
function hasIntactCopy(storage: Storage): boolean {
  return (
    storage.list().some(({ name }) => name === IDENTITY_COPY_FILE) &&
    Buffer.compare(storage.read(IDENTITY_FILE), storage.read(IDENTITY_COPY_FILE)) === 0
  );
}

interface RestoredSnapshot {
  readonly state: ZnodeState;
  readonly slot: Slot;
  readonly promised: Ballot;
  readonly bytes: number;
  /** Slots of newer snapshots that could not be read. */
  readonly damaged: readonly Slot[];
}

function restoreNewest(options: OpenOptions, configuration: Configuration): RestoredSnapshot {
  const { storage, log } = options;
  const damaged: Slot[] = [];
  for (const { slot, bytes } of listSnapshots(storage).reverse()) {
    const name = snapshotName(slot);
    try {
      const { head, state } = runAtOnce(restoreInSteps(storage, name, slot));
      return { state, slot, promised: head.promised, bytes, damaged };
    } catch (error) {
      if (!(error instanceof MesozooError && error.code === 'LOG_DAMAGED')) throw error;
      log.error('snapshot damaged', { name, reason: error.message });
      damaged.push(slot);
    }
  }
  const state = znodeStates.empty(configuration);
  return { state, slot: NO_SLOT, promised: NO_BALLOT, bytes: 0, damaged };
}

function contiguousUpTo(snapshotSlot: Slot, content: LogContent): Slot {
  let slot = snapshotSlot;
  while (content.accepted.has((slot + 1) as Slot)) slot = (slot + 1) as Slot;
  return slot;
}

function describeLoss(content: LogContent, contiguousEnd: Slot, knownDecided: number): string[] {
  const lost = content.damage.map(({ segment, reason }) => `segment ${segment}: ${reason}`);
  if (contiguousEnd < knownDecided)
    lost.push(`decided slots ${contiguousEnd + 1} to ${knownDecided} are not all present`);
  return lost;
}

/**
 * The quorum assumes that a disk id never loses data, so a disk that did gets a new id and must be
 * readmitted.
 */
function replaceDiskAfterLoss(
  options: OpenOptions,
  identity: Identity,
  content: LogContent,
  knownDecided: number,
): Identity {
  const lastSegment = content.segments[content.segments.length - 1]?.number ?? 0;
  return {
    ...identity,
    disk: newDisk(options.member, options.random.bytes(8)),
    mayVote: false,
    log: {
      ...identity.log,
      compactedUpTo: knownDecided as Slot,
      damageKnownUpTo: Math.max(lastSegment, identity.log.last),
    },
  };
}

function acceptedAbove(slot: Slot, content: LogContent): AcceptedValue[] {
  return [...content.accepted.values()]
    .filter((accepted) => accepted.slot > slot)
    .sort((one, other) => one.slot - other.slot);
}
