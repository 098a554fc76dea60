/** Handles the user requests `mz.volume.*`, and the same requests of services. */

import type { z } from 'zod';
import { parseQualifiedName, qualifyName, toStoredName } from '#protocol/auth/owned-names.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import type { VolumeReplies, VolumeView, volumeRequests } from '#protocol/cluster/volume-api.ts';
import { UNLIMITED_SIZE, warnIfFilling } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import type { BundledFramework } from '../../client/system/bundled-framework.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import { requireManagePermission, requirePermission } from '../../shared/auth/caller.ts';
import type { Holder } from '../../shared/auth/shared-limit.ts';
import type { UserStore } from '../auth/user-store.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type { Ledger, ResourcePool } from '../scheduling/ledger/ledger.ts';
import {
  type LostVolume,
  toNamedReservation,
  type Volume,
} from '../scheduling/ledger/reservations.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';
import { describeLoss, describeStranded } from './lost-volumes.ts';
import type { MoveStore } from './move-store.ts';
import type { VolumeManager } from './volume-manager.ts';

export interface VolumeControllerDeps {
  readonly ledger: Ledger;
  readonly agents: AgentRegistry;
  readonly offers: OfferManager;
  readonly volumes: VolumeManager;
  readonly users: Pick<UserStore, 'maySubmitSomewhere' | 'has' | 'getHolder' | 'isEmpty'>;
  readonly moves: MoveStore;
}

interface Growth {
  readonly volume: Volume;
  readonly sizeMiB: number;
}

type Request<Name extends keyof typeof volumeRequests> = z.output<(typeof volumeRequests)[Name]>;

export class VolumeController {
  private readonly deps: VolumeControllerDeps;

  constructor(deps: VolumeControllerDeps) {
    this.deps = deps;
  }

  /** Throws VOLUME_EXISTS, NO_AGENT, NO_SPACE_FOR_VOLUME, NOT_ALLOWED, NO_USER. */
  create(request: Request<'create'>, caller: Caller): VolumeView {
    const { name, sizeMiB, agentId: requested, owner = caller.name } = request;
    const { ledger, offers, volumes, users } = this.deps;
    if (!users.maySubmitSomewhere(caller.name)) requirePermission(caller, 'submit');
    if (owner !== caller.name) requirePermission(caller, 'operate');
    if (owner !== caller.name && owner !== LOCAL_USER && !users.has(owner))
      throw new MesozooError('NO_USER', `there is no user ${owner}: see "mesozoo user ls"`);
    const storedName = qualifyName(name, owner);
    const before = ledger.reservations.getNamedVolume(storedName);
    if (before !== undefined) {
      const hasApplication = before.application === (request.application ?? before.application);
      if (
        hasApplication &&
        before.sizeMiB === sizeMiB &&
        before.agentId === (requested ?? before.agentId)
      )
        return this.toView(before);
      throw new MesozooError(
        'VOLUME_EXISTS',
        `there is a volume "${name}" already, of ${before.sizeMiB} MiB on ${before.agentId}: take another name, or use "mesozoo volume grow"`,
      );
    }
    // A service that creates its own volume names the agent. So may a person who knows better.
    const isSuitable = requested
      ? undefined
      : volumes.services?.listener?.createVolumeFilter(name, owner);
    const { agentId, free } = this.chooseAgent(
      sizeMiB,
      requested,
      users.getHolder(owner),
      isSuitable,
    );
    // `chooseAgent` has counted offered disk as free, so the volume may need some of that.
    if (free.disk < sizeMiB) offers.rescindOfAgent(agentId);
    // The replacement of a lost volume belongs to the same application.
    const claim = volumes
      .listClaims({ name: storedName, owner, role: DEFAULT_ROLE })
      .find(({ scope }) => scope !== 'external');
    const application =
      request.application ?? (ledger.reservations.getLostVolume(storedName) ?? claim)?.application;
    const reservation = toNamedReservation(storedName, sizeMiB);
    return this.toView(volumes.create(agentId, reservation, owner, application));
  }

  list({ after = '', limit }: Request<'list'>): VolumeReplies['list'] {
    const found = this.listAll().filter(({ id }) => id > after);
    const page = found.sort((a, b) => (a.id < b.id ? -1 : 1)).slice(0, limit);
    return { volumes: this.toViews(page), more: found.length > limit };
  }

