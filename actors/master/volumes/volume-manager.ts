/**
 * Creates, resolves and destroys persistent volumes. The ledger accounts for each as a reservation
 * of its own. An agent creates the directory when a task first needs it. It removes the directory
 * only on an explicit message, never because the master does not list the volume: losing the znodes
 * must not delete user data.
 */

import { getAgentName } from '#protocol/agents/agent-ids.ts';
import type { LaunchVolume, StatusUpdate } from '#protocol/agents/messages.ts';
import { parseQualifiedName, qualifyName } from '#protocol/auth/owned-names.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { stopsInstances } from '#protocol/cluster/volume-usage.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { getReservation, type Reservation } from '#protocol/resources/mesos-resources.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import { areVolumePathsValid, type NamedVolumes } from '#protocol/resources/volumes.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import type { ServiceListener, VolumeClaim } from '../../client/system/service-host.ts';
import type { Ports } from '../../ports/actor.ts';
import { mayManage } from '../../shared/auth/caller.ts';
import { type Holder, SharedLimit } from '../../shared/auth/shared-limit.ts';
import type { UserStore } from '../auth/user-store.ts';
import type { Launch } from '../model/launch.ts';
import { getLaunchOwner } from '../model/launch.ts';
import type { WriteBatcher } from '../persistence/write-batcher.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { LostVolume, Volume } from '../scheduling/ledger/reservations.ts';
import type { AgentMessenger } from '../state/agent-messenger.ts';
import type { AgentRegistry } from '../state/agent-registry.ts';

export interface VolumeManagerDeps extends Pick<Ports, 'clock' | 'log' | 'random'> {
  readonly ledger: Ledger;
  readonly agents: AgentRegistry;
  readonly messenger: AgentMessenger;
  readonly users: Pick<UserStore, 'onBehalfOf'>;
  readonly writes: WriteBatcher;
}

type VolumeUser = Pick<TaskInfo, 'resources' | 'volumes'>;

const RESEND_MS = 2_000;

const volumeLimit = new SharedLimit({
  what: 'volumes on this agent',
  limit: limits.volumesPerAgent,
  code: 'NO_SPACE_FOR_VOLUME',
  remedy: 'remove one',
});

export class VolumeManager {
  /** Set by the layer above, through which the services are reached. */
  services: { readonly listener: ServiceListener | undefined } | undefined;
  private readonly deps: VolumeManagerDeps;
  private resendAtMs = 0;

  constructor(deps: VolumeManagerDeps) {
    this.deps = deps;
  }

  find(agentId: AgentId, role: string, name: string): Volume | undefined {
    const all = this.deps.ledger.reservations.volumesOn(agentId);
    return all.find((one) => one.role === role && one.name === name);
  }

  /** Returns the refusal if `holder` may not have `count` more volumes on the agent. */
  findRefusal(agentId: AgentId, holder: Holder, count = 1): MesozooError | undefined {
    return volumeLimit.findRefusal(this.countVolumes(agentId), holder, count);
  }

  *listProblems(getHolder: (owner: string) => Holder): Generator<Problem> {
    const volumes = this.deps.ledger.reservations.allVolumes();
    for (const agentId of new Set(volumes.map((one) => one.agentId))) {
      const [name, usage] = [getAgentName(agentId), this.countVolumes(agentId)];
      for (const problem of volumeLimit.listProblems(`volumes/${name}`, usage, getHolder))
        yield { ...problem, message: `on ${name}, ${problem.message}` };
    }
  }

  private countVolumes(agentId: AgentId) {
    const { reservations } = this.deps.ledger;
    const volumes = reservations.volumesOn(agentId);
    // A destroyed volume has no owner, but takes a slot until its directory is removed.
    const total = volumes.length + (reservations.destroyed.get(agentId)?.length ?? 0);
    const holdings = () => volumes.map(({ owner }) => [owner, 1] as const);
    return { total, holdings };
  }

  /** The disk must be unallocated, and the agent registered. */
  create(agentId: AgentId, reservation: Reservation, owner: string, application?: string): Volume {
    const { ledger, agents, clock, log } = this.deps;
    const { persistence, sizeMiB } = reservation.volume!;
    const volume = {
      id: this.generateId(persistence.id),
      name: persistence.id,
      owner,
      application,
      role: reservation.role,
      sizeMiB,
      agentId,
      hostname: agents.get(agentId)!.info!.hostname,
      createdAtMs: clock.wallMs(),
      wasUsed: false,
    };
    ledger.rearrange(agentId, () => ledger.reservations.addVolume(volume, reservation));
    log.info('volume is created', { volumeId: volume.id, agentId, sizeMiB });
    return volume;
  }

