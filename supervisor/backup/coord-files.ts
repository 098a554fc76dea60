/** Reads a coord's state from its files without changing them, and writes those of a new coord. */
import { closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { type Bootstrap, bootstrapIdentity, saveIdentity } from '#actors/coord/log/identity.ts';
import { type OpenedData, openData } from '#actors/coord/log/open.ts';
import { SNAPSHOT_CHUNK_BYTES, SnapshotWriter } from '#actors/coord/log/snapshots.ts';
import { countVotes, isMajority } from '#actors/coord/paxos/model/quorum.ts';
import type { StateImage } from '#actors/coord/znodes/image.ts';
import type { ZnodeState } from '#actors/coord/znodes/model/contract.ts';
import { fromImage, toImage } from '#actors/coord/znodes/state-machine.ts';
import type { SaveCallback, Storage } from '#actors/ports/actor.ts';
import { InvariantError, MesozooError } from '#protocol/core/errors.ts';
import { type DiskId, type MemberId, NO_BALLOT, type Slot } from '#protocol/core/ids.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { openFileStorage } from '#runtime/storage/files.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { listEntries } from '../config/mount-points.ts';

export interface CoordState {
  readonly member: number;
  readonly image: StateImage;
  /** The last slot that the coord knew to be decided. */
  readonly commitIndex: number;
  /** Slots that a coord had stored or knew to be decided, but that damage or a gap hides. */
  readonly unreadableSlots: number;
  /** The disk of each coord whose state was read. */
  readonly disks: ReadonlyMap<MemberId, DiskId>;
}

/**
 * `decided` replays only what the coord knew to be decided. `accepted` also replays the entries
 * after that, which the quorum may have acknowledged.
 */
export type ReplayExtent = 'decided' | 'accepted';

type Accepted = OpenedData['recovered']['accepted'][number];

/** Slot 0 would mean that the log starts from an empty tree. */
const FIRST_SLOT = 1 as Slot;

const getStatePath = (data: DataDirectory, member: number) => data.resolve(`coord-${member}/state`);

/**
 * Returns the state of the local coord that is furthest ahead, or of the first that `isSufficient`.
 * The coords may be running. Throws WRONG_DATA_DIRECTORY if none has readable data.
 */
export function readNewestState(
  data: DataDirectory,
  extent: ReplayExtent,
  isSufficient: (image: StateImage) => boolean = () => false,
): CoordState {
  const failures: string[] = [];
  const undecided: Accepted[] = [];
  const disks = new Map<MemberId, DiskId>();
  let newest: { member: number; state: ZnodeState } | undefined;
  let lastSlot = 0;
  for (const member of data.readCoords().present) {
    try {
      const { state, recovered, identity } = openCoord(data, member);
      for (const entry of recovered.accepted)
        if (entry.slot <= recovered.decidedUpTo) apply(state, entry);
        else undecided.push(entry);
      const lastAccepted = recovered.accepted.at(-1)?.slot ?? 0;
      lastSlot = Math.max(lastSlot, identity.log.compactedUpTo, lastAccepted);
      if (state.slot === 0) failures.push(`coord ${member}: it has no readable state`);
      else disks.set(member as MemberId, identity.disk);
      if (state.slot <= (newest?.state.slot ?? 0)) continue;
      newest = { member, state };
      if (isSufficient(toImage(state))) break;
    } catch (error) {
      if (!(error instanceof MesozooError) && !Object.hasOwn(error as Error, 'errno')) throw error;
      // The error ends with the advice to empty the coord's directory, so that it rejoins. Here
      // that directory may be the last copy of the data, so we cut the advice off.
      const { message } = error as Error;
      const hasRemedy = error instanceof MesozooError && error.code === 'WRONG_DATA_DIRECTORY';
      failures.push(`coord ${member}: ${hasRemedy ? message.replace(/: [^:]*$/, '') : message}`);
    }
  }
  if (newest === undefined)
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `no coord in ${data.path} has readable data (${failures.join('; ') || 'this host has no coord'}): use another host, or restore a backup`,
    );
  const { member, state } = newest;
  const commitIndex = state.slot;
  // As in Paxos' prepare phase, the highest ballot wins: a deposed leader may have the longest log.
  undecided.sort((one, other) => one.slot - other.slot || other.ballot - one.ballot);
  if (extent === 'accepted')
    for (const entry of undecided) if (entry.slot === state.slot + 1) apply(state, entry);
  const unreadableSlots = Math.max(0, lastSlot - state.slot);
  return { member, image: toImage(state), commitIndex, unreadableSlots, disks };
}

