/** Handles the user requests `mz.volume.create`, `mz.volume.list` and `mz.volume.remove`. */
import type { z } from 'zod';
import {
  parseQualifiedName,
  qualifyName,
  toStoredName,
} from '../../../protocol/auth/owned-names.ts';
import type {
  VolumeReplies,
  VolumeView,
  volumeRequests,
} from '../../../protocol/cluster/volume-api.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { AgentId } from '../../../protocol/core/ids.ts';
import { limits } from '../../../protocol/core/limits.ts';
import { DEFAULT_ROLE } from '../../../protocol/resources/role-names.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import { requireManagePermission, requirePermission } from '../../shared/auth/caller.ts';
import type { UserStore } from '../auth/user-store.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { Ledger, ResourcePool } from '../scheduling/ledger/ledger.ts';
import type { Volume } from '../scheduling/ledger/reservations.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import type { VolumeManager } from './volume-manager.ts';

export interface VolumeControllerDeps {
  readonly ledger: Ledger;
  readonly agents: AgentRegistry;
  readonly offers: OfferManager;
  readonly volumes: VolumeManager;
  readonly users: Pick<UserStore, 'maySubmitSomewhere'>;
  /** Returns the id of an unfinished submitted task that uses the volume. */
  readonly taskWithVolume: (name: string, owner: string) => string | undefined;
}

type Request<Name extends keyof typeof volumeRequests> = z.output<(typeof volumeRequests)[Name]>;

export class VolumeController {
  private readonly deps: VolumeControllerDeps;

  constructor(deps: VolumeControllerDeps) {
    this.deps = deps;
  }

  /** Throws VOLUME_EXISTS, NO_AGENT, NO_SPACE_FOR_VOLUME, NOT_ALLOWED. */
  create({ name, sizeMiB, agentId: requested }: Request<'create'>, caller: Caller): VolumeView {
    const { ledger, offers, volumes, users } = this.deps;
    if (!users.maySubmitSomewhere(caller.name)) requirePermission(caller, 'submit');
    const storedName = qualifyName(name, caller.name);
    const before = ledger.reservations.getNamedVolume(storedName);
    if (before !== undefined) {
      if (before.sizeMiB === sizeMiB && before.agentId === (requested ?? before.agentId))
        return this.toView(before);
      throw new MesozooError(
        'VOLUME_EXISTS',
        `there is a volume "${name}" already, of ${before.sizeMiB} MiB on ${before.agentId}: take another name`,
      );
    }
    const { agentId, free } = this.chooseAgent(sizeMiB, requested);
    if (free.disk < sizeMiB) offers.rescindOfAgent(agentId);
    // A placeholder: the volume is never offered, and each task chooses its own path.
    const volume = { container_path: 'volume', mode: 'RW' as const };
    const disk = { persistence: { id: storedName }, volume, sizeMiB };
    return this.toView(volumes.create(agentId, { role: DEFAULT_ROLE, volume: disk }, caller.name));
  }

  list({ after = '', limit }: Request<'list'>): VolumeReplies['list'] {
    const found = this.deps.ledger.reservations.allVolumes().filter(({ id }) => id > after);
    const page = found.sort((a, b) => (a.id < b.id ? -1 : 1)).slice(0, limit);
    const users = this.findUsers(new Set(page.map(({ agentId }) => agentId)));
    return { volumes: page.map((one) => this.toView(one, users)), more: found.length > limit };
  }

  /** Throws NO_VOLUME, VOLUME_IN_USE, NOT_ALLOWED. */
  remove({ name }: Request<'remove'>, caller: Caller): VolumeView {
    const { offers, volumes, taskWithVolume } = this.deps;
    const volume = this.resolve(name, caller);
    const isNamed = volume.role === DEFAULT_ROLE;
    // A user's volume belongs to no role, so managing the default role is not enough to remove it.
    if (isNamed && volume.owner !== caller.name && !caller.may('operate'))
      throw new MesozooError(
        'NOT_ALLOWED',
        `the volume "${name}" belongs to ${volume.owner}: ask ${volume.owner} or an operator`,
      );
    requireManagePermission(caller, volume.owner, volume.role, `the volume "${name}"`);
    const user =
      (isNamed ? taskWithVolume(parseQualifiedName(volume.name).name, volume.owner) : undefined) ??
      this.findUsers([volume.agentId]).get(volume.id);
    if (user !== undefined)
      throw new MesozooError(
        'VOLUME_IN_USE',
        `the task ${user} needs the volume "${name}": wait for its end, or kill it`,
      );
    if (!isNamed) offers.rescindOfAgent(volume.agentId);
    volumes.destroy(volume);
    return this.toView(volume);
  }

  /**
   * A framework's volume is found only by id, so that a repeated request cannot remove another
   * volume of the same name.
   */
  private resolve(nameOrId: string, caller: Caller): Volume {
    const { reservations } = this.deps.ledger;
    const all = reservations.allVolumes();
    const found =
      reservations.getNamedVolume(toStoredName(nameOrId, caller.name)) ??
      all.find(({ id }) => id === nameOrId);
    if (found !== undefined) return found;
    const other = all.find(({ name, role }) => name === nameOrId && role !== DEFAULT_ROLE);
    const hint = other && `; that of the role ${other.role} is removed by its id, ${other.id}`;
    throw new MesozooError('NO_VOLUME', `there is no volume "${nameOrId}"${hint ?? ''}`);
  }

  /** Chooses the agent with the most free disk. Disk that is only offered counts as free. */
  private chooseAgent(sizeMiB: number, requested: string | undefined): ResourcePool {
    const { ledger, offers, volumes } = this.deps;
    const open = [...ledger.openAgents()].filter(
      ({ agentId }) => agentId === (requested ?? agentId),
    );
    if (open.length === 0)
      throw new MesozooError(
        'NO_AGENT',
        `no agent${requested === undefined ? '' : ` "${requested}"`} takes tasks at the moment`,
      );
    const possible = open.filter(({ agentId }) => volumes.countFreeSlots(agentId) > 0);
    const free = new Map(possible.map((pool) => [pool, pool.free.disk]));
    for (const { allocations } of offers.all())
      for (const { pool, resources } of allocations)
        if (free.has(pool)) free.set(pool, free.get(pool)! + resources.disk);
    const [best] = [...free].sort((a, b) => b[1] - a[1]);
    if (best !== undefined && best[1] >= sizeMiB) return best[0];
    throw new MesozooError(
      'NO_SPACE_FOR_VOLUME',
      best === undefined
        ? `an agent has ${limits.volumesPerAgent} volumes at most: remove one`
        : `${sizeMiB} MiB are wanted, and at most ${best[1]} are free, on ${best[0].agentId}: ask for less, or remove a volume`,
    );
  }

  /** Maps the id of each volume in use on these agents to a task that uses it. */
  private findUsers(agentIds: Iterable<AgentId>): ReadonlyMap<string, string> {
    const { agents, volumes } = this.deps;
    const users = new Map<string, string>();
    for (const agentId of agentIds)
      for (const launch of agents.get(agentId)?.attempts.values() ?? [])
        for (const { id } of volumes.listForLaunch(launch))
          users.set(id, launch.info.task_id.value);
    return users;
  }

  private toView(
    { role, ...volume }: Volume,
    users = this.findUsers([volume.agentId]),
  ): VolumeView {
    const use = users.has(volume.id) ? 'used' : 'free';
    const state = this.deps.agents.isActive(volume.agentId) ? use : 'away';
    const naming =
      role === DEFAULT_ROLE ? { name: parseQualifiedName(volume.name).name } : { role };
    return { ...volume, ...naming, state };
  }
}
