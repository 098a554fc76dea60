/**
 * Which agents may run a task of a service. Only this file builds the constraints of such a task. The
 * master completes and evaluates them as it does for the allocator, so it also checks the account.
 */

import type { CandidateAgent } from '#actors/client/system/service-host.ts';
import { ENGINE_SERVICES_ATTRIBUTE, PODMAN_GAPS } from '#protocol/agents/engines.ts';
import type { Constraint } from '#protocol/resources/constraints.ts';
import { PROXY_ATTRIBUTE } from '#protocol/services/catalog.ts';
import { PER_AGENT } from '#protocol/services/service-spec.ts';
import { hasVolumes, withImageVolumes } from '#protocol/services/spec/image-volumes.ts';
import { listVolumes, listVolumesIn } from '#protocol/services/spec/volumes.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import { type Definition, getVersion, type Instance, type Service } from '../model/records.ts';
import { getImageHolders, pinImage } from '../needs/image.ts';
import { listBridgedLinks } from '../needs/links.ts';
import { findBoundAgent } from '../needs/networks.ts';
import type { Deps } from '../store/deps.ts';

/** A task that is not submitted yet. */
export interface NextTask {
  readonly owner: string;
  readonly definition: Definition;
  /** That of an instance. A one-off command has none, and gets only the shared volumes. */
  readonly index?: number;
  /** The agent to which the index belongs. Only a `per-agent` service has one. */
  readonly agentId?: string | undefined;
}

/** Each of these allows at most one agent. */
export const BINDING_RULES = ['network', 'index', 'volume'] as const;
/** `engine` includes the owner's permission to use it. Of two broken rules, the earlier is reported. */
const RULES = [...BINDING_RULES, 'written', 'engine', 'podman', 'image', 'proxy'] as const;
export type Rule = (typeof RULES)[number];
export const IMPLIED_RULES = RULES.filter((rule) => rule !== 'written');

/** Why the agent that satisfies the most rules may not run a task. */
export interface Rejection {
  readonly rule: Rule | 'account' | 'permission';
  readonly agentId: string;
  /** Follows "the agent is", and ends with the remedy. */
  readonly reason: string;
}

const remedies: Partial<Record<Rejection['rule'], string>> = {
  account: 'start an agent that does',
  engine: 'start or install that first, and see "mesozoo doctor" there',
  podman: 'use Docker there, which can be rootless',
  image: 'load the image there, or use a registry',
  proxy: 'use the network host, or start the host with --proxy-host 0.0.0.0',
};

export function toNextTask(
  service: Service,
  { index, version }: Pick<Instance, 'index' | 'version'>,
) {
  const agentId = service.agentIndexes.find((entry) => entry[1] === index)?.[0];
  return { owner: service.owner, definition: getVersion(service, version), index, agentId };
}

/** Whether an instance that has started cannot move to another agent on its own. */
export function isBound({ count }: Service, version: Definition): boolean {
  return count === PER_AGENT || hasVolumes(version) || version.settings.networks !== undefined;
}

/** The master derives the rules `engine` and `volume` from the request's image and volumes. */
export function toRequest(deps: Deps, task: NextTask, except: readonly Rule[] = []): TaskRequest {
  const { definition, index } = task;
  const volumes =
    index === undefined
      ? listVolumesIn(definition.settings, 'application', 'external')
      : listVolumes(withImageVolumes(definition), index);
  return {
    ...pinImage(definition),
    ...(except.includes('engine') && { image: undefined, sandbox: undefined }),
    volumes: volumes?.length && !except.includes('volume') ? volumes : undefined,
    constraints: [...listConstraints(deps, task)].flatMap(([rule, constraint]) =>
      except.includes(rule) ? [] : constraint,
    ),
  };
}