  /** Returns the owner's existing and lost volumes with these names. */
  listNamed(names: readonly string[], owner: string): VolumeView[] {
    const { reservations } = this.deps.ledger;
    const found = names
      .map((name) => qualifyName(name, owner))
      .flatMap((name) => [reservations.getLostVolume(name), reservations.getNamedVolume(name)]);
    return this.toViews(withoutRepeats(found.filter((one) => one !== undefined)));
  }

  /** Returns all existing and lost volumes. Their state is never `used`, which is costly to find. */
  listUsage(): VolumeView[] {
    const users = new Map<string, string>();
    return this.listAll().map((one) => this.toView(one, users));
  }

  /** Lists the volumes that are lost or nearly full. */
  listProblems(): Problem[] {
    const lost = this.deps.ledger.reservations.listLostVolumes();
    return [
      ...lost.map((one) => this.explainLoss(one)),
      ...this.listUsage().flatMap(warnIfFilling),
    ];
  }

  /** Lists the volumes whose agent is away, and is not expected back as that of a listed host. */
  listStranded(isExpected: (agentId: AgentId) => boolean): Problem[] {
    const { ledger, agents, volumes } = this.deps;
    return ledger.reservations
      .allVolumes()
      .filter(({ agentId }) => !agents.getUnlessOverdue(agentId) && !isExpected(agentId))
      .filter((one) => volumes.isAtStake(one))
      .map((one) => describeStranded(this.toView(one, new Map())));
  }

  /** Says how the volume was lost, and what its owner can do. */
  explainLoss(lost: LostVolume): Problem {
    const current = this.deps.ledger.reservations.getNamedVolume(lost.name);
    const isWanted = this.deps.volumes.listClaims(lost).some((claim) => claim.isWanted);
    return describeLoss(lost, this.toView(lost, new Map()), current, isWanted);
  }

  /** Throws NO_VOLUME, NOT_ALLOWED, or as `checkGrowth` does. */
  grow({ name, sizeMiB }: Request<'grow'>, caller: Caller): VolumeView {
    const volume = this.resolveManaged(name, caller);
    if (volume.role !== DEFAULT_ROLE)
      throw new MesozooError(
        'BAD_REQUEST',
        `the volume "${name}" belongs to a framework: use GROW_VOLUME of the operator API`,
      );
    if (volume.sizeMiB === UNLIMITED_SIZE)
      throw new MesozooError(
        'BAD_REQUEST',
        `the volume "${name}" has no limit, and so cannot grow: to give it one, set sizeMiB in its service's file`,
      );
    this.growAll([{ volume, sizeMiB }]);
    return this.toView({ ...volume, sizeMiB });
  }

  /** Grows all volumes or none. Throws as `checkGrowth` does. */
  growAll(growths: readonly Growth[]): void {
    const { offers, volumes } = this.deps;
    this.checkGrowth(growths);
    for (const { volume, sizeMiB } of growths) {
      if (sizeMiB === volume.sizeMiB) continue;
      offers.rescindOfAgent(volume.agentId);
      volumes.grow(volume, sizeMiB);
    }
  }

  /** Throws BAD_REQUEST for a smaller size, NO_AGENT, NO_SPACE_FOR_VOLUME or VOLUME_IN_USE. */
  checkGrowth(growths: readonly Growth[]): void {
    const added = new Map<AgentId, number>();
    const free = this.countFreeDisk();
    for (const { volume, sizeMiB } of growths) {
      const { agentId } = volume;
      if (sizeMiB !== volume.sizeMiB) this.requireNotMoving(volume);
      if (sizeMiB === volume.sizeMiB || sizeMiB === UNLIMITED_SIZE) continue;
      const subject = `the volume ${parseQualifiedName(volume.name).name}`;
      if (sizeMiB < volume.sizeMiB)
        throw new MesozooError(
          'BAD_REQUEST',
          `${subject} has ${volume.sizeMiB} MiB and cannot shrink to ${sizeMiB}: keep its size`,
        );
      const freeMiB = free.get(agentId);
      if (freeMiB === undefined)
        throw new MesozooError(
          'NO_AGENT',
          `${subject} cannot grow while its agent ${agentId} is away or drained: try again when the agent takes tasks`,
        );
      const neededMiB = (added.get(agentId) ?? 0) + sizeMiB - volume.sizeMiB;
      added.set(agentId, neededMiB);
      if (neededMiB > freeMiB)
        throw new MesozooError(
          'NO_SPACE_FOR_VOLUME',
          `${subject} cannot grow to ${sizeMiB} MiB: ${agentId} would need ${neededMiB} MiB of free disk, and has ${freeMiB}: ask for less, or remove a volume`,
        );
    }
  }

