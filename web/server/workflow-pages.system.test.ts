/** The pages of workflows, runs and calls in a real browser, served by a master in a virtual world. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import type { Browser } from 'puppeteer-core';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import type { FakeWorker } from '../../actors/framework/tasks/calls/testing/call-cluster.ts';
import { WorkflowCluster } from '../../actors/framework/tasks/workflows/testing/workflow-cluster.ts';
import { defineWorkflow, fromFunction } from '../../actors/shared/workflows/definition.ts';
import { launchBrowser } from '../../tests/support/browser.ts';
import { openClusterPage } from '../testing/cluster-page.ts';
import type { PageSettings } from '../testing/page.ts';
import type { HttpHandler } from './authentication.ts';
import { WebUiServer } from './web-ui-server.ts';

vi.setConfig({ testTimeout: 120_000 });

const MARKUP = '<img src=x onerror=alert(1)>';
const desktop = { width: 1280, height: 800 };
const phone = { width: 390, height: 844 };

const order = createMachine(
  {
    id: 'order',
    context: ({ input }) => ({ ...(input as object), reason: '' }),
    initial: 'reserving',
    states: {
      reserving: { invoke: { src: 'reserve', onDone: 'awaiting' } },
      awaiting: {
        on: {
          APPROVE: { guard: 'isSmall', target: 'charging' },
          REJECT: { target: 'dropped', actions: assign({ reason: ({ event }) => event.reason }) },
        },
        after: { 86400000: 'dropped' },
      },
      charging: { invoke: { src: 'charge', onDone: 'paid' } },
      paid: { type: 'final' },
      dropped: { type: 'final' },
    },
  },
  {
    actors: { reserve: fromFunction('reserve'), charge: fromFunction('charge') },
    guards: { isSmall: ({ context }) => (context as { amount?: number }).amount! < 1000 },
  },
);

const release = createMachine({
  id: 'release',
  initial: 'checking',
  states: {
    checking: { always: [{ guard: () => false, target: 'shipped' }, 'review'] },
    review: {
      initial: 'both',
      on: { PAUSE: MARKUP },
      states: {
        both: {
          type: 'parallel',
          states: {
            legal: {
              initial: 'open',
              states: { open: { on: { SIGN: 'ok' } }, ok: { type: 'final' } },
            },
            tests: {
              initial: 'running',
              states: {
                running: { invoke: { src: fromFunction('charge'), onDone: 'ok' } },
                ok: { type: 'final' },
              },
            },
          },
          onDone: '#release.shipped',
        },
        last: { type: 'history', history: 'deep' },
      },
    },
    [MARKUP]: { on: { RESUME: 'review.last' }, after: { 3600000: 'review.last' } },
    shipped: { type: 'final' },
  },
});

const many = Object.fromEntries(Array.from({ length: 600 }, (_, at) => [`s${at}`, {}]));
const unreadable = {
  'not-json': '{',
  'wrong-types': JSON.stringify({ states: { a: { on: { GO: { target: 7 } } }, b: null } }),
  huge: JSON.stringify({ initial: 's0', states: many }),
};

let cluster: WorkflowCluster;
let worker: FakeWorker;
let browser: Browser;
let ui: WebUiServer;
let http: Server;
let ticker: NodeJS.Timeout;
/** The user as whom the next page is logged in. */
let owner = 'local';

beforeAll(async () => {
  cluster = new WorkflowCluster();
  cluster.ask('user.add', { name: 'ada' });
  worker = cluster.deploy(
    [defineWorkflow(order, { callers: 'all' }), defineWorkflow(release)],
    ['reserve', 'charge'],
  );
  const functions = Object.entries(unreadable).map(([name, definition]) => ({
    name,
    workflow: { definition, points: [] },
  }));
  cluster.addWorker({ functions }, { name: 'faulty' });
  const ports = cluster.world.ports('web');
  ui = new WebUiServer({ ...ports, cluster: 'mz', version: '0', masterId: 'm1', secret: 's' });
  const api: HttpHandler = (_, reply) => reply({ status: 200, body: JSON.stringify({ owner }) });
  http = createServer(async ({ url, headers }, response) => {
    const request = { path: url, headers: new Map(Object.entries(headers)) };
    const { status, contentType, headers: more, body } = await ui.handleRequest(request as never);
    response.writeHead(status, { 'content-type': contentType ?? 'text/plain', ...more }).end(body);
  });
  http.on('upgrade', (request, socket: Socket, head) =>
    ui.handleUpgrade({ request, socket, head, names: ['127.0.0.1'], api }),
  );
  await once(http.listen(0, '127.0.0.1'), 'listening');
  ticker = setInterval(() => {
    for (const [sequence, { taskId }] of worker.running)
      if (worker.aborted.has(sequence)) worker.finish(taskId, { outcome: 'aborted' });
    cluster.run(10);
  }, 10);
  browser = await launchBrowser();
}, 120_000);

