/**
 * `--secret NAME`, `--secret NAME=@FILE` and `--secret NAME=secret:shop/db-password`. Values come from
 * the environment, a file or the cluster, so they never appear in `ps` or the shell history.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { NamedSecret } from '#protocol/tasks/spec/named-secrets.ts';
import { SECRET_PREFIX, SECRET_RECOGNISED_LENGTH } from '#protocol/tasks/spec/task-secrets.ts';
import { decodeSecret } from '#runtime/basics/user-text.ts';
import { readInputSync } from '../../core/bounded-input.ts';

type Environment = Readonly<Record<string, string | undefined>>;

/** For each variable, its value or the secret of the cluster that it receives. */
export type SecretSources = Record<string, string | { readonly name: string }>;

/** `resolvePath` resolves a file argument. Throws BAD_ARGUMENT, whose message never contains a value. */
export function readSecrets(
  specifications: readonly string[],
  env: Environment,
  resolvePath: (file: string) => string,
): SecretSources {
  return Object.fromEntries(
    specifications.map((word) => {
      const [, name = '', source] = /^([^=]*)(?:=(.*))?$/s.exec(word)!;
      if (!/^[A-Za-z_]\w*$/.test(name))
        throw new MesozooError(
          'BAD_ARGUMENT',
          '--secret takes the name of a variable, without "$"',
        );
      if (source === undefined) return [name, readVariable(name, env)];
      if (source.startsWith(SECRET_PREFIX))
        return [name, { name: source.slice(SECRET_PREFIX.length) }];
      return [name, readSecretFile(name, source, resolvePath)];
    }),
  );
}

/** Returns the fields of a request that has `written` already. An empty field is left out. */
export function toSecretFields(sources: SecretSources, written: readonly NamedSecret[] = []) {
  const values: [string, string][] = [];
  const namedSecrets = [...written];
  for (const [env, source] of Object.entries(sources))
    if (typeof source === 'string') values.push([env, source]);
    else namedSecrets.push({ name: source.name, env });
  return {
    ...(values.length > 0 && { secrets: Object.fromEntries(values) }),
    ...(namedSecrets.length > 0 && { namedSecrets }),
  };
}

/**
 * Returns the name of a secret whose value appears in the request, usually because the shell
 * expanded `"… $TOKEN"`.
 */
export function findExposedSecret(
  request: object,
  secrets: Readonly<Record<string, string>>,
): string | undefined {
  const values = Object.entries(secrets).filter(
    ([, { length }]) => length >= SECRET_RECOGNISED_LENGTH,
  );
  const text = values.length === 0 ? '' : JSON.stringify(request);
  return values.find(([, value]) => text.includes(JSON.stringify(value).slice(1, -1)))?.[0];
}

function readVariable(name: string, env: Environment): string {
  const value = env[name];
  // A name such as `constructor` finds an inherited property.
  if (typeof value === 'string') return value;
  throw invalidSecret(
    name,
    `no such variable in your environment; export it, or read it from a file: ${name}=@FILE`,
  );
}

function readSecretFile(
  name: string,
  source: string,
  resolvePath: (file: string) => string,
): string {
  if (!source.startsWith('@'))
    throw invalidSecret(
      name,
      `other users of this host can see command-line arguments; export the variable, or read it from a file: ${name}=@FILE, or from the cluster: ${name}=secret:NAME`,
    );
  const limit = { bytesMax: limits.secretsBytes, remedy: "a task's secrets cannot be longer" };
  try {
    const path = source.slice(1);
    return decodeSecret(readInputSync(resolvePath(path), limit), path);
  } catch (error) {
    // The name of a file that does not exist may be a password that begins with @.
    const { cause, message } = error as Error;
    const { code } = (cause ?? {}) as NodeJS.ErrnoException;
    throw invalidSecret(name, cause ? `cannot read the file (${code})` : message);
  }
}

function invalidSecret(name: string, reason: string): MesozooError {
  return new MesozooError('BAD_ARGUMENT', `--secret ${name}: ${reason}`);
}
