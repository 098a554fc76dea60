/** The handlers of the endpoints `mz.service.*`. They record what is wanted; the reconciler does it. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import type {
  EndpointHandlers,
  EndpointsIn,
  RequestContext,
} from '#actors/shared/scheduler/handlers.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MasterRequest } from '#protocol/nats/endpoints.ts';
import {
  type InstanceCount,
  PER_AGENT,
  type ServiceSpec,
} from '#protocol/services/service-spec.ts';
import type { InstanceOutput, ServiceChangeReply } from '#protocol/services/service-views.ts';
import type { ServiceSchedules } from '#protocol/services/spec/commands.ts';
import { Application, forService, type Payloads } from '../admission/application.ts';
import {
  checkCount,
  checkName,
  getManaged,
  readSpec,
  requireDeployable,
  requireSource,
} from '../admission/checks.ts';
import { planService } from '../admission/plan.ts';
import { checkShares } from '../admission/shares.ts';
import {
  checkVolumeAgents,
  checkVolumeOwnership,
  listResized,
} from '../admission/volume-checks.ts';
import type { ServiceRegistry } from '../discovery/registry.ts';
import type { IngressController } from '../ingress/controller.ts';
import { buildIngressSpec } from '../ingress/spec.ts';
import { toIngressView } from '../ingress/views.ts';
import { serviceChart } from '../model/charts.ts';
import type { TaskTemplate } from '../model/contract.ts';
import { isSameDefinition } from '../model/definitions.ts';
import {
  awaitsImage,
  type Definition,
  getDeployment,
  getTargetVersion,
  hasFailed,
  isRetired,
  listInstances,
  type Service,
} from '../model/records.ts';
import { getLatestDefinition } from '../rollout/config-changes.ts';
import type { DeploymentController } from '../rollout/deployments.ts';
import { chooseApplyNumber, recordNewSchedules, recordNewVersion } from '../rollout/last-apply.ts';
import { submitFill } from '../rollout/volume-restore.ts';
import { toDefinitionView } from '../status/definition.ts';
import { toDeploymentView, toStatus, toSummary } from '../status/views.ts';
import type { Deps } from '../store/deps.ts';
import { rollBackApplication } from './application-rollback.ts';
import { runOnce } from './commands.ts';
import { restart, rollBack } from './redeployments.ts';
import { createNoVersionError, toReply } from './replies.ts';

export interface HandlerDeps extends Deps {
  readonly registry: ServiceRegistry;
  readonly deployments: DeploymentController;
  readonly ingress: IngressController;
}

/** The output of these instances must fit into one reply. */
const LOGGED_INSTANCES_MAX = 32;

export function createServiceHandlers(deps: HandlerDeps): EndpointHandlers<EndpointsIn<'service'>> {
  const { store } = deps;
  return {
    'service.apply': { handle: (spec, context) => sealAndApply(deps, spec, context) },
    'service.ingress': (_, caller) => toIngressView(deps.ingress.getState(), caller),
    'service.setIngress': {
      handle(change, { respond, refuse }) {
        const spec = buildIngressSpec(deps, change);
        deps.ingress.publishRoutes();
        // Whichever operator asks, Caddy runs under the cluster's own account.
        sealAndApply(deps, spec, { caller: deps.getCaller(LOCAL_USER), respond, refuse });
      },
    },
    'service.plan': (spec, caller) => planService(deps, spec, caller),
    'service.applyAll': {
      handle({ services, schedules }, { caller, respond, refuse }) {
        const application = new Application(deps, services, caller);
        application.requireDeployable();
        const next = (payloads: Payloads) => {
          const { changes, commit } = application.prepareSchedules(schedules);
          const replies = applyAll(deps, application, payloads, schedules, caller);
          commit();
          respond({ services: replies, ...(changes.length > 0 && { schedules: changes }) });
        };
        application.seal(next, refuse);
      },
    },
    'service.planAll': ({ services, schedules }, caller) => {
      const application = new Application(deps, services, caller);
      const file = application.specs.map((one) =>
        forService(one.name, () => readSpec(deps, one, caller)),
      );
      const plan = (spec: ServiceSpec) =>
        forService(spec.name, () =>
          planService(deps, spec, caller, file, application.listObstacles(spec)),
        );
      const plans = application.addUpCapacity(application.specs.map(plan));
      const { changes } = application.prepareSchedules(schedules);
      return { services: plans, ...(changes.length > 0 && { schedules: changes }) };
    },
    'service.list': () => ({
      services: [...store.services.keys()].sort().map((name) => toSummary(deps, store.get(name))),
    }),
    'service.status': ({ name, deployment: number }, caller) => {
      const service = store.get(name);
      const found = service.deployments.findLast((one) => one.number === (number ?? one.number));
      if (found === undefined) throw createNoVersionError(name, `deployment ${number}`);
      return toStatus(deps, deps.registry, service, found, caller);
    },
    'service.definition': ({ name }, caller) => toDefinitionView(getManaged(deps, name, caller)),
    'service.history': ({ name }, caller) => {
      const service = store.get(name);
      const views = service.deployments.map((one) => toDeploymentView(service, one, caller));
      return { deployments: views.reverse() };
    },
    'service.logs': { handle: (request, context) => readLogs(deps, request, context) },
    'service.scale': ({ name, count }, caller) =>
      scale(deps, getManaged(deps, name, caller), count, caller),
    'service.restart': (request, caller) => restart(deps, request, caller),
    'service.rollback': { handle: (request, context) => rollBack(deps, request, context) },
    'service.rollbackAll': {
      handle: ({ application }, context) => rollBackApplication(deps, application, context),
    },
    'service.promote': (request, caller) => promote(deps, request, caller),
    'service.fillVolume': ({ name }, caller) => ({ taskId: submitFill(deps, name, caller) }),
    'service.run': {
      handle(request, { caller, respond, refuse }) {
        const next = () => {
          const taskId = runOnce(deps, request, caller);
          respond({ taskId, number: deps.tasks.get(taskId)!.number });
        };
        deps.tasks.checkLease(request.lease, next, refuse);
      },
    },
    'service.stop': ({ name }, caller) => stop(deps, name, 'STOP_REQUESTED', caller),
    'service.remove': ({ name }, caller) => stop(deps, name, 'REMOVE_REQUESTED', caller),
  };
}

