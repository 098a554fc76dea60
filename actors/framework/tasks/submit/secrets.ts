/**
 * Stores a request's secrets on the masters' disks. The task keeps only their names and the id of
 * the set.
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import {
  SECRET_NAMES_VARIABLE,
  SECRET_RECOGNISED_LENGTH,
} from '#protocol/tasks/spec/task-secrets.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { SealedRequest } from '../model/submission.ts';
import { sealPayload } from './payload.ts';

/**
 * Seals the payload, stores the secrets, and calls `next` with the result: synchronously if there
 * are no secrets. If `next` runs asynchronously, an error that it throws is passed to `refuse`.
 * Throws BAD_REQUEST, PAYLOAD_TOO_LARGE or TOO_MANY_REQUESTS.
 */
export function sealRequest(
  { seal, secrets: secretStore, ports }: BundledDeps,
  { request: submitted, owner }: { readonly request: TaskRequest; readonly owner: string },
  next: (sealedRequest: SealedRequest) => void,
  refuse: (error: MesozooError) => void,
): void {
  const { request, secrets } = extractSecrets(submitted);
  const sealedRequest = sealPayload(request, seal, ports.random);
  const names = Object.keys(secrets);
  if (names.length === 0) {
    next(sealedRequest);
    return;
  }
  const onStored = (secretsId: string) => {
    const payload = { variables: [], files: [], ...sealedRequest.payload };
    next({ ...sealedRequest, payload: { ...payload, secrets: names, secretsId } });
  };
  secretStore.store(owner, secrets, onStored, refuse);
}

/**
 * Separates the secrets from a request. Inherited environment variables that contain a secret's
 * value become secrets too.
 */
function extractSecrets({ secrets: named, ...request }: TaskRequest): {
  request: TaskRequest;
  secrets: Record<string, string>;
} {
  const { sealedEnv = {}, env } = request;
  const marked = sealedEnv[SECRET_NAMES_VARIABLE]?.split(',');
  if (named === undefined && marked === undefined) return { request, secrets: {} };
  const duplicate = Object.keys(named ?? {}).find((name) => Object.hasOwn(env, name));
  if (duplicate !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `${duplicate} is a secret and is also set in env: remove it from env`,
    );
  const inherited = Object.entries(sealedEnv);
  const secrets = {
    ...Object.fromEntries(inherited.filter(([name]) => marked?.includes(name))),
    ...named,
  };
  const values = Object.values(secrets).filter(({ length }) => length >= SECRET_RECOGNISED_LENGTH);
  const { secret = [], open = [] } = Object.groupBy(inherited, ([name, value]) =>
    Object.hasOwn(secrets, name) || values.some((each) => value.includes(each)) ? 'secret' : 'open',
  );
  const all = { ...Object.fromEntries(secret), ...secrets };
  if (Buffer.byteLength(JSON.stringify(all)) > limits.secretsBytes)
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `secrets: a task can have at most ${limits.secretsBytes} bytes of secrets: pass one credential, and let the task fetch the rest`,
    );
  return { request: { ...request, sealedEnv: Object.fromEntries(open) }, secrets: all };
}
