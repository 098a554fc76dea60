/** Builds the cluster manager plug-in (integrations/spark/) on first use, and caches the jar. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { getHomeDirectory } from '#runtime/auth/current-account.ts';
import type { Platform } from '../core/context.ts';
import { findJdk, findSparkHome } from './installation.ts';
import { fetchArtifact } from './maven.ts';

const pluginDirectory = join(import.meta.dirname, '../../integrations/spark');
const QUICK_START_OPTIONS = ['-J-XX:TieredStopAtLevel=1', '-J-XX:+UseSerialGC'];
const natsClient = {
  path: 'io/nats/jnats/2.27.0/jnats-2.27.0.jar',
  sha256: 'd48c1414000d3574362d2c95bcf4d3ae5d96dd6f15c11caca9664ac35c92e4ac',
};

/**
 * Returns the path of the jar, which serves every supported Spark. Rejects with MISSING_PROGRAM
 * without a JDK or a supported Spark, and with UNAVAILABLE if the download fails.
 */
export async function ensureJar({
  env,
  stderr,
}: Pick<Platform, 'env' | 'stderr'>): Promise<string> {
  const directory = join(pluginDirectory, 'java/mesozoo/spark');
  const sources = readdirSync(directory).map((name) => join(directory, name));
  const hash = createHash('sha256').update(natsClient.sha256);
  for (const source of sources) hash.update(readFileSync(source));
  const cache = join(env.XDG_CACHE_HOME || join(getHomeDirectory(), '.cache'), 'mesozoo');
  const path = join(cache, `mesozoo-spark-${hash.digest('hex').slice(0, 12)}.jar`);
  if (existsSync(path)) return path;

  const [jdk, sparkHome] = [findJdk(env), findSparkHome(env)];
  const run = (tool: string, ...args: string[]) =>
    promisify(execFile)(join(jdk, tool), [...QUICK_START_OPTIONS, ...args]).catch((cause) => {
      throw new MesozooError(
        'MISSING_PROGRAM',
        `cannot build the plug-in for ${sparkHome}; it needs Spark 3.5 or 4, and a JDK 11 or later that can run that Spark:\n${cause.stderr || cause.message}`,
        { cause },
      );
    });
  stderr.write('mesozoo: building the Spark plug-in (only once)\n');
  mkdirSync(cache, { recursive: true });
  using build = mkdtempDisposableSync(join(cache, 'spark-build-'));
  const [jar, classes] = [join(build.path, 'plugin.jar'), join(build.path, 'classes')];
  writeFileSync(jar, await fetchArtifact(natsClient, env));
  const options = ['--release', '11', '-proc:none', '-cp', `${jar}:${sparkHome}/jars/*`];
  await run('javac', ...options, '-d', classes, ...sources);
  await run('jar', 'uf', jar, '-C', classes, '.', '-C', join(pluginDirectory, 'resources'), '.');
  renameSync(jar, path);
  return path;
}
