/** Tests the inspector in a real browser, by mouse and by keyboard. */
import type { Browser, Page } from 'puppeteer-core';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { launchBrowser } from '../tests/support/browser.ts';
import { listViolations } from './testing/cluster-page.ts';
import { type OpenedPage, openPage, type PageSettings } from './testing/page.ts';
import { everythingMachine, failOverCoord, manyTasks, smallCluster } from './testing/scenarios.ts';

/** Generous, for a heavily loaded host. */
const timeoutMs = 60_000;
const testTimeoutMs = 120_000;

describe('the inspector', { timeout: testTimeoutMs }, () => {
  let browser: Browser;
  let opened: OpenedPage | undefined;

  beforeAll(async () => {
    browser = await launchBrowser();
  });
  afterAll(() => browser?.close());
  afterEach(async () => {
    const { errors } = opened!;
    await opened!.close();
    expect(errors).toEqual([]);
  });

  async function open(settings: PageSettings = {}): Promise<OpenedPage> {
    opened = await openPage(browser, { past: smallCluster, ...settings });
    opened.page.setDefaultTimeout(timeoutMs);
    await opened.page.waitForSelector('.actors-row');
    return opened;
  }

  test('lists every actor by kind, with its state, and the one that leads', async () => {
    const { page } = await open();
    await expectText(page, '.actors-foot', '14 actors');
    expect(await texts(page, '.actors-group-title')).toEqual([
      'Coordinators',
      'Masters',
      'Agents',
      'Frameworks',
      'Tasks',
      'Attempts',
    ]);
    expect(await texts(page, '.actors-row.leads .actors-row-name')).toEqual([
      'coord-1',
      'master-1',
    ]);
    await expectText(page, row('task.import-3fd0'), 'unreachable');
    expect(await has(page, `${row('task.nightly-report-9e44')}.is-ended`)).toBe(true);
  });

  test.each(['light', 'dark'] as const)('meets WCAG AA in %s', async (colors) => {
    const { page } = await open({ colors, hash: '#open=task.hello-7c1f' });
    await expectHighlighted(page, 'task.hello-7c1f', ['active', 'active.running']);
    await page.evaluate('document.getAnimations().forEach((each) => each.cancel())');
    expect(await listViolations(page)).toEqual([]);
  });

  test('draws a definition that arrives late, without a new step', async () => {
    const { page, cluster } = await open();
    const watch = cluster.watch.bind(cluster);
    cluster.watch = () => undefined;
    await page.click(row('task.hello-7c1f'));
    await expectText(page, '.panel-message', 'Loading the chart of task.hello-7c1f …');
    watch(['task.hello-7c1f']);
    await expectHighlighted(page, 'task.hello-7c1f', ['active', 'active.running']);
  });

  test('a click draws the chart with the current state highlighted, and an event updates it', async () => {
    const { page, cluster, watches } = await open();
    await page.click(row('task.hello-7c1f'));
    await expectHighlighted(page, 'task.hello-7c1f', ['active', 'active.running']);
    expect(await texts(page, '.panel-title')).toEqual(['hello-7c1f']);
    expect(watches.at(-1)).toEqual(['task.hello-7c1f']);
    cluster.send('task.hello-7c1f', 'ATTEMPT_FAILED');
    await expectHighlighted(page, 'task.hello-7c1f', ['waiting', 'waiting.retrying']);
    await page.waitForSelector('.edge-run');
    expect(await attributes(page, '.edge.is-taken', 'data-edge')).toEqual([
      'active→waiting.retrying',
    ]);
    await expectText(page, '.state-path .is-leaf', 'retrying');
    expect((await texts(page, '.log-event')).at(-1)).toBe('ATTEMPT_FAILED');
  });

  test('shows a leader failover side by side', async () => {
    const { page, cluster } = await open();
    await page.click('[aria-label="Open the 3 Coordinators side by side"]');
    await expectHighlighted(page, 'coordinator.coord-1', ['leading']);
    await expectHighlighted(page, 'coordinator.coord-2', ['following']);
    expect(await texts(page, '.panel-title')).toEqual(['coord-1', 'coord-2', 'coord-3']);
    for (const _ of failOverCoord(cluster, 'coord-1', 'coord-2'));
    await expectHighlighted(page, 'coordinator.coord-2', ['leading']);
    await expectHighlighted(page, 'coordinator.coord-1', ['following']);
    await expectText(page, '.actors-row.leads .actors-row-name', 'coord-2');
  });

  test('goes back and forth in time, by event, by scrubbing and to the present', async () => {
    const { page, cluster } = await open({ hash: '#open=coordinator.coord-1,coordinator.coord-2' });
    await expectHighlighted(page, 'coordinator.coord-1', ['leading']);
    for (const _ of failOverCoord(cluster, 'coord-1', 'coord-2')) await pause(30);
    await expectHighlighted(page, 'coordinator.coord-2', ['leading']);
    await page.keyboard.press('ArrowLeft');
    await expectHighlighted(page, 'coordinator.coord-1', ['recovering']);
    await page.keyboard.press('[');
    await expectHighlighted(page, 'coordinator.coord-2', ['preparing']);
    await expectText(page, row('coordinator.coord-2'), 'preparing');
    await expectText(page, '.details-head h3', 'PRE_VOTE_WON');
    cluster.send('coordinator.coord-3', 'LEADER_LOST');
    await pause(100);
    await expectText(page, row('coordinator.coord-3'), 'following');
    await page.keyboard.press('ArrowRight');
    await expectHighlighted(page, 'coordinator.coord-2', ['leading']);
    const strip = (await (await page.$('.strip'))!.boundingBox())!;
    await page.mouse.click(strip.x + strip.width * 0.5, strip.y + 20);
    await page.waitForSelector('.time-shown.is-past');
    await page.keyboard.press('Space');
    await page.waitForSelector('.live.is-live');
    await expectHighlighted(page, 'coordinator.coord-2', ['leading']);
    await expectText(page, row('coordinator.coord-3'), 'preVoting');
  });

  test('a click on an event shows its payload and goes to its moment', async () => {
    const { page, cluster } = await open({ hash: '#open=attempt.hello-7c1f.1' });
    await expectHighlighted(page, 'attempt.hello-7c1f.1', ['running']);
    cluster.send('attempt.hello-7c1f.1', { type: 'KILL_REQUESTED', graceMs: 250 });
    await expectHighlighted(page, 'attempt.hello-7c1f.1', ['terminating']);
    cluster.send('attempt.hello-7c1f.1', 'EXITED');
    await expectHighlighted(page, 'attempt.hello-7c1f.1', ['ended']);
    await page.evaluate(`[...document.querySelectorAll('.log-row')].at(-2).click()`);
    await expectHighlighted(page, 'attempt.hello-7c1f.1', ['terminating']);
    await expectText(page, '.details-head h3', 'KILL_REQUESTED');
    const details = await texts(page, '.details-part');
    expect(details[0]).toMatch(/Payload\s*graceMs\s*250/);
    expect(details[1]).toContain('"hello.1"');
    await page.focus('.log-list');
    await page.keyboard.press('ArrowDown');
    await expectHighlighted(page, 'attempt.hello-7c1f.1', ['ended']);
    await page.keyboard.press('ArrowUp');
    await expectHighlighted(page, 'attempt.hello-7c1f.1', ['terminating']);
    await page.keyboard.press('Escape');
    await page.waitForSelector('.details', { hidden: true });
  });

  test('is fully usable by keyboard', async () => {
    const { page } = await open();
    await expectText(page, '.actors-foot', '14 actors');
    await page.keyboard.press('j');
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    await expectHighlighted(page, 'coordinator.coord-2', ['following']);
    await page.keyboard.press('j');
    await page.keyboard.press('o');
    await expectHighlighted(page, 'coordinator.coord-3', ['following']);
    expect(await texts(page, '.panel-title')).toEqual(['coord-2', 'coord-3']);
    await page.keyboard.press('/');
    await page.keyboard.type('task unreach');
    await expectText(page, '.actors-foot', '1 of 14 actors');
    await page.keyboard.press('Enter');
    await expectHighlighted(page, 'task.import-3fd0', ['active', 'active.unreachable']);
    await page.keyboard.press('Escape');
    await expectText(page, '.actors-foot', '14 actors');
    await page.keyboard.press('Escape');
    await page.waitForSelector('.welcome');
    await page.keyboard.press('?');
    await page.waitForSelector('dialog[open]');
    expect(await texts(page, 'dialog kbd')).toContain('Space');
    await page.keyboard.press('Escape');
    await page.waitForSelector('dialog', { hidden: true });
  });

  test('the URL restores the open charts', async () => {
    const { page, reload } = await open();
    await page.click(row('coordinator.coord-1'));
    await expectHighlighted(page, 'coordinator.coord-1', ['leading']);
    await page.keyboard.down('Shift');
    await page.click(row('master.master-2'));
    await page.keyboard.up('Shift');
    await expectHighlighted(page, 'master.master-2', ['contending']);
    await reload();
    await expectHighlighted(page, 'coordinator.coord-1', ['leading']);
    await expectHighlighted(page, 'master.master-2', ['contending']);
    await page.click('[aria-label="Close the chart of coordinator.coord-1"]');
    expect(await texts(page, '.panel-title')).toEqual(['master-2']);
  });

  test('the URL holds the moment, for a reload and for Back', async () => {
    const { page, cluster, reload } = await open();
    const id = 'coordinator.coord-2';
    await page.click(row(id));
    await expectHighlighted(page, id, ['following']);
    for (const _ of failOverCoord(cluster, 'coord-1', 'coord-2'));
    await expectHighlighted(page, id, ['leading']);
    await page.keyboard.press('ArrowLeft');
    const first = await page.evaluate('location.hash');
    await page.keyboard.press('ArrowLeft');
    await expectHighlighted(page, id, ['preVoting']);
    await changed(() => page.evaluate('location.hash'), first);
    await reload();
    await expectHighlighted(page, id, ['preVoting']);
    await page.goBack();
    await expectHighlighted(page, id, ['leading']);
    await page.goForward();
    await expectHighlighted(page, id, ['preVoting']);
    await page.evaluate(`location.hash = '#open=${id}&at=1000'`);
    await expectText(page, '.panel-state', 'not recorded at this moment');
  });

  test('on a phone a chart is readable at once, and a pinch, a drag and buttons move it', async () => {
    const hash = '#open=task.hello-7c1f';
    const { page } = await open({ hash, width: 390, height: 780 });
    await page.waitForSelector('.panel-body[data-settled="true"]');
    const locate = async () =>
      (await (await page.$('[data-path="active.running"] > .state-box'))!.boundingBox())!;
    const first = await locate();
    expect(first.height).toBeGreaterThanOrEqual(25);
    expect(first.x).toBeGreaterThan(0);
    expect(first.x + first.width).toBeLessThan(390);
    const one = await page.touchscreen.touchStart(150, 300);
    const other = await page.touchscreen.touchStart(200, 300);
    await other.move(250, 300);
    await expect.poll(async () => (await locate()).width / first.width).toBeCloseTo(2, 1);
    await other.end();
    const pinched = await locate();
    await one.move(110, 300);
    await one.end();
    await expect.poll(async () => (await locate()).x).toBeCloseTo(pinched.x - 40, 0);
    await page.click('[aria-label="Zoom out"]');
    expect((await locate()).width).toBeLessThan(pinched.width);
    await page.click('[aria-label="Zoom in"]');
    expect((await locate()).width).toBeCloseTo(pinched.width, 0);
    await page.click('[aria-label="Follow the active state"]');
    expect(await locate()).toEqual(first);
  });

  test('parallel states, history, guards, delays and actions are drawn', async () => {
    const { page } = await open({
      hash: '#open=machine.everything',
      past: (cluster) => cluster.run('machine.everything', everythingMachine, 'SWITCH_ON', 'HEAT'),
    });
    await expectHighlighted(page, 'machine.everything', [
      'on',
      'on.fan',
      'on.fan.slow',
      'on.heater',
      'on.heater.warm',
    ]);
    const written = (await texts(page, '.chart text')).map((text) => text.replace(/\s+/g, ' '));
    for (const text of [
      'after 500 ms [mayRetry]',
      'after coolDown',
      'always [mayRetry]',
      'H*',
      'AGAIN',
      'open',
      'COUNTED / count',
      'in any state',
    ])
      expect(written).toContain(text);
    expect(await attributes(page, '.state.is-region', 'data-path')).toEqual([
      'on.heater',
      'on.fan',
    ]);
  });

  test('the wheel zooms, dragging pans, and f fits the chart', async () => {
    const { page } = await open({ hash: '#open=coordinator.coord-1' });
    await expectHighlighted(page, 'coordinator.coord-1', ['leading']);
    // Until then, a better layout may replace the first one.
    await page.waitForSelector('.panel-body[data-settled="true"]');
    const transform = () => page.$eval('.chart > g', (layer) => layer.getAttribute('transform'));
    await page.keyboard.press('f');
    const fitted = await transform();
    const box = (await (await page.$('.chart'))!.boundingBox())!;
    await page.mouse.move(box.x + 200, box.y + 200);
    await page.mouse.wheel({ deltaY: -400 });
    await changed(transform, fitted);
    const zoomed = await transform();
    await page.mouse.down();
    await page.mouse.move(box.x + 260, box.y + 240, { steps: 3 });
    await page.mouse.up();
    await changed(transform, zoomed);
    await page.keyboard.press('f');
    await expect.poll(transform, { timeout: timeoutMs }).toBe(fitted);
  });

  test('reports a lost server, a lost cluster and dropped events, and recovers', async () => {
    const { page, server, cluster } = await open({ hash: '#open=master.master-1' });
    await expectHighlighted(page, 'master.master-1', [
      'elected',
      'elected.leading',
      'elected.leading.serving',
    ]);
    server.send({ warning: { message: 'NATS does not answer on 127.0.0.1:4222' } });
    await expectText(page, '.notice.is-warn', 'The cluster is unreachable. NATS does not answer');
    server.send({ warning: null });
    await page.waitForSelector('.notice.is-warn', { hidden: true });
    server.send({ dropped: 1200 });
    await expectText(page, '.notice.is-quiet', '1,200 events were dropped');
    const before = (await texts(page, '.log-row')).length;
    server.drop();
    await page.waitForSelector('.connection.is-open');
    cluster.send('master.master-1', 'QUORUM_LOST');
    await expectHighlighted(page, 'master.master-1', [
      'elected',
      'elected.leading',
      'elected.leading.silenced',
    ]);
    // The replayed events must not be duplicated.
    expect((await texts(page, '.log-row')).length).toBe(before + 1);
  });

  test('shows the reason for a rejection, and reconnects only on request', async () => {
    const { page, server, watches } = await open();
    await page.waitForSelector('.connection.is-open');
    const before = watches.length;
    server.refuse('at most 64 actors can be watched');
    await expectText(page, '.notice.is-bad', 'Reason: at most 64 actors can be watched');
    expect(await texts(page, '.connection')).toEqual(['Refused']);
    expect(watches.length).toBe(before);
    await page.click('.notice.is-bad button');
    await page.waitForSelector('.connection.is-open');
    await page.waitForSelector('.notice.is-bad', { hidden: true });
    server.send({ warning: { message: 'close some charts', isPartial: true } });
    await expectText(
      page,
      '.notice.is-warn',
      'Some charts are not being updated. close some charts',
    );
  });

  test('renders only the visible rows of 10,000 tasks', async () => {
    const { page } = await open({ past: (cluster) => manyTasks(cluster, 10_000) });
    await expectText(page, '.actors-foot', '10,000 actors');
    expect((await texts(page, '.actors-row')).length).toBeLessThan(80);
    await page.keyboard.press('/');
    await page.keyboard.type('batch-09999');
    await expectText(page, '.actors-foot', '1 of 10,000 actors');
    await page.keyboard.press('Enter');
    await page.waitForSelector('[data-session="task.batch-09999"] .state.is-highlighted');
  });

  test.each([
    [1024, 640, 'dark'],
    [390, 780, 'light'],
  ] as const)('does not overflow at %d by %d', async (width, height, colors) => {
    const { page } = await open({
      hash: '#open=master.master-1,agent.agent-1',
      width,
      height,
      colors,
    });
    await expectHighlighted(page, 'agent.agent-1', ['registered']);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
    expect(await page.evaluate('document.documentElement.scrollHeight')).toBeLessThanOrEqual(
      height,
    );
  });
});