function* listConstraints(
  { store }: Deps,
  { definition, agentId }: NextTask,
): Generator<[Rule, Constraint]> {
  const { request, settings } = definition;
  for (const constraint of request.constraints) yield ['written', constraint];
  if (request.image) {
    const because = `it runs images only as tasks, since ${PODMAN_GAPS}`;
    yield ['podman', { attribute: ENGINE_SERVICES_ATTRIBUTE, not: 'no', because }];
  }
  // Only an image from no registry has holders: the agents that have it. Others cannot pull it.
  const holders = getImageHolders(definition);
  if (holders !== undefined) {
    const because = `it does not have this version's local image ${request.image}`;
    yield ['image', { attribute: 'agentId', in: [...holders], because }];
  }
  if (listBridgedLinks(definition).length > 0) {
    const because = 'its proxy listens only on loopback, which the container cannot reach';
    yield ['proxy', { attribute: PROXY_ATTRIBUTE, equals: 'yes', because }];
  }
  // Only an application with private networks is bound to an agent, once that has been chosen.
  const boundTo = findBoundAgent(store, definition);
  if (boundTo !== undefined) {
    const because = `the application ${settings.application} has its networks on ${boundTo}`;
    yield ['network', { attribute: 'agentId', equals: boundTo, because }];
  }
  if (agentId !== undefined) {
    const because = 'this instance belongs to another agent';
    yield ['index', { attribute: 'agentId', equals: agentId, because }];
  }
}

/** Returns a text that changes when a rule other than `volume` changes for the same version. */
export function getRulesKey(deps: Deps, { owner, definition, agentId }: NextTask): string {
  const [permission] = definition.request.image
    ? deps.serviceHost.listPermissionConstraints(owner)
    : [];
  const boundTo = agentId ?? findBoundAgent(deps.store, definition);
  return `${boundTo} ${getImageHolders(definition)} ${permission?.account}`;
}

/** Returns the open agents that may run each of the tasks, whatever room they have. */
export function listAllowedAgents(
  deps: Deps,
  tasks: readonly NextTask[],
  except?: readonly Rule[],
): readonly CandidateAgent[] {
  return deps.serviceHost.listAgents(tasks.map((task) => toResourcesRequest(deps, task, except)));
}

export function collectAllowedIds(deps: Deps, task: NextTask, except?: readonly Rule[]) {
  return new Set(listAllowedAgents(deps, [task], except).map(({ agentId }) => agentId));
}

/** Applies one rule after another to the open `agents`, and returns the one that rejects the last. */
export function findRejection(
  deps: Deps,
  task: NextTask,
  except: readonly Rule[] = [],
  agents = deps.serviceHost.listAgents([]),
): Rejection | undefined {
  const rules = RULES.filter((rule) => !except.includes(rule));
  let left = agents.map(({ agentId }) => agentId).sort();
  for (const [at, rule] of (['account', ...rules] as const).entries()) {
    const [agentId] = left;
    const omitted = [...except, ...rules.slice(at)];
    const allowed = collectAllowedIds(deps, task, omitted);
    left = left.filter((one) => allowed.has(one));
    if (agentId === undefined || left.length > 0) continue;
    const request = toResourcesRequest(deps, task, omitted);
    const { description, requirement } = deps.serviceHost.judgeAgent(agentId, request);
    const broken = requirement === 'permission' ? requirement : rule;
    const remedy = remedies[broken];
    return { rule: broken, agentId, reason: remedy ? `${description}; ${remedy}` : description };
  }
  return undefined;
}

/** Returns the cause and the remedy if no open agent may run the task. */
export function explainRejection(deps: Deps, task: NextTask, except: readonly Rule[]) {
  const agents = deps.serviceHost.listAgents([]);
  const found = findRejection(deps, task, except, agents);
  if (found === undefined && agents.length > 0) return undefined;
  const wait = explainDownHosts(deps, task, except);
  if (wait !== undefined) return wait;
  if (found === undefined) return 'no agent accepts tasks: start or undrain one';
  const verdict = `the agent ${found.agentId} is ${found.reason}`;
  if (found.rule !== 'written') return verdict;
  return `no agent satisfies the constraints (${verdict}): change them, or add an agent`;
}

export function explainDownHosts(deps: Deps, task: NextTask, except: readonly Rule[]) {
  return deps.serviceHost.explainDownHosts(toResourcesRequest(deps, task, except));
}

function toResourcesRequest(deps: Deps, task: NextTask, except?: readonly Rule[]) {
  return deps.tasks.toResourceRequest(toRequest(deps, task, except), task.owner);
}