  /** Throws NO_VOLUME, VOLUME_IN_USE, NOT_ALLOWED. */
  remove(
    { name }: Request<'remove'>,
    caller: Caller,
    tasks: Pick<BundledFramework, 'taskWithVolume'>,
  ): VolumeView {
    const { ledger, agents, offers, volumes } = this.deps;
    const volume = this.resolveManaged(name, caller, true);
    this.requireNotMoving(volume);
    const isNamed = volume.role === DEFAULT_ROLE;
    const view = this.toView(volume);
    const claims = volumes.listClaims(volume).filter(({ isWanted }) => isWanted);
    // Only the record of a lost volume has a `cause`.
    const exists = !('cause' in volume);
    const isLost = ledger.reservations.getLostVolume(volume.name) !== undefined;
    if (!exists && claims.length > 0)
      throw new MesozooError(
        'VOLUME_IN_USE',
        `the service ${claims[0]!.service} waits for the lost volume "${name}": use "mesozoo volume accept", or remove the service`,
      );
    // Between two tasks of a service, no task names its volume, and the check below would let the
    // data be deleted. A volume that is lost, or whose agent is away, may be removed all the same.
    const running = claims.find(({ isActive }) => isActive);
    if (running !== undefined && !isLost && agents.isActive(volume.agentId))
      throw new MesozooError(
        'VOLUME_IN_USE',
        `the service ${running.service} needs the volume "${name}": stop it, or scale it down`,
      );
    const user =
      (isNamed ? tasks.taskWithVolume(view.name, volume.owner) : undefined) ??
      this.findUsers([volume.agentId]).get(volume.id);
    if (user !== undefined)
      throw new MesozooError(
        'VOLUME_IN_USE',
        `the task ${user} needs the volume "${name}": wait for its end, or kill it`,
      );
    if (!isNamed) offers.rescindOfAgent(volume.agentId);
    if (claims.length > 0) volumes.markLost(volume, 'removed');
    else if (isNamed) ledger.reservations.removeLostVolume(volume.name);
    if (exists) volumes.destroy(volume);
    return view;
  }

  private requireNotMoving({ name, move }: Volume): void {
    if (this.deps.moves.get(move?.id) === undefined) return;
    throw new MesozooError(
      'VOLUME_IN_USE',
      `the volume ${parseQualifiedName(name).name} is moving: wait for the move, or cancel it`,
    );
  }

  /** Throws NO_VOLUME or NOT_ALLOWED. */
  resolveManaged(name: string, caller: Caller, mayBeLost = false): Volume | LostVolume {
    const volume = this.resolve(name, caller, mayBeLost);
    // A user's volume belongs to no role, so managing the default role is not enough.
    if (volume.role === DEFAULT_ROLE && volume.owner !== caller.name && !caller.may('operate'))
      throw new MesozooError(
        'NOT_ALLOWED',
        `the volume "${name}" belongs to ${volume.owner}: ask ${volume.owner} or an operator`,
      );
    requireManagePermission(caller, volume.owner, volume.role, `the volume "${name}"`);
    return volume;
  }

  /**
   * A framework's volume is found only by id, so that a repeated request cannot remove another
   * volume of the same name.
   */
  private resolve(nameOrId: string, caller: Caller, mayBeLost: boolean): Volume {
    const { reservations } = this.deps.ledger;
    const all = mayBeLost ? this.listAll() : reservations.allVolumes();
    const storedName = toStoredName(nameOrId, caller.name);
    const found =
      reservations.getNamedVolume(storedName) ??
      (mayBeLost ? reservations.getLostVolume(storedName) : undefined) ??
      all.find(({ id }) => id === nameOrId);
    if (found !== undefined) return found;
    const other = all.find(({ name, role }) => name === nameOrId && role !== DEFAULT_ROLE);
    const hint = other && `; that of the role ${other.role} is removed by its id, ${other.id}`;
    throw new MesozooError('NO_VOLUME', `there is no volume "${nameOrId}"${hint ?? ''}`);
  }

