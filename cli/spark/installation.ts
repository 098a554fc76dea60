/** Finds the user's Spark and JDK. Both functions throw MISSING_PROGRAM with a remedy. */
import { spawnSync } from 'node:child_process';
import { existsSync, realpathSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Platform } from '../core/context.ts';

const PRINT_PYSPARK_PATH = 'import importlib.util as u; print(u.find_spec("pyspark").origin)';

/** Tries SPARK_HOME, then the spark-submit on PATH, then the pyspark package of a Python. */
export function findSparkHome(env: Platform['env']): string {
  const isSpark = (home: string) =>
    ['jars', 'bin/spark-submit'].every((path) => existsSync(join(home, path)));
  if (env.SPARK_HOME) {
    if (isSpark(env.SPARK_HOME)) return resolve(env.SPARK_HOME);
    throw new MesozooError(
      'MISSING_PROGRAM',
      `SPARK_HOME: ${env.SPARK_HOME} does not contain Spark`,
    );
  }
  const bin = findProgramDirectory('spark-submit', env.PATH);
  if (bin !== undefined && isSpark(dirname(bin))) return dirname(bin);
  // Spark's find-spark-home tries only the first of these. In cluster mode, PYSPARK_PYTHON may be
  // in an archive. A virtualenv has its Python beside spark-submit.
  const pythons = [
    env.PYSPARK_DRIVER_PYTHON,
    env.PYSPARK_PYTHON,
    'python3',
    bin && `${bin}/python`,
  ];
  for (const program of pythons) {
    const python = program ? spawnSync(program, ['-c', PRINT_PYSPARK_PATH], { env }) : undefined;
    const home = python?.status === 0 ? dirname(python.stdout.toString()) : undefined;
    if (home !== undefined && isSpark(home)) return home;
  }
  throw new MesozooError(
    'MISSING_PROGRAM',
    'Spark was not found; set SPARK_HOME, or run: pip install pyspark',
  );
}

/** Returns the directory that contains javac and jar. */
export function findJdk({ JAVA_HOME, PATH }: Platform['env']): string {
  const bin = findProgramDirectory(
    'javac',
    JAVA_HOME ? `${JAVA_HOME}/bin${delimiter}${PATH}` : PATH,
  );
  if (bin !== undefined) return bin;
  throw new MesozooError(
    'MISSING_PROGRAM',
    'building the Spark plug-in needs a JDK, but javac was not found; set JAVA_HOME, or install one: apt-get install default-jdk-headless',
  );
}

function findProgramDirectory(program: string, searchPath = ''): string | undefined {
  const path = searchPath
    .split(delimiter)
    .map((directory) => join(directory, program))
    .find(existsSync);
  return path && dirname(realpathSync(path));
}
