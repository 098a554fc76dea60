/** Runs the HDFS commands of docs/integrations/hadoop.md on three hosts. The tests build on each other. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { createHadoopHosts } from '../hadoop/hosts.ts';
import { ensureSpark } from '../spark/distribution.ts';

const { hosts, directory, run, runSection } = createHadoopHosts({ hostCount: 3 });

test('HDFS starts, and stores a replica on each host', async () => {
  await runSection('Start it');
  await run("until ./hadoop dfsadmin -report | grep 'Live datanodes (3)'; do sleep 3; done");
  await run('echo text | ./hadoop fs -put - /replicated.txt');
  const report = await run('./hadoop dfsadmin -report');
  for (const { address } of hosts) expect(report).toContain(`Name: ${address}:`);
  expect(report.match(/^Num of Blocks: 1$/gm)).toHaveLength(3);
});

test('a Spark job reads a file', async () => {
  const spark = await ensureSpark();
  // Building the plug-in needs Maven Central too. The hosts then find it in the cache.
  const cache = { XDG_CACHE_HOME: join(directory, 'cache') };
  const mesozoo = join(import.meta.dirname, '../../../cli/launcher/mesozoo.mjs');
  const env = { ...process.env, ...spark, ...cache };
  await promisify(execFile)(process.execPath, [mesozoo, 'spark', 'jar'], { env });
  await runSection('Read it with Spark', {
    ...spark,
    ...cache,
    PATH: `$PATH:${spark.PATH}`,
  });
});

test('a file outlives a restart of all servers', () => runSection('Failures'));

test('the services are removed', () => runSection('Remove it'));
