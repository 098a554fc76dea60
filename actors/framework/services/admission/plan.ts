import type { Assessment } from '#actors/client/system/service-host.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { listAutoFields, resolveAuto } from '#protocol/services/auto-values.ts';
import type { ServiceSpec } from '#protocol/services/service-spec.ts';
import type { ServicePlan } from '#protocol/services/service-views.ts';
import { isSameDefinition, listChanges, listVersionsOfTask } from '../model/definitions.ts';
import {
  getTargetVersion,
  getVersion,
  hasCompleted,
  hasEnded,
  type Instance,
  isRetired,
  listInstances,
} from '../model/records.ts';
import { listMembers } from '../needs/membership.ts';
import { findFixedAgent } from '../placement/application-agent.ts';
import {
  createRoomCheck,
  listGroupAgents,
  NO_GROUP_ROOM,
  type Proposal,
  toProposal,
} from '../placement/group-room.ts';
import { BINDING_RULES, explainRejection } from '../placement/rules.ts';
import { collectVolumeGroup, needsNewVolume } from '../placement/shared-volumes.ts';
import type { Deps } from '../store/deps.ts';
import {
  assessReplacements,
  explainShortage,
  listIndexes,
  measureRoom,
  toRelease,
} from './capacity.ts';
import { listObstacles, readSpec } from './checks.ts';

/** `file` has all services of the request, and its `obstacles` replace those of this one. Throws NOT_ALLOWED. */
export function planService(
  deps: Deps,
  spec: ServiceSpec,
  caller: Caller,
  file: readonly Proposal[] = [],
  obstacles?: readonly Error[],
): ServicePlan {
  const { service, owner, definition, count } = readSpec(deps, spec, caller);
  const proposal = { definition, owner, count };
  const indexes = listIndexes(deps, proposal);
  const live = (service ? listInstances(service) : []).filter((one) => !isRetired(one));
  const unchanged = service ? listVersionsOfTask(service, definition) : [];
  const isCurrent = (one: Instance) =>
    hasEnded(one)
      ? hasCompleted(one) && isSameDefinition(getVersion(service!, one.version), definition)
      : unchanged.includes(one.version);
  const byIndex = Map.groupBy(live, ({ index }) => index);
  const {
    start = [],
    replace = [],
    keep = [],
  } = Object.groupBy(indexes, (index) => {
    if (!byIndex.has(index)) return 'start';
    return byIndex.get(index)!.some(isCurrent) ? 'keep' : 'replace';
  });
  const stop = [...byIndex.keys()].filter((index) => !indexes.includes(index));
  const before = service && {
    ...getTargetVersion(service),
    count: service.count,
  };
  const changes = before ? listChanges(before, { ...definition, count }) : [];
  const isChanged = [changes, start, replace, stop].some(({ length }) => length > 0);
  const action = isChanged ? 'update' : 'none';
  const instances = { start, replace, stop: stop.sort((a, b) => a - b), keep };
  return {
    name: spec.name,
    action: service === undefined ? 'create' : action,
    changes,
    auto: listAutoFields(definition),
    instances,
    ...checkCapacity(deps, { ...proposal, file, live }, instances),
    errors: (obstacles ?? listObstacles(deps, definition, owner, count)).map(
      ({ message }) => message,
    ),
  };
}

interface Change extends Proposal {
  readonly file: readonly Proposal[];
  readonly live: readonly Instance[];
}

