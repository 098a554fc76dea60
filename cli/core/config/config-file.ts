/**
 * The configuration file of the command line: named contexts, each a cluster's address with its credentials, and which
 * one is in use. By default `~/.config/mesozoo/config.json` ($XDG_CONFIG_HOME); `--config` or MESOZOO_CONFIG name another.
 */
import { chmodSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { didYouMean } from '../../format/nearest.ts';
import type { Config, ContextEntry } from './config-schema.ts';

type Environment = Readonly<Record<string, string | undefined>>;

export interface ConfigPath {
  readonly path: string;
  /** Somebody named it: it must be there. */
  readonly named: boolean;
}

/** Undefined where there is neither a name nor a home directory. */
export function configPath(option: string | undefined, env: Environment): ConfigPath | undefined {
  const named = option ?? (env.MESOZOO_CONFIG || undefined);
  if (named !== undefined) return { path: resolve(named), named: true };
  const base = env.XDG_CONFIG_HOME || (env.HOME ? join(env.HOME, '.config') : undefined);
  return base === undefined
    ? undefined
    : { path: join(base, 'mesozoo', 'config.json'), named: false };
}

/** Undefined when there is no such file. Rejects with BAD_ARGUMENT that names what is wrong in it. */
export async function readConfigFile(path: string): Promise<Config | undefined> {
  let content: string;
  try {
    content = readFileSync(path, 'utf8');
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new MesozooError('BAD_ARGUMENT', `${path} cannot be read: ${(cause as Error).message}`, {
      cause,
    });
  }
  // Most have no such file, and every command would wait for the schemas.
  const { parseConfig } = await import('./config-schema.ts');
  return parseConfig(content, path);
}

/** The whole content at once, for its owner alone. */
export function writeConfigFile(path: string, config: Config): void {
  const temporary = `${path}.${process.pid}.new`;
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    writeFileSync(temporary, `${JSON.stringify(config, undefined, 2)}\n`, { mode: 0o600 });
    chmodSync(temporary, 0o600);
    renameSync(temporary, path);
  } catch (cause) {
    throw new MesozooError(
      'BAD_ARGUMENT',
      `${path} cannot be written: ${(cause as Error).message}`,
      { cause },
    );
  }
}

/** Throws BAD_ARGUMENT. */
export function contextOf(config: Config, name: string, path: string): ContextEntry {
  const found = Object.hasOwn(config.contexts, name) ? config.contexts[name] : undefined;
  if (found !== undefined) return found;
  const names = Object.keys(config.contexts);
  const there =
    names.length === 0 ? 'It has none: mesozoo context add.' : `There are ${names.join(', ')}.`;
  throw new MesozooError(
    'BAD_ARGUMENT',
    `${path}: there is no context "${name}".${didYouMean(name, names)} ${there}`,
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

export function isOpenToOthers(path: string): boolean {
  return (statSync(path).mode & 0o077) !== 0;
}

/** As a path in the file is meant. */
export function fileSeenFrom(path: string, configFile: string): string {
  const home = path === '~' || path.startsWith('~/') ? join(homedir(), path.slice(1)) : path;
  return resolve(dirname(configFile), home);
}
