/** Tests the masters' web UI and the standalone inspector on one real cluster, in a real browser. */
import type { Browser, Page } from 'puppeteer-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import { type InspectionServer, serveInspection } from '#web/server/inspector-server.ts';
import { openClusterPage } from '#web/testing/cluster-page.ts';
import { load } from '#web/testing/page.ts';
import { launchBrowser } from '../support/browser.ts';
import { reservePortOffset } from '../support/nats-server.ts';
import { longMasterSessionEnv, requestJson, startCluster, type TestCluster } from './harness.ts';
import { actionCases } from './web-ui/action-cases.ts';
import { clusterCases, failoverCase } from './web-ui/cluster-cases.ts';
import type { Fixture } from './web-ui/fixture.ts';
import { outageCases, stalledNatsCase } from './web-ui/outage-cases.ts';
import { remedyCases } from './web-ui/remedy-cases.ts';
import { serverCases } from './web-ui/server-cases.ts';
import { serviceCases } from './web-ui/service-cases.ts';
import { taskCases } from './web-ui/task-cases.ts';

const timeout = 60_000;
const TASK_PORT_BASE = 9000;
const TASK_PORTS = 6;

describe('the web UI', () => {
  let cluster: TestCluster;
  let server: InspectionServer;
  let browser: Browser;
  let fixture: Fixture;
  beforeAll(async () => {
    // Instances listen on their ports, and the default ones may be in the ephemeral range.
    const firstPort = TASK_PORT_BASE + (await reservePortOffset(TASK_PORTS, [TASK_PORT_BASE]));
    const taskPorts = `${firstPort}-${firstPort + TASK_PORTS - 1}`;
    cluster = await startCluster({
      agents: 1,
      http: true,
      taskPorts,
      env: longMasterSessionEnv,
      inspectsChildren: true,
    });
    const { transport } = await connectTransport({
      url: cluster.natsUrl,
      role: 'client',
      name: 'web-ui',
      log: createLogger({ level: 'silent', fields: {} }),
    });
    server = await serveInspection({
      transport,
      clock: systemClock,
      random: systemRandom,
      cluster: 'mz',
      version: 'test',
      host: '127.0.0.1',
      port: 0,
    });
    browser = await launchBrowser();
    const client = await cluster.client();
    fixture = {
      cluster,
      async open(hash, settings) {
        const url = `http://localhost:${cluster.httpPorts.masters[0]}/${hash}`;
        const opened = await openClusterPage(browser, url, settings);
        onTestFinished(async () => {
          await opened.close();
          expect(opened.errors).toEqual([]);
        });
        return opened;
      },
      async call(name, request = {}) {
        const reply = await requestJson(client, `mz.${name}`, request);
        expect(reply.error).toBeUndefined();
        return reply as never;
      },
    };
  }, 120_000);
  afterAll(async () => {
    await browser?.close();
    await server?.close();
    await cluster?.stop();
  });

  serverCases(() => fixture);
  clusterCases(() => fixture);
  taskCases(() => fixture);
  describe('actions', () => actionCases(() => fixture));
  describe('services', () => serviceCases(() => fixture));
  outageCases(() => fixture);

  test('the inspector shows a master failover', { timeout: 180_000 }, async () => {
    const page = await browser.newPage();
    const errors: string[] = [];
    page.on('pageerror', (error) => errors.push(String(error)));
    await load(page, server.url);
    const masters = '[aria-label="Open the 2 Masters side by side"]';
    await page.waitForSelector(masters, { timeout });
    await page.click(masters);
    await page.waitForSelector(lit('serving'), { timeout });
    await page.waitForSelector(lit('contending'), { timeout });
    const leads = await getSessionId(page, lit('serving'));
    const follows = await getSessionId(page, lit('contending'));
    cluster.signal(await cluster.leadingMaster(), 'SIGKILL');
    const readState = () =>
      page.$eval(`[data-session="${leads}"] .panel-state`, (state) => state.textContent);
    await expect
      .poll(readState, { timeout })
      .toContain('last known state: elected.leading.serving');
    await page.waitForSelector(`[data-session="${follows}"] ${lit('serving')}`, { timeout });
    expect(errors).toEqual([]);
    await page.close();
  });

  // After the inspector's case, which would also list the masters that these cases kill.
  describe('remedies', () => remedyCases(() => fixture));
  stalledNatsCase(() => fixture);
  failoverCase(() => fixture);
});

const lit = (state: string) => `.state.is-highlighted[data-path$="${state}"]`;

const getSessionId = (page: Page, selector: string) =>
  page.$eval(selector, (found) => found.closest('.panel')?.getAttribute('data-session'));
