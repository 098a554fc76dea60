/** Browser tests of the Services view. The cases run in order, and share the service `shop`. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { formatWebUiUrl } from '#supervisor/logins/login-files.ts';
import type { ClusterPage } from '#web/testing/cluster-page.ts';
import { reservePort } from '../../support/nats-server.ts';
import { type Fixture, testOptions } from './fixture.ts';

const SERVER = `exec perl -MIO::Socket::INET -e '
  $server = IO::Socket::INET->new(LocalPort => $ENV{PORT0}, Listen => 16, ReuseAddr => 1) or die;
  $SIG{PIPE} = "IGNORE";
  while ($client = $server->accept) {
    while (<$client>) { last if /^\\r$/ }
    print $client "HTTP/1.0 200 OK\\r\\n\\r\\n$ENV{RELEASE}";
    close $client;
  }'`;
const shop = {
  name: 'shop',
  resources: { cpus: 0.01, mem: 32, ports: 1 },
  update: { canary: 1, minReadySeconds: 0 },
  shutdown: { delaySeconds: 0 },
};
const COUNT_FIELD = '[aria-label="Number of instances"]';

export function serviceCases(fixture: () => Fixture): void {
  const getStatus = () => fixture().call<ServiceStatus>('service.status', { name: 'shop' });

  test('a canary is promoted, and the rollout is shown live', testOptions, async () => {
    const { call, open } = fixture();
    const opened = await open('#/services');
    const { page, see, press } = opened;
    await see('There are no services yet');
    // An instance does not listen while a file is named after its index.
    const directory = await mkdtemp(join(tmpdir(), 'mesozoo-web-ui-'));
    onTestFinished(() => rm(directory, { recursive: true }));
    const command = `while [ -e ${directory}/$MESOZOO_INSTANCE ]; do sleep 0.2; done; ${SERVER}`;
    const spec = { ...shop, count: 2, command, listen: await reservePort(), protocol: 'http' };
    await call('service.apply', { ...spec, env: { RELEASE: 'old' } });
    await see('shop Healthy 2 of 2 1 Succeeded');
    await press('Overview');
    await see('shop Healthy 2 of 2', '.service-summary');
    await press('All 1');
    await see('Last deployment', '.service-list');
    await expectAccessible(opened);
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    await see('Version 1 was deployed');

    await writeFile(join(directory, '1'), '');
    await call('service.apply', { ...spec, env: { RELEASE: 'new' } });
    await see('Version 2 is awaiting promotion. Version 2 1 available Version 1 2 available');
    await see('env.RELEASE "old" → "new"', '.service-history');
    let canaryRequests = 0;
    for (let count = 0; count < 9; count++)
      if ((await (await fetch(`http://127.0.0.1:${spec.listen}`)).text()) === 'new')
        canaryRequests++;
    await see(`Version 2 has received ${canaryRequests} of 9 requests`);
    await press('Promote');
    await see('2 instances will run version 2');
    await expectAccessible(opened);
    expect((await getStatus()).deploymentState).toBe('awaitingPromotion');
    await press('Yes, promote');
    await see('Rolling out version 2: 1 of 2 available. Version 2 1 available, 1 starting');
    await press('Unavailable 1');
    await see('1 2 Starting agent-1 127.0.0.1:', '.instances [aria-rowindex="2"]');
    await rm(join(directory, '1'));
    await see('Version 2 was deployed');
    await see('No instance matches');
  });

  test(
    'schedules, volumes and domains are listed, and problems link to them',
    testOptions,
    async () => {
      const { call, open } = fixture();
      const opened = await open('#/volumes');
      const { see, press } = opened;
      await call('volume.create', { name: 'uploads', sizeMiB: 8 });
      await see('uploads Free', '.list-page');
      await expectAccessible(opened);
      await opened.page.setViewport({ width: 390, height: 844 });
      const getBox = async (tag: string) =>
        (await (await opened.page.$(`[data-label=Agent] ${tag}`))!.boundingBox())!;
      const [agent, host] = [await getBox('a'), await getBox('small')];
      expect(host.x).toBeGreaterThan(agent.x + agent.width + 1);
      await opened.page.setViewport({ width: 1440, height: 900 });
      await call('volume.remove', { name: 'uploads' });
      await see('There are no volumes yet');

      const task = { name: 'nightly', command: 'exit 3', resources: { cpus: 0.01 } };
      await call('cron.add', { schedule: '@yearly', task });
      await call('cron.run', { name: 'nightly' });
      await press('Overview');
      await press('View the run');
      await see('Exit code 3', '.explanation');
      await press('Schedules');
      await press('View the failed run');
      await see('Exit code 3', '.explanation');
      await press('Schedules');
      await see('nightly Failing View the failed run failed', '.list-page');
      await see('1 Jan 00:00 UTC', '[data-label="Next run"]');
      await expectAccessible(opened);
      await press('All runs');
      await see('nightly failed', '#task-row-0');
      await call('cron.remove', { name: 'nightly' });

      const ports = [
        {
          name: 'http',
          listen: await reservePort(),
          protocol: 'http',
          domains: ['shop.example.org'],
        },
      ];
      await call('service.apply', { name: 'site', count: 0, command: 'true', ports });
      await press('Domains');
      await see('shop.example.org – site', '.list-page');
      await see('No host serves HTTPS yet');
      await expectAccessible(opened);
      await call('service.remove', { name: 'site' });
    },
  );

  test('a failed version links to its output and its charts', testOptions, async () => {
    const { call, open } = fixture();
    const { page, see, press, reload } = await open('#/services/shop');
    const readinessCheck = { tcp: {} };
    await call('service.apply', { ...shop, readinessCheck, command: 'echo no-$((6 * 7)); exit 3' });
    await see('Version 3 failed, and was rolled back to version 2');
    await press('View its output');
    await see('no-42', '.output');
    await press('shop');
    await page.locator('main a[href*="deployment.shop"]').click();
    await page.waitForSelector('iframe');
    await reload();
    const charts = await page.waitForFrame((frame) => frame.url().endsWith('/web/'));
    const seeState = (path: string) =>
      charts.waitForSelector(`.state.is-highlighted[data-path$="${path}"]`);
    await seeState('active.healthy');
    await seeState('rolledBack');
    await call('service.scale', { name: 'shop', count: 3 });
    await seeState('succeeded');
  });

  test('another user finds the service, but cannot change it', testOptions, async () => {
    const { call, open } = fixture();
    const { password } = await call<{ password: string }>('user.add', { name: 'eve' });
    const other = await open(new URL(formatWebUiUrl('any', { user: 'eve', password })).hash);
    await other.see('You have no tasks yet');
    await other.page.keyboard.press('g');
    await other.fill('dialog input', 'shop');
    await other.see('shop service', '[aria-selected=true]');
    await other.page.keyboard.press('Enter');
    await other.see('Only its owner local');
    await other.see('command changed', '.service-history');
    expect(await other.page.$('.definition')).toBeNull();
    await other.see('Roll back to version 1', '[aria-disabled=true]');
    expect(await other.page.$$('.action > [aria-disabled=false]')).toHaveLength(0);
  });

  test(
    'a service is scaled, rolled back, restarted, stopped and removed',
    testOptions,
    async () => {
      const { page, see, press, fill } = await fixture().open('#/services/shop');
      const confirm = async (label: string) => {
        await press(label);
        await press(`Yes, ${label.toLowerCase()}`);
      };
      await fill(COUNT_FIELD, '-1');
      await see('Enter a number from 0 to 1000');
      await fill(COUNT_FIELD, '1');
      await page.keyboard.press('Enter');
      await see('2 of 3 instances will stop');
      await press('Yes, scale');
      await see('Deployment 5 version 2 Succeeded');
      await confirm('Roll back to version 1');
      await see('Version 1 was deployed');
      await confirm('Restart');
      await see('Version 4 was deployed');
      await confirm('Stop');
      await see('shop Stopped');
      await press('Start');
      await see('shop Healthy 1 ready, 1 desired');
      await confirm('Remove');
      await see('The service shop has been removed');
    },
  );

  test('the Overview reports a crash loop once', testOptions, async () => {
    const { call, open } = fixture();
    await call('service.apply', {
      name: 'crashes',
      command: 'exit 3',
      resources: shop.resources,
      readinessCheck: { tcp: {} },
    });
    onTestFinished(async () => void (await call('service.remove', { name: 'crashes' })));
    const client = { name: 'client', command: 'sleep 600', resources: shop.resources };
    await call('service.apply', { ...client, dependsOn: ['crashes'] });
    onTestFinished(async () => void (await call('service.remove', { name: 'client' })));
    const opened = await open('');
    await opened.see('The service crashes is in a crash loop', '.alerts');
    await opened.see('Affected services: client', '.alerts');
    const alerts = await opened.page.$$eval('.alerts li', (all) =>
      all.map((one) => one.textContent),
    );
    expect(alerts.filter((text) => /crashes|client|shop/.test(text!))).toHaveLength(1);
    await opened.page.locator('.alerts [href="#/services/crashes"]').click();
    await opened.see('code 3', '.instances .message');
    await opened.see('Instance 0: exit code 3', '.last-ends');
    await expectAccessible(opened);
  });

  test(
    'an application is listed together, and a page shows what a service is',
    testOptions,
    async () => {
      const { call, open } = fixture();
      const common = {
        application: 'blog',
        resources: { cpus: 0.05, mem: 32 },
        update: { minReadySeconds: 0 },
      };
      const services = [
        { ...common, name: 'blog-migrate', command: 'true', restart: 'never' },
        {
          ...common,
          name: 'blog-db',
          command: 'exec sleep 600',
          env: { MODE: 'live' },
          secrets: { TOKEN: 'hidden-1' },
          sealedEnv: { PASSWORD: 'hidden-2' },
          volumes: [{ name: 'data', scope: 'instance' }],
        },
      ];
      await call('service.applyAll', { services });
      for (const { name } of services)
        onTestFinished(async () => void (await call('service.remove', { name })));
      const opened = await open('#/services?q=blog');
      const { see, press } = opened;
      await see('blog 2 services blog-db Healthy 1 of 1');
      await press('blog-migrate');
      await see('Completed 1 completed, 1 desired');
      await press('blog');
      await press('blog-db');
      await see('command exec sleep 600', '.definition');
      await see('secrets TOKEN (contents hidden) sealedEnv PASSWORD', '.definition');
      await see('no limit, on agent-1');
      await see('of 0.05 CPUs Memory');
      expect(JSON.stringify(await call('service.definition', { name: 'blog-db' }))).not.toContain(
        'hidden-',
      );
      await expectAccessible(opened);
    },
  );

  test('of 1,000 instances, only those in sight are rendered', testOptions, async () => {
    const { call, open } = fixture();
    const constraints = [{ attribute: 'rack', equals: 'none' }];
    await call('service.apply', { name: 'many', count: 1000, command: 'true', constraints });
    onTestFinished(async () => void (await call('service.remove', { name: 'many' })));
    const { page, see, press, fill } = await open('');
    await see('The service many cannot be scheduled', '.alerts');
    await page.locator('.alerts [href="#/services/many"]').click();
    await see('0 ready, 1,000 desired');
    await see('constraints hold for no agent', '.instances');
    await page.evaluate(`document.querySelector('.virtual-table').scrollTo(0, 1e6)`);
    await see('999 1 Pending');
    expect(await page.$$eval('.instances tr', (rows) => rows.length)).toBeLessThan(60);
    await fill('[type=search]', '77');
    await see('77 1 Pending', '[aria-rowcount="2"]');
    await fill(COUNT_FIELD, 'per-agent');
    await press('Scale');
    await press('Yes, scale');
    await see('Warnings No agent satisfies the constraints');
  });
}

async function expectAccessible({ page, violations }: ClusterPage): Promise<void> {
  for (const [width, value] of [
    [390, 'dark'],
    [1440, 'light'],
  ] as const) {
    await page.setViewport({ width, height: 900 });
    await page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value }]);
    expect(await violations(), value).toEqual([]);
  }
}