afterAll(async () => {
  await browser?.close();
  clearInterval(ticker);
  ui?.close();
  http?.close();
  expect(cluster.crashes).toEqual([]);
});

async function open(hash: string, settings: PageSettings = desktop, user = 'local') {
  owner = user;
  const { port } = http.address() as AddressInfo;
  const opened = await openClusterPage(browser, `http://127.0.0.1:${port}/${hash}`, settings);
  onTestFinished(async () => {
    await opened.close();
    expect(opened.errors).toEqual([]);
  });
  const { page } = opened;
  const seeActive = async (...paths: string[]) => {
    const lit = `[...document.querySelectorAll('[data-settled=true] .state.is-highlighted')].map((each) => each.dataset.path).sort().join()`;
    await page.waitForFunction(`${lit} === ${JSON.stringify(paths.sort().join())}`);
  };
  return { ...opened, seeActive };
}

const getStep = (taskId: string) => cluster.getRun(taskId).steps[0]!.taskId;

function startAwaiting(id: string, input: object): string {
  const taskId = cluster.start('order', id, input);
  worker.finish(getStep(taskId), { result: '{"reservation":"r-1"}' });
  expect(cluster.getRun(taskId).states).toEqual(['awaiting']);
  return taskId;
}

test('a count leads to its runs, and a run is approved, repaired and stepped through', async () => {
  const taskId = startAwaiting('17', { amount: 250 });
  startAwaiting('18', { amount: 20 });
  cluster.start('order', '19', { amount: 1 });
  const { page, see, press, seeActive, violations } = await open('#/overview');
  await press('Workflows');
  await see('order 3 0 1', 'tr');
  await see('reserve 0 1 1', 'tr');
  expect(await violations()).toEqual([]);
  await press('order');
  await seeActive('awaiting', 'reserving');
  await page.click('[aria-label="2 runs in awaiting"]');
  await see('Runs in awaiting');
  await page.waitForFunction(`document.querySelectorAll('.runs tbody tr').length === 2`);
  expect(await violations()).toEqual([]);

  await press('17');
  await seeActive('awaiting');
  await see('"amount": 250', '[aria-label=Context]');
  await see('awaiting after 1 d: in', '.awaited');
  await press('APPROVE [guarded]');
  await see('Sent APPROVE. The machine has taken it.');
  await seeActive('charging');
  const error = { name: 'Error', message: 'declined', stack: 'Error: declined\n    at charge' };
  worker.finish(getStep(taskId), { outcome: 'failed', error });
  await see('Stopped by an error');
  await see('declined', '.thrown');
  expect(await violations()).toEqual([]);
  await press('Retry');
  await see('active', '.task-title');
  worker.finish(getStep(taskId));
  await seeActive('paid');

  await press('Back');
  await seeActive('charging');
  await page.waitForSelector('.edge.is-taken[data-edge="awaiting→charging"]');
  await page.keyboard.press('ArrowLeft');
  await seeActive('awaiting');
  await page.waitForSelector('.edge.is-taken[data-edge="reserving→awaiting"]');
  await press('Latest');
  await seeActive('paid');
  await press('step reserving');
  await see('"reservation": "r-1"', '[aria-label=Result]');
});

