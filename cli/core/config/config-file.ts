/**
 * Reads and writes the configuration file: named contexts (a cluster's address and credentials) and
 * the current one. The default path is `~/.config/mesozoo/config.json` ($XDG_CONFIG_HOME);
 * `--config` or MESOZOO_CONFIG override it.
 */
import { mkdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { didYouMean } from '#protocol/core/suggest.ts';
import { getHomeDirectory } from '#runtime/auth/current-account.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { replaceFileSync } from '#runtime/storage/blocking-files.ts';
import type { Config, ContextEntry } from './config-schema.ts';

type Environment = Readonly<Record<string, string | undefined>>;

export interface ConfigPath {
  readonly path: string;
  /** The user specified the path, so the file must exist. */
  readonly isExplicit: boolean;
}

/** Returns undefined if no path was specified and there is no home directory. */
export function resolveConfigPath(
  option: string | undefined,
  env: Environment,
): ConfigPath | undefined {
  const isExplicit = option ?? (env.MESOZOO_CONFIG || undefined);
  if (isExplicit !== undefined) return { path: resolve(isExplicit), isExplicit: true };
  const base = env.XDG_CONFIG_HOME || (env.HOME ? join(env.HOME, '.config') : undefined);
  return base === undefined
    ? undefined
    : { path: join(base, 'mesozoo', 'config.json'), isExplicit: false };
}

/** Returns undefined if the file does not exist. Rejects with BAD_ARGUMENT if it is invalid. */
export async function readConfigFile(path: string): Promise<Config | undefined> {
  let content: Buffer;
  try {
    content = readFileSync(path);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new MesozooError('BAD_ARGUMENT', `${path} cannot be read: ${(cause as Error).message}`, {
      cause,
    });
  }
  // Loaded lazily: most users have no such file, and loading the schema would slow every command.
  const { parseConfig } = await import('./config-schema.ts');
  return parseConfig(decodeText(content, path), path);
}

/** Replaces the file atomically. Only its owner can read it. */
export function writeConfigFile(path: string, config: Config): void {
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    const draft = `${path}.${process.pid}.new`;
    // A file that a killed process has left would keep its permissions.
    rmSync(draft, { force: true });
    replaceFileSync(path, `${JSON.stringify(config, undefined, 2)}\n`, { draft });
  } catch (cause) {
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${path} cannot be written: ${(cause as Error).message}`,
      { cause },
    );
  }
}

/** Throws BAD_ARGUMENT if the context does not exist. */
export function requireContext(config: Config, name: string, path: string): ContextEntry {
  const found = Object.hasOwn(config.contexts, name) ? config.contexts[name] : undefined;
  if (found !== undefined) return found;
  const names = Object.keys(config.contexts);
  const available =
    names.length === 0
      ? 'The file has no contexts; add one with: mesozoo context add'
      : `Available contexts: ${names.join(', ')}.`;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `${path}: there is no context "${name}".${didYouMean(name, names)} ${available}`,
  );
}

export function hasSecrets({ contexts }: Config): boolean {
  return Object.values(contexts).some(
    (context) =>
      context.password !== undefined ||
      context.token !== undefined ||
      [context.nats].flat().some((address) => address.includes('@')),
  );
}

export function isAccessibleToOthers(path: string): boolean {
  return (statSync(path).mode & 0o077) !== 0;
}

/** Resolves a path from the configuration file against that file's directory, and expands `~`. */
export function resolveConfiguredPath(path: string, configFile: string): string {
  const home =
    path === '~' || path.startsWith('~/') ? join(getHomeDirectory(), path.slice(1)) : path;
  return resolve(dirname(configFile), home);
}
