/** Reads the settings that spark-submit takes from files. A driver's task depends on some of them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  PROPERTY_COMMENTS,
  parseProperties,
} from '#actors/coord/api/zookeeper/config/properties.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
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
      return parseProperties(decodeText(readFileSync(path), 'it', PROPERTY_COMMENTS))
        .filter(({ key }) => key.startsWith('spark.'))
        .map(({ key, value }) => [key, value] as const);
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
