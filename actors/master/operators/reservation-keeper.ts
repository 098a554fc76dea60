/** Reservations and volumes as operators change them: without an offer, of whatever no task holds. */

import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { DEFAULT_ROLE } from '../../../protocol/cluster/role-names.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import {
  type MesosResource,
  type Reservation,
  toMesos,
} from '../../../protocol/resources/entries.ts';
import {
  addResources,
  commonPart,
  contains,
  NOTHING,
  type Resources,
  subtractResources,
} from '../../../protocol/resources/resources.ts';
import type { Logger } from '../../ports/actor.ts';
import type { Agent } from '../agents/agents.ts';
import { boundsCheck, keyOf, volumeCheck } from '../frameworks/calls/reserving.ts';
import type { Offers } from '../frameworks/offers/offers.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { Volumes } from '../volumes/volumes.ts';

export interface ReservationKeeperDeps {
  readonly log: Logger;
  readonly ledger: Ledger;
  readonly offers: Offers;
  readonly volumes: Volumes;
}

/** Without a reservation: of what is everybody's. */
export interface Part {
  readonly reservation: Reservation | undefined;
  readonly resources: Resources;
}

/**
 * The same amounts, before and after. A volume that stands on one side is created or destroyed, one that stands on both
 * changes its size.
 */
export interface Conversion {
  readonly from: readonly Part[];
  readonly to: readonly Part[];
}

export interface Shortage {
  readonly free: readonly MesosResource[];
  readonly wanted: readonly MesosResource[];
}

export class ReservationKeeper {
  private readonly deps: ReservationKeeperDeps;

  constructor(deps: ReservationKeeperDeps) {
    this.deps = deps;
  }

  /** All that a registered agent has. */
  totalOf(agent: Agent): readonly MesosResource[] {
    return entriesOf(this.partsOf(agent).values());
  }

  /** On a registered agent, whose offers are void then. Nothing changes where it returns a shortage or throws BAD_REQUEST. */
  convert(agent: Agent, conversion: Conversion): Shortage | undefined {
    const { ledger, offers, volumes, log } = this.deps;
    const { from, to } = conversion;
    this.check(agent, conversion);
    const shortage = this.shortageOf(agent, from);
    if (shortage !== undefined || from.length === 0) return shortage;
    const [before, after] = [from.filter(isVolume), to.filter(isVolume)];
    const found = before.map(
      ({ reservation }) =>
        volumes.find(agent.id, reservation!.role, reservation!.volume!.persistence.id)!,
    );
    const move = (parts: readonly Part[], sign: 1 | -1) => {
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
          ledger.reservations.resizeVolume(volume, after[index]!.resources.disk);
      });
    log.info('operator changes what is reserved', { agentId: agent.id });
    return undefined;
  }

  private check(agent: Agent, { from, to }: Conversion): void {
    const refuse = (why: string | undefined) => {
      if (why !== undefined) throw new MesozooError('BAD_REQUEST', why);
    };
    if ([...from, ...to].some(({ reservation }) => reservation?.role === DEFAULT_ROLE))
      refuse(`nothing can be reserved for the role "${DEFAULT_ROLE}"`);
    if (from.some(isVolume)) return;
    const checkVolume = volumeCheck(this.deps.volumes, agent.id);
    const checkBounds = boundsCheck(this.deps.ledger, agent.id);
    for (const { reservation, resources } of from)
      if (reservation) refuse(checkBounds('UNRESERVE', { reservation, resources }));
    for (const { reservation, resources } of to) {
      if (reservation === undefined) continue;
      const made = { reservation, resources };
      refuse(reservation.volume ? checkVolume('CREATE', made) : checkBounds('RESERVE', made));
    }
  }

  private shortageOf(agent: Agent, wanted: readonly Part[]): Shortage | undefined {
    const parts = this.partsOf(agent);
    const take = (key: string, some: Resources) => {
      const part = parts.get(key);
      if (part !== undefined) parts.set(key, { ...part, resources: without(part.resources, some) });
      return contains(part?.resources ?? NOTHING, some);
    };
    const held = [...agent.attempts.values()].flatMap(({ holdings }) => holdings);
    for (const { books, resources } of [...held, ...agent.strays.values()])
      take(keyOf(books), resources);
    take('', agent.taken ?? NOTHING);
    for (const part of wanted) {
      const before = [...parts.values()];
      if (!take(keyOf(part), part.resources))
        return { free: entriesOf(before), wanted: entriesOf([part]) };
    }
    return undefined;
  }

  private partsOf({ id, info }: Agent): Map<string, Part> {
    const { reservations } = this.deps.ledger;
    const reserved = reservations.on(id);
    const sum = reserved.values().reduce((all, one) => addResources(all, one.resources), NOTHING);
    const resources = without(reservations.withVolumes(id, info!.total), sum);
    return new Map<string, Part>([['', { reservation: undefined, resources }], ...reserved]);
  }
}

export function isVolume({ reservation }: Part): boolean {
  return reservation?.volume !== undefined;
}

export function entriesOf(parts: Iterable<Part>): MesosResource[] {
  return [...parts].flatMap(({ resources, reservation }) => toMesos(resources, reservation));
}

/** An agent may have come back with less than is reserved or held. */
function without(all: Resources, some: Resources): Resources {
  return subtractResources(all, commonPart(all, some));
}
