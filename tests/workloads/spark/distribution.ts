/** Installs Spark from PyPI. */
import { execFile } from 'node:child_process';
import { existsSync, renameSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { ensureVirtualenv } from '../../support/python.ts';

export const SPARK_3 = '3.5.10';
export const SPARK_4 = '4.3.0';

/** Returns the variables that select this Spark and a Python for it. Rejects with pip's output. */
export async function ensureSpark(version: string = SPARK_4) {
  const requirements = join(import.meta.dirname, 'requirements.txt');
  const python = join(await ensureVirtualenv('spark-python', requirements), 'python');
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
  return { SPARK_HOME: home, PYSPARK_PYTHON: python, PATH: `${home}/bin:${process.env.PATH}` };
}