function sealAndApply(
  deps: HandlerDeps,
  spec: ServiceSpec,
  {
    caller,
    respond,
    refuse,
  }: Pick<RequestContext<ServiceChangeReply>, 'caller' | 'respond' | 'refuse'>,
): void {
  const { task, owner, definition, count } = readSpec(deps, spec, caller);
  requireDeployable(deps, definition, owner, count);
  const next = (template: TaskTemplate) => respond(apply(deps, spec, template, caller));
  deps.tasks.seal({ request: task, owner }, next, refuse);
}

/** Repeats all checks, because other requests may have run while the secrets were being stored. */
function apply(deps: HandlerDeps, spec: ServiceSpec, { payload }: TaskTemplate, caller: Caller) {
  const { owner, count, definition } = readSpec(deps, spec, caller);
  requireDeployable(deps, { ...definition, payload }, owner, count);
  requireSource(deps, spec, caller);
  return deploy(deps, spec, payload, caller, chooseApplyNumber(deps, spec.application));
}

/** Like `apply`, repeats all checks. The replies are in the order of the deployments. */
function applyAll(
  deps: HandlerDeps,
  application: Application,
  payloads: Payloads,
  schedules: ServiceSchedules,
  caller: Caller,
) {
  application.requireDeployable(payloads);
  for (const spec of application.specs)
    forService(spec.name, () => requireSource(deps, spec, caller));
  const numbers = new Map(
    application.specs.map((spec) => [spec.application, chooseApplyNumber(deps, spec.application)]),
  );
  for (const [name, number] of numbers) recordNewSchedules(deps, name, schedules, number);
  const replies = application.specs.map((spec) => {
    const after = application.listPredecessors(spec.name);
    const applyNumber = numbers.get(spec.application)!;
    return deploy(deps, spec, payloads.get(spec.name), caller, applyNumber, after);
  });
  // A service whose own definition is unchanged may refer to a port that another one of this
  // request has changed. Its deployment starts here, so that the reply can name it.
  return replies.map(({ name, changed, deployment }) => {
    const service = deps.store.get(name);
    deps.deployments.deployLinkChange(service);
    return toReply(
      deps,
      service,
      changed || getDeployment(service).number > deployment.number,
      caller,
    );
  });
}

function deploy(
  deps: HandlerDeps,
  spec: ServiceSpec,
  payload: TaskTemplate['payload'],
  caller: Caller,
  applyNumber: number,
  after: readonly string[] = [],
): ServiceChangeReply {
  const { service: existing, owner, count, ...read } = readSpec(deps, spec, caller);
  const definition = { ...read.definition, payload };
  deps.serviceHost.volumes.grow(listResized(deps, { definition, owner, count }), owner);
  const service = existing ?? deps.store.addService({ name: spec.name, owner, count });
  deps.store.recordWrittenValues(service, definition);
  if (existing && isApplied(existing, definition)) {
    // The file is unchanged, but its tag may name a newer image by now. We have an agent look the
    // tag up, and a deployment starts only if the image differs.
    if (definition.isUnresolved && !awaitsImage(service)) {
      service.imageCheck = { author: caller.name, after, applyNumber };
      service.volatile.imageFetches.clear();
      deps.store.saveService(service);
    }
    return scale(deps, existing, count, caller);
  }
  recordNewVersion(deps, service, definition, applyNumber);
  deps.deployments.start(service, definition, {
    cause: 'apply',
    author: caller.name,
    count,
    after,
  });
  return toReply(deps, service, true, caller);
}

