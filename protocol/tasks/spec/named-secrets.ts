/**
 * How a task or service refers to the secrets that `mesozoo secret set` stores
 * (docs/design/services.md#named-secrets).
 */

import { z } from 'zod';
import { limits } from '../../core/limits.ts';
import { arePathsDisjoint } from '../../resources/volumes.ts';
import { sandboxPath } from './sandbox-path.ts';

export const secretName = z
  .string()
  .max(200)
  .regex(
    /^\w[\w.-]*(\/\w[\w.-]*)*$/,
    'a name such as shop/db-password: names of letters, digits, ".", "_" and "-", separated by "/"',
  );

const namedSecret = z
  .strictObject({
    name: secretName.describe('A secret of `mesozoo secret`'),
    env: z
      .string()
      .max(200)
      .regex(/^[A-Za-z_]\w*$/, 'the name of a variable: letters, digits and "_"')
      .optional()
      .describe('The variable that receives the value'),
    file: sandboxPath
      .max(200)
      .optional()
      .describe('The file in the sandbox that receives the value'),
  })
  .refine(({ env, file }) => (env === undefined) !== (file === undefined), 'give env or file');
export type NamedSecret = z.output<typeof namedSecret>;

export const namedSecrets = z.array(namedSecret).max(limits.namedSecretsPerTask);

interface Receiver {
  readonly namedSecrets?: readonly NamedSecret[] | undefined;
  readonly env: object;
  readonly secrets?: object | undefined;
  readonly files?: readonly { readonly path: string }[] | undefined;
  readonly volumes?: readonly { name: string; path?: string | undefined }[] | undefined;
}

/** Returns why a secret could not be delivered, if something else has its variable or path. */
export function findSecretConflict(request: Receiver): string | undefined {
  if (request.namedSecrets === undefined) return undefined;
  const variables = Object.keys({ ...request.env, ...request.secrets });
  const paths = [
    ...(request.files ?? []).map(({ path }) => path),
    ...(request.volumes ?? []).map(({ name, path = name }) => path),
  ];
  for (const { name, env, file } of request.namedSecrets) {
    if (env !== undefined && variables.includes(env))
      return `the variable ${env} receives the secret ${name}, and is also set otherwise: remove one`;
    if (file !== undefined && paths.some((path) => !arePathsDisjoint([path, file])))
      return `${file} receives the secret ${name}, and overlaps another file or volume: move it`;
    if (env !== undefined) variables.push(env);
    if (file !== undefined) paths.push(file);
  }
  return undefined;
}

/** Returns the variables that receive named secrets. */
export function listSecretVariables({ namedSecrets = [] }: Pick<Receiver, 'namedSecrets'>) {
  return namedSecrets.flatMap(({ env }) => env ?? []);
}
