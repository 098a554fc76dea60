/**
 * `npm run bench -- web-ui`: measures the task list in headless Chromium, on a real master with
 * 100,000 tasks.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { NatsConnection } from 'nats';
import type { Browser, Page } from 'puppeteer-core';
import { longMasterSessionEnv, startCluster } from '#tests/cluster/harness.ts';
import { requirePrerequisites } from '#tests/prerequisites/install.ts';
import { launchBrowser } from '#tests/support/browser.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { fill, requestTasks } from './fill.ts';

const values = readOptions({
  rounds: { type: 'string', default: '5' },
  tasks: { type: 'string', default: '100000' },
  ended: { type: 'string', default: '50000' },
  json: { type: 'boolean', default: false },
});
const [rounds, tasks, ended] = [Number(values.rounds), Number(values.tasks), Number(values.ended)];
if (![rounds - 1, tasks - 1, ended, tasks - ended].every((n) => Number.isInteger(n) && n >= 0)) {
  console.error('usage: npm run bench -- web-ui [--rounds N] [--tasks N] [--ended N] [--json]');
  process.exit(2);
}
await requirePrerequisites('Chromium');

/** After opening a window, Chromium keeps both cores busy for a while with starting its own UI processes. */
const WINDOW_OPENS_MS = 1_500;

const filters = [
  'state:waiting',
  'train',
  'role:team-3 state:waiting,finished',
  'render-1a',
  'owner:me since:1h',
];

/** Evaluated in the browser: resolves with `performance.now()` after the first frame in which the condition holds. */
const whenDrawn = (condition: string) => `new Promise((resolve) => {
  const check = () => {
    if (!(${condition})) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
  };
  const observer = new MutationObserver(check);
  observer.observe(document, { subtree: true, childList: true, attributes: true, characterData: true });
})`;
const HAS_ROWS = `document.querySelector('.task-grid[aria-busy=false] .task-row a')`;
const FIRST_ID = `document.querySelector('#task-row-0 a')?.title`;

/** Measures the time from navigation to the first rows, with an empty browser cache. */
async function firstView(browser: Browser, url: string): Promise<{ page: Page; ms: number }> {
  const page = await (await browser.createBrowserContext()).newPage();
  await page.setViewport({ width: 1440, height: 900 });
  await page.evaluateOnNewDocument(`window.firstView = ${whenDrawn(HAS_ROWS)}`);
  await pause(WINDOW_OPENS_MS);
  await page.goto(url);
  const ms = (await page.evaluate('firstView')) as number;
  const text = await page.evaluate(`document.querySelector('#found').innerText`);
  if (!String(text).includes(`${tasks.toLocaleString('en')} tasks`))
    throw new Error(`the task list shows "${text}"; expected ${tasks} tasks`);
  return { page, ms };
}

/** Measures the time from `action` to the frame that shows its result. */
async function timed(page: Page, action: string, condition: string): Promise<number> {
  // Let the throttled URL update of the previous action finish.
  await pause(500);
  return (await page.evaluate(`(async () => {
    const [before, startMs] = [${FIRST_ID}, performance.now()];
    const drawn = ${whenDrawn(condition)};
    ${action};
    return (await drawn) - startMs;
  })()`)) as number;
}

const typing = (query: string) => `const field = document.querySelector('main [type=search]');
  field.value = ${JSON.stringify(query)};
  field.dispatchEvent(new Event('input'))`;

/** Polls the master as another client. The returned function stops it and yields the longest latency. */
function probe(connection: NatsConnection): () => Promise<number> {
  let isStopped = false;
  const polling = (async () => {
    let longestMs = 0;
    while (!isStopped) {
      const startMs = performance.now();
      await requestTasks(connection, 'history', {});
      longestMs = Math.max(longestMs, performance.now() - startMs);
      await pause(20);
    }
    return longestMs;
  })();
  return () => {
    isStopped = true;
    return polling;
  };
}

async function measure(
  browser: Browser,
  url: string,
  connection: NatsConnection,
): Promise<Figure[]> {
  const figures = new Map<string, Figure & { values: number[] }>();
  const record = (what: string, ms: number, atMost?: number) => {
    const goal = atMost === undefined ? undefined : { atMost };
    if (!figures.has(what)) figures.set(what, { what, values: [], unit: 'ms', goal });
    figures.get(what)!.values.push(ms);
  };
  // Warm up the browser, so that its startup is not measured.
  await (await browser.newPage()).goto('data:text/html,warm');
  for (let round = 0; round <= rounds; round++) {
    const { page, ms } = await firstView(browser, url);
    record(round === 0 ? 'first view, cold master' : 'first view', ms, 1000);
    const stop = probe(connection);
    for (const query of [...filters, ''])
      record(`filter: ${query || '(none)'}`, await timed(page, typing(query), HAS_ROWS), 250);
    const sort = `document.querySelector('[role=columnheader].name button').click()`;
    record('sort all by name', await timed(page, sort, `${FIRST_ID} !== before`));
    const middle = Math.floor(tasks / 2);
    const scroll = `document.querySelector('.task-grid').scrollTop = ${middle * 32}`;
    record(
      'scroll to the middle',
      await timed(page, scroll, `document.querySelector('#task-row-${middle} a')`),
    );
    record('longest latency of a concurrent client', await stop());
    await page.browserContext().close();
  }
  return [...figures.values()];
}

const cluster = await startCluster({
  coords: 1,
  masters: 1,
  agents: 1,
  executor: 'noop',
  http: true,
  env: longMasterSessionEnv,
});
try {
  const connection = await cluster.client();
  console.error(`Submitting ${tasks} tasks, of which ${ended} end and the others wait …`);
  await fill(connection, tasks, ended);
  const browser = await launchBrowser();
  try {
    const url = `http://localhost:${cluster.httpPorts.masters[0]}/#/tasks`;
    printFigures(await measure(browser, url, connection), values.json);
  } finally {
    await browser.close();
  }
} finally {
  await cluster.stop();
}
process.exit(0);
