/** The handlers of the endpoints `mz.config.*`. */

import { type Caller, requirePermission } from '#actors/shared/auth/caller.ts';
import { toHolder } from '#actors/shared/auth/shared-limit.ts';
import type { EndpointHandlers, EndpointsIn } from '#actors/shared/scheduler/handlers.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MasterRequest } from '#protocol/nats/endpoints.ts';
import type { ConfigChangeReply, ConfigVersionView } from '#protocol/services/config-api.ts';
import { checkConfigSize } from '../admission/checks.ts';
import {
  getDeployment,
  getVersion,
  listInstances,
  listLiveVersions,
  type Service,
} from '../model/records.ts';
import { isSecret } from '../model/secrets.ts';
import type { ConfigStore, ConfigVersion } from '../store/config-store.ts';
import type { HandlerDeps } from './service-handlers.ts';

type Change = Omit<MasterRequest<'config.set'>, 'value'>;

const PREVIEW_LENGTH = 200;

export function createConfigHandlers(deps: HandlerDeps): EndpointHandlers<EndpointsIn<'config'>> {
  const { config } = deps.store;
  return {
    'config.set': (request, caller) => setValue(deps, request, caller, () => request.value),
    'config.rollback': (request, caller) =>
      setValue(deps, request, caller, () => {
        const { key, version = config.get(key).version - 1 } = request;
        return getConfigVersion(config, key, version).value;
      }),
    'config.get': ({ key, version = config.get(key).version }) => {
      const found = getConfigVersion(config, key, version);
      return { ...toPreview(found), value: found.value };
    },
    'config.list': ({ prefix }) => {
      const found = config.list().filter((one) => !isSecret(one) && one.key.startsWith(prefix));
      return { keys: found.sort((a, b) => (a.key < b.key ? -1 : 1)).map(toPreview) };
    },
    'config.history': ({ key }) => {
      const [, ...earlier] = config.listVersions(key);
      return { versions: [config.get(key), ...earlier].map(toPreview) };
    },
    'config.remove': (request, caller) => removeKey(deps, request, caller),
  };
}

function setValue(
  deps: HandlerDeps,
  change: Change,
  caller: Caller,
  getValue: () => string,
): ConfigChangeReply {
  const { store, registry } = deps;
  const { key, ifVersion, idempotencyKey } = change;
  const repeated = findRepeated(deps, key, idempotencyKey);
  if (repeated) return toReply(deps, repeated, true);
  admitChange(deps, change, caller);
  const [current] = store.config.listVersions(key);
  const value = getValue();
  // Of two compare-and-sets from one version only one may succeed, whatever their values.
  if (current?.value === value && ifVersion === undefined) return toReply(deps, current, false);
  for (const version of listConsumers(deps, key).flatMap(listLiveVersions))
    checkConfigSize(deps, version, { key, value });
  const owner = current?.owner ?? caller.name;
  const added = addVersion(deps, { key, value, owner, idempotencyKey }, caller);
  deps.afterCommit(() => registry.publishConfig(key, value));
  return toReply(deps, added, true);
}

/** Finds the change of a request that was sent again, for example because a failover lost our reply. */
export function findRepeated({ store }: HandlerDeps, key: string, idempotencyKey?: string) {
  const versions = idempotencyKey === undefined ? [] : store.config.listVersions(key);
  return versions.find((one) => one.idempotencyKey === idempotencyKey);
}

/** Stores the next version of a key or secret, and deploys it. Throws QUOTA_EXCEEDED. */
export function addVersion(
  deps: HandlerDeps,
  change: Omit<ConfigVersion, 'sequence' | 'version' | 'author' | 'atMs'>,
  caller: Caller,
): ConfigVersion {
  const { store, deployments, ports } = deps;
  const [current] = store.config.listVersions(change.key);
  const version = (current?.version ?? 0) + 1;
  const added = store.config.add(
    { ...change, version, author: caller.name, atMs: ports.clock.wallMs() },
    store.listPinned(),
    toHolder(caller).allowance,
  );
  for (const service of listConsumers(deps, change.key)) {
    deployments.deployConfigChange(service);
    store.changed.add(service);
  }
  return added;
}

