/** Browser tests of the cluster views: Overview, Agents, Roles, Frameworks, Quorum and Znodes. */
import { expect, onTestFinished, test } from 'vitest';
import type { AgentReplies } from '#protocol/cluster/agent-api.ts';
import { formatWebUiUrl } from '#supervisor/logins/login-files.ts';
import { type Fixture, testOptions } from './fixture.ts';

export function clusterCases(fixture: () => Fixture): void {
  test(
    'the Overview shows alerts and links to them; Back and shortcuts work',
    testOptions,
    async () => {
      const { call, open } = fixture();
      const { page, see, press, reload } = await open('');
      await see('of 1 agent active', '.summary');
      const { taskId } = await call('task.submit', { name: 'breaks', command: 'exit 3' });
      const { number } = await call<{ number: number }>('task.get', { taskId });
      await see(`Task ${number} (breaks) failed`, '.failures');
      await see(`${number} breaks`, '.my-tasks');
      await press('View task');
      await page.waitForSelector('main.view-task');
      await page.goBack();
      await see('Success rate TSR');
      await page.keyboard.press('g');
      await page.waitForSelector('dialog input:focus');
      await page.keyboard.type('agent-1');
      await see('agent on', '[aria-selected=true]');
      await page.keyboard.press('Enter');
      await see('Active since');
      await press('Statechart');
      await page.waitForSelector('iframe');
      await reload();
      const charts = await page.waitForFrame((frame) => frame.url().endsWith('/web/'));
      await charts.waitForSelector('.state.is-highlighted[data-path*="registered"]');
    },
  );

  test('an agent is drained and undrained', testOptions, async () => {
    const { call, open } = fixture();
    const { page, see, press } = await open('#/agents');
    await see('agent-1');
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    await press('Drain');
    await see('Drained since');
    expect((await call<AgentReplies['agents']>('cluster.agents')).agents[0]!.state).toBe('drained');
    await press('Undrain');
    await see('Active since');
  });

  test('roles and the policy change only after a confirmation', testOptions, async () => {
    const { call, open } = fixture();
    await call('role.set', { role: 'team', weight: 2 });
    onTestFinished(async () => void (await call('role.remove', { role: 'team' })));
    const readSettings = async () =>
      JSON.stringify([await call('role.list'), await call('policy.get')]);
    const before = await readSettings();
    const { page, see, press, fill, violations } = await open('#/roles');
    const enter = async (text: string) => {
      await fill('[aria-label="Maximum of team"]', text);
      await page.keyboard.press('Enter');
    };
    await enter('much');
    await press('Apply');
    await see('Failed', '.confirmation');
    await press('Discard');
    await enter('cpus=1');
    await press('Dominant resource fairness DRF');
    await see('team: maximum none → cpus=1', '.confirmation');
    await see('→ Dominant resource fairness', '.confirmation');
    expect(await violations()).toEqual([]);
    expect(await readSettings()).toBe(before);
    await press('Apply');
    await see('Applied.');
    expect(await readSettings()).toMatch(/"maximum":"cpus=1".*"policy":"drf"/);
    await page.waitForSelector('[aria-pressed=true]::-p-text(DRF)');
    await enter('none');
    await press('First come, first served FCFS');
    await fill('[aria-label="Name of a new role"]', 'new');
    await press('New role');
    await press('Apply');
    await see('ignores "weight"', '.confirmation');
    await call('role.remove', { role: 'new' });
    expect(await readSettings()).toBe(before);
  });

  test(
    'a user logs in by link, sees disabled actions, and is logged out when removed',
    testOptions,
    async () => {
      const { call, open } = fixture();
      const { password } = await call<{ password: string }>('user.add', { name: 'ada' });
      const { page, see, press } = await open(
        new URL(formatWebUiUrl('any', { user: 'ada', password })).hash,
      );
      await see('ada', '.user-menu');
      expect(page.url()).not.toContain('login');
      expect(await page.evaluate('[document.cookie, localStorage.length]')).toEqual(['', 0]);
      await see('You have no tasks yet');
      await press('Agents');
      await page.locator('[data-row]').click();
      await see('Operators only', '.action:has([aria-disabled=true])');
      expect(await page.$('.top [href="#/charts"], .top [value=charts]')).toBeNull();
      await page.evaluate(`location.hash = '#/charts'`);
      await see('Only operators may view the statecharts');
      await call('user.remove', { name: 'ada' });
      await see('Log in to this cluster');
    },
  );

  test(
    'each view meets WCAG AA and fits its window, wide and narrow, light and dark',
    testOptions,
    async () => {
      const { call, open } = fixture();
      await call('role.set', { role: 'research', weight: 2 });
      onTestFinished(async () => void (await call('role.remove', { role: 'research' })));
      const { page, see, violations } = await open('');
      const views = [
        ['#/overview', 'Success rate'],
        ['#/agents', 'agent-1'],
        ['#/roles', 'research'],
        ['#/frameworks/tasks', 'Outstanding offers'],
        ['#/quorum', '3 of 3 reachable'],
        ['#/znodes/mesos', 'json.info_'],
      ] as const;
      for (const [hash, text] of views) {
        await page.evaluate(`location.hash = '${hash}'`);
        await see(text, 'main');
        for (const [width, value] of [
          [1440, 'light'],
          [390, 'dark'],
        ] as const) {
          await page.setViewport({ width, height: 900 });
          await page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value }]);
          expect(await violations(), `${hash} ${value}`).toEqual([]);
        }
      }
    },
  );
}

/** Must run last, because it leaves the cluster without a quorum. */
export function failoverCase(fixture: () => Fixture): void {
  test(
    'fails over to the next master, and reports a lost connection and a lost quorum',
    testOptions,
    async () => {
      const { cluster, open } = fixture();
      await cluster.waitUntilHealthy();
      const { page, see } = await open('#/quorum');
      await see('Standby');
      await page.evaluate('window.isSamePage = true');
      await cluster.kill('master-1');
      await see('Leader since', 'tr:has([title^="master.master-2"])');
      await see('master-1 exited: stopped by its supervisor');
      await cluster.kill('master-2');
      await see('Connection lost since');
      await see('3 of 3 reachable', '.panel.outdated');
      // Without a quorum the master serves the web UI but cannot become leader.
      await Promise.all(['coord-1', 'coord-2'].map((coord) => cluster.kill(coord)));
      cluster.start('master-2');
      await see('coord-1 and coord-2 do not answer.', '.notice');
      await see('Outage', '.connection-status');
      await see('Waiting for the quorum');
      // The restarted master has kept its events.
      await see('master-2 began to serve as the leading master');
      expect(await page.evaluate('window.isSamePage')).toBe(true);
    },
  );
}
