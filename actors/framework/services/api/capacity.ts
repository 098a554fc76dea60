/** Finds out before a deployment whether its instances can replace the running ones. */
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { type InstanceCount, PER_AGENT } from '../../../../protocol/services/service-spec.ts';
import type { Assessment } from '../../../client/system/service-host.ts';
import { toCommandDemand, wasPrepared } from '../application/preparation.ts';
import { hashTask } from '../model/definitions.ts';
import {
  type Definition,
  type Deployment,
  getCommandPlaceId,
  getPlaceId,
  getVersion,
  type Instance,
  isReady,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { toPlaceDemand } from '../placement/demands.ts';
import type { RolloutDeps } from '../rollout/instances.ts';
import { assignAgentIndexes } from '../rollout/placement.ts';

/** Each assessment examines every agent. */
const ASSESSED_MAX = 20;

export interface ProposedVersion {
  readonly definition: Definition;
  readonly count: InstanceCount;
  /** Whether the update may stop an instance first, if the new one needs its room. */
  readonly mayStopFirst: boolean;
}

/** What would keep a new instance waiting, even if the old one stopped first. */
export interface Replacement extends Assessment {
  readonly index: number;
  /** Returns what would keep it waiting while the old one runs. */
  readonly assessBeside: () => Assessment;
}

/** Assesses the first replacements of running instances, each as if it were the only one. */
export function assessReplacements(
  deps: RolloutDeps,
  { definition: proposed, count }: Omit<ProposedVersion, 'mayStopFirst'>,
): Replacement[] {
  const service = deps.store.services.get(proposed.settings.name);
  if (service === undefined) return [];
  const definition = { ...proposed, taskHash: hashTask(proposed) };
  const agents =
    count === PER_AGENT ? assignAgentIndexes(deps, proposed, service, service.owner) : undefined;
  const isReplaced = ({ index, version }: Instance) =>
    (agents?.indexes.includes(index) ?? index < Number(count)) &&
    getVersion(service, version).taskHash !== definition.taskHash;
  const replaced = listRunning(service)
    .filter(isReplaced)
    .sort((a, b) => a.index - b.index);
  return replaced.slice(0, ASSESSED_MAX).map((old) => {
    const { index } = old;
    const agentId = agents?.assigned.find((entry) => entry[1] === index)?.[0];
    const assess = (predecessor?: Instance) =>
      deps.serviceHost.places.assess(
        getPlaceId(service, { index }),
        toPlaceDemand(deps, { owner: service.owner, definition, index, agentId, predecessor }),
      );
    return { index, ...assess(old), assessBeside: () => assess() };
  });
}

/** Throws NO_CAPACITY if no waiting would let the new instances replace the running ones. */
export function checkReplacements(
  deps: RolloutDeps,
  proposal: ProposedVersion,
  cause: Deployment['cause'],
): void {
  // Otherwise an agent that is away may have the room.
  if (!deps.serviceHost.areAllAgentsOpen()) return;
  const { name, update } = proposal.definition.settings;
  const replacements = assessReplacements(deps, proposal);
  const tooLarge = replacements.find(({ obstacle }) => obstacle === 'size');
  if (tooLarge !== undefined)
    throw new MesozooError(
      'NO_CAPACITY',
      `the new instance ${tooLarge.index} of ${name} could not be placed, so the running one is kept (${tooLarge.summary}): change its resources, constraints or queue, or first add an agent or raise the quota`,
    );
  if (replacements.length > 0) checkBeforeDeploy(deps, proposal.definition);
  const [first] = replacements;
  if (first === undefined || first.obstacle === 'instances') return;
  const usesCanaries = update.canary > 0 && cause === 'apply';
  const mustOverlap = usesCanaries || (update.maxUnavailable === 0 && !proposal.mayStopFirst);
  // Instances that stop anyway may make room.
  const instances = listInstances(deps.store.get(name));
  const isShrinking = instances.length > Number(proposal.count);
  if (!mustOverlap || isShrinking || instances.some(({ chart }) => chart.value !== 'available'))
    return;
  const { obstacle, summary } = first.assessBeside();
  if (obstacle !== 'instances') return;
  const remedy = usesCanaries ? 'use no canaries' : 'set update.maxUnavailable to 1';
  throw new MesozooError(
    'NO_CAPACITY',
    `a new instance of ${name} fits only in place of an old one (${summary}): ${remedy}, or make room for one more instance`,
  );
}

/** The command runs beside the old instances, which stop only after it. */
function checkBeforeDeploy(deps: RolloutDeps, definition: Definition): void {
  const { name, beforeDeploy } = definition.settings;
  const service = deps.store.get(name);
  if (beforeDeploy === undefined || wasPrepared(service, definition)) return;
  const demand = toCommandDemand(deps, service, definition);
  const { obstacle, summary } = deps.serviceHost.places.assess(getCommandPlaceId(service), demand);
  // An instance that does not serve gives its room to the command.
  const mayYield = !listInstances(service).every(isReady);
  if ((obstacle === 'instances' && !mayYield) || obstacle === 'size')
    throw new MesozooError(
      'NO_CAPACITY',
      `beforeDeploy of ${name} does not fit beside the running instances (${summary}): lower beforeDeploy.resources, or make room`,
    );
}

function listRunning(service: Service): Instance[] {
  return listInstances(service).filter((one) => one.location !== undefined && !isRetired(one));
}
