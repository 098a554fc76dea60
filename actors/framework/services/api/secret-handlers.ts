/**
 * The handlers of the endpoints `mz.secret.*` (docs/design/services.md#named-secrets). A secret is
 * a key of the configuration store. Its value there is only the id of an encrypted set on the
 * masters' disks.
 */

import { type Caller, requirePermission } from '#actors/shared/auth/caller.ts';
import type {
  EndpointHandlers,
  EndpointsIn,
  RequestContext,
} from '#actors/shared/scheduler/handlers.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { formatList } from '#protocol/core/format.ts';
import type { MasterRequest } from '#protocol/nats/endpoints.ts';
import type { SecretChangeReply, SecretView } from '#protocol/services/secret-api.ts';
import type { SecretUser } from '../model/contract.ts';
import { listNeededVersions } from '../model/records.ts';
import { isSecret, toSecretKey, toSecretName, usesSecret } from '../model/secrets.ts';
import { checkSecretsSize, listOutdatedSecrets } from '../needs/secrets.ts';
import type { ConfigVersion } from '../store/config-store.ts';
import { addVersion, findRepeated, listDeployments } from './config-handlers.ts';
import type { HandlerDeps } from './service-handlers.ts';

type Change = MasterRequest<'secret.set'>;

/** The users of all secrets must fit into one reply. */
const USERS_SHOWN_MAX = 3;

export function createSecretHandlers(deps: HandlerDeps): EndpointHandlers<EndpointsIn<'secret'>> {
  return {
    'secret.set': { handle: (change, context) => setSecret(deps, change, context) },
    'secret.list': (_, caller) => {
      const users = groupUsers(deps);
      const secrets = deps.store.config
        .list()
        .filter((one) => isSecret(one) && (one.owner === caller.name || caller.may('operate')))
        .map((one) => {
          const all = [...(users.get(toSecretName(one.key)) ?? [])];
          return { ...toView(one), usedBy: all.slice(0, USERS_SHOWN_MAX), userCount: all.length };
        });
      return { secrets: secrets.sort((a, b) => (a.name < b.name ? -1 : 1)) };
    },
    'secret.remove': ({ name }, caller) => removeSecret(deps, name, caller),
  };
}

function setSecret(
  deps: HandlerDeps,
  change: Change,
  { caller, respond, refuse }: RequestContext<SecretChangeReply>,
): void {
  const owner = admitChange(deps, change, caller);
  // The value is on the masters' disks before any record refers to it. A set's id is derived from
  // its content. No variable's name contains "=", so no task's own secrets can have this id, and
  // neither can another secret with the same value.
  const variables = { [`=${change.name}`]: change.value };
  const onStored = (id: string) => {
    // Other requests may have run meanwhile.
    admitChange(deps, { ...change, owner }, caller);
    respond(recordChange(deps, change, { id, owner }, caller));
  };
  deps.secrets.store(owner, variables, onStored, refuse);
}

function recordChange(
  deps: HandlerDeps,
  { name, value, idempotencyKey }: Change,
  { id, owner }: { readonly id: string; readonly owner: string },
  caller: Caller,
): SecretChangeReply {
  const key = toSecretKey(name);
  const [current] = deps.store.config.listVersions(key);
  const repeated = findRepeated(deps, key, idempotencyKey);
  if (repeated) return toReply(deps, repeated, true);
  if (current?.value === id) return toReply(deps, current, false);
  const secretBytes = Buffer.byteLength(value);
  const added = addVersion(deps, { key, value: id, secretBytes, owner, idempotencyKey }, caller);
  return toReply(deps, added, true);
}

/** Returns the owner. Throws NOT_ALLOWED, BAD_REQUEST or PAYLOAD_TOO_LARGE. */
function admitChange(deps: HandlerDeps, change: Change, caller: Caller): string {
  const { name, value } = change;
  const { store, serviceHost } = deps;
  if (!serviceHost.maySubmit(caller.name)) requirePermission(caller, 'submit');
  const [current] = store.config.listVersions(toSecretKey(name));
  if (current !== undefined) requireOwner(current, caller, 'choose another name, or ask');
  const { owner = current?.owner ?? caller.name } = change;
  if (owner !== caller.name && !caller.may('operate'))
    throw new MesozooError(
      'NOT_ALLOWED',
      `owner: only operators may set a secret for another user: ask ${owner} or an operator`,
    );
  if (current !== undefined && owner !== current.owner)
    throw new MesozooError(
      'BAD_REQUEST',
      `owner: the secret ${name} belongs to ${current.owner}: remove it first, or choose another name`,
    );
  if (current === undefined && owner !== caller.name && !serviceHost.maySubmit(owner))
    throw new MesozooError(
      'BAD_REQUEST',
      `owner: there is no user ${owner} who may submit: see "mesozoo user ls"`,
    );
  const bytes = Buffer.byteLength(value);
  for (const { label, request } of listUsers(deps))
    if (usesSecret(request, name))
      checkSecretsSize(store.config, request, `the ${label}`, { name, bytes });
  return owner;
}

function removeSecret(deps: HandlerDeps, name: string, caller: Caller): SecretView {
  const [current] = deps.store.config.listVersions(toSecretKey(name));
  if (current === undefined)
    throw new MesozooError('NO_SECRET', `there is no secret ${name}: see "mesozoo secret ls"`);
  requireOwner(current, caller, 'ask');
  const users = [...(groupUsers(deps).get(name) ?? [])];
  if (users.length > 0)
    throw new MesozooError(
      'BAD_REQUEST',
      `the secret ${name} is used by ${formatList(users, USERS_SHOWN_MAX)}: remove it there first, or remove what uses it`,
    );
  deps.store.config.remove(current.key);
  return toView(current);
}

function requireOwner({ key, owner }: ConfigVersion, caller: Caller, remedy: string): void {
  if (owner !== caller.name && !caller.may('operate'))
    throw new MesozooError(
      'NOT_ALLOWED',
      `the secret ${toSecretName(key)} belongs to ${owner}: ${remedy} ${owner} or an operator`,
    );
}

/** Yields everything that may still start a process with its secrets. */
function* listUsers({ store, tasks }: HandlerDeps): Generator<SecretUser> {
  for (const service of store.services.values())
    for (const { request } of listNeededVersions(service))
      yield { label: `service ${service.name}`, request };
  for (const user of tasks.listSecretUsers())
    if (!store.instancesByTask.has(user.taskId ?? '')) yield user;
}

/** Returns the labels of each secret's users. */
function groupUsers(deps: HandlerDeps): Map<string, Set<string>> {
  const users = new Map<string, Set<string>>();
  for (const { label, request } of listUsers(deps))
    for (const { name } of request.namedSecrets ?? [])
      users.getOrInsertComputed(name, () => new Set()).add(label);
  return users;
}

function toReply(deps: HandlerDeps, version: ConfigVersion, changed: boolean): SecretChangeReply {
  const { store } = deps;
  const view = toView(version);
  const services = listDeployments(deps, version, changed);
  const outdated = services
    .map(({ name }) => name)
    .filter((name) => listOutdatedSecrets(store.config, store.get(name)).includes(view.name));
  return { ...view, changed, services, outdated };
}

function toView({ key, version, owner, author, atMs }: ConfigVersion): SecretView {
  return { name: toSecretName(key), version, owner, author, atMs };
}
