/** Parses and validates the options of `mesozoo up`. */

import { existsSync, lstatSync } from 'node:fs';
import { resolve } from 'node:path';
import { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { parseReplyPrefixes } from '#runtime/process/reply-prefixes.ts';
import { isPackage } from '#runtime/process/version.ts';
import { findDefaultData, findOtherHost } from '../core/default-data.ts';
import { DEFAULT_DATA_DIRECTORY } from '../core/paths.ts';
import { DataDirectory } from './data-directory.ts';
import { findSetting, integerOption, settingSchemas } from './settings-table.ts';

/** The options that concern only one start. The others are in settings-table.ts. */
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

const schema = z.strictObject({ ...startOptions, ...settingSchemas });
export type UpOptions = z.output<typeof schema>;
/** Options as commander returns them. */
export type RawOptions = Readonly<Record<string, unknown>>;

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
    const value = findSetting(key)?.mayHaveSecret ? undefined : rawOptions[key];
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