/** Checks the first step of the rollout and its end. The steps in between need no more than these. */
function checkCapacity(
  deps: Deps,
  proposal: Change,
  { start, replace, stop, keep }: ServicePlan['instances'],
): Pick<ServicePlan, 'fits' | 'capacity'> {
  const { definition, owner, live } = proposal;
  const waiting = live.filter((one) => !one.location && !hasEnded(one) && keep.includes(one.index));
  const added = start.length + waiting.length;
  if (added + replace.length === 0) return { fits: true, capacity: 'no new instance is needed' };
  const { update, mayStopFirst } = resolveAuto(definition);
  const { maxUnavailable, canary } = update;
  const additional = Math.min(replace.length, Math.max(canary, maxUnavailable === 0 ? 1 : 0));
  const needed = added + replace.length;
  const indexes = [...start, ...replace, ...waiting.map(({ index }) => index)];
  /** Counts the new instances that fit now, once those with the `released` indexes have stopped. */
  const countRoom = (released: readonly number[]) => {
    const release = toRelease(deps, proposal, ({ index }) => released.includes(index));
    return measureRoom(deps, proposal, indexes, { ...release, hasBatchWorkEnded: false }).fitting;
  };
  const roomAtEnd = countRoom([...stop, ...replace]);
  const quota = added + additional > 0 && deps.tasks.explainQuota(definition.request, owner);
  const remedy = 'request less, relax the constraints, or add agents';
  const replacements = assessReplacements(deps, proposal);
  // Another instance may be replaced first, and so make the room that instances have now.
  const blocked = replacements.find(
    ({ obstacle }) => obstacle === 'batchWork' || obstacle === 'size',
  );
  if (blocked !== undefined) return { fits: false, capacity: describeWait(blocked.index, blocked) };
  const lack = roomAtEnd === 0 && explainRejection(deps, proposal, BINDING_RULES);
  if (lack) return { fits: false, capacity: `no agent can run the new instances: ${lack}` };
  const shortage = explainShortage(deps, proposal);
  if (shortage) return { fits: false, capacity: shortage };
  if (roomAtEnd < needed)
    return { fits: false, capacity: `only ${roomAtEnd} of ${needed} new instances fit: ${remedy}` };
  const groupShortage = explainNoGroupAgent(deps, proposal);
  if (groupShortage) return { fits: false, capacity: groupShortage };
  const beside = additional > 0 && stop.length === 0 ? replacements[0]?.assessBeside() : undefined;
  if (beside?.obstacle === 'batchWork')
    return { fits: false, capacity: describeWait(replacements[0]!.index, beside) };
  if (beside?.obstacle === 'instances' && mayStopFirst && canary === 0)
    return {
      fits: true,
      capacity: 'the new instances fit only in place of the old ones, so each old one stops first',
    };
  if (additional > 0 && countRoom(stop) < added + additional)
    return {
      fits: false,
      capacity: `the new instances fit only in place of the old ones: set update.maxUnavailable to 1 and use no canaries, or ${remedy}`,
    };
  if (quota) return { fits: false, capacity: quota };
  return { fits: true, capacity: `there is room for the new instances (${needed})` };
}

function describeWait(index: number, { obstacle, summary }: Assessment): string {
  const until = obstacle === 'batchWork' ? 'batch work has ended' : 'it has room';
  return `the new instance ${index} would wait until ${until}, while the old one serves: ${summary}`;
}

/** Returns a reason if the service must share an agent, and the rollout would find none with room. */
function explainNoGroupAgent(deps: Deps, proposal: Change): string | undefined {
  const { definition, file } = proposal;
  const { name, application, networks } = definition.settings;
  if (networks === undefined && !needsNewVolume(deps, proposal)) return undefined;
  const all = [...listMembers(deps.store, application).map(toProposal), ...file];
  const others = [
    ...new Map(all.map((one) => [one.definition.settings.name, one])).values(),
  ].filter(
    ({ definition: { settings } }) =>
      settings.application === application && settings.name !== name,
  );
  const group = networks
    ? [proposal, ...others.filter((one) => one.definition.settings.networks)]
    : collectVolumeGroup(proposal, others);
  const subject = `the application ${application} needs one agent`;
  const allowed = listGroupAgents(deps, group);
  if (typeof allowed === 'string') return `${subject}, but ${allowed}`;
  const fixedId = networks && findFixedAgent(deps, definition);
  const withRoom = allowed.filter(createRoomCheck(deps, group));
  if (withRoom.length === 0) return `${subject}, but ${NO_GROUP_ROOM}`;
  // `fixedId` is set only if the application's networks are on an agent that it cannot leave now,
  // for example because its instances run there.
  if (withRoom.some(({ agentId }) => agentId === (fixedId ?? agentId))) return undefined;
  return `${subject}, but ${fixedId}, which has its networks, cannot run all its instances: request less, or change the constraints`;
}
