/** Finds out before a deployment whether its instances can replace the running ones. */

import {
  ANY_PLACE_ID,
  type Assessment,
  type Release,
  type Room,
} from '#actors/client/system/service-host.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { resolveAuto } from '#protocol/services/auto-values.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import { hashTask, listVersionsOfTask } from '../model/definitions.ts';
import {
  type Definition,
  type Deployment,
  getCommandPlaceId,
  getPlaceId,
  type Instance,
  isReady,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { explainDrainedVolume, listInstanceVolumes } from '../needs/volumes.ts';
import { listReleasingServices } from '../placement/blockage.ts';
import { type DemandOptions, toPlaceDemand } from '../placement/demands.ts';
import type { Proposal } from '../placement/group-room.ts';
import { assignAgentIndexes } from '../placement/per-agent.ts';
import { BINDING_RULES, explainDownHosts } from '../placement/rules.ts';
import { needsNewVolume } from '../placement/shared-volumes.ts';
import { toCommandDemand, wasPrepared } from '../rollout/preparation.ts';
import type { Deps } from '../store/deps.ts';

/** Each assessment examines every agent. */
const ASSESSED_MAX = 20;

export interface ProposedVersion extends Proposal {
  /** The services of the same request that may release room without waiting for this one. */
  readonly releasing?: readonly string[] | undefined;
}

/** What would keep a new instance waiting, even if the old one stopped first. */
export interface Replacement extends Assessment {
  readonly index: number;
  /** Returns what would keep it waiting while the old one runs. */
  readonly assessBeside: () => Assessment;
}

/** Assesses the first replacements of running instances, each as if it were the only one. */
export function assessReplacements(
  deps: Deps,
  { definition: proposed, count }: ProposedVersion,
): Replacement[] {
  const service = deps.store.services.get(proposed.settings.name);
  if (service === undefined) return [];
  const definition = { ...proposed, taskHash: hashTask(proposed) };
  const agents =
    count === PER_AGENT ? assignAgentIndexes(deps, proposed, service, service.owner) : undefined;
  const unchanged = listVersionsOfTask(service, proposed);
  const isReplaced = ({ index, version }: Instance) =>
    (agents?.indexes.includes(index) ?? index < Number(count)) && !unchanged.includes(version);
  const replaced = listRunning(service)
    .filter(isReplaced)
    .sort((a, b) => a.index - b.index);
  return replaced.slice(0, ASSESSED_MAX).map((old) => {
    const { index } = old;
    const agentId = agents?.assigned.find((entry) => entry[1] === index)?.[0];
    const assess = (predecessor?: Instance) =>
      deps.serviceHost.places.assess(
        getPlaceId(service, { index }),
        toPlaceDemand(deps, { owner: service.owner, definition, index, agentId }, { predecessor }),
      );
    return { index, ...assess(old), assessBeside: () => assess() };
  });
}

/** Throws NO_CAPACITY if no waiting would let the new instances replace the running ones. */
export function checkReplacements(
  deps: Deps,
  proposal: ProposedVersion,
  cause: Deployment['cause'],
): void {
  const { definition, owner } = proposal;
  const { name } = definition.settings;
  const replacements = assessReplacements(deps, proposal);
  for (const { index } of replacements) {
    const drain = explainDrainedVolume(deps, listInstanceVolumes(deps, definition, owner, index));
    if (drain)
      throw refuse(`instance ${index} of ${name} cannot be replaced now, since ${drain} first`);
  }
  // While an agent is away or drained, it may be the one with the room, so we refuse nothing.
  if (replacements.length === 0 || !deps.serviceHost.areAllAgentsOpen()) return;
  const tooLarge = replacements.find(({ obstacle }) => obstacle === 'size');
  if (tooLarge !== undefined)
    throw refuse(
      `the new instance ${tooLarge.index} of ${name} could not be placed, so the running one is kept (${tooLarge.summary}): change its resources, constraints or queue, or first add an agent or raise the quota`,
    );
  const shortage = explainShortage(deps, proposal);
  if (shortage) throw refuse(`the running instances of ${name} are kept, since ${shortage}`);
  checkBeforeDeploy(deps, definition);
  checkOverlap(deps, proposal, definition.settings.update.canary > 0 && cause === 'apply');
}

/** Returns the cause and the remedy if not all instances would fit even without batch work. */
export function explainShortage(deps: Deps, proposal: ProposedVersion): string | undefined {
  const indexes = listIndexes(deps, proposal);
  const release = toRelease(deps, proposal, () => true);
  const { fitting, isWithinQuota } = measureRoom(deps, proposal, indexes, release);
  const wait = fitting < indexes.length && explainDownHosts(deps, proposal, BINDING_RULES);
  if (wait) return `${fitting} of ${indexes.length} new instances fit now: ${wait}`;
  const remedy =
    'lower count or resources, relax the constraints, add agents, or shrink another service';
  if (fitting === 0 && indexes.length > 0) {
    const [demand] = listDemands(deps, proposal, indexes.slice(0, 1));
    const { summary } = deps.serviceHost.places.assess(ANY_PLACE_ID, demand!);
    return `no new instance fits (${summary}): ${remedy}`;
  }
  if (fitting < indexes.length)
    return `only ${fitting} of ${indexes.length} new instances fit on the agents: ${remedy}`;
  if (isWithinQuota) return undefined;
  return `the quota of the role ${proposal.definition.request.queue} does not allow ${indexes.length} new instances: lower count or resources, or raise the quota`;
}

/** Throws unless the new instances fit that must be available before the first old one may stop. */
function checkOverlap(deps: Deps, proposal: ProposedVersion, usesCanaries: boolean): void {
  const { name } = proposal.definition.settings;
  const { update, mayStopFirst } = resolveAuto(proposal.definition);
  // If the file does not set `maxUnavailable`, an old instance may stop to make room for its
  // successor. No old instance stops for a canary.
  if (mayStopFirst && !usesCanaries) return;
  const indexes = listIndexes(deps, proposal);
  const ready = listInstances(deps.store.get(name)).filter(isReady);
  const byIndex = new Map(ready.map((one) => [one.index, one]));
  const staying = new Set(indexes.flatMap((index) => byIndex.get(index) ?? []));
  const needed = usesCanaries
    ? Math.min(update.canary, indexes.length)
    : indexes.length - staying.size + 1 - update.maxUnavailable;
  if (needed <= 0 || staying.size === 0) return;
  const release = toRelease(deps, proposal, (one) => !staying.has(one));
  const { fitting, isWithinQuota } = measureRoom(deps, proposal, indexes, release, needed);
  // With `per-agent`, room on one agent is of no use on another.
  const needsAll = proposal.count === PER_AGENT && !usesCanaries && update.maxUnavailable === 0;
  if (isWithinQuota && fitting >= (needsAll ? indexes.length : needed)) return;
  const remedy = usesCanaries
    ? 'use fewer canaries or none'
    : `set update.maxUnavailable to ${update.maxUnavailable + needed}`;
  throw refuse(
    `a new instance of ${name} fits ${isWithinQuota ? '' : 'its quota '}only in place of an old one: ${remedy}, or make room for more instances`,
  );
}

export function listIndexes(deps: Deps, { definition, owner, count }: ProposedVersion) {
  const service = deps.store.services.get(definition.settings.name);
  return count === PER_AGENT
    ? assignAgentIndexes(deps, definition, service, owner).indexes
    : [...Array(count).keys()];
}

/** Returns an upper bound of the room for the instances. The quota must allow `needed` of them. */
export function measureRoom(
  deps: Deps,
  proposal: ProposedVersion,
  indexes: readonly number[],
  release: Release,
  needed = indexes.length,
): Room {
  const { places } = deps.serviceHost;
  // Only the first instance needs the disk for a new shared volume.
  if (indexes.length > 0 && needsNewVolume(deps, proposal)) {
    const [first] = listDemands(deps, proposal, indexes.slice(0, 1));
    const alone = places.measureRoom(first!, needed, release);
    if (alone.fitting === 0) return alone;
  }
  const demands = listDemands(deps, proposal, indexes, { omitsSharedDisk: true });
  const room = { fitting: 0, isWithinQuota: needed === 0 };
  // Instances differ only in the agents to which they are bound.
  for (const group of Map.groupBy(demands, ({ key }) => key).values()) {
    const { fitting, isWithinQuota } = places.measureRoom(group[0]!, needed, release);
    room.fitting += Math.min(fitting, group.length);
    room.isWithinQuota ||= isWithinQuota;
  }
  return room;
}

function listDemands(
  deps: Deps,
  { definition: proposed, owner, count }: ProposedVersion,
  indexes: readonly number[],
  options?: DemandOptions,
) {
  const service = deps.store.services.get(proposed.settings.name);
  const definition = { ...proposed, taskHash: '' };
  // Only the indexes of a `per-agent` service belong to particular agents.
  const { assigned = [] } =
    count === PER_AGENT ? assignAgentIndexes(deps, proposed, service, owner) : {};
  const agents = new Map(assigned.map(([agentId, index]) => [index, agentId]));
  return indexes.map((index) =>
    toPlaceDemand(deps, { owner, definition, index, agentId: agents.get(index) }, options),
  );
}

/** Releases batch work, the selected instances of the service, and all of the services that change. */
export function toRelease(
  deps: Deps,
  { definition, releasing = [] }: ProposedVersion,
  isReleased: (instance: Instance) => boolean,
): Release {
  const { store, tasks } = deps;
  const { name } = definition.settings;
  const others = [...releasing, ...listReleasingServices(deps, name).map((one) => one.name)];
  const services = [name, ...others].flatMap((one) => store.services.get(one) ?? []);
  const placeIds = services.flatMap((service) =>
    listInstances(service).map((instance) => getPlaceId(service, instance)),
  );
  const instances = services
    .flatMap(listInstances)
    .filter((one) => one.service !== name || isReleased(one));
  const attemptIds = [...instances, ...services.map(({ beforeDeploy }) => beforeDeploy)].flatMap(
    (one) => (one?.taskId && tasks.get(one.taskId)?.attempt?.attemptId) || [],
  );
  return { placeIds, attemptIds, hasBatchWorkEnded: true };
}

/** The command runs beside the old instances, which stop only after it. */
function checkBeforeDeploy(deps: Deps, definition: Definition): void {
  const { name, beforeDeploy } = definition.settings;
  const service = deps.store.get(name);
  if (beforeDeploy === undefined || wasPrepared(service, definition)) return;
  const demand = toCommandDemand(deps, service, definition);
  const { obstacle, summary } = deps.serviceHost.places.assess(getCommandPlaceId(service), demand);
  // An instance that does not serve gives its room to the command.
  const mayYield = !listInstances(service).every(isReady);
  if ((obstacle === 'instances' && !mayYield) || obstacle === 'size')
    throw refuse(
      `beforeDeploy of ${name} does not fit beside the running instances (${summary}): lower beforeDeploy.resources, or make room`,
    );
}

function refuse(message: string): MesozooError {
  return new MesozooError('NO_CAPACITY', message);
}

function listRunning(service: Service): Instance[] {
  return listInstances(service).filter((one) => one.location !== undefined && !isRetired(one));
}
