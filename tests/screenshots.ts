/** `npm run generate -- screenshots`: starts a cluster, runs a sample workload, and writes the documentation's images to docs/images/. */
import { mkdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NatsConnection } from 'nats';
import type { Browser, Page } from 'puppeteer-core';
import { connect } from '#cli/client.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { openClusterPage } from '#web/testing/cluster-page.ts';
import { longMasterSessionEnv, requestJson, startCluster } from './cluster/harness.ts';
import { launchBrowser } from './support/browser.ts';

const IMAGE_DIRECTORY = join(import.meta.dirname, '../docs/images');
const IMAGE_BYTES_MAX = 80_000;
const WIDTH = 1120;
/** Lets the agents report usage, and gives the durations in the images plausible values. */
const WARM_UP_MS = 20_000;

async function request(client: NatsConnection, endpoint: string, body: object) {
  const reply = await requestJson(client, `mz.${endpoint}`, { ...body });
  if (reply.error !== undefined) throw new Error(`${endpoint}: ${JSON.stringify(reply.error)}`);
  return reply;
}

/** Submits a mix of running, waiting, finished and failed tasks. */
async function submitWorkload(client: NatsConnection): Promise<void> {
  const submit = async (task: SubmitInput) =>
    String((await request(client, 'task.submit', task)).taskId);
  const longJob = (name: string, queue: string, cpus: number, mem: number) => ({
    name,
    queue,
    command: 'sleep 600',
    resources: { cpus, mem },
  });

  await request(client, 'role.apply', {
    policy: { policy: 'drf' },
    roles: [
      { role: 'research', weight: 2 },
      { role: 'ci', weight: 1 },
      { role: 'web', weight: 1 },
    ],
  });
  await submit({ name: 'unit-tests', queue: 'ci', command: 'sleep 1', array: { indices: '1-24' } });
  const dataset = await submit({ name: 'fetch-dataset', queue: 'research', command: 'sleep 2' });
  await submit(longJob('api-server', 'web', 2, 4096));
  await submit(longJob('build-image', 'ci', 4, 4096));
  await submit({ name: 'lint', queue: 'ci', command: 'sleep 3; exit 1' });
  await submit({ name: 'build-docs', queue: 'ci', command: 'sleep 4' });
  const training = await submit({
    ...longJob('train-model', 'research', 6, 16_384),
    dependsOn: [dataset],
  });
  await sleep(WARM_UP_MS / 2);
  await submit({ ...longJob('param-sweep', 'research', 2, 4096), array: { indices: '1-12' } });
  await submit({ ...longJob('evaluate', 'research', 2, 2048), dependsOn: [training] });
  await sleep(WARM_UP_MS / 2);
}

async function saveImage(page: Page, name: string): Promise<void> {
  const path = join(IMAGE_DIRECTORY, `${name}.webp`) as `${string}.webp`;
  await page.screenshot({ path, quality: 90 });
  const { size } = statSync(path);
  if (size > IMAGE_BYTES_MAX)
    throw new Error(`${path} has ${size} bytes; the limit is ${IMAGE_BYTES_MAX}`);
  console.log(`docs/images/${name}.webp: ${size} bytes`);
}

async function captureOverview(browser: Browser, url: string): Promise<void> {
  const { page, see, close } = await openClusterPage(browser, url, { width: WIDTH, height: 760 });
  await see('(lint) failed', '.failures');
  await see('evaluate', '.my-tasks');
  await see('Success rate');
  await see('Policy:');
  await saveImage(page, 'web-ui');
  await close();
}

async function captureStatechart(browser: Browser, url: string): Promise<void> {
  const { page, close } = await openClusterPage(browser, `${url}#/charts?open=coordinator.1`, {
    width: WIDTH,
    height: 760,
  });
  const inspector = await page.waitForFrame((frame) => frame.parentFrame() !== null);
  await inspector.waitForSelector('.panel-body[data-settled="true"] .state.is-highlighted');
  await saveImage(page, 'statechart');
  await close();
}

