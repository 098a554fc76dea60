import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { formatOptions, isClusterMode, translateArguments } from './arguments.ts';
import {
  buildDriverCommand,
  buildDriverEnvironment,
  computeDriverResources,
} from './cluster-mode.ts';
import { resolveSettings } from './defaults.ts';
import { findJdk, findSparkHome } from './installation.ts';
import { fetchArtifact } from './maven.ts';

const translate = (line: string) => translateArguments(line.split(' '));

/** Returns a temporary directory with these files, which are executable. */
function createFiles(files: Readonly<Record<string, string>>): string {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-spark-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text, { mode: 0o755 });
  }
  return directory;
}

test("options become settings, and the application's arguments stay", () => {
  const given = translate('-v --queue=a -c spark.mesozoo.queue=b --name n app.py --queue c');
  expect(formatOptions(given).join(' ')).toBe('-v --name n --conf spark.mesozoo.queue=a');
  expect(given.application).toEqual(['app.py', '--queue', 'c']);
});

test.each([
  ['--driver-memory 10G --driver-cores 2', { cpus: 2, gpus: 0, mem: 11264 }],
  ['-c spark.driver.memoryOverheadFactor=0.5', { mem: 1536 }],
  ['-c spark.driver.minMemoryOverhead=1g', { mem: 2048 }],
  ['-c spark.driver.resource.gpu.amount=1', { gpus: 1, mem: 1408 }],
])('a driver in cluster mode with %s gets %o', (options, resources) => {
  expect(computeDriverResources(translate(`${options} app.py`).settings)).toMatchObject(resources);
});

test('the command line overrides spark-defaults.conf, and a properties file replaces it', () => {
  const home = createFiles({
    'conf/spark-defaults.conf':
      '# spark.a 0 \\\nspark.b  1 \n  spark.c = x,\\\n  y\\:z\r\nspark.d:2\n',
    other: 'spark.e=3',
  });
  const resolve = (line: string) => Object.fromEntries(resolveSettings(translate(line), {}, home));
  expect(resolve('-c spark.d=4')).toEqual({ 'spark.b': '1', 'spark.c': 'x,y:z', 'spark.d': '4' });
  expect(resolve(`--properties-file ${home}/other`)).toEqual({ 'spark.e': '3' });
  expect(() => resolve('--properties-file /missing')).toThrow('cannot read /missing');
});

test('a driver with files gets absolute paths, because it starts in its sandbox', () => {
  const build = (line: string, defaults: [string, string][] = []) => {
    const given = translate(line);
    const settings = new Map([...defaults, ...given.settings]);
    return buildDriverCommand([], given, settings, '/my work').slice(4);
  };
  expect(build('--jars a.jar app.py input').join(' ')).toBe('--conf spark.jars=a.jar app.py input');
  expect(
    build('--properties-file p --jars a.jar,/b.jar,hdfs:/c.jar app.py input', [
      ['spark.archives', 'env.zip#env'],
      ['spark.authenticate.secret', 'stays in its file'],
    ]),
  ).toEqual([
    ...['--properties-file', '/my work/p'],
    ...['--conf', 'spark.jars=file:///my%20work/a.jar,/b.jar,hdfs:/c.jar'],
    ...['--conf', 'spark.archives=file:///my%20work/env.zip#env'],
    ...['/my work/app.py', 'input'],
  ]);
});

test("a driver in cluster mode gets no address of its submitter but loopback's", () => {
  const env = { SPARK_LOCAL_IP: '10.0.0.1', SPARK_LOCAL_HOSTNAME: 'login', OTHER: 'login' };
  expect(buildDriverEnvironment(env)).toEqual({ OTHER: 'login' });
  const loopback = { SPARK_LOCAL_IP: '127.0.0.1', SPARK_LOCAL_HOSTNAME: 'localhost' };
  expect(buildDriverEnvironment(loopback)).toEqual(loopback);
});

test.each([
  ['--num-executors two app.py', 'expected a positive integer'],
  ['--deploy-mode remote app.py', 'expected client or cluster'],
  ['--master yarn app.py', 'mesozoo --nats'],
  ['--driver-memory lots app.py', 'expected a size'],
  ['-c spark.driver.cores=many app.py', 'expected a number'],
  ['--queue', 'needs a value'],
])('%s is refused', (line, message) => {
  expect(() => {
    const { settings } = translate(line);
    isClusterMode(settings);
    computeDriverResources(settings);
  }).toThrow(message);
});

test('Spark is found although PYSPARK_PYTHON exists only in an archive', () => {
  const python = '#!/bin/sh\necho "$HOME/pyspark/__init__.py"';
  const HOME = createFiles({
    'pyspark/jars/a.jar': '',
    'pyspark/bin/spark-submit': '',
    'system/python3': python,
    'venv/python': python,
    'venv/spark-submit': '',
  });
  for (const env of [
    { PATH: '/missing', PYSPARK_DRIVER_PYTHON: `${HOME}/venv/python` },
    { PATH: `${HOME}/system` },
    { PATH: `${HOME}/venv` },
  ])
    expect(findSparkHome({ ...env, HOME, PYSPARK_PYTHON: './env/bin/python' })).toBe(
      `${HOME}/pyspark`,
    );
});

test('a missing JDK or Spark is named', () => {
  expect(() => findJdk({ PATH: '/missing' })).toThrow('needs a JDK');
  expect(() => findSparkHome({ PATH: '/missing' })).toThrow('pip install pyspark');
  expect(() => findSparkHome({ SPARK_HOME: '/missing' })).toThrow('does not contain Spark');
});

test("a download uses the user's mirror of Maven Central, and is verified", async () => {
  const HOME = mkdtempSync(join(tmpdir(), 'mesozoo-maven-'));
  const server = createServer((_, response) => response.end('altered'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  onTestFinished(() => {
    server.close();
    rmSync(HOME, { recursive: true });
  });
  const mirror = (of: string, path: string) =>
    `<mirror><mirrorOf>${of}</mirrorOf><url>${url}/${path}/</url></mirror>`;
  mkdirSync(join(HOME, '.m2'));
  const settings = `<!-- ${mirror('*', 'a')} -->${mirror('*,!central', 'b')}${mirror('*', 'c')}`;
  writeFileSync(join(HOME, '.m2/settings.xml'), settings);
  await expect(fetchArtifact({ path: 'x.jar', sha256: '0' }, { HOME })).rejects.toThrow(
    `${url}/c/x.jar (wrong checksum)`,
  );
});
