/** Builds the encrypted payload of one task of a version. */

import type { TaskPayload } from '#actors/shared/auth/seal.ts';
import type { TaskTemplate } from '../model/contract.ts';
import type { Version } from '../model/records.ts';
import { resolveLinks } from '../needs/links.ts';
import { buildAttachment } from '../needs/networks.ts';
import type { Deps } from '../store/deps.ts';

/**
 * Returns the version's payload, with the configuration as variables and files, and with the values
 * that the agent needs for references and networks. A one-off command has no `index`.
 * Throws NO_CONFIG_KEY.
 */
export function buildPayload(
  deps: Deps,
  version: Version,
  index?: number,
): TaskTemplate['payload'] {
  const { seal, ports, store } = deps;
  const { payload, settings, pins, containerUser } = version;
  const attachment = buildAttachment(store, version, index);
  if (settings.config.length === 0 && !settings.interpolation && !attachment && !containerUser)
    return payload;
  const own = payload?.sealed === undefined ? undefined : seal.unseal(payload.sealed);
  const variables = Object.entries(own?.variables ?? {});
  const files = [...(own?.files ?? [])];
  for (const { key, env, file } of settings.config) {
    const value = store.config.resolve(key, pins);
    if (env !== undefined) variables.push([env, value]);
    if (file !== undefined)
      files.push({
        path: file,
        dataBase64: Buffer.from(value).toString('base64'),
        executable: false,
      });
  }
  const references = collectReferences(deps, version, index ?? 0);
  const sealed = seal.seal(
    { variables: Object.fromEntries(variables), files, references, attachment, containerUser },
    ports.random,
  );
  return {
    files: [],
    ...payload,
    variables: variables.map(([name]) => name),
    sealed,
  };
}

function collectReferences(
  { store }: Deps,
  version: Version,
  index: number,
): TaskPayload['references'] {
  const { interpolation, ports = [] } = version.settings;
  if (interpolation === undefined) return undefined;
  const values = interpolation.configKeys.map((key) => [
    key,
    store.config.resolve(key, version.pins),
  ]);
  return {
    index,
    templates: interpolation.templates,
    portNames: ports.map(({ name }) => name!),
    config: Object.fromEntries(values),
    links: resolveLinks(store, version) ?? {},
  };
}
