/** Parses and validates the options of `mesozoo up`. */

import { existsSync, lstatSync } from 'node:fs';
import { resolve } from 'node:path';
import { z } from 'zod';
import { hostAddress } from '#protocol/cluster/host-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { attributes, customResources, healthCheck } from '#runtime/process/agent-attributes.ts';
import { parseReplyPrefixes } from '#runtime/process/reply-prefixes.ts';
import { isPackage } from '#runtime/process/version.ts';
import { findDefaultData, findOtherHost } from '../core/default-data.ts';
import { DEFAULT_DATA_DIRECTORY } from '../core/paths.ts';
import { DataDirectory } from './data-directory.ts';

/** The offset also shifts task ports, which must stay below 65536. */
const PORT_OFFSET_MAX = 30_000;

/** Parses a decimal integer. `Number` alone would accept "" and "0x3". */
const integerOption = (min: number, max: number) => {
  const expected = `expected a whole number from ${min} to ${max}`;
  return z.coerce
    .string()
    .regex(/^\d+$/, expected)
    .transform(Number)
    .refine((value) => value >= min && value <= max, expected);
};

/** The options that concern only one start. */
const startOptions = {
  example: z.boolean().default(true),
  data: z.string().min(1).optional(),
  coords: integerOption(1, 7).optional(),
  server: z.string().optional(),
  unset: z.string().optional(),
  atBoot: z.boolean().optional(),
  detach: z.boolean().default(false),
  link: z.boolean().default(true),
};

/** The options that the data directory keeps for every later start (settings.ts). */
const settings = {
  masters: integerOption(1, 9).default(2),
  agents: integerOption(0, 100).default(1),
  portOffset: integerOption(0, PORT_OFFSET_MAX).default(0),
  address: hostAddress.optional(),
  nats: z
    .string()
    .regex(/^[^@\s]+$/, 'expected addresses without a login, which only the option may have')
    .optional(),
  credentials: z.string().min(1).optional(),
  anonymous: z.enum(['auto', 'on', 'off']).default('auto'),
  zooCfg: z.string().min(1).optional(),
  zookeeperLogin: z.enum(['optional', 'required']).optional(),
  znodeDataMib: integerOption(1, 1_048_576).optional(),
  isolation: z.enum(['auto', 'required', 'none']).optional(),
  dockerSocket: z.string().min(1).optional(),
  /** Has no effect. Options are stable, and settings and units from release 1.2 may still have it. */
  containerMounts: z.string().min(1).optional(),
  healthCheck: healthCheck.optional(),
  agentRemoveSeconds: integerOption(1, 31_536_000).optional(),
  warningSecondsMax: integerOption(0, 86_400).optional(),
  proxyHost: z.union([z.ipv4(), z.ipv6()], 'expected an IP address, such as 0.0.0.0').optional(),
  dnsPort: integerOption(0, 65_535).optional(),
  resources: z
    .string()
    .refine(
      (text) => customResources.safeParse(text).success,
      'expected custom resources with amounts, such as licence:3;token:0.5',
    )
    .optional(),
  attributes: z
    .string()
    .refine(
      (text) => attributes.safeParse(text).success,
      'expected names with values, such as rack:a;zone:b',
    )
    .optional(),
  logLevel: z.enum(['debug', 'info', 'warn', 'error']).default('info'),
};

const schema = z.strictObject({ ...startOptions, ...settings });
export type UpOptions = z.output<typeof schema>;
/** Options as commander returns them. */
export type RawOptions = Readonly<Record<string, unknown>>;

export const settingKeys = Object.keys(settings) as (keyof typeof settings)[];

/** Converts `portOffset` to `port-offset`. */
export function toOptionName(key: string): string {
  return key.replace(/[A-Z]/g, (upper) => `-${upper.toLowerCase()}`);
}

/** Throws BAD_ARGUMENT naming the invalid option. */
export function parseUpOptions(rawOptions: RawOptions): UpOptions {
  // Refuse a bad value before any process starts.
  readReplyPrefixes();
  const result = schema.safeParse(rawOptions);
  if (result.success) return result.data;
  const errors = result.error.issues.map((issue) => {
    const key = String(issue.path[0] ?? '');
    // An address may contain a password.
    const value = key === 'nats' ? undefined : rawOptions[key];
    return `--${toOptionName(key)}: ${issue.message}${value === undefined ? '' : ` (given: ${String(value)})`}`;
  });
  throw new MesozooError('BAD_ARGUMENT', errors.join('; '));
}

/** Returns the reply prefixes that the children read from the environment. Throws BAD_ARGUMENT. */
export function readReplyPrefixes(): string[] {
  return parseReplyPrefixes(process.env.MESOZOO_REPLY_PREFIXES, DEFAULT_CLUSTER);
}

/** Throws WRONG_DATA_DIRECTORY if the default directory is that of another host. */
export function resolveDataDirectory(
  options: { readonly data?: string | undefined },
  findDefault: () => string = findDefaultData,
): DataDirectory {
  if (options.data !== undefined) return new DataDirectory(options.data);
  const path = findDefault();
  if (isPackage() && path === resolve(DEFAULT_DATA_DIRECTORY)) assertOwnData(path);
  const owner = findOtherHost(path);
  if (owner === undefined) return new DataDirectory(path);
  throw new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `${path} belongs to the host ${owner}: run this command there, or name another directory with --data DIR. If this host was renamed, add --data ${path}`,
  );
}

/** Anybody can create `.mesozoo` in /tmp, with settings that name a program. Throws WRONG_DATA_DIRECTORY. */
export function assertOwnData(path: string, ownUid = process.getuid?.()): void {
  const uid = existsSync(path) ? lstatSync(path).uid : ownUid;
  if (uid === 0 || uid === ownUid) return;
  throw new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `${path} belongs to another account (uid ${uid}): run this command as that account or in another directory. If you trust that account, add --data ${path}`,
  );
}

/**
 * Translates the options for the servers into their environment variables (runtime/process/config.ts).
 */
export function buildChildEnv(options: UpOptions) {
  const { isolation, dockerSocket, proxyHost, dnsPort } = options;
  const { agentRemoveSeconds, warningSecondsMax, zookeeperLogin, znodeDataMib } = options;
  return {
    ...(zookeeperLogin !== undefined && { MESOZOO_ZOOKEEPER_LOGIN: zookeeperLogin }),
    ...(znodeDataMib !== undefined && { MESOZOO_ZNODE_DATA_MIB: String(znodeDataMib) }),
    ...(agentRemoveSeconds !== undefined && {
      MESOZOO_AGENT_REMOVE_SECONDS: String(agentRemoveSeconds),
    }),
    ...(warningSecondsMax !== undefined && {
      MESOZOO_WARNING_SECONDS_MAX: String(warningSecondsMax),
    }),
    ...(options.resources !== undefined && { MESOZOO_RESOURCES: options.resources }),
    ...(options.attributes !== undefined && { MESOZOO_ATTRIBUTES: options.attributes }),
    ...(options.healthCheck !== undefined && { MESOZOO_HEALTH_CHECK: options.healthCheck }),
    ...(options.credentials !== undefined && { MESOZOO_CREDENTIALS: options.credentials }),
    ...(proxyHost !== undefined && { MESOZOO_PROXY_HOST: proxyHost }),
    ...(dnsPort !== undefined && { MESOZOO_DNS_PORT: String(dnsPort) }),
    ...(isolation !== undefined && { MESOZOO_ISOLATION: isolation }),
    ...(dockerSocket !== undefined && { MESOZOO_DOCKER_SOCKET: dockerSocket }),
  };
}
