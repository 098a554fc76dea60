/** The checks that a request to change a service must pass before anything is changed. */

import { type Caller, requireManagePermission } from '#actors/shared/auth/caller.ts';
import { measureEncrypted } from '#actors/shared/auth/record-cipher.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { requireWithinLongest } from '#protocol/cluster/role-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { INGRESS_SERVICE } from '#protocol/services/ingress.ts';
import { PRIVILEGED_PORT_MAX } from '#protocol/services/ports.ts';
import {
  findOverlaps,
  type InstanceCount,
  PER_AGENT,
  type ServiceSpec,
  splitSpec,
} from '#protocol/services/service-spec.ts';
import { listVolumesIn } from '#protocol/services/spec/volumes.ts';
import { isWorker } from '#protocol/services/spec/worker-command.ts';
import { chooseContainerUser } from '../instances/user.ts';
import { digestPrivateFields } from '../model/definitions.ts';
import {
  type Definition,
  type Deployment,
  getTargetVersion,
  isReady,
  listInstances,
  listListeningVersions,
  type Service,
} from '../model/records.ts';
import { markUnresolved } from '../needs/image.ts';
import { lookUpIn } from '../needs/links.ts';
import { checkMembership, listMembers } from '../needs/membership.ts';
import { checkRelativeMounts } from '../needs/mounts.ts';
import { assignAgentIndexes } from '../placement/per-agent.ts';
import {
  BINDING_RULES,
  explainDownHosts,
  explainRejection,
  findRejection,
} from '../placement/rules.ts';
import type { Deps } from '../store/deps.ts';
import { checkReplacements, type ProposedVersion } from './capacity.ts';
import { checkDomains } from './domains.ts';
import { listHostPorts, type UsedPort, usesPort } from './host-ports.ts';
import { checkRelations } from './relations.ts';
import { authorizeRoute } from './routes.ts';
import { checkShares } from './shares.ts';
import {
  checkVolumeAgents,
  checkVolumeNames,
  checkVolumeOwnership,
  checkVolumesKept,
  listResized,
} from './volume-checks.ts';

/** Returns a service that the caller owns or manages. Throws NO_SERVICE or NOT_ALLOWED. */
export function getManaged({ store }: Deps, name: string, caller: Caller): Service {
  const service = store.get(name);
  const { queue } = getTargetVersion(service).request;
  requireManagePermission(caller, service.owner, queue, `the service ${name}`);
  return service;
}

/** A role's manager must not choose a command that runs under the owner's account. Throws NOT_ALLOWED. */
export function requireOwner({ name, owner }: Service, caller: Caller, remedy: string): void {
  if (owner !== caller.name && !caller.may('operate'))
    throw new MesozooError(
      'NOT_ALLOWED',
      `the service ${name} belongs to ${owner}: ${remedy} ${owner} or an operator`,
    );
}

/** Authorizes a spec, and returns its definition, still without a payload. Throws NOT_ALLOWED or BAD_REQUEST. */
export function readSpec(deps: Deps, spec: ServiceSpec, caller: Caller) {
  if (spec.name === INGRESS_SERVICE && caller.name !== LOCAL_USER)
    throw new MesozooError(
      'NOT_ALLOWED',
      `name: ${INGRESS_SERVICE} is the service of "mesozoo service ingress": choose another name`,
    );
  const service = deps.store.services.get(spec.name);
  // Volumes are scoped by owner, so the services of an application must have the same one.
  const owned = service ?? listMembers(deps.store, spec.application)[0];
  const owner = owned?.owner ?? caller.name;
  const subject = spec.application === undefined ? 'name' : 'name for the application';
  if (owned !== undefined) requireOwner(owned, caller, `choose another ${subject}, or ask`);
  checkMembership(deps.store, spec);
  const { task, settings } = splitSpec(spec);
  if (isWorker(task) && !deps.isEnabled('calls'))
    throw new MesozooError(
      'NOT_FINALIZED',
      'functions: workers need the cluster version 1.6: run "mesozoo upgrade finalize"',
    );
  const current = service && getTargetVersion(service);
  const privileged = listHostPorts(settings).find(
    (one) => one.port <= PRIVILEGED_PORT_MAX && !(current && usesPort(current.settings, one)),
  );
  if (privileged && !caller.may('operate'))
    throw new MesozooError(
      'NOT_ALLOWED',
      `${privileged.field}: only operators may use a port up to ${PRIVILEGED_PORT_MAX}: choose a higher one`,
    );
  authorizeRoute(deps.store, settings, owner, caller);
  deps.tasks.admit('service', { request: task, owner }, caller);
  // Instances are exempt from the role's time limit, but `beforeDeploy` is not.
  requireWithinLongest(
    deps.getTimeLimits(task.queue),
    settings.beforeDeploy?.timeoutSeconds,
    'beforeDeploy.timeoutSeconds',
  );
  checkRelativeMounts({ request: task, settings }, service);
  const written: Definition = {
    ...digestPrivateFields(task, deps.seal),
    settings,
    pins: deps.store.config.pin({ settings, request: task }),
    restartedBy: current?.restartedBy,
    ...(spec.image && !spec.healthCheck && !spec.readinessCheck && { writesNoCheck: true }),
  };
  const containerUser = chooseContainerUser(deps, written, owner, service);
  const definition = markUnresolved(service, { ...written, containerUser });
  const count = spec.count ?? service?.count ?? 1;
  return { service, owner, task, definition, count };
}

