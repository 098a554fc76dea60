/**
 * Builds what `service rollback` deploys: an earlier version with today's secrets (decision 163).
 * The automatic rollback of a failed deployment does not come here. It restores exactly what ran,
 * because a new secret may be what has failed.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import { listSecretVariables } from '#protocol/tasks/spec/named-secrets.ts';
import { digestPrivateValue } from '../model/definitions.ts';
import type { Definition } from '../model/records.ts';
import { isSecretFile } from '../model/secrets.ts';
import type { Deps } from '../store/deps.ts';

type Variables = Readonly<Record<string, string>>;

/**
 * Calls `next`, now or later, with `earlier` in which each secret that `today` has too is taken from
 * there, whether by value or by name. The earlier code keeps a secret that only it has, and gets
 * none that it did not have. The caller must pin the named secrets. An error, also one of `next`, is
 * thrown or passed to `refuse`.
 */
export function keepSecrets(
  deps: Deps,
  { earlier, today, owner }: { earlier: Definition; today: Definition; owner: string },
  next: (definition: Definition) => void,
  refuse: (error: MesozooError) => void,
): void {
  const wanted = listVariables(earlier);
  const replaced = listVariables(today).filter((name) => wanted.includes(name));
  const namedSecrets = (earlier.request.namedSecrets ?? []).flatMap((one) => {
    if (!replaced.includes(one.env ?? '')) return one;
    return today.request.namedSecrets?.find(({ env }) => env === one.env) ?? [];
  });
  for (const one of today.request.namedSecrets ?? [])
    if (earlier.payload?.secrets?.includes(one.env ?? '')) namedSecrets.push(one);
  const values = {
    ...readValues(deps, earlier, (name) => !replaced.includes(name)),
    ...readValues(deps, today, (name) => replaced.includes(name)),
  };
  const { payload, digests } = keepFiles(deps, earlier, today);
  const { secrets: _, ...otherDigests } = digests;
  const finish = (secretsId?: string) =>
    next({
      ...earlier,
      request: { ...earlier.request, namedSecrets: namedSecrets[0] ? namedSecrets : undefined },
      digests: {
        ...otherDigests,
        ...(secretsId && { secrets: digestPrivateValue(values, deps.seal) }),
      },
      payload: {
        variables: [],
        files: [],
        ...payload,
        secrets: secretsId ? Object.keys(values) : undefined,
        secretsId,
      },
    });
  if (Object.keys(values).length === 0) finish();
  else deps.secrets.store(owner, values, finish, refuse);
}

function listVariables({ request, payload }: Definition): string[] {
  return [...(payload?.secrets ?? []), ...listSecretVariables(request)];
}

/** Returns the selected secrets among those that were passed by value. Throws UNAVAILABLE. */
function readValues(
  { secrets }: Deps,
  { payload, settings }: Definition,
  isSelected: (name: string) => boolean,
): Variables {
  const names = payload?.secrets?.filter(isSelected) ?? [];
  if (names.length === 0) return {};
  const values = secrets.read(payload!.secretsId!);
  if (values !== undefined) return Object.fromEntries(names.map((name) => [name, values[name]!]));
  throw new MesozooError(
    'UNAVAILABLE',
    `no running master has the secrets of ${settings.name}: start the master that accepted them, or apply the service's file`,
  );
}

/** Replaces the content of the files in `secrets/` that both versions have. */
function keepFiles(
  { seal, ports }: Deps,
  earlier: Definition,
  today: Definition,
): Pick<Definition, 'payload' | 'digests'> {
  const { payload, digests } = earlier;
  if (payload === undefined || !today.payload?.files.some(isSecretFile)) return earlier;
  const replace = <File extends { path: string }>(own: readonly File[], newer: readonly File[]) =>
    own.map((file) => (isSecretFile(file) && newer.find(({ path }) => path === file.path)) || file);
  const files = replace(payload.files, today.payload.files);
  const text = JSON.stringify(files);
  if (text === JSON.stringify(payload.files)) return earlier;
  const content = seal.unseal(payload.sealed!)!;
  const merged = replace(content.files, seal.unseal(today.payload.sealed!)!.files);
  const sealed = seal.seal({ ...content, files: merged }, ports.random);
  // The digest of a file's version covers the files as they were written, which we do not have.
  const isAsToday = text === JSON.stringify(today.payload.files);
  return {
    payload: { ...payload, files, sealed },
    digests: {
      ...digests,
      files: isAsToday ? today.digests.files! : digestPrivateValue(files, seal),
    },
  };
}
