/**
 * Decides for the services whether volumes may move to an agent, and which must move together
 * (docs/design/services.md#moving-volumes). A task runs on one agent, so its volumes are *tied*. So
 * are all volumes of an application with networks. Stopped services count too, because they will
 * start again.
 */

import type { MoveObstacle, MovingVolumes } from '#actors/client/system/service-host.ts';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import { parseVolumeIndex } from '#protocol/services/spec/volumes.ts';
import {
  getPlaceId,
  getTargetVersion,
  hasCompleted,
  listInstances,
  listPlacedVersions,
  type Service,
} from '../model/records.ts';
import { provideImage } from '../needs/image-fetches.ts';
import { listInstanceVolumes, listWantedIndexes } from '../needs/volumes.ts';
import type { Deps } from '../store/deps.ts';
import { listHostNeeds } from './application-agent.ts';
import { createRoomCheck, toProposal } from './group-room.ts';
import { BINDING_RULES, findRejection, toRequest } from './rules.ts';

/** An index of a service, with what binds it to an agent. */
interface VolumeUser {
  readonly service: Service;
  readonly index: number;
  /** The names of its volumes on the move's source, and a key for its application's networks. */
  readonly ties: readonly string[];
}

/** No volume's name has a space. */
const NETWORKS_PREFIX = 'networks of ';

/** Returns the volumes of `move`, and those on its source that are tied to them, also indirectly. */
export function listTiedVolumes(deps: Deps, move: MovingVolumes): string[] {
  const ties = collectUsers(deps, move).flatMap((user) => user.ties);
  return [...new Set([...move.names, ...ties])].filter((one) => !one.startsWith(NETWORKS_PREFIX));
}

/** Returns the cause and the remedy if a service could not run on the target, which must be open. */
export function findMoveRefusal(deps: Deps, move: MovingVolumes): string | undefined {
  const target = deps.serviceHost.listAgents([]).find(({ agentId }) => agentId === move.toAgentId)!;
  const name = getAgentName(move.toAgentId);
  const users = collectUsers(deps, move);
  for (const service of new Set(users.map((user) => user.service))) {
    const proposal = toProposal(service);
    const subject = `the service ${service.name} cannot move to ${name}`;
    if (service.count === PER_AGENT)
      return `${subject}, because each of its instances belongs to one agent: give it a number as its count, or remove it`;
    const [need] = proposal.definition.settings.networks ? listHostNeeds(proposal.definition) : [];
    if (need !== undefined)
      return `${subject}, because it uses ${need} of its host: apply its file without that first`;
    // We may not know yet that a new host has a local image. `prepareMove` asks the target itself.
    const rejection = findRejection(deps, proposal, [...BINDING_RULES, 'image'], [target]);
    if (rejection !== undefined) return `${subject}, which is ${rejection.reason}`;
  }
  const running = [...Map.groupBy(users.filter(shouldRun), ({ service }) => service)];
  for (const [service, [first]] of running) {
    const { obstacle, summary } = assessRoom(deps, first!, move.toAgentId);
    if (obstacle === 'size' || obstacle === 'instances')
      return `the service ${service.name} has no room on ${name} (${summary}): make room, or choose another host`;
  }
  const group = running.map(([service, { length }]) => ({ ...toProposal(service), count: length }));
  if (group.length === 0 || createRoomCheck(deps, group)(target)) return undefined;
  return `${name} has no room for all instances that must move together: make room, or choose another host`;
}