test('on a phone, an ignored event is reported, a payload arrives, and a run is cancelled', async () => {
  const taskId = startAwaiting(MARKUP, { amount: 5000, note: MARKUP });
  const other = startAwaiting('21', { amount: 1 });
  const { page, see, press, fill, seeActive, violations } = await open(`#/run/${taskId}`, phone);
  await see(`order ${MARKUP}`, 'h2');
  await press('APPROVE [guarded]');
  await see('The machine has ignored it');
  await page.click('summary');
  await fill('textarea', '[1]');
  await see('The payload must be an object');
  await fill('textarea', '{"reason": "too much"}');
  await seeActive('awaiting');
  expect(await violations()).toEqual([]);
  await press('REJECT');
  await seeActive('dropped');
  expect(cluster.getRun(taskId).context).toMatchObject({ reason: 'too much' });
  expect(await page.$('main img')).toBeNull();

  await page.evaluate(`location.hash = '#/run/${other}'`);
  await press('Cancel the run');
  await press('Yes, cancel the run');
  await see('cancelled', '.task-title');
});

test('nested, parallel and history states are drawn, and their names stay text', async () => {
  const taskId = cluster.start('release', '1');
  const { page, see, press, seeActive } = await open(`#/run/${taskId}`, {
    ...desktop,
    colors: 'dark',
  });
  const outer = ['review', 'review.both', 'review.both.legal', 'review.both.tests'];
  await press('SIGN');
  await press('PAUSE');
  await seeActive(MARKUP);
  await see(`PAUSE → ${MARKUP}`, '.transitions');
  await press('RESUME');
  await seeActive(...outer, 'review.both.legal.ok', 'review.both.tests.running');
  await page.waitForSelector('.edge.is-taken[data-edge$="→review.last"]');
  expect(await page.$('main img')).toBeNull();
});

test("another user sees a run's states, but not its data", async () => {
  const taskId = startAwaiting('secret-id', { amount: 1, card: 'secret-card' });
  const { page, see, seeActive } = await open(`#/run/${taskId}`, desktop, 'ada');
  await seeActive('awaiting');
  await see('Only its owner local');
  expect(await page.content()).not.toMatch(/secret-|Cancel the run|Send an event/);
  await page.evaluate(`location.hash = '#/task/${taskId}'`);
  await see('This task is a run of the workflow order@local');
  expect(await page.content()).not.toContain('secret-');
});

test('a definition that cannot be drawn gives a message, and other pages go on', async () => {
  const { page, see, seeActive } = await open('#/workflows');
  for (const name of Object.keys(unreadable)) {
    await page.evaluate(`location.hash = '#/workflows/${name}'`);
    await see(name, 'h2');
    await see('This machine cannot be drawn');
  }
  await see('it has more than 500 states');
  await page.evaluate(`location.hash = '#/workflows/nothing'`);
  await see('View all workflows');
  await page.evaluate(`location.hash = '#/run/${cluster.start('order', '30', {})}'`);
  await seeActive('reserving');
});

test('a call is found by key, label and function, and is a task', async () => {
  const request = { idempotencyKey: 'invoice-7', labels: { team: 'billing' } };
  const taskId = cluster.call({ function: 'charge', input: { cents: 995 }, ...request });
  const { page, see, press, fill, violations } = await open('#/tasks');
  await see('2 tasks in 2 rows');
  await press('calls');
  await see('call of order');
  for (const search of ['key:invoice-7', 'label:team=billing', 'function:charge label:team']) {
    await fill('[type=search]', 'no-such-task');
    await see('No task matches');
    await fill('[type=search]', search);
    await see('1 task in 1 row');
  }
  await page.click('#task-row-0 a');
  await see('"cents": 995', '[aria-label=Input]');
  worker.update(taskId, { progress: '{"page":3}', stdout: { tail: 'charging\n', bytes: 9 } });
  await see('"page": 3', '[aria-label=Progress]');
  await see('charging', '.output-text');
  const stack = `RangeError: ${MARKUP}\n    at charge (steps.ts:12:3)`;
  worker.finish(taskId, {
    outcome: 'failed',
    error: { name: 'RangeError', message: MARKUP, stack },
  });
  await see(`RangeError: ${MARKUP}`, '.thrown');
  await see('at charge (steps.ts:12:3)', '[aria-label=Stack]');
  expect(await violations()).toEqual([]);
  await press('Retry');
  await see('retry of an earlier task');
  await see('"cents": 995', '[aria-label=Input]');
  await press('Kill');
  await press('Yes, kill');
  await see('killed', '.task-title');
});
