/** Checks what a service needs of other services. */
import { MesozooError } from '#protocol/core/errors.ts';
import { findCycle } from '#protocol/services/dependency-order.ts';
import { getNetwork } from '#protocol/tasks/spec/container-request.ts';
import { listBridgedLinks, resolveLink, type SettingsLookup } from '../needs/links.ts';
import { BINDING_RULES, findRejection, type NextTask } from '../placement/rules.ts';
import type { Deps } from '../store/deps.ts';

/** `lookUpOther` finds the other services. Throws NO_SERVICE, DEPENDENCY_CYCLE or BAD_REQUEST. */
export function checkRelations(deps: Deps, task: NextTask, lookUpOther: SettingsLookup): void {
  const { definition } = task;
  const { name, dependsOn = [], interpolation } = definition.settings;
  const lookUp: SettingsLookup = (one) => (one === name ? definition.settings : lookUpOther(one));
  for (const [index, dependency] of dependsOn.entries())
    if (lookUp(dependency) === undefined)
      throw new MesozooError(
        'NO_SERVICE',
        `dependsOn.${index}: there is no service ${dependency}: apply it, or correct the name`,
      );
  for (const { service, condition } of definition.settings.conditions ?? [])
    if (condition === 'completed' && lookUp(service)!.restart === undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `dependsOn.${dependsOn.indexOf(service)}: the service ${service} is always restarted, so it never completes: set its restart to on-failure or never`,
      );
  const cycle = findCycle(name, (one) => lookUp(one)?.dependsOn ?? []);
  if (cycle !== undefined)
    throw new MesozooError(
      'DEPENDENCY_CYCLE',
      `dependsOn: no service of the cycle ${cycle.join(' → ')} could start: remove one dependency`,
    );
  for (const link of interpolation?.links ?? []) {
    const port = resolveLink(lookUp, link);
    if (typeof port === 'string') throw new MesozooError('BAD_REQUEST', `service.${link}: ${port}`);
  }
  if (interpolation?.links.length && getNetwork(definition.request) === 'none')
    throw new MesozooError(
      'BAD_REQUEST',
      `service.${interpolation.links[0]}: the network none reaches no service: choose another network`,
    );
  if (listBridgedLinks(definition).length === 0) return;
  if (
    findRejection(deps, task, [...BINDING_RULES, 'written', 'engine', 'podman', 'image'])?.rule ===
    'proxy'
  )
    throw new MesozooError(
      'BAD_REQUEST',
      `service.${interpolation!.links[0]}: a container with a network of its own cannot reach a proxy on loopback, and no agent has a Docker bridge on its host: use the network host, without containerPort and publish, or start the cluster with --proxy-host 0.0.0.0`,
    );
}