/** Has the target fetch the images. Returns undefined once the instances could start there at once. */
export function prepareMove(deps: Deps, move: MovingVolumes): MoveObstacle | undefined {
  const added = listTiedVolumes(deps, move).find((name) => !move.names.includes(name));
  const refusal = added
    ? `the volume ${added} must now move too: repeat the command`
    : findMoveRefusal(deps, move);
  if (refusal !== undefined) return { message: refusal, hasFailed: true };
  const running = Map.groupBy(collectUsers(deps, move).filter(shouldRun), ({ service }) => service);
  const obstacles = [...running].flatMap(([service, [first]]): MoveObstacle | [] => {
    const waitFor = (what: string) => ({ message: `it waits for ${what}`, hasFailed: false });
    const command = service.beforeDeploy && deps.tasks.get(service.beforeDeploy.taskId);
    if (command && command.state !== 'TASK_QUEUED')
      return waitFor(`beforeDeploy of the service ${service.name}`);
    if (assessRoom(deps, first!, move.toAgentId).obstacle === 'batchWork')
      return waitFor(`batch tasks on the target to leave room for the service ${service.name}`);
    return provideImage(deps, service, getTargetVersion(service), move.toAgentId) ?? [];
  });
  return obstacles.find(({ hasFailed }) => hasFailed) ?? obstacles[0];
}

/** Returns a reason until each volume that an instance should use has an available one on the target. */
export function explainUnserved(deps: Deps, move: MovingVolumes): string | undefined {
  const users = listUsers(deps, move.owner, move.toAgentId, move.names).filter(shouldRun);
  const isServing = ({ service, index }: VolumeUser) =>
    listInstances(service).some(
      (one) =>
        one.index === index &&
        one.chart.value === 'available' &&
        one.location?.agentId === move.toAgentId,
    );
  for (const name of move.names) {
    const own = users.filter(({ ties }) => ties.includes(name));
    if (own.length > 0 && !own.some(isServing))
      return `it waits for the service ${own[0]!.service.name} to become ready`;
  }
  return undefined;
}

function shouldRun({ service, index }: VolumeUser): boolean {
  if (!service.chart.isActive || !listWantedIndexes(service).includes(index)) return false;
  return !listInstances(service).some((one) => one.index === index && hasCompleted(one));
}

/** Asks the allocator, which also knows the quotas and the constraints that spread instances. */
function assessRoom(deps: Deps, { service, index }: VolumeUser, agentId: string) {
  const { tasks, serviceHost } = deps;
  const { owner } = service;
  const task = { owner, definition: getTargetVersion(service), index, agentId };
  const request = toRequest(deps, task, ['network', 'volume', 'image']);
  const current = listInstances(service).find((one) => one.index === index && one.location);
  return serviceHost.places.assess(getPlaceId(service, { index }), {
    key: '',
    getRequest: () => tasks.toResourceRequest(request, owner),
    predecessor: current && tasks.get(current.taskId!)?.attempt?.attemptId,
  });
}

/** Returns the indexes that would move with the volumes. */
function collectUsers(deps: Deps, { owner, fromAgentId, names }: MovingVolumes): VolumeUser[] {
  const all = listUsers(deps, owner, fromAgentId, names);
  const ties = new Set(names);
  const found = new Set<VolumeUser>();
  // The loop also visits the ties that it adds.
  for (const tie of ties)
    for (const user of all.filter((one) => one.ties.includes(tie))) {
      found.add(user);
      for (const other of user.ties) ties.add(other);
    }
  return [...found];
}

function listUsers(deps: Deps, owner: string, agentId: string, names: readonly string[]) {
  // The volumes of an index beyond the count are tied too, because the index may return.
  const named = names.map(parseVolumeIndex);
  const owned = [...deps.store.services.values()].filter((service) => service.owner === owner);
  return owned.flatMap((service) =>
    [...new Set([0, ...listWantedIndexes(service), ...named])].map((index): VolumeUser => {
      const ties = listPlacedVersions(service).flatMap((version) => [
        ...listInstanceVolumes(deps, version, owner, index)
          .filter(({ existing }) => existing?.currentAgentId === agentId)
          .map(({ name }) => name),
        ...(version.settings.networks ? [NETWORKS_PREFIX + version.settings.application] : []),
      ]);
      return { service, index, ties };
    }),
  );
}
