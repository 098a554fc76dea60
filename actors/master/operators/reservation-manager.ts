/**
 * Applies an operator's reservation and volume operations. They need no offer, and can use any
 * resources that no task holds.
 */

import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import {
  type MesosResource,
  type Reservation,
  toMesos,
} from '#protocol/resources/mesos-resources.ts';
import {
  addResources,
  contains,
  intersectResources,
  NOTHING,
  type Resources,
  subtractResources,
} from '#protocol/resources/resources.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import type { Logger } from '../../ports/actor.ts';
import { createReservationLimitCheck, createVolumeCheck } from '../frameworks/calls/reserve.ts';
import type { Agent } from '../model/agent.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import { getPoolKey } from '../scheduling/ledger/by-reservation.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { VolumeManager } from '../volumes/volume-manager.ts';

export interface ReservationManagerDeps {
  readonly log: Logger;
  readonly ledger: Ledger;
  readonly offers: OfferManager;
  readonly volumes: VolumeManager;
}

/** `reservation` is undefined for unreserved resources. */
export interface ResourcePart {
  readonly reservation: Reservation | undefined;
  readonly resources: Resources;
}

/**
 * The same amounts before and after an operation. A volume on one side only is created or
 * destroyed; a volume on both sides is resized.
 */
export interface Conversion {
  readonly from: readonly ResourcePart[];
  readonly to: readonly ResourcePart[];
}

export interface Shortage {
  readonly free: readonly MesosResource[];
  readonly wanted: readonly MesosResource[];
}

export class ReservationManager {
  private readonly deps: ReservationManagerDeps;

  constructor(deps: ReservationManagerDeps) {
    this.deps = deps;
  }

  /** Returns the total resources of a registered agent. */
  getTotalResources(agent: Agent): readonly MesosResource[] {
    return toMesosEntries(this.splitTotal(agent).values());
  }

  /**
   * Applies the conversion on a registered agent and rescinds its offers. Changes nothing if it
   * returns a shortage or throws BAD_REQUEST.
   */
  convert(agent: Agent, conversion: Conversion): Shortage | undefined {
    const { ledger, offers, volumes, log } = this.deps;
    const { from, to } = conversion;
    this.check(agent, conversion);
    const shortage = this.findShortage(agent, from);
    if (shortage !== undefined || from.length === 0) return shortage;
    const [before, after] = [from.filter(isVolume), to.filter(isVolume)];
    const found = before.map(
      ({ reservation }) =>
        volumes.find(agent.id, reservation!.role, reservation!.volume!.persistence.id)!,
    );
    const move = (parts: readonly ResourcePart[], sign: 1 | -1) => {
      for (const { reservation, resources } of parts)
        if (reservation) ledger.reservations.change(agent.id, reservation, resources, sign);
    };
    offers.rescindOfAgent(agent.id);
    if (before.length > after.length) for (const volume of found) volumes.destroy(volume);
    else if (after.length > before.length)
      for (const { reservation } of after) volumes.create(agent.id, reservation!, LOCAL_USER);
    else
      ledger.rearrange(agent.id, () => {
        move(from, -1);
        move(to, 1);
        for (const [index, volume] of found.entries())
          ledger.reservations.updateVolume(volume, { sizeMiB: after[index]!.resources.disk });
      });
    log.info('operator changed reservations', { agentId: agent.id });
    return undefined;
  }

  private check(agent: Agent, { from, to }: Conversion): void {
    const refuse = (message: string | undefined) => {
      if (message !== undefined) throw new MesozooError('BAD_REQUEST', message);
    };
    if ([...from, ...to].some(({ reservation }) => reservation?.role === DEFAULT_ROLE))
      refuse(`nothing can be reserved for the role "${DEFAULT_ROLE}"`);
    // The operation destroys or resizes a volume. The checks below are for new volumes and
    // reservations.
    if (from.some(isVolume)) return;
    const operator = { name: LOCAL_USER, allowance: 'all' } as const;
    const checkVolume = createVolumeCheck(this.deps.volumes, agent.id, operator);
    const checkBounds = createReservationLimitCheck(this.deps.ledger, agent.id, operator);
    for (const { reservation, resources } of from)
      if (reservation) refuse(checkBounds('UNRESERVE', { reservation, resources }));
    for (const { reservation, resources } of to) {
      if (reservation === undefined) continue;
      const made = { reservation, resources };
      refuse(reservation.volume ? checkVolume('CREATE', made) : checkBounds('RESERVE', made));
    }
  }

  private findShortage(agent: Agent, wanted: readonly ResourcePart[]): Shortage | undefined {
    const parts = this.splitTotal(agent);
    const deduct = (key: string, some: Resources) => {
      const part = parts.get(key);
      if (part !== undefined) parts.set(key, { ...part, resources: without(part.resources, some) });
      return contains(part?.resources ?? NOTHING, some);
    };
    // Orphans are attempts that the agent has reported, but that belong to no launch. They hold
    // their resources until they have exited. The key '' stands for the unreserved resources.
    const held = [...agent.attempts.values()].flatMap(({ allocations }) => allocations);
    for (const { pool, resources } of [...held, ...agent.orphans.values()])
      deduct(getPoolKey(pool), resources);
    deduct('', agent.externallyUsed ?? NOTHING);
    for (const part of wanted) {
      const before = [...parts.values()];
      if (!deduct(getPoolKey(part), part.resources))
        return { free: toMesosEntries(before), wanted: toMesosEntries([part]) };
    }
    return undefined;
  }

  private splitTotal({ id, info }: Agent): Map<string, ResourcePart> {
    const { reservations } = this.deps.ledger;
    const reserved = reservations.on(id);
    const sum = reserved.values().reduce((all, one) => addResources(all, one.resources), NOTHING);
    const resources = without(reservations.withVolumes(id, info!.total), sum);
    return new Map<string, ResourcePart>([
      ['', { reservation: undefined, resources }],
      ...reserved,
    ]);
  }
}

export function isVolume({ reservation }: ResourcePart): boolean {
  return reservation?.volume !== undefined;
}

export function toMesosEntries(parts: Iterable<ResourcePart>): MesosResource[] {
  return [...parts].flatMap(({ resources, reservation }) => toMesos(resources, reservation));
}

/**
 * Subtracts without going negative: an agent may have reregistered with less than is reserved or
 * allocated.
 */
function without(all: Resources, some: Resources): Resources {
  return subtractResources(all, intersectResources(all, some));
}
