/**
 * Builds what `service rollback` deploys: an earlier version with today's secrets
 * (docs/design/services.md#named-secrets). The automatic rollback of a failed deployment does not
 * come here. It restores exactly what ran, because a new secret may be what has failed.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import { listSecretVariables } from '#protocol/tasks/spec/named-secrets.ts';
import { digestPrivateValue } from '../model/definitions.ts';
import type { Definition } from '../model/records.ts';
import { isSecretIn } from '../model/secrets.ts';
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
  const [earlierPaths, todayPaths] = [listPaths(earlier), listPaths(today)];
  const paths = earlierPaths.filter(
    (path) => todayPaths.includes(path) && isSecretIn([earlier, today], { path }),
  );
  const namedSecrets = merge(
    earlier.request.namedSecrets,
    today.request.namedSecrets,
    ({ env, file }) => (file === undefined ? replaced.includes(env!) : paths.includes(file)),
  );
  const values = {
    ...readValues(deps, earlier, (name) => !replaced.includes(name)),
    ...readValues(deps, today, (name) => replaced.includes(name)),
  };
  const { payload, digests } = keepFiles(deps, earlier, today, paths);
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

function listPaths({ request, payload }: Definition): string[] {
  const named = (request.namedSecrets ?? []).flatMap(({ file }) => file ?? []);
  return [...named, ...(payload?.files ?? []).map(({ path }) => path)];
}

/** Takes the replaced items from `today`, and the others from `earlier`. */
function merge<Item>(
  earlier: readonly Item[] | undefined,
  today: readonly Item[] | undefined,
  isReplaced: (item: Item) => boolean,
): Item[] {
  return [
    ...(earlier ?? []).filter((one) => !isReplaced(one)),
    ...(today ?? []).filter(isReplaced),
  ];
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

/** Takes the files at `paths` from `today`. One that is a named secret there leaves the payload. */
function keepFiles(
  { seal, ports }: Deps,
  earlier: Definition,
  today: Definition,
  paths: readonly string[],
): Pick<Definition, 'payload' | 'digests'> {
  const isReplaced = ({ path }: { readonly path: string }) => paths.includes(path);
  const files = merge(earlier.payload?.files, today.payload?.files, isReplaced);
  const toText = (list: readonly object[] = []) =>
    `${list.map((one) => JSON.stringify(one)).sort()}`;
  if (toText(files) === toText(earlier.payload?.files)) return earlier;
  const [own, newer] = [earlier, today].map(({ payload }) =>
    payload?.sealed === undefined ? undefined : seal.unseal(payload.sealed)!,
  );
  const content = { variables: {}, ...own, files: merge(own?.files, newer?.files, isReplaced) };
  const sealed = seal.seal(content, ports.random);
  const { files: _, ...digests } = earlier.digests;
  // The digest of a file's version covers the files as they were written, which we do not have.
  const isAsToday = toText(files) === toText(today.payload?.files);
  const digest = isAsToday ? today.digests.files! : digestPrivateValue(files, seal);
  return {
    payload: { variables: [], ...earlier.payload, files, sealed },
    digests: files.length === 0 ? digests : { ...digests, files: digest },
  };
}
