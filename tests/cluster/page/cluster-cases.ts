/** The views of the cluster, used as a person would. */
import { expect, onTestFinished, test } from 'vitest';
import { pageLink } from '../../../cli/format/page-link.ts';
import type { AgentReplies } from '../../../protocol/cluster/agent-api.ts';
import { patient, type World } from './world.ts';

export function clusterCases(world: () => World): void {
  test('Now says what needs a look, and leads there; Back and keys work', patient, async () => {
    const { ask, open } = world();
    const { page, see, press, reload } = await open('');
    await see('of 1 agent serves', '.figures');
    await ask('task.submit', { name: 'breaks', command: 'exit 3' });
    await see('breaks has failed', '.look');
    await see('breaks', '.mine');
    await press('See task');
    await page.waitForSelector('main.view-task');
    await page.goBack();
    await see('Succeeded TSR');
    await page.keyboard.press('g');
    await page.waitForSelector('dialog input:focus');
    await page.keyboard.type('agent-1');
    await see('agent on', '[aria-selected=true]');
    await page.keyboard.press('Enter');
    await see('It serves');
    await press('Statechart');
    await page.waitForSelector('iframe');
    await reload();
    const charts = await page.waitForFrame((frame) => frame.url().includes('/web/#open=agent.'));
    await charts.waitForSelector('.state.is-lit[data-path*="registered"]');
  });

  test('an agent is drained and undrained', patient, async () => {
    const { ask, open } = world();
    const { page, see, press } = await open('#/agents');
    await see('agent-1');
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    await press('Drain');
    await see('It is drained');
    expect((await ask<AgentReplies['agents']>('cluster.agents')).agents[0]!.state).toBe('drained');
    await press('Undrain');
    await see('It serves');
  });

  test(
    'a change of roles is a preview until it is applied, and can be taken back',
    patient,
    async () => {
      const { ask, open } = world();
      await ask('role.set', { role: 'team', weight: 2 });
      onTestFinished(async () => void (await ask('role.remove', { role: 'team' })));
      const present = async () => JSON.stringify([await ask('role.list'), await ask('policy.get')]);
      const before = await present();
      const { page, see, press, reload, fill } = await open('#/roles');
      const give = async (text: string) => {
        await fill('[aria-label="Maximum of team"]', text);
        await page.keyboard.press('Enter');
      };
      await give('much');
      await see('This cannot be applied');
      await give('cpus=1');
      await press('Smallest share DRF');
      await reload();
      await see('mesozoo role set team --maximum cpus=1 mesozoo policy drf');
      expect(await present()).toBe(before);
      await press('Apply');
      await see('Applied at');
      expect(await present()).toMatch(/"maximum":"cpus=1".*"policy":"drf"/);
      await press('Preview going back');
      await press('Apply');
      await see('team: maximum cpus=1 → none', '[role=status]');
      expect(await present()).toBe(before);
    },
  );

  test(
    'a user comes by his link, sees what he may not do, and is out when he is removed',
    patient,
    async () => {
      const { ask, open } = world();
      const { password } = await ask<{ password: string }>('user.add', { name: 'ada' });
      const { page, see, press } = await open(
        new URL(pageLink('any', { user: 'ada', password })).hash,
      );
      await see('ada', '.who');
      expect(page.url()).not.toContain('login');
      expect(await page.evaluate('[document.cookie, localStorage.length]')).toEqual(['', 0]);
      await see('You have no task yet');
      await press('Agents');
      await page.locator('[data-row]').click();
      await see('Only operators', '.action:has([aria-disabled=true])');
      await press('Statecharts');
      await see('Only operators may see the statecharts');
      await ask('user.remove', { name: 'ada' });
      await see('This cluster asks who you are');
    },
  );

  test(
    'each view meets WCAG AA and fits its window, wide and narrow, light and dark',
    patient,
    async () => {
      const { page, see, violations } = await world().open('');
      const views = [
        ['#/now', 'Succeeded'],
        ['#/agents', 'agent-1'],
        ['#/roles?new:guarantee=25%25', 'Nothing that runs is ended'],
        ['#/frameworks/tasks', 'Open offers'],
        ['#/quorum', '3 of 3 answer'],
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

/** The last case: it leaves the cluster without a quorum. */
export function failoverCase(world: () => World): void {
  test(
    'goes on with the next master, says when none is left, comes back, and says when none leads',
    patient,
    async () => {
      const { cluster, open } = world();
      await cluster.untilWell();
      const { page, see } = await open('#/quorum');
      await see('in line');
      await page.evaluate('window.isSamePage = true');
      await cluster.kill('master-1');
      await see('master-2 leading since');
      await cluster.kill('master-2');
      await see('Connection lost since');
      await see('3 of 3 answer');
      // Without a quorum it serves the page, and cannot lead.
      await Promise.all(['coord-1', 'coord-2'].map((coord) => cluster.kill(coord)));
      cluster.start('master-2');
      await see('No master leads since');
      await see('Live', '.heard');
      expect(await page.evaluate('window.isSamePage')).toBe(true);
    },
  );
}