async function captureQuorum(browser: Browser, url: string): Promise<void> {
  const { page, see, close } = await openClusterPage(browser, `${url}#/quorum`, {
    width: WIDTH,
    height: 560,
  });
  await see('3 of 3 reachable');
  const leader = await cluster.leadingCoord();
  cluster.signal(leader, 'SIGKILL');
  await see('Writes paused for');
  // The exit, the pause, the election and the new start come in any order.
  await see(`${leader} started`, '.recent-events li:nth-child(-n + 4)');
  await see(`${leader} exited`, '.recent-events');
  await see('3 of 3 reachable');
  await saveImage(page, 'quorum');
  await close();
}

async function captureTasks(browser: Browser, url: string): Promise<void> {
  const { page, see, close } = await openClusterPage(browser, `${url}#/tasks`, {
    width: WIDTH,
    height: 560,
  });
  await see('train-model');
  await saveImage(page, 'tasks');
  await close();
}

/** Shows a service whose canary awaits promotion, as in docs/services/deploying.md. */
async function captureCanary(browser: Browser, url: string, client: NatsConnection): Promise<void> {
  const apply = (audience: string) =>
    request(client, 'service.apply', {
      name: 'web',
      count: 2,
      command: 'python3 -m http.server $PORT0',
      env: { AUDIENCE: audience },
      resources: { cpus: 0.1, mem: 64, ports: 1 },
      readinessCheck: { http: { path: '/' } },
      update: { canary: 1 },
    });
  // The array has filled the cluster.
  await request(client, 'task.bulk', { do: 'kill', search: 'param-sweep' });
  await apply('world');
  const { page, see, close } = await openClusterPage(browser, `${url}#/services/web`, {
    width: WIDTH,
    height: 640,
  });
  await see('Version 1 was deployed');
  await apply('cluster');
  await see('Version 2 is awaiting promotion');
  await saveImage(page, 'service');
  await close();
}

/** Shows the runs of examples/approval. */
async function captureWorkflow(browser: Browser, url: string, plain: NatsConnection) {
  const client = await connect({ nats: cluster.natsUrl });
  const { id: source } = await client.upload(join(import.meta.dirname, '../examples/approval'));
  const service = { name: 'orders', source, functions: ['steps.ts', 'order.ts'] };
  await request(plain, 'service.apply', { ...service, resources: { cpus: 0.1, mem: 256 } });
  await client.close();
  const { page, see, press, close } = await openClusterPage(browser, `${url}#/workflows`, {
    width: WIDTH,
    height: 760,
  });
  await press('order');
  for (let id = 1041; id <= 1052; id++) {
    const input = { item: 'lamp', amount: 250 };
    await request(plain, 'workflow.start', { workflow: 'order', id: String(id), input });
  }
  await see('12 in awaiting');
  await page.waitForSelector('[data-settled="true"] .run-count');
  await page.waitForFunction(`!document.querySelector('.runs').innerText.match(/reserving|–/)`);
  await page.mouse.move(0, 0);
  await saveImage(page, 'workflow');
  await close();
}

mkdirSync(IMAGE_DIRECTORY, { recursive: true });
const cluster = await startCluster({
  http: true,
  inspectsChildren: true,
  // A fixed host name and size, so that the images show nothing of the host that made them.
  env: {
    ...longMasterSessionEnv,
    MESOZOO_HOSTNAME: 'localhost',
    MESOZOO_CPUS: '8',
    MESOZOO_MEM: '32768',
  },
});
try {
  const client = await cluster.client();
  await submitWorkload(client);
  const browser = await launchBrowser();
  try {
    const url = `http://localhost:${cluster.httpPorts.masters[0]}/`;
    await captureOverview(browser, url);
    await captureStatechart(browser, url);
    await captureTasks(browser, url);
    await captureCanary(browser, url, client);
    await captureWorkflow(browser, url, client);
    await captureQuorum(browser, url);
  } finally {
    await browser.close();
  }
} finally {
  await cluster.stop();
}
process.exit(0);