  generateId(storedName: string): string {
    const readable = storedName.replace(/[^A-Za-z0-9]+/g, '_').slice(0, 63);
    return `${readable}-${Buffer.from(this.deps.random.bytes(8)).toString('hex')}`;
  }

  /** The volume must not be in use. */
  destroy(volume: Volume): void {
    const { ledger, log } = this.deps;
    const { agentId, id } = volume;
    ledger.rearrange(agentId, () => ledger.reservations.destroyVolume(volume));
    log.info('volume is destroyed', { volumeId: id, agentId });
    this.removeDirectory(agentId, id);
  }

  /** No volume may have this id any more. The order is repeated until the agent confirms it. */
  removeDirectory(agentId: AgentId, id: string): void {
    this.deps.ledger.reservations.addDestroyed(agentId, id);
    this.sendRemoval(agentId, id);
  }

  /** The additional disk must be unallocated. The agent learns the size from its next ping. */
  grow(volume: Volume, sizeMiB: number): void {
    const { ledger, log } = this.deps;
    ledger.rearrange(volume.agentId, () => ledger.reservations.resizeNamedVolume(volume, sizeMiB));
    log.info('volume has grown', { volumeId: volume.id, sizeMiB });
  }

  /** Returns the services whose definitions name the volume. */
  listClaims({
    name,
    owner,
    role,
  }: Pick<Volume, 'name' | 'owner' | 'role'>): readonly VolumeClaim[] {
    if (role !== DEFAULT_ROLE) return [];
    return this.services?.listener?.listClaims(parseQualifiedName(name).name, owner) ?? [];
  }

  /** Whether the services that use the volume can restore its content by themselves. */
  isCache(volume: Volume): boolean {
    const claims = this.listClaims(volume);
    return claims.length > 0 && claims.every(({ isCache }) => isCache);
  }

  /** Returns the volumes whose data would be lost with the agent. */
  listAtStake(agentId: AgentId): Volume[] {
    return this.deps.ledger.reservations.volumesOn(agentId).filter((one) => this.isAtStake(one));
  }

  /** A volume whose directory is missing is lost already, and so holds no host back. */
  isAtStake(volume: Volume): boolean {
    const isLost = this.deps.ledger.reservations.getLostVolume(volume.name)?.id === volume.id;
    return !isLost && !this.isCache(volume);
  }

  /** Whether the loss of the agent would take a volume that Mesos' operator API does not know. */
  hasUserVolumes(agentId: AgentId): boolean {
    return this.listAtStake(agentId).some(({ role }) => role === DEFAULT_ROLE);
  }

  /** Returns the id of a task that runs with the volume, and is no instance of a service. */
  findBatchUser({ agentId, id }: Volume): string | undefined {
    const launches = [...(this.deps.agents.get(agentId)?.attempts.values() ?? [])];
    return launches
      .filter(({ attemptId }) => !this.services?.listener?.isInstance(attemptId))
      .find((launch) => this.listForLaunch(launch).some((one) => one.id === id))?.info.task_id
      .value;
  }

  /** Makes the volume's services wait for its owner. Does nothing if no service names it. */
  markLost(volume: Volume, cause: LostVolume['cause']): void {
    const { ledger, log } = this.deps;
    if (this.listClaims(volume).length === 0) return;
    ledger.reservations.addLostVolume({ ...volume, cause, move: undefined });
    log.warn('volume of a service is lost', { volumeId: volume.id, cause });
  }

  /** Learns from an attempt's status whether the directories of its volumes exist. */
  onStatus(launch: Launch, { state, pid, missingVolumes = [] }: StatusUpdate): void {
    const { reservations } = this.deps.ledger;
    const hasProcess = state === 'TASK_RUNNING' || pid !== undefined;
    for (const { name } of launch.info.volumes ?? []) {
      const volume = this.findNamed(name, getLaunchOwner(launch));
      // The volume has been removed since the launch, and its name may now be that of one
      // elsewhere.
      if (volume?.agentId !== launch.agentId) continue;
      if (missingVolumes.includes(volume.id)) {
        this.markLost(volume, 'directoryMissing');
        // The next task creates the directory again, and may restore the data.
        reservations.updateVolume(volume, { wasUsed: false });
      } else if (hasProcess && !volume.wasUsed)
        reservations.updateVolume(volume, { wasUsed: true });
    }
  }

  onDirectoryRemoved(agentId: AgentId, volumeId: string): void {
    this.deps.ledger.reservations.onDirectoryRemoved(agentId, volumeId);
  }

  tick(): void {
    const { clock, ledger } = this.deps;
    if (clock.monotonicMs() < this.resendAtMs) return;
    this.resendAtMs = clock.monotonicMs() + RESEND_MS;
    for (const [agentId, ids] of ledger.reservations.destroyed)
      for (const id of ids) this.sendRemoval(agentId, id);
  }

