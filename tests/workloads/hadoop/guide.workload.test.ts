/**
 * Runs docs/integrations/hadoop.md with HADOOP_HOME, as an ordinary account, on a default cluster of two
 * cpus. The tests build on each other.
 */
import { expect, test } from 'vitest';
import { createHadoopHosts, HADOOP_HOME, poll } from './hosts.ts';

const example = createHadoopHosts({ hostCount: 1, upOptions: '', isUnprivileged: true });
const { directory, run, runSection, listNodeManagers, expectNothingLeft } = example;

test('Start it', () => runSection('Start it'));

test('Use your own Hadoop', async () => {
  await example.moveJarsToHadoopHome();
  await runSection('Use your own Hadoop', { HADOOP_HOME });
});

test('removing the services ends the NodeManagers', async () => {
  await run(
    `./hadoop jar $HADOOP_HOME/share/hadoop/mapreduce/*-examples-*.jar pi -D 'mapreduce.map.java.opts=$(touch ${directory}/held; sleep 1000)' 1 1 > pi.out 2>&1 & echo $! > client.pid`,
    { HADOOP_HOME },
  );
  await poll(() => run('ls')).toContain('held');
  await run('kill $(cat client.pid)');
  expect((await listNodeManagers()).map(({ state }) => state)).toContain('TASK_RUNNING');
  await runSection('Remove it');
  await expectNothingLeft();
});
