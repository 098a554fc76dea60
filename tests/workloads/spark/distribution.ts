/** Installs Spark from PyPI. */
import { execFile } from 'node:child_process';
import { existsSync, globSync, renameSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { ensureVirtualenv } from '../../support/python.ts';

export const SPARK_3 = '3.5.10';
export const SPARK_4 = '4.3.0';
/** Spark 3.5 runs on neither Python 3.15 nor Java 25, so it gets those of Debian. */
export const SPARK_3_PYTHON = '/usr/bin/python3';
export const SPARK_3_JDK = '/usr/lib/jvm/java-17-openjdk-*';

/** Returns the variables that select this Spark and a Python for it. Rejects with pip's output. */
export async function ensureSpark(version: string = SPARK_4) {
  const requirements = join(import.meta.dirname, 'requirements.txt');
  const bin =
    version === SPARK_3
      ? await ensureVirtualenv('spark-3-python', requirements, SPARK_3_PYTHON)
      : await ensureVirtualenv('spark-python', requirements);
  const python = join(bin, 'python');
  const directory = resolve(import.meta.dirname, `../../../node_modules/.cache/spark-${version}`);
  if (!existsSync(directory)) {
    const partial = `${directory}.${process.pid}`;
    const options = ['--quiet', '--no-deps', '--no-compile', '--no-cache-dir', '--target', partial];
    const install = ['-m', 'pip', 'install', ...options, `pyspark==${version}`];
    const env = { ...process.env, DIST_EXTRA_CONFIG: join(import.meta.dirname, 'setuptools.cfg') };
    await promisify(execFile)(python, install, { env });
    renameSync(partial, directory);
  }
  const home = join(directory, 'pyspark');
  const java = version === SPARK_3 && { JAVA_HOME: globSync(SPARK_3_JDK)[0]! };
  const PATH = `${home}/bin:${process.env.PATH}`;
  return { SPARK_HOME: home, PYSPARK_PYTHON: python, PATH, ...java };
}
