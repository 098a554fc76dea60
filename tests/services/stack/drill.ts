/**
 * Takes examples/stack/ through planned changes and crashes, while a customer keeps ordering and an
 * array wants every free cpu. No acknowledged order may be lost, and neither may its job.
 */
import { chmodSync, cpSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { openShell } from '../../operations/shell.ts';
import { reservePort } from '../../support/nats-server.ts';
import { Customer, PATIENT } from './customer.ts';
import { EXAMPLE, SERVICES } from './example.ts';

const PASSWORD = 'b7c1-not-in-any-znode';
const UP = 'mesozoo up --detach --no-example --no-link --agents 3';
/** Far longer than the 3 s of grace that a batch task gets. */
const LONG_JOB_SECONDS = 15;

/** `file` is in examples/stack/. `variables` are those that only this file has. */
export async function runDrill(file: string, variables: Record<string, string>): Promise<void> {
  const { run, fail, directory, env } = await openShell();
  env.MESOZOO_CPUS = '3';
  chmodSync(directory, 0o755);
  cpSync(EXAMPLE, directory, { recursive: true });
  const [WEB_PORT, DB_PORT, QUEUE_PORT] = await Promise.all([0, 1, 2].map(() => reservePort()));
  const ACCOUNT = process.getuid!() === 0 ? 'nobody' : userInfo().username;
  const settings = { ACCOUNT, PASSWORD, WEB_PORT, DB_PORT, QUEUE_PORT, ...variables };
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`);
  writeFileSync(join(directory, '.env'), lines.join(''));
  const apply = (release: string) =>
    `mesozoo service apply ${file} --env-file .env --var RELEASE=${release}`;
  const readJson = async <Result>(command: string): Promise<Result> =>
    JSON.parse(await run(`mesozoo ${command} --json 2>/dev/null`));
  const getStatus = (name: string) => readJson<ServiceStatus>(`service status ${name}`);
  const listAgents = async (...names: string[]) =>
    (await Promise.all(names.map(getStatus))).flatMap(({ instances }) =>
      instances.map(({ agentId }) => agentId),
    );
  const step = async (title: string, action: () => Promise<unknown>) => {
    const beganMs = performance.now();
    await action();
    await customer.expectNothingLost().catch(async (error: unknown) => {
      console.log(
        await run('mesozoo service status shop-worker; mesozoo service logs shop-worker'),
      );
      throw error;
    });
    for (const name of SERVICES)
      await expect.poll(() => getStatus(name), PATIENT).toMatchObject({ state: 'healthy' });
    const seconds = Math.round((performance.now() - beganMs) / 1000);
    console.log(`${title}: ${seconds} s, ${customer.failures.splice(0).length} orders refused`);
  };
  const plannedStep = (title: string, action: () => Promise<unknown>) =>
    step(title, async () => {
      expect(await customer.order(LONG_JOB_SECONDS)).toBe(true);
      await action();
      expect(customer.failures).toEqual([]);
    });

  await run(UP);
  await run('mesozoo submit -d --name batch --array 1-100000 --cpus 0.2 --mem 16 -- sleep 10');
  await run(apply('1'));
  const customer = new Customer(WEB_PORT!);

  await plannedStep('an update', () => run(apply('2')));
  expect(await customer.get('/')).toEqual({ release: 2 });

  await plannedStep('two bad versions', async () => {
    expect(await fail(apply('three'))).toContain('invalid literal for int()');
    await run(`sed -i.good s/shop:app/shop:missing/ ${file}`);
    expect(await fail(apply('2'))).toContain('rolled back');
    await run(`mv ${file}.good ${file}`);
  });
  expect(await customer.get('/')).toEqual({ release: 2 });
  expect(await customer.get('/migrations')).toEqual([1, 2, 2]);

  await plannedStep('a restart of the database', () => run('mesozoo service restart shop-db'));
  expect(await run('mesozoo service logs --previous shop-db')).toContain(
    'database system is shut down',
  );

  await step('kill -9 of the database and of the leading master', async () => {
    const { state } = JSON.parse(await run('mesozoo status --json 2>/dev/null || [ $? = 4 ]')) as {
      state: ClusterState;
    };
    const { children } = new DataDirectory(join(directory, '.mesozoo')).readProcesses();
    const leader = children.find(({ name }) => state.leader.masterId.startsWith(name))!;
    // The working directory identifies the server also if it runs in a container.
    await run(`for pid in $(pgrep -x postgres); do
      [ -e "$(find .mesozoo/agent-*/volumes -samefile /proc/$pid/cwd/PG_VERSION)" ] && kill -9 $pid
    done; kill -9 ${leader.pid}`);
    await expect
      .poll(() => getStatus('shop-db'), PATIENT)
      .toMatchObject({ instances: [{ restarts: 1 }], lastEnds: [{ cause: 'exit' }] });
  });

  await plannedStep('a drain', async () => {
    const withVolumes = await listAgents('shop-db', 'shop-queue');
    const others = await listAgents('shop-worker', 'shop-web');
    const agentId = others.find((id) => !withVolumes.includes(id)) ?? others[0];
    await run(`mesozoo agent drain ${agentId}`);
    await expect.poll(() => listAgents('shop-worker', 'shop-web'), PATIENT).not.toContain(agentId);
    await run(`mesozoo agent undrain ${agentId}`);
  });

  await step('down and up', async () => {
    expect(await customer.order(LONG_JOB_SECONDS)).toBe(true);
    expect(await run('mesozoo down')).not.toContain('SIGKILL');
    await run(UP);
    await run('mesozoo submit -d --name more --array 1-100000 --cpus 0.2 --mem 16 -- sleep 10');
  });
  expect(await run('mesozoo service logs shop-db')).not.toContain('automatic recovery');
  await fail(`grep -rl ${PASSWORD} .mesozoo/coord-* .mesozoo/master-* .mesozoo/logs`);
}