  /** Throws NO_VOLUME, or BAD_REQUEST if the volumes are not all on one agent. */
  check(named: NamedVolumes, owner: string): void {
    const found = named.map(({ name }) => {
      const volume = this.findNamed(name, owner);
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

  findNamed(name: string, owner: string): Volume | undefined {
    return this.deps.ledger.reservations.getNamedVolume(qualifyName(name, owner));
  }

  /**
   * Pins a task to the agents of its volumes. A missing volume adds no constraint, so the launch
   * fails at once with the reason.
   */
  buildConstraints(names: readonly string[], owner: string): Constraint[] {
    return names.flatMap((name) => {
      const volume = this.findNamed(name, owner);
      const equals = volume && getNextAgentId(volume);
      const because = `it does not have the volume ${name}`;
      return equals === undefined ? [] : [{ attribute: 'agentId', equals, because }];
    });
  }

  /**
   * Keeps a task from starting while one of its volumes moves. A service's task may still start while
   * the move waits for batch tasks, which can take hours.
   */
  findHold(names: readonly string[], owner: string, isOfService: boolean): Constraint | undefined {
    const name = names.find((one) => {
      const { move } = this.findNamed(one, owner) ?? {};
      return stopsInstances(move) || (move?.state === 'preparing' && !isOfService);
    });
    if (name === undefined) return undefined;
    const because = `the task waits for the move of the volume ${name}`;
    return { attribute: 'agentId', exists: false, requirement: 'move', because };
  }

  /** Returns an error message if the task cannot use its volumes on this agent. */
  validate(agentId: AgentId, info: VolumeUser, owner: string): string | undefined {
    const requested = listRequestedVolumes(info, owner);
    if (requested.length === 0) return undefined;
    for (const { role, name, storedName } of requested) {
      const volume = this.find(agentId, role, storedName);
      if (volume === undefined)
        return `there is no volume "${name}" on the agent ${agentId}: create it first`;
      if (stopsInstances(volume.move)) return `the volume "${name}" is moving: try again later`;
      if (!mayManage(this.deps.users.onBehalfOf(owner), volume.owner, role))
        return `the volume "${name}" belongs to ${volume.owner}`;
    }
    if (!areVolumePathsValid(requested.map(({ path }) => path)))
      return 'each of its volumes needs a path of its own, none inside another';
    return undefined;
  }

  /** Returns a launch's volumes in the form that its agent receives. */
  listForLaunch(launch: Launch): LaunchVolume[] {
    return listRequestedVolumes(launch.info, getLaunchOwner(launch)).flatMap(
      ({ role, name, storedName, path, isReadOnly }) => {
        const volume = this.find(launch.agentId, role, storedName);
        if (volume === undefined) return [];
        const { id, sizeMiB, wasUsed } = volume;
        // An agent creates a missing directory. For a service's volume that has been used, that
        // would silently start the service without its data, so the agent must refuse the launch
        // instead.
        // A record that release 1.0 wrote lacks `wasUsed`. We then go by whether the service has
        // run.
        const mustExist = this.listClaims(volume).some(({ hasRun }) => wasUsed ?? hasRun);
        return {
          id,
          name,
          path,
          sizeMiB,
          ...(mustExist && { mustExist }),
          ...(isReadOnly && { isReadOnly }),
        };
      },
    );
  }

  private sendRemoval(agentId: AgentId, volumeId: string): void {
    const { agents, messenger, writes } = this.deps;
    // An absent agent gets the message from `tick` when it is back.
    if (agents.isActive(agentId))
      writes.afterCommit(() => messenger.send(agentId, { type: 'removeVolume', volumeId }));
  }
}

/**
 * Returns where the volume's next task will run. Once a move stops the instances, that is its target,
 * so that they keep room there while the data is copied.
 */
export function getNextAgentId({ agentId, move }: Volume): AgentId {
  return stopsInstances(move) ? move!.toAgentId : agentId;
}

function listRequestedVolumes({ resources, volumes = [] }: VolumeUser, owner: string) {
  const requested = volumes.map(({ name, path = name, readOnly = false }) => ({
    role: DEFAULT_ROLE,
    name,
    storedName: qualifyName(name, owner),
    path,
    isReadOnly: readOnly,
  }));
  for (const one of resources)
    if (one.disk) {
      const { persistence, volume } = one.disk;
      const { role } = getReservation(one)!;
      requested.push({
        role,
        name: persistence.id,
        storedName: persistence.id,
        path: volume.container_path,
        isReadOnly: false,
      });
    }
  return requested;
}
