/**
 * The short form of the Hadoop tests; `npm run test:workloads` has the rest. The tests build on
 * each other.
 */
import { expect, test } from 'vitest';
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

test("the guide's word count takes YARN from no NodeManager to one, and back", async () => {
  await runSection('Start it');
  expect(await listNodeManagers()).toEqual([]);
  await runSection('Run a job');
  expect(await listNodeManagers()).toMatchObject([
    { state: 'TASK_KILLED', request: { queue: 'hadoop' } },
  ]);
}, 1_200_000);

test('a job beyond the quota fails with the reason', () => runSection('Limit it'), 600_000);

test('removing the services leaves nothing', async () => {
  await runSection('Remove it');
  await expectNothingLeft();
}, 600_000);
