/** Reads the settings that spark-submit takes from files. A driver's task depends on some of them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Platform } from '../core/context.ts';
import type { SparkArguments } from './arguments.ts';

/**
 * Returns the settings of the command line, over those of spark-defaults.conf or the properties
 * files. Throws BAD_ARGUMENT if such a file cannot be read.
 */
export function resolveSettings(
  { options, settings }: SparkArguments,
  env: Platform['env'],
  home: string,
): Map<string, string> {
  const listValues = (name: string) =>
    options.filter(([option]) => option === name).map(([, value = '']) => value);
  const named = listValues('--properties-file').slice(-1);
  const defaults = join(env.SPARK_CONF_DIR || join(home, 'conf'), 'spark-defaults.conf');
  const usesDefaults = named.length === 0 || listValues('--load-spark-defaults').length > 0;
  const paths = [...(usesDefaults ? [defaults] : []), ...named];
  const read = (path: string) => {
    try {
      return parseProperties(readFileSync(path, 'utf8'));
    } catch (cause) {
      if (path === defaults && (cause as NodeJS.ErrnoException).code === 'ENOENT') return [];
      throw new MesozooError('BAD_ARGUMENT', `cannot read ${path}: ${(cause as Error).message}`, {
        cause,
      });
    }
  };
  return new Map([
    ...(env.SPARK_DRIVER_MEMORY ? [['spark.driver.memory', env.SPARK_DRIVER_MEMORY] as const] : []),
    ...[...paths, ...listValues('--extra-properties-file')].flatMap(read),
    ...settings,
  ]);
}

/** Parses Java's format of properties, as far as sizes, names and paths need it. */
function parseProperties(text: string): [name: string, value: string][] {
  const lines = text.replace(/^[ \t]*[#!].*/gm, '').replace(/\\\r?\n[ \t]*/g, '');
  const entries = lines.matchAll(/^[ \t]*(spark\.[^\s=:]+)[ \t]*[=:]?(.*)/gm);
  return [...entries].map(([, name, value]) => [name!, value!.trim().replace(/\\(.)/g, '$1')]);
}
