/**
 * Decides who may receive a named secret and which value, and finds outdated values
 * (docs/design/services.md#named-secrets).
 */

import type { SecretDelivery } from '#actors/client/system/bundled-framework.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import {
  getDeployment,
  getTargetVersion,
  getVersion,
  listNeededVersions,
  type Service,
} from '../model/records.ts';
import { isSecret, isSecretFile, toSecretKey, toSecretName } from '../model/secrets.ts';
import type { ConfigStore } from '../store/config-store.ts';
import type { ServiceStore } from '../store/service-store.ts';

/** Throws NO_SECRET, NOT_ALLOWED or PAYLOAD_TOO_LARGE unless `owner` can receive the secrets. */
export function requireSecrets(config: ConfigStore, request: TaskRequest, owner: string): void {
  const names = [...new Set(request.namedSecrets?.map(({ name }) => name))];
  const missing = names.filter((name) => !config.has(toSecretKey(name)));
  if (missing.length > 0)
    throw new MesozooError(
      'NO_SECRET',
      `there is no secret ${missing.join(', and no secret ')}: run "mesozoo secret set ${missing.length > 1 ? 'NAME' : missing[0]}" as ${owner}, or as an operator with --owner ${owner}`,
    );
  for (const name of names) {
    const holder = config.get(toSecretKey(name)).owner;
    if (holder !== owner)
      throw new MesozooError(
        'NOT_ALLOWED',
        `the secret ${name} belongs to ${holder}, so no service, schedule or task of ${owner} can receive it: set a secret of another name`,
      );
  }
  checkSecretsSize(config, request, 'the task');
}

/**
 * Throws PAYLOAD_TOO_LARGE if the values, after `change`, would not fit into the message that
 * launches a task. `subject` names what has the request.
 */
export function checkSecretsSize(
  config: ConfigStore,
  { namedSecrets = [] }: TaskRequest,
  subject: string,
  change?: { readonly name: string; readonly bytes: number },
): void {
  let bytes = 0;
  for (const { name } of namedSecrets)
    bytes +=
      name === change?.name
        ? change.bytes
        : (config.listVersions(toSecretKey(name))[0]?.secretBytes ?? 0);
  if (bytes > limits.namedSecretsBytes)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `${subject} would receive more than ${limits.namedSecretsBytes} bytes of named secrets: use shorter values, or fewer secrets`,
    );
}

/**
 * Returns the values for an attempt that starts now. The task of an instance gets those that its
 * version has pinned. Any other gets the current ones, also `beforeDeploy` and `service run`.
 */
export function listDeliveries(
  store: ServiceStore,
  { id, owner, request }: { id: string; owner: string; request: TaskRequest },
): SecretDelivery[] {
  const instance = store.instancesByTask.get(id);
  const { pins = [] } = instance ? getVersion(store.get(instance.service), instance.version) : {};
  return (request.namedSecrets ?? []).map((secret) => {
    const key = toSecretKey(secret.name);
    const pin = pins.find((one) => one.key === key);
    const version = pin ? store.config.findPinned(pin) : store.config.listVersions(key)[0];
    // The admission has checked the owner, but a record may have been lost and made anew since.
    return { ...secret, id: version?.owner === owner ? version.value : undefined };
  });
}

/**
 * Maps the ids of the sets that named secrets and services need to their owners. An earlier value
 * of a named secret is needed only while an instance may start with it.
 */
export function findServiceSecretOwners({ config, services }: ServiceStore): Map<string, string> {
  const secrets = config.list().filter(isSecret);
  const owners = new Map(secrets.map(({ value, owner }) => [value, owner]));
  for (const service of services.values()) {
    const pins = listNeededVersions(service).flatMap((version) => version.pins.filter(isSecret));
    const ids = [
      ...pins.map((pin) => config.findPinned(pin)?.value),
      ...service.volatile.versions.values().map(({ payload }) => payload?.secretsId),
    ];
    for (const id of ids) if (id !== undefined) owners.set(id, service.owner);
  }
  return owners;
}

/**
 * Returns the named secrets whose current value the service has failed to deploy. A stopped service
 * has none, because it gets the current values at its next start.
 */
export function listOutdatedSecrets(config: ConfigStore, service: Service): string[] {
  if (!service.chart.isActive || !getDeployment(service).chart.isFinal) return [];
  return getTargetVersion(service)
    .pins.filter((pin) => isSecret(pin) && !config.isCurrent(pin))
    .map(({ key }) => toSecretName(key));
}

/** Yields a problem if a failed deployment has left the service with earlier secrets. */
export function* listSecretProblems(config: ConfigStore, service: Service): Generator<Problem> {
  const { name, owner } = service;
  const problem = {
    code: 'SECRET_OUTDATED',
    severity: 'warning',
    object: `service/${name}`,
    owner,
  } as const;
  const outdated = listOutdatedSecrets(config, service);
  if (outdated.length > 0)
    yield {
      ...problem,
      message: `the service ${name} runs with an earlier value of the secret ${outdated.join(' and ')}, because the current one could not be deployed`,
      remedy: `${owner} can correct the value with "mesozoo secret set ${outdated[0]}", or deploy it as it is with "mesozoo service restart ${name}"`,
    };
  else if (service.chart.isActive && hasUndeployedValues(service))
    yield {
      ...problem,
      message: `the service ${name} runs with other secrets than were last applied, because that deployment has failed`,
      remedy: `${owner} can run "mesozoo service apply" again, with the values that are valid now`,
    };
}

/** Whether the last deployment has failed to replace a secret that is passed by value. */
function hasUndeployedValues(service: Service): boolean {
  const { chart, version } = getDeployment(service);
  const { payload: running } = getTargetVersion(service);
  const { payload: tried } = getVersion(service, version);
  if (!chart.isFinal || !running || !tried) return false;
  // One id covers all variables, so it shows a replaced value only if they have the same names.
  const hasSameNames = `${running.secrets?.toSorted()}` === `${tried.secrets?.toSorted()}`;
  if (hasSameNames && running.secretsId !== tried.secretsId) return true;
  return running.files
    .filter(isSecretFile)
    .some(({ path, sha256 }) =>
      tried.files.some((one) => one.path === path && one.sha256 !== sha256),
    );
}
