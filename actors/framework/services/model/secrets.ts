/**
 * The secrets of a definition (docs/design/services.md#named-secrets). A *named* secret is a key of
 * the configuration store, and is pinned like one. A secret that is passed *by value* is in the
 * definition's payload: as a variable, or as a file in `secrets/`, which is where those of a
 * Compose file go.
 */

import { SECRET_FILES_DIRECTORY, SECRET_PREFIX } from '#protocol/tasks/spec/task-secrets.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { ConfigPin, Definition } from './records.ts';

/** No configuration key contains a colon, so the endpoints `mz.config.*` cannot name this key. */
export function toSecretKey(name: string): string {
  return SECRET_PREFIX + name;
}

export function toSecretName(key: string): string {
  return key.slice(SECRET_PREFIX.length);
}

export function isSecret({ key }: Pick<ConfigPin, 'key'>): boolean {
  return key.startsWith(SECRET_PREFIX);
}

export function usesSecret({ namedSecrets = [] }: TaskRequest, name: string): boolean {
  return namedSecrets.some((one) => one.name === name);
}

export function isSecretFile({ path }: { readonly path: string }): boolean {
  return path.startsWith(`${SECRET_FILES_DIRECTORY}/`);
}

/** Whether the file is in `secrets/`, or one of the definitions has a named secret at its path. */
export function isSecretIn(definitions: readonly Definition[], file: { readonly path: string }) {
  const named = definitions.flatMap(({ request }) => request.namedSecrets ?? []);
  return isSecretFile(file) || named.some((one) => one.file === file.path);
}

/** Returns what a rollback restores. The result is only fit for a comparison with that of `other`. */
export function withoutSecrets(definition: Definition, other: Definition): Definition {
  const { request, pins, digests, payload } = definition;
  const { secrets, ...others } = digests;
  const both = [definition, other];
  const hasSecretFiles = both.some((one) =>
    one.payload?.files.some((file) => isSecretIn(both, file)),
  );
  // One digest covers all files, so if some are secrets, we compare the hashes of the others. A
  // definition that is not encrypted yet has no hashes, and keeps its digest.
  const files = hasSecretFiles &&
    (payload || !digests.files) && {
      files: JSON.stringify(payload?.files.filter((file) => !isSecretIn(both, file)) ?? []),
    };
  return {
    ...definition,
    request: { ...request, namedSecrets: undefined },
    pins: pins.filter((pin) => !isSecret(pin)),
    digests: { ...others, ...(files || {}) },
  };
}
