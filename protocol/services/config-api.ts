/**
 * The public endpoints `mz.config.<name>`: versioned configuration values. Every user can read them,
 * also as the znodes `/config/<key>`. A key belongs to the user who first set it.
 */
import { z } from 'zod';
import { defineEndpoint, replyType } from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';

export const configKey = z
  .string()
  .max(200)
  .regex(
    /^(\/config\/)?\w[\w.-]*(\/\w[\w.-]*)*$/,
    'a key such as web/greeting: names of letters, digits, ".", "_" and "-", separated by "/"',
  )
  .overwrite((key) => key.replace(/^\/config\//, ''));

export const idempotencyKey = z
  .string()
  .min(1)
  .max(128)
  .optional()
  .describe('Repeating a request with the same key makes no second change');

const key = configKey.describe('The path below `/config/`');
const version = z.int().min(1).optional();
const ifVersion = z
  .int()
  .min(0)
  .optional()
  .describe('Compare-and-set: fails with BAD_VERSION unless this version is current (0: no key)');
const value = z
  .string()
  .refine((text) => !text.includes('\0'), 'a text without NUL')
  .refine(
    (text) => new TextEncoder().encode(text).length <= limits.configValueBytes,
    `a text of at most ${limits.configValueBytes} bytes`,
  )
  .describe('The new value');

/** One version of a key. Versions are numbered from 1. */
export interface ConfigVersionView {
  readonly key: string;
  readonly version: number;
  readonly owner: string;
  readonly author: string;
  /** Milliseconds since 1970. */
  readonly atMs: number;
  /** Only `config.get` returns more than the first 200 characters. */
  readonly value: string;
  /** The size of the whole value. */
  readonly bytes: number;
}

export interface ConfigChangeReply extends ConfigVersionView {
  /** The services that map the key, each with the deployment that this version has started. */
  readonly services: readonly { readonly name: string; readonly deployment?: number }[];
}

const read = { permission: 'user', audit: 'none', webUi: false } as const;
const write = {
  permission: 'object',
  audit: (request: { key: string }) => ({ target: request.key }),
  webUi: false,
} as const;

export const configEndpoints = {
  'config.set': defineEndpoint({
    description: 'Sets a configuration key, and updates the services that map it.',
    request: z.strictObject({ key, value, ifVersion, idempotencyKey }),
    reply: replyType<ConfigChangeReply>(),
    maxBytes: limits.submissionBytes,
    ...write,
  }),
  'config.get': defineEndpoint({
    description: 'Returns the value of a configuration key.',
    request: z.strictObject({ key, version: version.describe('Default: the current version') }),
    reply: replyType<ConfigVersionView>(),
    ...read,
  }),
  'config.list': defineEndpoint({
    description: 'Lists the configuration keys, by name.',
    request: z.strictObject({
      prefix: z.string().max(200).default('').describe('Only keys that start with this text'),
    }),
    reply: replyType<{ keys: ConfigVersionView[] }>(),
    ...read,
  }),
  'config.history': defineEndpoint({
    description: 'Lists the retained versions of a configuration key, newest first.',
    request: z.strictObject({ key }),
    reply: replyType<{ versions: ConfigVersionView[] }>(),
    ...read,
  }),
  'config.rollback': defineEndpoint({
    description: 'Sets a configuration key to an earlier value, as a new version.',
    request: z.strictObject({
      key,
      version: version.describe('Default: the previous version'),
      ifVersion,
      idempotencyKey,
    }),
    reply: replyType<ConfigChangeReply>(),
    ...write,
  }),
  'config.remove': defineEndpoint({
    description: 'Removes a configuration key with its history.',
    request: z.strictObject({
      key,
      ifVersion,
      force: z
        .boolean()
        .optional()
        .describe('Also if services map it; they can then start no instance'),
    }),
    reply: replyType<ConfigVersionView>(),
    ...write,
  }),
};