/** A plan leaves this check out, because a dry run uploads nothing. Throws NO_SOURCE. */
export function requireSource(deps: Deps, spec: ServiceSpec, caller: Caller): void {
  if (spec.source !== undefined)
    deps.sources.require({ owner: readSpec(deps, spec, caller).owner, id: spec.source });
}

export interface AdmissionOptions {
  /** Default: `apply`. */
  readonly cause?: Deployment['cause'];
  /** Finds the services that the definition refers to. Default: those in the store. */
  readonly lookUp?: ReturnType<typeof lookUpIn>;
  readonly releasing?: ProposedVersion['releasing'];
}

/** Throws the first error of `listObstacles`. */
export function requireDeployable(
  deps: Deps,
  definition: Definition,
  owner: string,
  count: InstanceCount,
  options?: AdmissionOptions,
): void {
  const [error] = listObstacles(deps, definition, owner, count, options);
  if (error !== undefined) throw error;
}

/** Returns all reasons why the definition cannot be deployed now. `lookUp` finds other services. */
export function listObstacles(
  deps: Deps,
  definition: Definition,
  owner: string,
  count: InstanceCount,
  { releasing, cause = 'apply', lookUp = lookUpIn(deps.store) }: AdmissionOptions = {},
): MesozooError[] {
  const proposal = { definition, owner, count };
  const { name, config } = definition.settings;
  const checks = [
    () => checkName(deps, name),
    () => checkShares(deps, owner, [{ name, count }]),
    () => checkSize(definition, deps.getRecordBytesMax()),
    () => checkRelations(deps, proposal, lookUp),
    () => checkEngine(deps, definition, owner),
    () => checkConfigSize(deps, definition),
    ...listHostPorts(definition.settings).map((port) => () => checkPort(deps, name, port)),
    () => checkDomains(deps, owner, [definition.settings]),
    () => count === PER_AGENT && checkAgents(deps, definition),
    () => checkCount(definition, count),
    () => deps.checkVolumes(listVolumesIn(definition.settings, 'external'), owner),
    () => checkVolumeOwnership(deps, proposal),
    () => checkVolumeAgents(deps, proposal),
    () => cause === 'apply' && checkVolumeNames(deps, proposal),
    () => checkVolumesKept(deps, proposal),
    () =>
      cause === 'apply' && deps.serviceHost.volumes.checkGrowth(listResized(deps, proposal), owner),
    ...config.map((mapping) => () => deps.store.config.resolve(mapping.key, definition.pins)),
  ];
  const errors = collectErrors(checks);
  // The other checks name a more precise cause.
  if (errors.length > 0) return errors;
  return collectErrors([() => checkReplacements(deps, { ...proposal, releasing }, cause)]);
}

export function collectErrors(checks: readonly (() => unknown)[]): MesozooError[] {
  return checks.flatMap((check) => {
    try {
      check();
      return [];
    } catch (error) {
      if (error instanceof MesozooError) return error;
      throw error;
    }
  });
}

