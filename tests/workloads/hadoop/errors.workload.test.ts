/** Jobs that cannot run fail, and say why. The tests build on each other. */
import { expect, test } from 'vitest';
import { createHadoopHosts, EXAMPLES } from './hosts.ts';

const { run, runSection } = createHadoopHosts({ hostCount: 1 });
const APPLY = 'mesozoo service apply hadoop.yaml --env-file .env';

const fail = (command: string) => run(`if ${command}; then exit 1; fi`);
/** A job that fails may leave its output directory, so each has the shell's pid as its name. */
const failJob = (option = '') => fail(`${EXAMPLES} wordcount ${option} /words.txt /$$`);

test("a host without the JDK fails the deployment with the script's message", async () => {
  const output = await fail(`./settings > .env; ${APPLY} --var JAVA_HOME=/missing`);
  expect(output).toContain('node1 has no JDK in /missing');
  await run('mesozoo service rm --file hadoop.yaml');
});

test('a job fails if its NodeManagers fail at their start', async () => {
  await runSection('Start it');
  await run('echo word | ./hadoop fs -put - /words.txt');
  await run('chmod -x nodemanager');
  expect(await failJob()).toMatch(/cannot start: it fails on every agent.*Permission denied/);
  await run('chmod +x nodemanager');
});

test('a job fails if no agent is large enough for a NodeManager', async () => {
  await run(`${APPLY} --var NODE_CPUS=3`);
  expect(await failJob()).toContain('cannot start: it asks for more than any agent has');
  await run(APPLY);
});

test('a job fails if a container is larger than a node', async () => {
  expect(await failJob('-D yarn.app.mapreduce.am.resource.mb=4096')).toContain(
    'greater than maximum allowed allocation',
  );
  expect(await failJob('-D mapreduce.map.memory.mb=4096')).toContain(
    'more than the supported max container capability',
  );
});

test('a job fails if the quota has no room for a map beside its ApplicationMaster', async () => {
  await run('mesozoo role set hadoop --maximum mem=3G');
  expect(await failJob('-D mapreduce.map.memory.mb=2048')).toContain(
    'a container of 2048 MiB needs another NodeManager, which cannot start: role hadoop has a maximum',
  );
});

test('a job waits behind other work for longer than WAIT_SECONDS, and then runs', async () => {
  await run(`mesozoo role set hadoop --maximum mem=8G && ${APPLY} --var WAIT_SECONDS=60`);
  await run('while mesozoo ps --queue hadoop | grep -q nodemanager; do sleep 1; done');
  // The services have taken less than one of the host's two cpus.
  await run("mesozoo submit --detach --cpus 1.3 -- 'sleep 100'");
  expect(await run(`${EXAMPLES} wordcount /words.txt /late`)).toContain('completed successfully');
  expect(await run('mesozoo service logs yarn-scaler')).toContain('a NodeManager waits');
});
