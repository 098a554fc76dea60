/**
 * Persists dynamic reservations and volumes, which outlast an agent's absence and a failover. Each
 * agent has one znode, so converting reserved disk to a volume and back is atomic.
 */
import { z } from 'zod';
import type { AgentId } from '../../../../protocol/core/ids.ts';
import {
  mesosResources,
  type Reservation,
  type Reserved,
  reservationKey,
  splitByReservation,
  toMesos,
} from '../../../../protocol/resources/mesos-resources.ts';
import {
  addResources,
  isNothing,
  NOTHING,
  type Resources,
  subtractResources,
} from '../../../../protocol/resources/resources.ts';
import { DEFAULT_ROLE } from '../../../../protocol/resources/role-names.ts';
import type { AclEntry } from '../../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../../protocol/znodes/paths.ts';
import type { WriteGroup } from '../../../client/system/bundled-framework.ts';
import type { RecordReader } from '../../../client/tree-reader.ts';
import { ZnodeRecords } from '../../persistence/znode-records.ts';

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
  sizeMiB: z.number(),
  agentId: z.custom<AgentId>(),
  hostname: z.string(),
  createdAtMs: z.number(),
});
export type Volume = z.output<typeof volume>;

/** Data of `/mesozoo/reservations/<agent>`. */
const record = z.object({
  resources: z.array(mesosResources.element),
  volumes: z.array(volume).default([]),
  destroyed: z.array(z.string()).default([]),
});

export class Reservations {
  private readonly byAgent = new Map<AgentId, Map<string, Reserved>>();
  private readonly volumes = new Map<AgentId, readonly Volume[]>();
  /** Volumes that users have created. */
  private readonly byName = new Map<string, Volume>();
  /** Ids of destroyed volumes, until their agent confirms that the directory is removed. */
  readonly destroyed = new Map<AgentId, readonly string[]>();
  private readonly records = new ZnodeRecords<AgentId>(treePaths.reservations);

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
    const { agentId, id, role, name } = gone;
    const { reservation } = [...this.on(agentId).values()].find(
      (one) => one.reservation.role === role && one.reservation.volume?.persistence.id === name,
    )!;
    const left = this.volumesOn(agentId).filter((one) => one !== gone);
    this.setVolumes(agentId, left);
    this.setDestroyed(agentId, [...(this.destroyed.get(agentId) ?? []), id]);
    this.moveDisk(gone, reservation, -1);
  }

  /** The caller changes the volume's reservation. */
  resizeVolume(resized: Volume, sizeMiB: number): void {
    const { agentId } = resized;
    const all = this.volumesOn(agentId).map((one) => (one === resized ? { ...one, sizeMiB } : one));
    this.setVolumes(agentId, all);
    this.persist(agentId);
  }

  onDirectoryRemoved(agentId: AgentId, id: string): void {
    const left = this.destroyed.get(agentId)?.filter((one) => one !== id);
    if (left === undefined) return;
    this.setDestroyed(agentId, left);
    this.persist(agentId);
  }

  /** Drops everything of an agent that is permanently gone. */
  forget(agentId: AgentId): void {
    this.setVolumes(agentId, []);
    this.byAgent.delete(agentId);
    this.destroyed.delete(agentId);
    this.persist(agentId);
  }

  recover(reader: RecordReader): void {
    this.records.recover(reader, (agentId, data) => {
      const { resources, volumes, destroyed } = record.parse(data);
      this.byAgent.set(agentId, new Map(splitByReservation(resources).reserved));
      this.setVolumes(agentId, volumes);
      this.setDestroyed(agentId, destroyed);
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.records.takeChanges(acl);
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
    const isEmpty = resources.length === 0 && destroyed === undefined;
    this.records.set(agentId, isEmpty ? undefined : { resources, volumes, destroyed });
  }
}

const NONE: ReadonlyMap<string, Reserved> = new Map();