/** Returns a state with every acknowledged write. Throws WRONG_DATA_DIRECTORY if one may be missing. */
export function readCompleteState(data: DataDirectory): StateImage {
  const { member, image, unreadableSlots, disks } = readNewestState(data, 'accepted');
  // A write is acknowledged once a majority has it, so only another majority is sure to have it too.
  if (!isMajority(image.configuration, disks))
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${data.path} may lack acknowledged writes, because it has the data of only ${countVotes(image.configuration, disks)} of ${image.configuration.members.length} voters: start the cluster, remove the coords on other hosts with "mesozoo coord remove", and stop it again. If their data are lost, run "mesozoo recover"`,
    );
  if (unreadableSlots === 0) return image;
  throw new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `the log of coord ${member} in ${data.path} is incomplete: start the cluster once, or run "mesozoo recover"`,
  );
}

function apply(state: ZnodeState, { slot, value }: Accepted): void {
  if (value.kind === 'entry') state.apply(slot, value.bytes);
  else state.applyOther(slot, value.kind === 'noop' ? undefined : value.configuration);
}

function openCoord(data: DataDirectory, member: number): OpenedData {
  const descriptors = new Map<string, number>();
  try {
    openFiles(getStatePath(data, member), descriptors);
    return openData({
      storage: createReadOnlyStorage(descriptors),
      random: systemRandom,
      log: createLogger({ level: 'silent', fields: {} }),
      member: member as MemberId,
      clusterId: data.readCluster()?.clusterId,
    });
  } finally {
    for (const descriptor of descriptors.values()) closeSync(descriptor);
  }
}

/**
 * An open file stays readable when a running coord compacts its log. The second listing finds the
 * snapshot that has replaced a file of the first.
 */
function openFiles(directory: string, descriptors: Map<string, number>): void {
  if (!existsSync(directory)) return;
  for (let listing = 0; listing < 2; listing++)
    for (const name of listEntries(directory)) {
      try {
        if (!descriptors.has(name)) descriptors.set(name, openSync(join(directory, name), 'r'));
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      }
    }
}

/** Ignores the repairs that a coord makes when it starts. */
function createReadOnlyStorage(descriptors: ReadonlyMap<string, number>): Storage {
  const getSize = (name: string) => fstatSync(descriptors.get(name)!).size;
  const ignore = () => undefined;
  const refuse = () => {
    throw new InvariantError('this storage is read-only');
  };
  return {
    list: () => [...descriptors.keys()].map((name) => ({ name, bytes: getSize(name) })),
    read(name, offset = 0, length = getSize(name) - offset) {
      const bytes = new Uint8Array(length);
      return bytes.subarray(0, readSync(descriptors.get(name)!, bytes, 0, length, offset));
    },
    ...{ replace: ignore, truncate: ignore, remove: ignore },
    ...{ append: refuse, write: refuse, createAtomic: refuse, rename: refuse },
  };
}

/** Writes the durable files of a voter that starts from `image`. Rejects with DISK_FULL or DISK_FAILED. */
export async function writeNewCoord(
  data: DataDirectory,
  bootstrap: Bootstrap,
  member: MemberId,
  image: Pick<StateImage, 'zxid' | 'tree' | 'sessions'>,
): Promise<void> {
  const identity = bootstrapIdentity(bootstrap, member);
  const state = fromImage({ ...image, slot: FIRST_SLOT, configuration: identity.configuration });
  const storage = openFileStorage(getStatePath(data, member));
  const { promise, resolve, reject } = Promise.withResolvers<Slot>();
  const onSaved: SaveCallback = (failure) =>
    failure && reject(new MesozooError(failure.code, failure.message));
  saveIdentity(
    storage,
    { ...identity, log: { ...identity.log, compactedUpTo: FIRST_SLOT } },
    onSaved,
  );
  new SnapshotWriter({
    storage,
    clock: systemClock,
    reader: state.snapshot(SNAPSHOT_CHUNK_BYTES),
    promised: NO_BALLOT,
    clusterId: bootstrap.clusterId,
    pauseMs: () => 0,
    done: resolve,
    onFailure: onSaved,
  }).start();
  await promise.finally(() => storage.close());
}
