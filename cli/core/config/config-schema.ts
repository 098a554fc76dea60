/** The schema of the configuration file, and its validation errors. */

import { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import { didYouMean } from '#protocol/core/suggest.ts';
import { CLUSTER_NAME, CLUSTER_NAME_EXPECTED } from '#runtime/nats/cluster-name.ts';
import { findLoginProblem } from '#runtime/nats/login/address.ts';

const text = z.string().min(1).max(4096);
/** Relative to the configuration file's directory; `~/` is the home directory. */
const file = text;
const clusterName = z.string().regex(CLUSTER_NAME, CLUSTER_NAME_EXPECTED);
export const contextName = z
  .string()
  .regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/, 'letters, digits, ".", "_" and "-", at most 63');

const contextSchema = z
  .strictObject({
    nats: z.union([text, z.array(text).min(1)], 'expected an address, or a list of addresses'),
    cluster: clusterName.optional(),
    user: text.optional(),
    password: text.optional(),
    token: text.optional(),
    nkey: file.optional(),
    creds: file.optional(),
    tls: z
      .strictObject({
        ca: file.optional(),
        caPem: z.string().min(1).optional(),
        cert: file.optional(),
        key: file.optional(),
        handshakeFirst: z.boolean().optional(),
      })
      .optional(),
  })
  .superRefine((login, context) => {
    const message = findLoginProblem(login);
    if (message !== undefined) context.addIssue({ code: 'custom', message });
  });

const configSchema = z.strictObject({
  current: contextName.optional(),
  contexts: z.record(contextName, contextSchema).default({}),
});
export type Config = z.output<typeof configSchema>;
export type ContextEntry = z.output<typeof contextSchema>;

/** Throws BAD_ARGUMENT, naming each invalid key. */
export function parseConfig(content: string, path: string): Config {
  let value: unknown;
  try {
    value = JSON.parse(content);
  } catch (cause) {
    // V8's message quotes the surrounding text, which may contain a password. Report only the
    // position.
    const position = /\(line (\d+) column (\d+)\)/.exec((cause as Error).message);
    const where = position === null ? '' : ` (line ${position[1]}, column ${position[2]})`;
    throw new MesozooError('BAD_ARGUMENT', `${path} is not valid JSON${where}`);
  }
  const result = configSchema.safeParse(value);
  if (result.success) return result.data;
  const messages = result.error.issues.flatMap(formatIssue);
  throw new MesozooError('BAD_ARGUMENT', `${path}: ${messages.join('; ')}`);
}

function formatIssue(issue: z.core.$ZodIssue): string[] {
  const name = (...more: string[]) => [...issue.path.map(String), ...more].join('.');
  if (issue.code === 'unrecognized_keys') {
    const known = issue.path.length === 0 ? configSchema : contextSchema;
    return issue.keys.map(
      (key) => `unknown key "${name(key)}".${didYouMean(key, Object.keys(known.shape))}`,
    );
  }
  if (issue.code === 'invalid_key')
    return [`"${name()}": ${issue.issues[0]?.message ?? issue.message}`];
  return [`${issue.path.length === 0 ? '' : `"${name()}": `}${issue.message}`];
}
