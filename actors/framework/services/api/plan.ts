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
import type { Deps } from '../store/deps.ts';
import { listObstacles, readSpec } from './admission.ts';
import {
  assessReplacements,
  explainShortage,
  listIndexes,
  measureRoom,
  type ProposedVersion,
  toRelease,
} from './capacity.ts';

/** `obstacles` replace those of the service alone. Throws NOT_ALLOWED. */
export function planService(
  deps: Deps,
  spec: ServiceSpec,
  caller: Caller,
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
    ...checkCapacity(deps, { ...proposal, live }, instances),
    errors: (obstacles ?? listObstacles(deps, definition, owner, count)).map(
      ({ message }) => message,
    ),
  };
}

interface Proposal extends ProposedVersion {
  readonly live: readonly Instance[];
}

/** Checks the first step of the rollout and its end. The steps in between need no more than these. */
function checkCapacity(
  deps: Deps,
  proposal: Proposal,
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
  const lack = roomAtEnd === 0 && explainExclusion(deps, proposal);
  if (lack) return { fits: false, capacity: `no agent can run the new instances: ${lack}` };
  const shortage = explainShortage(deps, proposal);
  if (shortage) return { fits: false, capacity: shortage };
  if (roomAtEnd < needed)
    return { fits: false, capacity: `only ${roomAtEnd} of ${needed} new instances fit: ${remedy}` };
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

/** Returns why all agents are excluded by a constraint that a field implies, such as `image`. */
function explainExclusion({ tasks, serviceHost }: Deps, { definition }: Proposal) {
  if (serviceHost.listAgents([]).length === 0) return undefined;
  const { because } =
    tasks
      .getDemand(definition.request)
      .constraints.find((one) => one.because && serviceHost.listAgents([one]).length === 0) ?? {};
  return because && `each is excluded because ${because}`;
}
