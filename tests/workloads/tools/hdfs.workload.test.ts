/** Runs the commands of docs/guides/hdfs.md on three hosts. The tests build on each other. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, test } from 'vitest';
import { runMaven } from '../../zookeeper/support/maven.ts';
import { ensureSpark } from '../spark/distribution.ts';
import { quickJavaEnv } from '../spark/driver.ts';
import { createExampleHosts } from './example-hosts.ts';

const { hosts, directory, run, runSection } = createExampleHosts('hdfs', 'hdfs.md');

// Not on one of the hosts, which cannot reach Maven Central.
beforeAll(() => runMaven(directory));

test('HDFS starts, and stores a replica on each host', async () => {
  await runSection('Start it');
  const report = await run('./hdfs dfsadmin -report');
  for (const { address } of hosts) expect(report).toContain(`Name: ${address}:`);
  expect(report.match(/^Num of Blocks: 1$/gm)).toHaveLength(3);
});

test('a Spark job reads the file', async () => {
  const spark = await ensureSpark();
  // Building the plug-in needs Maven Central too. The hosts then find it in the cache.
  const cache = { XDG_CACHE_HOME: join(directory, 'cache') };
  const mesozoo = join(import.meta.dirname, '../../../cli/launcher/mesozoo.mjs');
  const env = { ...process.env, ...spark, ...cache };
  await promisify(execFile)(process.execPath, [mesozoo, 'spark', 'jar'], { env });
  await runSection('Read it with Spark', {
    ...spark,
    ...cache,
    ...quickJavaEnv,
    PATH: `$PATH:${spark.PATH}`,
  });
});

test('a file outlives a restart of all servers', () => runSection('Restart it'));

test('the services are removed', () => runSection('Remove it'));
