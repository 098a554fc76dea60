/** The dry run of `service.apply`. */
import { resolveDefaults } from '../../../../protocol/resources/defaults.ts';
import {
  addResources,
  countPorts,
  getAmount,
  type ResourceRequest,
  type Resources,
} from '../../../../protocol/resources/resources.ts';
import { PER_AGENT, type ServiceSpec } from '../../../../protocol/services/service-spec.ts';
import type { ServicePlan } from '../../../../protocol/services/service-views.ts';
import type { Assessment } from '../../../client/system/service-host.ts';
import type { Caller } from '../../../shared/auth/caller.ts';
import { hashTask, listChanges } from '../model/definitions.ts';
import {
  getPlaceId,
  getTargetVersion,
  getVersion,
  type Instance,
  isRetired,
  listInstances,
} from '../model/records.ts';
import type { RolloutDeps } from '../rollout/instances.ts';
import { assignAgentIndexes } from '../rollout/placement.ts';
import { listObstacles, readSpec } from './admission.ts';
import { assessReplacements, type ProposedVersion } from './capacity.ts';

/** `obstacles` replace those of the service alone. Throws NOT_ALLOWED. */
export function planService(
  deps: RolloutDeps,
  spec: ServiceSpec,
  caller: Caller,
  obstacles?: readonly Error[],
): ServicePlan {
  const { service, owner, definition, count, mayStopFirst } = readSpec(deps, spec, caller);
  const indexes =
    count === PER_AGENT
      ? assignAgentIndexes(deps, definition, service, owner).indexes
      : [...Array(count).keys()];
  const live = (service ? listInstances(service) : []).filter((one) => !isRetired(one));
  const taskHash = hashTask(definition);
  const isCurrent = ({ version }: Instance) => getVersion(service!, version).taskHash === taskHash;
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
  const before = service && { ...getTargetVersion(service), count: service.count };
  const changes = before ? listChanges(before, { ...definition, count }) : [];
  const isChanged = [changes, start, replace, stop].some(({ length }) => length > 0);
  const action = isChanged ? 'update' : 'none';
  const instances = { start, replace, stop: stop.sort((a, b) => a - b), keep };
  return {
    name: spec.name,
    action: service === undefined ? 'create' : action,
    changes,
    instances,
    ...checkCapacity(deps, { definition, owner, live, count, mayStopFirst }, instances),
    errors: (obstacles ?? listObstacles(deps, definition, owner, count, { mayStopFirst })).map(
      ({ message }) => message,
    ),
  };
}

interface Proposal extends ProposedVersion {
  readonly owner: string;
  readonly live: readonly Instance[];
}

/** Checks the first step of the rollout and its end. The steps in between need no more than these. */
function checkCapacity(
  deps: RolloutDeps,
  proposal: Proposal,
  { start, replace, stop, keep }: ServicePlan['instances'],
): Pick<ServicePlan, 'fits' | 'capacity'> {
  const { definition, owner, live } = proposal;
  const waiting = live.filter(({ index, location }) => !location && keep.includes(index));
  const added = start.length + waiting.length;
  if (added + replace.length === 0) return { fits: true, capacity: 'no new instance is needed' };
  const { maxUnavailable, canary } = definition.settings.update;
  const additional = Math.min(replace.length, Math.max(canary, maxUnavailable === 0 ? 1 : 0));
  const needed = added + replace.length;
  const roomAtEnd = countRoom(deps, proposal, [...stop, ...replace]);
  const quota = added + additional > 0 && deps.tasks.explainQuota(definition.request, owner);
  const remedy = 'request less, relax the constraints, or add agents';
  const replacements = assessReplacements(deps, proposal);
  const blocked = replacements.find(({ obstacle }) => obstacle !== 'none');
  // Instances that stop, or that shrink, may make the room that other instances have now.
  if (blocked !== undefined && (blocked.obstacle !== 'instances' || stop.length === 0))
    return { fits: false, capacity: describeWait(blocked.index, blocked) };
  const lack = roomAtEnd === 0 && explainExclusion(deps, proposal);
  if (lack) return { fits: false, capacity: `no agent can run the new instances: ${lack}` };
  if (roomAtEnd < needed)
    return { fits: false, capacity: `only ${roomAtEnd} of ${needed} new instances fit: ${remedy}` };
  const beside = additional > 0 && stop.length === 0 ? replacements[0]?.assessBeside() : undefined;
  if (beside?.obstacle === 'batchWork')
    return { fits: false, capacity: describeWait(replacements[0]!.index, beside) };
  if (beside?.obstacle === 'instances' && proposal.mayStopFirst && canary === 0)
    return {
      fits: true,
      capacity: 'the new instances fit only in place of the old ones, so each old one stops first',
    };
  if (additional > 0 && countRoom(deps, proposal, stop) < added + additional)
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

/** Counts the new instances that fit once those with the `released` indexes have stopped. */
function countRoom(
  { tasks, serviceHost, store }: RolloutDeps,
  { definition, live, count }: Proposal,
  released: readonly number[],
): number {
  const demand = tasks.getDemand(definition.request);
  const byAgent = Map.groupBy(live, ({ location }) => location?.agentId);
  const kept = live.flatMap(
    ({ service: name, index }) =>
      serviceHost.places.getKept(getPlaceId(store.get(name), { index })) ?? [],
  );
  const agents = serviceHost.listAgents(demand.constraints).map((agent) => {
    const own = byAgent.get(agent.agentId) ?? [];
    const leaving = own.filter(({ index }) => released.includes(index));
    const free = leaving
      .flatMap(({ taskId }) => tasks.get(taskId!)?.attempt?.resources ?? [])
      .concat(kept.filter(({ agentId }) => agentId === agent.agentId).map((one) => one.resources))
      .reduce(addResources, agent.free);
    const room = countFitting(free, resolveDefaults(agent.total, demand));
    return {
      agent,
      room: count === PER_AGENT ? Math.min(1, room) : room,
      staying: own.length - leaving.length,
    };
  });
  const roomPerRule = demand.constraints.flatMap(({ attribute, unique, atMost }) => {
    const most = unique ? 1 : atMost;
    if (most === undefined) return [];
    const groups = Map.groupBy(agents, ({ agent }) => agent.getAttribute(attribute));
    return sum([...groups.values()], (group) => {
      const allowed = Math.max(0, most - sum(group, ({ staying }) => staying));
      return Math.min(
        allowed,
        sum(group, ({ room }) => room),
      );
    });
  });
  return Math.min(
    sum(agents, ({ room }) => room),
    ...roomPerRule,
  );
}

function countFitting(free: Resources, request: ResourceRequest): number {
  const counts = Object.entries(request)
    .filter(([, amount]) => amount > 0)
    .map(([name, amount]) => {
      const available = name === 'ports' ? countPorts(free.ports) : getAmount(free, name);
      // Amounts have three decimals, and 0.3 / 0.1 is less than 3 in floating point.
      return Math.floor(Math.round(available * 1000) / Math.round(amount * 1000));
    });
  return Math.min(...counts);
}

function sum<Item>(items: readonly Item[], getValue: (item: Item) => number): number {
  return items.reduce((total, item) => total + getValue(item), 0);
}

/** Returns why all agents are excluded by a constraint that a field implies, such as `image`. */
function explainExclusion({ tasks, serviceHost }: RolloutDeps, { definition }: Proposal) {
  if (serviceHost.listAgents([]).length === 0) return undefined;
  const { because } =
    tasks
      .getDemand(definition.request)
      .constraints.find((one) => one.because && serviceHost.listAgents([one]).length === 0) ?? {};
  return because && `each is excluded because ${because}`;
}
