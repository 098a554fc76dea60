/**
 * Persists dynamic reservations and volumes, which outlast an agent's absence and a failover. Each
 * agent has one znode, so converting reserved disk to a volume and back is atomic.
 */
import { z } from 'zod';
import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { RecordStore } from '#actors/client/system/record-store.ts';
import type { RecordReader } from '#actors/client/tree-reader.ts';
import { activeMoveStates, finalMoveStates } from '#protocol/cluster/move-states.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import {
  mesosResources,
  type Reservation,
  type Reserved,
  reservationKey,
  splitByReservation,
  toMesos,
} from '#protocol/resources/mesos-resources.ts';
import {
  addResources,
  isNothing,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { subtractOrNothing } from './allocation.ts';

/** A volume's current or last move (actors/master/volumes/move-store.ts). */
const moveRecord = z.object({
  id: z.string(),
  state: z.enum([...activeMoveStates, ...finalMoveStates]),
  sinceMs: z.number(),
  fromAgentId: z.custom<AgentId>(),
  toAgentId: z.custom<AgentId>(),
  /** The id and host of the copy that does not count. It is on the other one of the two agents. */
  spareId: z.string(),
  spareHostname: z.string(),
  /** The old copies of earlier moves whose new ones never served. The next success deletes them. */
  keptCopies: z.array(z.object({ agentId: z.custom<AgentId>(), id: z.string() })).optional(),
  /** The record is from a backup or a lagging coord (supervisor/backup/new-quorum.ts). */
  isRestored: z.boolean().optional(),
  /** Why the move has ended without success. */
  message: z.string().optional(),
});
export type MoveRecord = z.output<typeof moveRecord>;

const volume = z.object({
  /**
   * Names the volume's directory. A volume that is created again under the same name gets a new id,
   * and so starts empty.
   */
  id: z.string(),
  /**
   * For a volume that a user has created, the name includes the owner
   * (protocol/auth/owned-names.ts).
   */
  name: z.string(),
  owner: z.string(),
  /**
   * The default role for volumes that users have created. No framework can reserve for that role.
   */
  role: z.string(),
  application: z.string().optional(),
  /** 0 for a user's volume without a limit, which has no reservation. */
  sizeMiB: z.number(),
  agentId: z.custom<AgentId>(),
  hostname: z.string(),
  createdAtMs: z.number(),
  /** Whether a process has had the volume, so that its directory exists. A record that release 1.0 wrote lacks this. */
  wasUsed: z.boolean().optional(),
  move: moveRecord.optional(),
});
export type Volume = z.output<typeof volume>;

/** A volume whose data a service has lost. The record stays until the owner accepts the loss. */
const lostVolume = volume.extend({ cause: z.enum(['agentGone', 'directoryMissing', 'removed']) });
export type LostVolume = z.output<typeof lostVolume>;

/** Data of `/mesozoo/reservations/<agent>`. */
const record = z.object({
  resources: z.array(mesosResources.element),
  volumes: z.array(volume).default([]),
  destroyed: z.array(z.string()).default([]),
  lost: z.array(lostVolume).default([]),
});

export class Reservations {
  private readonly byAgent = new Map<AgentId, Map<string, Reserved>>();
  private readonly volumes = new Map<AgentId, readonly Volume[]>();
  /** Volumes that users have created. */
  private readonly byName = new Map<string, Volume>();
  /** Ids of destroyed volumes, until their agent confirms that the directory is removed. */
  readonly destroyed = new Map<AgentId, readonly string[]>();
  /** By name. A new volume may have the same name. */
  private readonly lost = new Map<string, LostVolume>();
  private readonly records = new RecordStore(treePaths.reservations);
  /** The pairs of agents whose next writes must be in one multi. */
  private readonly committedTogether: (readonly AgentId[])[] = [];

  /** Returns the agent's reservations, by reservation key. */
  on(agentId: AgentId): ReadonlyMap<string, Reserved> {
    return this.byAgent.get(agentId) ?? NONE;
  }

  all(): Iterable<Reserved> {
    return this.byAgent.values().flatMap((ofAgent) => ofAgent.values());
  }

  volumesOn(agentId: AgentId): readonly Volume[] {
    return this.volumes.get(agentId) ?? [];
  }

  /**
   * Raises the agent's disk to at least its reservations. An agent reports the disk that is free at
   * its start, and a volume must not disappear because it was filled.
   */
  withVolumes(agentId: AgentId, total: Resources): Resources {
    if (!this.volumes.has(agentId)) return total;
    const all = [...this.on(agentId).values()].map(({ resources }) => resources);
    return { ...total, disk: Math.max(total.disk, all.reduce(addResources, NOTHING).disk) };
  }

  /** Returns the part of the agent's total that requests can get. */
  getUnreserved(agentId: AgentId, total: Resources): Resources {
    const reserved = Array.from(this.on(agentId).values(), ({ resources }) => resources);
    return reserved.reduce(subtractOrNothing, this.withVolumes(agentId, total));
  }

  allVolumes(): readonly Volume[] {
    return [...this.volumes.values()].flat();
  }

  getNamedVolume(name: string): Volume | undefined {
    return this.byName.get(name);
  }

  /**
   * Call this, `addVolume` and `destroyVolume` only inside `Ledger.rearrange`, which updates the
   * pools.
   */
  change(agentId: AgentId, reservation: Reservation, resources: Resources, sign: 1 | -1): void {
    const key = reservationKey(reservation);
    const ofAgent = this.byAgent.get(agentId) ?? new Map<string, Reserved>();
    const before = ofAgent.get(key)?.resources ?? NOTHING;
    const after = (sign === 1 ? addResources : subtractResources)(before, resources);
    if (isNothing(after)) ofAgent.delete(key);
    else ofAgent.set(key, { reservation, resources: after });
    this.byAgent.set(agentId, ofAgent);
    this.persist(agentId);
  }

  /** A framework's volume is taken from the disk reserved for its role. */
  addVolume(added: Volume, reservation: Reservation): void {
    this.setVolumes(added.agentId, [...this.volumesOn(added.agentId), added]);
    this.moveDisk(added, reservation, 1);
  }

  destroyVolume(gone: Volume): void {
    const { agentId, id } = gone;
    const reservation = this.getReservation(gone);
    const left = this.volumesOn(agentId).filter((one) => one.id !== id);
    this.setVolumes(agentId, left);
    this.moveDisk(gone, reservation, -1);
  }

  /** Remembers the directory until its agent confirms that it is removed. */
  addDestroyed(agentId: AgentId, id: string): void {
    this.setDestroyed(agentId, [...(this.destroyed.get(agentId) ?? []), id]);
    this.persist(agentId);
  }

  /** Reserves or frees disk for the second copy of a user's volume. Call it inside `Ledger.rearrange`. */
  reserveSpare(agentId: AgentId, of: Volume, sign: 1 | -1): void {
    this.moveDisk({ ...of, agentId }, this.getReservation(of), sign);
  }

  /** Puts a volume on the agent of its spare. Both agents keep their reservations. */
  replaceVolume(before: Volume, after: Volume): void {
    const left = this.volumesOn(before.agentId).filter(({ id }) => id !== before.id);
    this.setVolumes(before.agentId, left);
    this.setVolumes(after.agentId, [...this.volumesOn(after.agentId), after]);
    this.persist(before.agentId);
    this.persist(after.agentId);
  }

  /** A turn's writes may be split into several multis. A failover must not find a volume twice, or not at all. */
  commitTogether(...agentIds: AgentId[]): void {
    this.committedTogether.push(agentIds);
  }

  /** With `sizeMiB`, the caller changes the volume's reservation. */
  updateVolume(
    { agentId, id }: Volume,
    changes: Partial<Pick<Volume, 'sizeMiB' | 'wasUsed' | 'move'>>,
  ): void {
    const all = this.volumesOn(agentId).map((one) =>
      one.id === id ? { ...one, ...changes } : one,
    );
    this.setVolumes(agentId, all);
    this.persist(agentId);
  }

  /** Resizes a user's volume, which is a reservation of its own. Call it inside `Ledger.rearrange`. */
  resizeNamedVolume(before: Volume, sizeMiB: number): void {
    const after = { ...before, sizeMiB };
    this.moveDisk(before, this.getReservation(before), -1);
    this.moveDisk(after, this.getReservation(after), 1);
    this.updateVolume(before, { sizeMiB });
  }

  getLostVolume(name: string): LostVolume | undefined {
    return this.lost.get(name);
  }

  listLostVolumes(): LostVolume[] {
    return [...this.lost.values()];
  }

  /** Keeps the first loss of a name, because that volume had the service's data. */
  addLostVolume(lost: LostVolume): void {
    if (this.lost.has(lost.name)) return;
    this.lost.set(lost.name, lost);
    this.persist(lost.agentId);
  }

  removeLostVolume(name: string): void {
    const agentId = this.lost.get(name)?.agentId;
    if (this.lost.delete(name)) this.persist(agentId!);
  }

  onDirectoryRemoved(agentId: AgentId, id: string): void {
    const left = this.destroyed.get(agentId)?.filter((one) => one !== id);
    // We repeat the order to remove a directory until it is confirmed, so an agent may confirm
    // twice.
    if (left === undefined) return;
    this.setDestroyed(agentId, left);
    this.persist(agentId);
  }

  /** Drops everything of an agent that is permanently gone, except the records of lost volumes. */
  forget(agentId: AgentId): void {
    this.setVolumes(agentId, []);
    this.byAgent.delete(agentId);
    this.destroyed.delete(agentId);
    this.persist(agentId);
  }

  recover(reader: RecordReader): void {
    this.records.recoverAll(reader, (agentId: AgentId, data) => {
      const { resources, volumes, destroyed, lost } = record.parse(data);
      for (const one of lost) this.lost.set(one.name, one);
      this.byAgent.set(agentId, new Map(splitByReservation(resources).reserved));
      this.setVolumes(agentId, volumes);
      this.setDestroyed(agentId, destroyed);
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    let groups = this.records.takeChanges(acl);
    for (const agentIds of this.committedTogether.splice(0)) {
      const paths = agentIds.map((agentId) => this.records.getPath(agentId));
      const isJoined = (group: WriteGroup) => group.some(({ path }) => paths.includes(path));
      // The first group may create the parent znode, so the joined one stays in front.
      const first = groups.findIndex(isJoined);
      const joined = groups.filter(isJoined).flat();
      groups = groups.flatMap((group, at) => {
        if (at === first) return [joined];
        return isJoined(group) ? [] : [group];
      });
    }
    return groups;
  }

  private getReservation({ agentId, role, name, sizeMiB }: Volume): Reservation {
    if (role === DEFAULT_ROLE) return toNamedReservation(name, sizeMiB);
    return [...this.on(agentId).values()].find(
      (one) => one.reservation.role === role && one.reservation.volume?.persistence.id === name,
    )!.reservation;
  }

  private moveDisk({ agentId, role, sizeMiB }: Volume, into: Reservation, sign: 1 | -1): void {
    const disk = { ...NOTHING, disk: sizeMiB };
    this.change(agentId, into, disk, sign);
    if (role !== DEFAULT_ROLE)
      this.change(agentId, { ...into, volume: undefined }, disk, sign === 1 ? -1 : 1);
  }

  private setVolumes(agentId: AgentId, volumes: readonly Volume[]): void {
    const isNamed = ({ role }: Volume) => role === DEFAULT_ROLE;
    for (const { name } of this.volumesOn(agentId).filter(isNamed)) this.byName.delete(name);
    for (const one of volumes.filter(isNamed)) this.byName.set(one.name, one);
    if (volumes.length > 0) this.volumes.set(agentId, volumes);
    else this.volumes.delete(agentId);
  }

  private setDestroyed(agentId: AgentId, ids: readonly string[]): void {
    if (ids.length > 0) this.destroyed.set(agentId, ids);
    else this.destroyed.delete(agentId);
  }

  private persist(agentId: AgentId): void {
    const resources = [...this.on(agentId).values()].flatMap((one) =>
      toMesos(one.resources, one.reservation),
    );
    if (resources.length === 0) this.byAgent.delete(agentId);
    const [volumes, destroyed] = [this.volumes.get(agentId), this.destroyed.get(agentId)];
    const lost = this.listLostVolumes().filter((one) => one.agentId === agentId);
    const isEmpty =
      resources.length === 0 && (volumes ?? destroyed) === undefined && lost.length === 0;
    if (isEmpty) this.records.delete(agentId);
    else this.records.put(agentId, { resources, volumes, destroyed, lost });
  }
}

/** Returns the reservation of a user's volume. */
export function toNamedReservation(storedName: string, sizeMiB: number): Reservation {
  // A placeholder: the volume is never offered, and each task chooses its own path.
  const volume = { container_path: 'volume', mode: 'RW' as const };
  return { role: DEFAULT_ROLE, volume: { persistence: { id: storedName }, volume, sizeMiB } };
}

const NONE: ReadonlyMap<string, Reserved> = new Map();