/** Throws BAD_REQUEST if the service is being removed. */
export function checkName({ store: { services } }: Deps, name: string): void {
  if (services.get(name)?.chart.value === 'removing')
    throw new MesozooError(
      'BAD_REQUEST',
      `the service ${name} is being removed: apply its file when its instances have stopped`,
    );
}

/** Throws BAD_REQUEST if a singleton would have several instances. */
export function checkCount(definition: Definition, count: InstanceCount): void {
  const [issue] = findOverlaps(definition, count);
  if (issue) throw new MesozooError('BAD_REQUEST', `${issue.path.join('.')}: ${issue.message}`);
}

/**
 * Refuses a new service if every agent that could run it has Podman, which runs images only as
 * batch tasks. A service may wait for a Docker engine that has stopped, but this wait would not
 * end. While an agent or host is down or drained, it may be the one with Docker, so we accept the
 * service.
 */
function checkEngine(deps: Deps, definition: Definition, owner: string): void {
  if (!definition.request.image || deps.store.services.has(definition.settings.name)) return;
  const task = { owner, definition };
  const found = findRejection(deps, task, BINDING_RULES);
  if (found?.rule !== 'podman' || !deps.serviceHost.areAllAgentsOpen()) return;
  if (explainDownHosts(deps, task, BINDING_RULES) === undefined)
    throw new MesozooError('BAD_REQUEST', `image: the agent ${found.agentId} is ${found.reason}`);
}

/** With `per-agent`, a misspelled constraint would stop every instance, and that would be a success. */
function checkAgents(deps: Deps, definition: Definition): void {
  const service = deps.store.services.get(definition.settings.name);
  if (service === undefined || !listInstances(service).some(isReady)) return;
  const { name, owner } = service;
  if (assignAgentIndexes(deps, definition, service, owner).indexes.length > 0) return;
  const cause = explainRejection(deps, { owner, definition }, BINDING_RULES);
  throw new MesozooError(
    'BAD_REQUEST',
    `all instances of ${name} would stop, since ${cause}. If that is intended, stop the service first`,
  );
}

/** A write that the tree rejects would make the leader step down. */
function checkSize(definition: Definition, bytesMax: number): void {
  const bytes = measureEncrypted(definition);
  if (bytes > bytesMax)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the service would be stored in ${bytes} bytes, more than ${bytesMax}: send fewer files or variables`,
    );
}

/** Throws PAYLOAD_TOO_LARGE if the current values, after `change`, would not fit into a task. */
export function checkConfigSize(
  { store }: Deps,
  { settings }: Definition,
  change?: { readonly key: string; readonly value: string },
): void {
  let bytes = 0;
  for (const { key } of settings.config) {
    const current = key === change?.key ? change : store.config.listVersions(key)[0];
    bytes += Buffer.byteLength(current?.value ?? '');
  }
  if (bytes > limits.configBytesPerService)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the service ${settings.name} would map ${bytes} bytes of configuration, more than ${limits.configBytesPerService}: use shorter values, or map fewer keys`,
    );
}

function checkPort({ store, serviceHost }: Deps, name: string, port: UsedPort): void {
  const { port: listen, field } = port;
  const holder = [...store.services.values()].find((service) =>
    listListeningVersions(service).some(({ settings }) => usesPort(settings, port)),
  );
  if (holder?.name === name) return;
  if (holder !== undefined)
    throw new MesozooError(
      'PORT_IN_USE',
      `${field}: port ${listen} belongs to the service ${holder.name}: choose another port, or remove that service`,
    );
  // A proxy would take the port while its server restarts.
  if (serviceHost.isClusterPort(listen))
    throw new MesozooError(
      'PORT_IN_USE',
      `${field}: port ${listen} belongs to one of the cluster's own servers: choose another port`,
    );
  for (const { agentId, total } of serviceHost.listAgents([]))
    for (const [first, last] of total.ports)
      if (first <= listen && listen <= last)
        throw new MesozooError(
          'PORT_IN_USE',
          `${field}: the agent ${agentId} allocates the ports ${first} to ${last} to tasks: choose another port`,
        );
}
