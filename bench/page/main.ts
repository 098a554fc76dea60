/** `npm run bench:page`: the list of tasks in headless Chromium, on a real master with 100,000 separate tasks. */
import { setTimeout as pause } from 'node:timers/promises';
import type { NatsConnection } from 'nats';
import type { Browser, Page } from 'puppeteer-core';
import { patientMasters, startCluster } from '../../tests/cluster/harness.ts';
import { launchBrowser } from '../../tests/support/browser.ts';
import { readOptions } from '../options.ts';
import { type Figure, printFigures } from '../report.ts';
import { askTasks, fill } from './fill.ts';

const values = readOptions({
  rounds: { type: 'string', default: '5' },
  tasks: { type: 'string', default: '100000' },
  ended: { type: 'string', default: '50000' },
  json: { type: 'boolean', default: false },
});
const [rounds, tasks, ended] = [Number(values.rounds), Number(values.tasks), Number(values.ended)];
if (![rounds - 1, tasks - 1, ended, tasks - ended].every((n) => Number.isInteger(n) && n >= 0)) {
  console.error('usage: npm run bench:page -- [--rounds N] [--tasks N] [--ended N] [--json]');
  process.exit(2);
}

/** Chromium hands out a new window while it still starts the processes of its own bars, which take both cores for a while. */
const WINDOW_OPENS_MS = 1_500;

const filters = [
  'state:waiting',
  'train',
  'role:team-3 state:waiting,finished',
  'render-1a',
  'owner:me since:1h',
];

/** Runs in the page: resolves with `performance.now()` when the frame is drawn in which this holds. */
const whenDrawn = (condition: string) => `new Promise((resolve) => {
  const look = () => {
    if (!(${condition})) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
  };
  const observer = new MutationObserver(look);
  observer.observe(document, { subtree: true, childList: true, attributes: true, characterData: true });
})`;
const HAS_LINES = `document.querySelector('.task-grid[aria-busy=false] .task-row a')`;
const FIRST_ID = `document.querySelector('#task-row-0 a')?.title`;

/** From the start of the navigation, with nothing in the browser's cache. */
async function firstView(browser: Browser, url: string): Promise<{ page: Page; ms: number }> {
  const page = await (await browser.createBrowserContext()).newPage();
  await page.setViewport({ width: 1440, height: 900 });
  await page.evaluateOnNewDocument(`window.firstView = ${whenDrawn(HAS_LINES)}`);
  await pause(WINDOW_OPENS_MS);
  await page.goto(url);
  const ms = (await page.evaluate('firstView')) as number;
  const said = await page.evaluate(`document.querySelector('#found').innerText`);
  if (!String(said).includes(`${tasks.toLocaleString('en')} tasks`))
    throw new Error(`the page says "${said}", and there are ${tasks} tasks`);
  return { page, ms };
}

/** From `deed` to the frame that shows its outcome. */
async function timed(page: Page, deed: string, condition: string): Promise<number> {
  // Longer than the page waits before it writes its address.
  await pause(500);
  return (await page.evaluate(`(async () => {
    const [before, startMs] = [${FIRST_ID}, performance.now()];
    const drawn = ${whenDrawn(condition)};
    ${deed};
    return (await drawn) - startMs;
  })()`)) as number;
}

const typing = (words: string) => `const field = document.querySelector('main [type=search]');
  field.value = ${JSON.stringify(words)};
  field.dispatchEvent(new Event('input'))`;

/** The longest that another client has waited for the master, until what it returns is called. */
function probe(connection: NatsConnection): () => Promise<number> {
  let isOver = false;
  const asking = (async () => {
    let longestMs = 0;
    while (!isOver) {
      const startMs = performance.now();
      await askTasks(connection, 'history', {});
      longestMs = Math.max(longestMs, performance.now() - startMs);
      await pause(20);
    }
    return longestMs;
  })();
  return () => {
    isOver = true;
    return asking;
  };
}

async function measure(
  browser: Browser,
  url: string,
  connection: NatsConnection,
): Promise<Figure[]> {
  const figures = new Map<string, Figure & { values: number[] }>();
  const note = (what: string, ms: number, atMost?: number) => {
    const goal = atMost === undefined ? undefined : { atMost };
    if (!figures.has(what)) figures.set(what, { what, values: [], unit: 'ms', goal });
    figures.get(what)!.values.push(ms);
  };
  // The browser's own start is not the page's.
  await (await browser.newPage()).goto('data:text/html,warm');
  for (let round = 0; round <= rounds; round++) {
    const { page, ms } = await firstView(browser, url);
    note(
      round === 0 ? 'first view, of a master that has served no page yet' : 'first view',
      ms,
      1000,
    );
    const stop = probe(connection);
    for (const words of [...filters, ''])
      note(`filter: ${words || '(none)'}`, await timed(page, typing(words), HAS_LINES), 100);
    const sort = `document.querySelector('[role=columnheader].name button').click()`;
    note('sort all by name', await timed(page, sort, `${FIRST_ID} !== before`));
    const middle = Math.floor(tasks / 2);
    const scroll = `document.querySelector('.task-grid').scrollTop = ${middle * 32}`;
    note(
      'scroll to the middle',
      await timed(page, scroll, `document.querySelector('#task-row-${middle} a')`),
    );
    note("meanwhile another client's longest wait for the master", await stop());
    await page.browserContext().close();
  }
  return [...figures.values()];
}

const cluster = await startCluster({
  coords: 1,
  masters: 1,
  agents: 1,
  executor: 'noop',
  pages: true,
  env: patientMasters,
});
try {
  const connection = await cluster.client();
  console.error(`Submitting ${tasks} tasks, of which ${ended} end and the others wait …`);
  await fill(connection, tasks, ended);
  const browser = await launchBrowser();
  try {
    const url = `http://localhost:${cluster.pagePorts.masters[0]}/#/tasks`;
    printFigures(await measure(browser, url, connection), values.json);
  } finally {
    await browser.close();
  }
} finally {
  await cluster.stop();
}
process.exit(0);
