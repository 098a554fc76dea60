/**
 * The public endpoints `mz.secret.<name>`: named secrets (docs/design/services.md#named-secrets).
 * No reply contains a value, its length, or anything that is derived from it.
 */
import { z } from 'zod';
import { defineEndpoint, replyType } from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import { secretName } from '../tasks/spec/named-secrets.ts';
import { type ConfigChangeReply, idempotencyKey } from './config-api.ts';

const name = secretName.describe('Unique in the cluster');

/** The current version of a secret. Versions are numbered from 1. */
export interface SecretView {
  readonly name: string;
  readonly version: number;
  /** Only this user's services, schedules and tasks can receive the secret. */
  readonly owner: string;
  readonly author: string;
  /** Milliseconds since 1970. */
  readonly atMs: number;
}

export interface SecretChangeReply extends SecretView {
  /** False if the secret had this value already. */
  readonly changed: boolean;
  /** The services that use the secret, each with the deployment that this version has started. */
  readonly services: ConfigChangeReply['services'];
  /** The services among them that run with an earlier value, because its deployment has failed. */
  readonly outdated: readonly string[];
}

export interface SecretListEntry extends SecretView {
  /** The first few of its users, such as `service shop-web`, `schedule dump` or `task 12`. */
  readonly usedBy: readonly string[];
  readonly userCount: number;
}

const write = {
  permission: 'object',
  // A refused request has no reply.
  audit: (request: { name: string }, { owner }: Partial<SecretView>) => ({
    target: owner === undefined ? request.name : `${request.name} owner=${owner}`,
  }),
  webUi: false,
} as const;

export const secretEndpoints = {
  'secret.set': defineEndpoint({
    description: 'Sets a secret, and updates the services that use it.',
    request: z.strictObject({
      name,
      value: z
        .string()
        .min(1)
        .refine((text) => !text.includes('\0'), 'a text without NUL')
        .refine(
          (text) => new TextEncoder().encode(text).length <= limits.secretValueBytes,
          `a text of at most ${limits.secretValueBytes} bytes`,
        )
        .describe('The new value'),
      owner: z
        .string()
        .max(200)
        .optional()
        .describe(
          'Only operators may name another user. Default: the present owner, or the caller',
        ),
      idempotencyKey,
    }),
    reply: replyType<SecretChangeReply>(),
    maxBytes: limits.submissionBytes,
    ...write,
  }),
  'secret.list': defineEndpoint({
    description: "Lists the caller's secrets, or for an operator all, without their values.",
    request: z.strictObject({}),
    reply: replyType<{ secrets: SecretListEntry[] }>(),
    permission: 'user',
    audit: 'none',
    webUi: false,
  }),
  'secret.remove': defineEndpoint({
    description: 'Removes a secret that no service, schedule or task uses.',
    request: z.strictObject({ name }),
    reply: replyType<SecretView>(),
    ...write,
  }),
};
