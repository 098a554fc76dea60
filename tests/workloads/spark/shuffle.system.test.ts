/** The short form of the Spark tests; `npm test -- release spark` has the rest. */
import { userInfo } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../cluster/harness.ts';
import { ensureSpark } from './distribution.ts';
import { SUMS, startDriver } from './driver.ts';

test('Spark runs a shuffle on an executor that is a task of the submitting user', async () => {
  const spark = await ensureSpark();
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 1, auth: true });
  onTestFinished(() => cluster.stop());
  const ada = await cluster.connectAs('ada.l');
  const user = JSON.stringify({ name: 'ada.l', account: userInfo().username });
  await (await cluster.client()).request('mz.user.add', user, { timeout: 60_000 });
  const MESOZOO_NATS = cluster.natsUrl.replace('//', `//ada.l:${ada.login!.password}@`);
  const driver = startDriver({ ...spark, MESOZOO_NATS }, '--num-executors', '1');

  const secret = 'only-for-executors';
  const application = await driver.start({
    'spark.authenticate': 'true',
    'spark.authenticate.secret': secret,
  });
  expect(await driver.call('shuffle')).toEqual(SUMS);
  const list = () => ada.call('task.list', {});
  const { tasks } = await list();
  expect(tasks.filter(({ state }) => state === 'TASK_RUNNING')).toMatchObject([
    { owner: 'ada.l', request: { labels: { application }, resources: { cpus: 1, mem: 1408 } } },
  ]);
  expect(JSON.stringify(tasks)).not.toContain(secret);
  await driver.call('context.stop');
}, 900_000);
