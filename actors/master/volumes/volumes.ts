/**
 * Volumes: made, found for the tasks that name them, and destroyed. The ledger books each as a reservation of its own. An
 * agent makes the directory when a task first needs it, and removes it only on an order that names it, never because a
 * list lacks it: a tree that was lost must not take everybody's data with it.
 */

import type { OrderedVolume } from '../../../protocol/agents/orders.ts';
import { arePathsApart, type NamedVolumes } from '../../../protocol/agents/volume-api.ts';
import { ownedName } from '../../../protocol/auth/owned-names.ts';
import { DEFAULT_ROLE } from '../../../protocol/cluster/role-names.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { AgentId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Constraint } from '../../../protocol/frameworks/constraints.ts';
import { type Reservation, reservationOf } from '../../../protocol/resources/entries.ts';
import type { TaskInfo } from '../../../protocol/tasks/spec/task-info.ts';
import type { Clock, Logger, Random } from '../../ports/actor.ts';
import { mayManage } from '../../shared/auth/caller.ts';
import type { Agents } from '../agents/agents.ts';
import type { Orders } from '../agents/orders.ts';
import type { People } from '../auth/people.ts';
import type { Launch } from '../launches/launch.ts';
import { ownerOf } from '../launches/launch.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { Volume } from '../scheduling/ledger/reservations.ts';

export interface VolumesDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  readonly ledger: Ledger;
  readonly agents: Agents;
  readonly orders: Orders;
  readonly people: Pick<People, 'inNameOf'>;
  readonly afterwards: (effect: () => void) => void;
}

type Wanting = Pick<TaskInfo, 'resources' | 'volumes'>;

const ORDER_AGAIN_MS = 2_000;

export class Volumes {
  private readonly deps: VolumesDeps;
  private orderAtMs = 0;

  constructor(deps: VolumesDeps) {
    this.deps = deps;
  }

  find(agentId: AgentId, role: string, name: string): Volume | undefined {
    const all = this.deps.ledger.reservations.volumesOn(agentId);
    return all.find((one) => one.role === role && one.name === name);
  }

  /** How many more the agent may get. */
  roomOn(agentId: AgentId): number {
    const { reservations } = this.deps.ledger;
    const destroyed = reservations.destroyed.get(agentId)?.length ?? 0;
    return limits.volumesPerAgent - reservations.volumesOn(agentId).length - destroyed;
  }

  /** Of disk that nobody holds, on an agent that is registered. */
  create(agentId: AgentId, reservation: Reservation, owner: string): Volume {
    const { ledger, agents, random, clock, log } = this.deps;
    const { persistence, sizeMiB } = reservation.volume!;
    const readable = persistence.id.replace(/[^A-Za-z0-9]+/g, '_').slice(0, 63);
    const volume = {
      id: `${readable}-${Buffer.from(random.bytes(8)).toString('hex')}`,
      name: persistence.id,
      owner,
      role: reservation.role,
      sizeMiB,
      agentId,
      hostname: agents.get(agentId)!.info!.hostname,
      createdAtMs: clock.wallMs(),
    };
    ledger.rearrange(agentId, () => ledger.reservations.addVolume(volume, reservation));
    log.info('volume is created', { volumeId: volume.id, agentId, sizeMiB });
    return volume;
  }

  /** One that nobody holds. */
  destroy(volume: Volume): void {
    const { ledger, log } = this.deps;
    const { agentId, id } = volume;
    ledger.rearrange(agentId, () => ledger.reservations.destroyVolume(volume));
    log.info('volume is destroyed', { volumeId: id, agentId });
    this.orderRemoval(agentId, id);
  }

  directoryRemoved(agentId: AgentId, volumeId: string): void {
    this.deps.ledger.reservations.directoryRemoved(agentId, volumeId);
  }

  tick(): void {
    const { clock, ledger } = this.deps;
    if (clock.monotonicMs() < this.orderAtMs) return;
    this.orderAtMs = clock.monotonicMs() + ORDER_AGAIN_MS;
    for (const [agentId, ids] of ledger.reservations.destroyed)
      for (const id of ids) this.orderRemoval(agentId, id);
  }

  /** Throws NO_VOLUME, or BAD_REQUEST where no one agent has them all. */
  check(named: NamedVolumes, owner: string): void {
    const found = named.map(({ name }) => {
      const volume = this.deps.ledger.reservations.namedVolume(ownedName(name, owner));
      if (volume === undefined) throw new MesozooError('NO_VOLUME', `there is no volume "${name}"`);
      return volume;
    });
    const apart = found.find(({ agentId }) => agentId !== found[0]!.agentId);
    if (apart !== undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `the volumes "${found[0]!.name}" and "${apart.name}" are on different agents, and a task runs on one: create them on the same`,
      );
  }

  /** One that is not there binds to no agent: the launch fails at once, and says why. */
  constraintsFor(names: readonly string[], owner: string): Constraint[] {
    return names.flatMap((name) => {
      const equals = this.deps.ledger.reservations.namedVolume(ownedName(name, owner))?.agentId;
      const because = `it does not have the volume ${name}`;
      return equals === undefined ? [] : [{ attribute: 'agentId', equals, because }];
    });
  }

  /** What keeps a task from getting its volumes there, in words. */
  problemOf(agentId: AgentId, info: Wanting, owner: string): string | undefined {
    const wanted = wantedBy(info, owner);
    if (wanted.length === 0) return undefined;
    for (const { role, name, keptAs } of wanted) {
      const volume = this.find(agentId, role, keptAs);
      if (volume === undefined)
        return `there is no volume "${name}" on the agent ${agentId}: create it first`;
      if (!mayManage(this.deps.people.inNameOf(owner), volume.owner, role))
        return `the volume "${name}" belongs to ${volume.owner}`;
    }
    if (!arePathsApart(wanted.map(({ path }) => path)))
      return 'each of its volumes needs a path of its own, none inside another';
    return undefined;
  }

  /** Of a launched task, as its agent is told. */
  usedBy(launch: Launch): OrderedVolume[] {
    return wantedBy(launch.info, ownerOf(launch)).flatMap(({ role, name, keptAs, path }) => {
      const volume = this.find(launch.agentId, role, keptAs);
      return volume === undefined ? [] : [{ id: volume.id, name, path, sizeMiB: volume.sizeMiB }];
    });
  }

  private orderRemoval(agentId: AgentId, volumeId: string): void {
    const { agents, orders, afterwards } = this.deps;
    if (agents.isActive(agentId))
      afterwards(() => orders.send(agentId, { type: 'removeVolume', volumeId }));
  }
}

function wantedBy({ resources, volumes = [] }: Wanting, owner: string) {
  const wanted = volumes.map(({ name, path = name }) => ({
    role: DEFAULT_ROLE,
    name,
    keptAs: ownedName(name, owner),
    path,
  }));
  for (const one of resources)
    if (one.disk) {
      const { persistence, volume } = one.disk;
      const { role } = reservationOf(one)!;
      wanted.push({
        role,
        name: persistence.id,
        keptAs: persistence.id,
        path: volume.container_path,
      });
    }
  return wanted;
}
