/** What people ask about volumes: `mz.volume.create`, `list` and `remove`. */
import type { z } from 'zod';
import type {
  VolumeReplies,
  VolumeView,
  volumeRequests,
} from '../../../protocol/agents/volume-api.ts';
import { keptName, ownedName, readOwnedName } from '../../../protocol/auth/owned-names.ts';
import { DEFAULT_ROLE } from '../../../protocol/cluster/role-names.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { AgentId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import { demand, demandToManage } from '../../shared/auth/caller.ts';
import type { Agents } from '../agents/agents.ts';
import type { People } from '../auth/people.ts';
import type { Offers } from '../frameworks/offers/offers.ts';
import type { AgentBooks, Ledger } from '../scheduling/ledger/ledger.ts';
import type { Volume } from '../scheduling/ledger/reservations.ts';
import type { Volumes } from './volumes.ts';

export interface VolumeKeeperDeps {
  readonly ledger: Ledger;
  readonly agents: Agents;
  readonly offers: Offers;
  readonly volumes: Volumes;
  readonly people: Pick<People, 'maySubmitSomewhere'>;
  /** The id of a submitted task that names it and has not ended. */
  readonly taskWithVolume: (name: string, owner: string) => string | undefined;
}

type Request<Name extends keyof typeof volumeRequests> = z.output<(typeof volumeRequests)[Name]>;

export class VolumeKeeper {
  private readonly deps: VolumeKeeperDeps;

  constructor(deps: VolumeKeeperDeps) {
    this.deps = deps;
  }

  /** Throws VOLUME_EXISTS, NO_AGENT, NO_ROOM_FOR_VOLUME, NOT_ALLOWED. */
  create({ name, sizeMiB, agentId: wanted }: Request<'create'>, caller: Caller): VolumeView {
    const { ledger, offers, volumes, people } = this.deps;
    if (!people.maySubmitSomewhere(caller.name)) demand(caller, 'submit');
    const keptAs = ownedName(name, caller.name);
    const before = ledger.reservations.namedVolume(keptAs);
    if (before !== undefined) {
      if (before.sizeMiB === sizeMiB && before.agentId === (wanted ?? before.agentId))
        return this.viewOf(before);
      throw new MesozooError(
        'VOLUME_EXISTS',
        `there is a volume "${name}" already, of ${before.sizeMiB} MiB on ${before.agentId}: take another name`,
      );
    }
    const { agentId, free } = this.placeFor(sizeMiB, wanted);
    if (free.disk < sizeMiB) offers.rescindOfAgent(agentId);
    // It is never offered, so nobody sees this path: each task names its own.
    const volume = { container_path: 'volume', mode: 'RW' as const };
    const disk = { persistence: { id: keptAs }, volume, sizeMiB };
    return this.viewOf(volumes.create(agentId, { role: DEFAULT_ROLE, volume: disk }, caller.name));
  }

  list({ after = '', limit }: Request<'list'>): VolumeReplies['list'] {
    const found = this.deps.ledger.reservations.allVolumes().filter(({ id }) => id > after);
    const page = found.sort((a, b) => (a.id < b.id ? -1 : 1)).slice(0, limit);
    const users = this.usersOn(new Set(page.map(({ agentId }) => agentId)));
    return { volumes: page.map((one) => this.viewOf(one, users)), more: found.length > limit };
  }

  /** Throws NO_VOLUME, VOLUME_IN_USE, NOT_ALLOWED. */
  remove({ name }: Request<'remove'>, caller: Caller): VolumeView {
    const { offers, volumes, taskWithVolume } = this.deps;
    const volume = this.meantBy(name, caller);
    const isNamed = volume.role === DEFAULT_ROLE;
    // One that people have made is in no role: it is not for who manages the default one.
    if (isNamed && volume.owner !== caller.name && !caller.may('operate'))
      throw new MesozooError(
        'NOT_ALLOWED',
        `the volume "${name}" belongs to ${volume.owner}: ask ${volume.owner} or an operator`,
      );
    demandToManage(caller, volume.owner, volume.role, `the volume "${name}"`);
    const user =
      (isNamed ? taskWithVolume(readOwnedName(volume.name).name, volume.owner) : undefined) ??
      this.usersOn([volume.agentId]).get(volume.id);
    if (user !== undefined)
      throw new MesozooError(
        'VOLUME_IN_USE',
        `the task ${user} needs the volume "${name}": wait for its end, or kill it`,
      );
    if (!isNamed) offers.rescindOfAgent(volume.agentId);
    volumes.destroy(volume);
    return this.viewOf(volume);
  }

  /** A framework's only by its id: a request that is sent twice must not find another of the same name. */
  private meantBy(word: string, caller: Caller): Volume {
    const { reservations } = this.deps.ledger;
    const all = reservations.allVolumes();
    const found =
      reservations.namedVolume(keptName(word, caller.name)) ?? all.find(({ id }) => id === word);
    if (found !== undefined) return found;
    const other = all.find(({ name, role }) => name === word && role !== DEFAULT_ROLE);
    const hint = other && `; that of the role ${other.role} is removed by its id, ${other.id}`;
    throw new MesozooError('NO_VOLUME', `there is no volume "${word}"${hint ?? ''}`);
  }

  /** What is only on offer counts as free. */
  private placeFor(sizeMiB: number, wanted: string | undefined): AgentBooks {
    const { ledger, offers, volumes } = this.deps;
    const open = [...ledger.openAgents()].filter(({ agentId }) => agentId === (wanted ?? agentId));
    if (open.length === 0)
      throw new MesozooError(
        'NO_AGENT',
        `no agent${wanted === undefined ? '' : ` "${wanted}"`} takes tasks at the moment`,
      );
    const possible = open.filter(({ agentId }) => volumes.roomOn(agentId) > 0);
    const free = new Map(possible.map((books) => [books, books.free.disk]));
    for (const { holdings } of offers.all())
      for (const { books, resources } of holdings)
        if (free.has(books)) free.set(books, free.get(books)! + resources.disk);
    const [best] = [...free].sort((a, b) => b[1] - a[1]);
    if (best !== undefined && best[1] >= sizeMiB) return best[0];
    throw new MesozooError(
      'NO_ROOM_FOR_VOLUME',
      best === undefined
        ? `an agent has ${limits.volumesPerAgent} volumes at most: remove one`
        : `${sizeMiB} MiB are wanted, and at most ${best[1]} are free, on ${best[0].agentId}: ask for less, or remove a volume`,
    );
  }

  /** For each volume there that is in use, by its id: a task that has it. */
  private usersOn(agentIds: Iterable<AgentId>): ReadonlyMap<string, string> {
    const { agents, volumes } = this.deps;
    const users = new Map<string, string>();
    for (const agentId of agentIds)
      for (const launch of agents.get(agentId)?.attempts.values() ?? [])
        for (const { id } of volumes.usedBy(launch)) users.set(id, launch.info.task_id.value);
    return users;
  }

  private viewOf({ role, ...volume }: Volume, users = this.usersOn([volume.agentId])): VolumeView {
    const use = users.has(volume.id) ? 'used' : 'free';
    const state = this.deps.agents.isActive(volume.agentId) ? use : 'away';
    const naming = role === DEFAULT_ROLE ? { name: readOwnedName(volume.name).name } : { role };
    return { ...volume, ...naming, state };
  }
}