/** Whether the service runs the definition, or is on its way there. After a failure it does not. */
function isApplied(service: Service, definition: Definition): boolean {
  const target = getTargetVersion(service);
  const { chart, cause } = getDeployment(service);
  // After a deployment has failed without a rollback, scaling keeps the instances of the other
  // version. That scaling succeeds, but applying the file must still replace them.
  const keepsOutdated =
    cause === 'scale' &&
    listInstances(service).some((one) => one.version !== target.number && !isRetired(one));
  const hasSucceeded = chart.value === 'succeeded' && !listInstances(service).some(hasFailed);
  const isOnCourse = service.chart.isActive && (chart.isActive || hasSucceeded);
  return isOnCourse && !keepsOutdated && isSameDefinition(target, definition);
}

/** A deployment that is in progress takes over the new count. */
function scale(deps: HandlerDeps, service: Service, count: InstanceCount, caller: Caller) {
  checkName(deps, service.name);
  checkShares(deps, service.owner, [{ name: service.name, count }]);
  const definition = getTargetVersion(service);
  const mayGrow =
    count === PER_AGENT || service.count === PER_AGENT
      ? count !== service.count
      : count > service.count;
  if (mayGrow)
    deps.tasks.admit('service', { request: definition.request, owner: service.owner }, caller);
  checkCount(definition, count);
  checkVolumeOwnership(deps, { definition, owner: service.owner, count });
  checkVolumeAgents(deps, { definition, owner: service.owner, count });
  const { chart } = getDeployment(service);
  const isChanged = count !== service.count || !service.chart.isActive;
  if (!chart.isFinal) {
    service.count = count;
    if (isChanged) service.volatile.progress = undefined;
    deps.store.saveService(service);
  } else if (isChanged || chart.value !== 'succeeded') {
    // The last deployment has ended. Unless it has succeeded, even the same count starts another.
    const request = { cause: 'scale', author: caller.name, count } as const;
    const latest = getLatestDefinition(deps.store, service);
    // A running service keeps the secrets that it has, even if a later value has failed.
    const next = service.chart.isActive ? latest : deps.store.config.pinSecrets(latest);
    deps.deployments.start(service, next, request);
  }
  return toReply(deps, service, isChanged, caller);
}

function promote(
  deps: HandlerDeps,
  { name, ifVersion }: MasterRequest<'service.promote'>,
  caller: Caller,
): ServiceChangeReply {
  const service = getManaged(deps, name, caller);
  const { chart, version } = getDeployment(service);
  if (version !== (ifVersion ?? version))
    throw new MesozooError(
      'BAD_VERSION',
      `the latest deployment of ${name} has version ${version}, not ${ifVersion}: review it with "mesozoo service status ${name}"`,
    );
  const { value } = chart;
  // A repeated request finds the deployment rolling.
  if (value === 'rolling') return toReply(deps, service, false, caller);
  if (value !== 'awaitingPromotion')
    throw new MesozooError(
      'BAD_REQUEST',
      value === 'canary'
        ? `the canaries of ${service.name} are not all available yet: wait for them, or roll back`
        : `the service ${service.name} has no canaries to promote: apply a new version with update.canary`,
    );
  deps.store.sendToDeployment(service, 'PROMOTED');
  return toReply(deps, service, true, caller);
}

function stop(
  deps: HandlerDeps,
  name: string,
  event: 'STOP_REQUESTED' | 'REMOVE_REQUESTED',
  caller: Caller,
): ServiceChangeReply {
  const service = getManaged(deps, name, caller);
  const isChanged = serviceChart.canHandle(service.chart, event);
  deps.deployments.end(service, 'CANCELLED', `${caller.name} stopped the service`);
  service.imageCheck = undefined;
  if (isChanged) deps.store.sendToService(service, event);
  if (event === 'REMOVE_REQUESTED') deps.schedules.removeAll(name);
  return toReply(deps, service, isChanged, caller);
}

function readLogs(
  deps: HandlerDeps,
  { name, index: wanted }: MasterRequest<'service.logs'>,
  { caller, respond }: RequestContext<{ instances: InstanceOutput[] }>,
): void {
  const instances = listInstances(getManaged(deps, name, caller))
    .filter(({ index, taskId }) => taskId !== undefined && index === (wanted ?? index))
    .sort((a, b) => a.index - b.index)
    .slice(0, LOGGED_INSTANCES_MAX)
    .map(({ index, version, taskId }) => ({
      index,
      version,
      taskId: taskId!,
      stdout: '',
      stderr: '',
    }));
  let pending = 2 * instances.length;
  if (pending === 0) respond({ instances });
  for (const output of instances)
    for (const stream of ['stdout', 'stderr'] as const)
      deps.tasks.readTail(output.taskId, stream, (text) => {
        output[stream] = text;
        if (--pending === 0) respond({ instances });
      });
}