function removeKey(
  deps: HandlerDeps,
  change: MasterRequest<'config.remove'>,
  caller: Caller,
): ConfigVersionView {
  const { key } = change;
  const current = deps.store.config.get(key);
  admitChange(deps, change, caller);
  const [consumer] = listConsumers(deps, key);
  if (consumer !== undefined && !change.force)
    throw new MesozooError(
      'BAD_REQUEST',
      `the service ${consumer.name} maps the configuration key ${key}: remove the mapping first, or use --force`,
    );
  deps.store.config.remove(key);
  deps.afterCommit(() => deps.registry.publishConfig(key, undefined));
  return toPreview(current);
}

/** Throws NOT_ALLOWED or BAD_VERSION. */
function admitChange(deps: HandlerDeps, { key, ifVersion }: Change, caller: Caller): void {
  const { config } = deps.store;
  const { owner = caller.name, version = 0 } = config.listVersions(key)[0] ?? {};
  if (!deps.serviceHost.maySubmit(caller.name)) requirePermission(caller, 'submit');
  if (owner !== caller.name && !caller.may('operate'))
    throw new MesozooError(
      'NOT_ALLOWED',
      `the configuration key ${key} belongs to ${owner}: choose another key, or ask ${owner} or an operator`,
    );
  // Whoever creates a removed key again controls the services that still map it.
  const foreign = version === 0 && listConsumers(deps, key).find((one) => one.owner !== owner);
  if (foreign && !caller.may('operate'))
    throw new MesozooError(
      'NOT_ALLOWED',
      `the service ${foreign.name} of ${foreign.owner} still maps the removed configuration key ${key}: choose another key, or ask an operator`,
    );
  if (version !== (ifVersion ?? version))
    throw new MesozooError(
      'BAD_VERSION',
      `the configuration key ${key} has version ${version}, not ${ifVersion}: read it again`,
    );
}

/** Throws NO_CONFIG_KEY or NO_VERSION. */
function getConfigVersion(config: ConfigStore, key: string, version: number): ConfigVersion {
  const found = config.listVersions(key).find((one) => one.version === version);
  if (found !== undefined) return found;
  const missing = version === 0 ? 'earlier version' : `version ${version}`;
  throw new MesozooError(
    'NO_VERSION',
    `the configuration key ${config.get(key).key} has no ${missing}: "mesozoo config history ${key}" lists what is retained`,
  );
}

/** Returns the services that run, or may start, an instance that maps the key or uses the secret. */
function listConsumers({ store }: HandlerDeps, key: string): Service[] {
  return [...store.services.values()].filter((service) =>
    listInstances(service)
      .map(({ version }) => getVersion(service, version))
      .concat(listLiveVersions(service))
      .some(({ settings, pins }) => [...settings.config, ...pins].some((one) => one.key === key)),
  );
}

/** Returns the consumers of the version's key, each with the deployment that a new version has started. */
export function listDeployments(deps: HandlerDeps, version: ConfigVersion, isNew: boolean) {
  return listConsumers(deps, version.key).map((service) => {
    const { number, cause } = getDeployment(service);
    const isStarted = isNew && cause === 'config' && service.configSequence >= version.sequence;
    return { name: service.name, deployment: isStarted ? number : undefined };
  });
}

function toReply(deps: HandlerDeps, version: ConfigVersion, isNew: boolean): ConfigChangeReply {
  return { ...toPreview(version), services: listDeployments(deps, version, isNew) };
}

function toPreview({ sequence, idempotencyKey, value, ...view }: ConfigVersion): ConfigVersionView {
  return { ...view, value: value.slice(0, PREVIEW_LENGTH), bytes: Buffer.byteLength(value) };
}
