/** Hadoop's word count on one host. The tests build on each other. */
import { expect, test } from 'vitest';
import { isLong } from '../../long-form.ts';
import { createHadoopHosts } from './hosts.ts';

const { run, runSection, listNodeManagers, expectNothingLeft } = createHadoopHosts(
  { hostCount: 1 },
  { IDLE_SECONDS: 2 },
);

test.each([
  [
    'mkdir bin; ln -s $(which dirname readlink uname) bin; PATH=$PWD/bin',
    'node1 has no java: install a JDK 17',
  ],
  ['JAVA_HOME=/missing', 'node1 has no JDK in /missing'],
  ['HADOOP_HOME=/missing', 'node1 has no Hadoop in /missing'],
])('./settings explains what is missing after %s', async (setup, message) => {
  await expect(run(`${setup} ./settings`)).rejects.toThrow(message);
});

test.each(['', 'own'])('./settings refuses Java 25 with HADOOP_HOME=%s', async (home) => {
  await run(`mkdir -p jdk/bin own/share/hadoop/common; cp jars/hadoop-common-* own/share/hadoop/common
    ln -sf /bin/false jdk/bin/java; echo 'JAVA_VERSION="25"' > jdk/release`);
  await expect(run(`JAVA_HOME=jdk HADOOP_HOME=${home} ./settings`)).rejects.toThrow('is too new');
});

test('in a sandbox whose path has a space, HDFS uses its volume, and YARN refuses to start', async () => {
  await run('mkdir -p "a b/data"; cd "a b"; ../hadoop namenode -format -nonInteractive');
  expect(await run('find "a b" -name VERSION')).toBe('a b/data/names/current/VERSION');
  await expect(run('cd "a b"; ../nodemanager')).rejects.toThrow('cannot use a path with a space');
}, 600_000);

test("the guide's word count takes YARN from no NodeManager to one, and back", async () => {
  await runSection('Start it');
  expect(await listNodeManagers()).toEqual([]);
  await runSection('Run a job');
  expect(await listNodeManagers()).toMatchObject([
    { state: 'TASK_KILLED', request: { queue: 'hadoop' } },
  ]);
}, 1_200_000);

if (isLong)
  test('a job beyond the quota fails with the reason', () => runSection('Limit it'), 600_000);

test('removing the services leaves nothing', async () => {
  await runSection('Remove it');
  await expectNothingLeft();
}, 600_000);