  /** Chooses the agent with the most free disk. */
  private chooseAgent(
    sizeMiB: number,
    requested: string | undefined,
    holder: Holder,
    isSuitable = (_: string) => true,
  ): ResourcePool {
    const { ledger, volumes } = this.deps;
    const open = [...ledger.openAgents()].filter(
      ({ agentId }) => agentId === (requested ?? agentId),
    );
    if (open.length === 0)
      throw new MesozooError(
        'NO_AGENT',
        `no agent${requested === undefined ? '' : ` "${requested}"`} takes tasks at the moment`,
      );
    const suitable = open.filter(({ agentId }) => isSuitable(agentId));
    if (suitable.length === 0)
      throw new MesozooError(
        'NO_AGENT',
        'no agent that takes tasks may run the services of this volume: see "mesozoo service status", or choose one with --agent',
      );
    const possible = suitable.filter(({ agentId }) => !volumes.findRefusal(agentId, holder));
    const free = this.countFreeDisk();
    const [best] = possible
      .map((pool) => [pool, free.get(pool.agentId)!] as const)
      .sort((a, b) => b[1] - a[1]);
    if (best === undefined) throw volumes.findRefusal(suitable[0]!.agentId, holder);
    if (best[1] >= sizeMiB) return best[0];
    throw new MesozooError(
      'NO_SPACE_FOR_VOLUME',
      `${sizeMiB} MiB are wanted, and at most ${best[1]} are free, on ${best[0].agentId}: ask for less, or remove a volume`,
    );
  }

  /** Returns the free MiB of each agent that takes tasks. Disk that is only offered counts as free. */
  countFreeDisk(): ReadonlyMap<AgentId, number> {
    const { ledger, offers } = this.deps;
    const free = new Map(Array.from(ledger.openAgents(), (pool) => [pool, pool.free.disk]));
    for (const { allocations } of offers.all())
      for (const { pool, resources } of allocations)
        if (free.has(pool)) free.set(pool, free.get(pool)! + resources.disk);
    return new Map(Array.from(free, ([{ agentId }, freeMiB]) => [agentId, freeMiB]));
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

  private listAll(): Volume[] {
    const { reservations } = this.deps.ledger;
    return withoutRepeats([...reservations.listLostVolumes(), ...reservations.allVolumes()]);
  }

  private toViews(volumes: readonly Volume[]): VolumeView[] {
    const users = this.findUsers(new Set(volumes.map(({ agentId }) => agentId)));
    return volumes.map((one) => {
      const claims = this.deps.volumes.listClaims(one);
      const services = claims.map(({ service }) => service);
      return {
        ...this.toView(one, users),
        ...(services.length > 0 && { services }),
        ...(claims.some(({ isPerAgent }) => isPerAgent) && { isPerAgent: true }),
        ...(this.deps.volumes.isCache(one) && { isCache: true }),
      };
    });
  }

  toView(volume: Volume, users = this.findUsers([volume.agentId])): VolumeView {
    const { agents, ledger } = this.deps;
    const { id, name, owner, application, role, agentId, hostname, sizeMiB, createdAtMs } = volume;
    const ownName = parseQualifiedName(name).name;
    // Another operator who typed the bare name of a volume of `local` would mean one of their own.
    const qualifiedName = this.deps.users.isEmpty ? name : `${ownName}@${owner}`;
    const naming = role === DEFAULT_ROLE ? { name: ownName, qualifiedName } : { name, role };
    const view = { id, ...naming, owner, application, agentId, hostname, sizeMiB, createdAtMs };
    if (ledger.reservations.getLostVolume(name)?.id === id) return { ...view, state: 'lost' };
    const use = users.has(id) ? 'used' : 'free';
    const usedMiB = agents.get(agentId)?.volumeUsageMiB?.[id];
    const state = agents.isActive(agentId) ? use : 'away';
    const move = this.deps.moves.getView(volume);
    return { ...view, ...(usedMiB !== undefined && { usedMiB }), state, ...(move && { move }) };
  }
}

/** A volume whose directory is missing is both lost and existing. The later record is kept. */
function withoutRepeats(volumes: readonly Volume[]): Volume[] {
  return [...new Map(volumes.map((one) => [one.id, one])).values()];
}