const row = (sessionId: string) => `[id="actor-${sessionId}"]`;
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
const has = async (page: Page, selector: string) => (await page.$(selector)) !== null;

function texts(page: Page, selector: string): Promise<string[]> {
  return page.$$eval(selector, (found) => found.map((each) => (each.textContent ?? '').trim()));
}

function attributes(page: Page, selector: string, name: string): Promise<(string | null)[]> {
  return page.$$eval(
    selector,
    (found, wanted) => found.map((each) => each.getAttribute(wanted)),
    name,
  );
}

async function expectText(page: Page, selector: string, text: string): Promise<void> {
  await expect
    .poll(async () => (await texts(page, selector)).join('\n').replace(/\s+/g, ' '), {
      timeout: timeoutMs,
    })
    .toContain(text);
}

/** Waits until exactly these states are highlighted, sorted by name. */
async function expectHighlighted(
  page: Page,
  sessionId: string,
  paths: readonly string[],
): Promise<void> {
  const selector = `[data-session="${sessionId}"] .state.is-highlighted`;
  await expect
    .poll(async () => (await attributes(page, selector, 'data-path')).sort(), {
      timeout: timeoutMs,
    })
    .toEqual(paths);
}

async function changed<T>(read: () => Promise<T>, before: T): Promise<void> {
  await expect.poll(read, { timeout: timeoutMs }).not.toEqual(before);
}
