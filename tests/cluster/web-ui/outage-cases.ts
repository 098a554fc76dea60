/** Browser tests of what the pages say while servers are killed and paused. */
import type { Page } from 'puppeteer-core';
import { expect, onTestFinished, test } from 'vitest';
import { longTimeout } from '../harness.ts';
import { type Fixture, testOptions } from './fixture.ts';

const laptop = { width: 1280, height: 800 };

/** Counts the entries of the Quorum page that contain the text. */
const countEntries = (page: Page, text: string) =>
  page.$$eval(
    '.recent-events li',
    (entries, wanted) => entries.filter((entry) => entry.textContent.includes(wanted)).length,
    text,
  );

async function seeState(page: Page, actor: string, state: string): Promise<void> {
  const charts = await page.waitForFrame((frame) => frame.url().endsWith('/web/'));
  await charts.waitForSelector(`[data-session^="${actor}"] .is-highlighted[data-path$="${state}"]`);
}

export function outageCases(fixture: () => Fixture): void {
  /** Pauses the processes, and returns a function that resumes them. */
  function pauseProcesses(...names: string[]): () => void {
    const send = (signal: NodeJS.Signals) => {
      for (const name of names) fixture().cluster.signal(name, signal);
    };
    send('SIGSTOP');
    onTestFinished(() => send('SIGCONT'));
    return () => send('SIGCONT');
  }

  test('every kill of a coord is listed, and opens its statechart', testOptions, async () => {
    const { cluster, open } = fixture();
    const { page, see, press, reload } = await open('#/quorum', laptop);
    await see('3 of 3 reachable');
    const leader = await cluster.leadingCoord();
    await see('Leader since', `tr:has(a[href$="coordinator.${leader.slice(-1)}"])`);
    const starts = await countEntries(page, `${leader} started`);
    for (const kills of [1, 2]) {
      cluster.signal(leader, 'SIGKILL');
      await expect
        .poll(() => countEntries(page, `${leader} started`), longTimeout)
        .toBeGreaterThanOrEqual(starts + kills);
      expect(await countEntries(page, `${leader} exited: SIGKILL`)).toBe(kills);
    }
    await see('Writes paused for');
    await see('was elected leader', '.recent-events a');
    await see('3 of 3 reachable');
    await see(', SIGKILL', '[data-label="Last exit"]');
    await press(`${leader} exited: SIGKILL`);
    await seeState(page, `child.${leader}`, 'backingOff');
    await reload();
    await seeState(page, `child.${leader}`, 'backingOff');
    const charts = await page.waitForFrame((frame) => frame.url().endsWith('/web/'));
    await charts.click('button.live');
    await seeState(page, `child.${leader}`, 'running');
    await page.evaluate('history.back()');
    await seeState(page, `child.${leader}`, 'backingOff');
    await page.evaluate('history.back()');
    await see('Recent events');
  });

  test('without a quorum every page says so, and marks its old data', testOptions, async () => {
    const { cluster, call, open } = fixture();
    await cluster.waitUntilHealthy();
    const { password } = await call<{ password: string }>('user.add', { name: 'oli' });
    await call('user.grant', { to: 'oli', right: 'operate' });
    const login = `#login=${btoa(`oli:${password}`)}`;
    const { page, see, press, violations } = await open(login, laptop);
    await see('of 1 agent active', '.summary');
    await see('Statecharts', '.top');
    const resume = pauseProcesses('coord-1', 'coord-2');
    await see('No quorum since', '.notice');
    await see('coord-1 and coord-2 do not answer. Running tasks and services continue', '.notice');
    await see('s old', '.panel.problems.outdated .age');
    await see('s old', '.connection-status');
    expect(await violations()).toEqual([]);
    await press('Details');
    await see('1 of 3 reachable. coord-1 and coord-2 do not answer. The quorum is lost.');
    await see('Writes are paused');
    await see('No leader', 'tr:has(a[href$="coordinator.3"])');
    await page.setViewport({ width: 390, height: 780 });
    expect(await violations()).toEqual([]);
    await page.click('.recent-events a');
    await see('will open once a leading master has confirmed');
    resume();
    await page.waitForSelector('iframe.charts');
    await page.select('.top select', 'quorum');
    await see('3 of 3 reachable');
    await page.waitForFunction("!document.body.textContent.includes('Writes are paused')");
    await page.select('.top select', 'overview');
    await see('of 1 agent active', '.summary');
    await see('Live', '.connection-status');
    await page.waitForSelector('.notice, .outdated', { hidden: true });
  });

  test('a stalled master is listed as silent by the next one', testOptions, async () => {
    const { cluster, open } = fixture();
    await cluster.waitUntilHealthy();
    // The page comes from master-1, and only a leader ceases to serve.
    if ((await cluster.leadingMaster()) !== 'master-1') {
      const resumeOther = pauseProcesses('master-2');
      await expect.poll(() => cluster.leadingMaster(), longTimeout).toBe('master-1');
      resumeOther();
    }
    const { see } = await open('#/quorum', laptop);
    await see('Standby', 'tr:has([title^="master.master-2"])');
    const row = 'tr:has([title^="master.master-1"])';
    await see('connected', row);
    const resume = pauseProcesses('master-1');
    await see('Silent', row);
    await see('Leader since', 'tr:has([title^="master.master-2"])');
    resume();
    await see('master-1 ceased to serve as the leading master');
    await see('Standby', row);
  });
}

/** The stall can end the masters' sessions, so the leader may still change after this case. */
export function stalledNatsCase(fixture: () => Fixture): void {
  test('a stalled NATS server is named, and no coord is blamed', testOptions, async () => {
    const { cluster, open } = fixture();
    await cluster.waitUntilHealthy();
    const { see, page } = await open('#/quorum', laptop);
    await see('3 of 3 reachable');
    const silences = await countEntries(page, 'not answer');
    const resume = () => cluster.signal('nats', 'SIGCONT');
    cluster.signal('nats', 'SIGSTOP');
    onTestFinished(resume);
    await see('This master is not connected to NATS', '.notice');
    resume();
    await cluster.waitUntilHealthy();
    await see('NATS was unreachable for');
    expect(await countEntries(page, 'not answer')).toBe(silences);
  });
}
