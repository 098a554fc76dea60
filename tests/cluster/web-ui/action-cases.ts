/** Browser tests of selections, forms and downloads, and of the way from a failure to its cause. */
import { existsSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'puppeteer-core';
import { expect, onTestFinished, test } from 'vitest';
import type { RoleReplies } from '#protocol/cluster/role-api.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { SearchReply } from '#protocol/tasks/task-search.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { type Fixture, testOptions } from './fixture.ts';

const soon = { timeout: 60_000 };

const go = (page: Page, hash: string) => page.evaluate(`location.hash = '${hash}'`);
const getText = (page: Page) => page.evaluate('document.body.innerText') as Promise<string>;

export function actionCases(fixture: () => Fixture): void {
  const call: Fixture['call'] = (name, request) => fixture().call(name, request);
  const submit = (request: SubmitInput) =>
    call<{ taskId: string; number: number }>('task.submit', {
      resources: { cpus: 0.1 },
      ...request,
    });
  const count = async (search: string) =>
    (await call<SearchReply>('task.search', { search, limit: 0 })).found;
  const killAtEnd = (search: string) =>
    onTestFinished(async () => void (await call('task.bulk', { do: 'kill', search })));

  async function addUser(name: string): Promise<string> {
    const { password } = await call<{ password: string }>('user.add', { name });
    onTestFinished(async () => void (await call('user.remove', { name })));
    return password;
  }

  test('a bulk action affects exactly the confirmed selection', testOptions, async () => {
    const held = { name: 'ranged', command: 'true', queue: 'ranged', held: true };
    killAtEnd('role:ranged');
    await Promise.all(Array.from({ length: 330 }, () => submit(held)));
    const { page, see, press } = await fixture().open('#/tasks?q=role:ranged');
    await see('ranged', '#task-row-2');
    await page.click('#task-row-2 input');
    await press('Kill: 1');
    await see('Kill 1 task?');
    await page.click('#task-row-3 input');
    await see('Kill: 2');
    expect(await getText(page)).not.toContain('Yes, kill');
    await page.evaluate(`document.querySelector('.task-grid').scrollTop = 1e6`);
    await see('ranged', '#task-row-329');
    await page.keyboard.down('Shift');
    await page.click('#task-row-329 input');
    await page.keyboard.up('Shift');
    await press('Kill: 328');
    await press('Yes, kill: 328');
    await see('328 killed.');
    await press('Clear');
    await page.keyboard.press('a');
    await press('Kill: 2');
    const { taskId } = await submit(held);
    await press('Yes, kill: 2');
    await see('2 killed.');
    expect([
      await count('role:ranged state:killed'),
      await count(`${taskId} state:waiting`),
    ]).toEqual([330, 1]);
  });

  test('a range begins at the clicked task, wherever its row has moved', testOptions, async () => {
    const held = { command: 'true', queue: 'moved', held: true };
    killAtEnd('role:moved');
    for (const name of ['a', 'b', 'c', 'd', 'e']) await submit({ ...held, name });
    const { page, see, press } = await fixture().open('#/tasks?q=role:moved');
    await see('5 tasks in 5 rows');
    await page.click('[aria-label="Select a"]');
    await press('Task');
    await page.waitForSelector('#task-row-0 [aria-label="Select a"]');
    await page.keyboard.down('Shift');
    await page.click('[aria-label="Select b"]');
    await page.keyboard.up('Shift');
    await see('Kill: 2');
    expect(await page.$('[aria-label="Select c"]:checked')).toBeNull();

    await page.setViewport({ width: 390, height: 844 });
    const kill = await page.$('.bulk-actions .danger');
    expect((await kill!.boundingBox())!.height).toBe(44);
  });

  test("logging out forgets the user's draft and search", testOptions, async () => {
    const [first, second] = [await addUser('kim'), await addUser('lou')];
    const { page, see, press, fill } = await fixture().open(`#login=${btoa(`kim:${first}`)}`);
    await see('kim', '.user-menu');
    await go(page, '#/submit');
    await fill('#field-command', 'echo private');
    await go(page, '#/tasks?q=layoffs');
    await see('No task matches');
    await press('Overview');
    await press('kim');
    await press('Log out');
    await expect.poll(() => page.url()).not.toContain('layoffs');
    await go(page, `#login=${btoa(`lou:${second}`)}`);
    await see('lou', '.user-menu');
    // The entries are kim's Overview, search and form.
    for (let entry = 0; entry < 3; entry++) {
      await page.evaluate(
        `new Promise((resolve) => { onpopstate = () => setTimeout(resolve); history.back(); })`,
      );
      await expect.poll(() => page.evaluate('location.hash')).toBe('#/overview');
    }
    await go(page, '#/submit');
    await see('Enter a command to see');
    const { taskId } = await submit({ name: 'plain', command: 'true' });
    await go(page, `#/task/${taskId}`);
    await see('Attempt 1');
    expect(await page.$('main a[href*="charts"]')).toBeNull();
  });

  test('an emptied field of a task is reset, or refused', testOptions, async () => {
    const resources = { cpus: 2, mem: 64, gpus: 1 };
    const { taskId } = await submit({ name: 'edited', command: 'true', held: true, resources });
    killAtEnd(taskId);
    const { page, see, press, fill } = await fixture().open(`#/task/${taskId}`);
    await page.locator('.change summary').click();
    await fill('#field-resources-mem', '');
    await see('It cannot be removed');
    await fill('#field-resources-mem', '64m');
    await fill('#field-queue', 'a//b');
    await press('Change');
    await see('A role: segments', '#field-queue-note');
    for (const field of ['queue', 'resources-cpus', 'resources-gpus'])
      await fill(`#field-${field}`, '');
    await press('Change');
    await see('Changed. CPUs: 1, GPUs: 0.');
    const { request } = await call<TaskView>('task.get', { taskId });
    expect(request.resources).toMatchObject({ cpus: 1, mem: 64, gpus: 0 });
  });

  test(
    'a role is changed with one click, not created twice, and removed',
    testOptions,
    async () => {
      await call('role.set', { role: 'lab', weight: 3 });
      const findLab = async () =>
        (await call<RoleReplies['list']>('role.list')).roles.find(({ role }) => role === 'lab');
      const { page, see, press, fill } = await fixture().open('#/roles');
      await fill('[aria-label="Name of a new role"]', 'lab');
      await press('New role');
      await see('The role lab exists already.');
      await fill('[aria-label="Max tasks of lab"]', 'many');
      await press('Apply');
      await see('Failed: Max tasks of lab: ');
      await fill('[aria-label="Max tasks of lab"]', '7');
      await fill('[aria-label="Maximum of lab"]', 'cpus=2');
      await press('Apply');
      await see('Applied.');
      expect((await findLab())?.settings).toMatchObject({
        weight: 3,
        maximum: 'cpus=2',
        tasksMax: 7,
      });
      await page.click('[aria-label="Remove lab"]');
      await press('Yes, remove');
      await see('Removed the settings of lab.');
      expect(await findLab()).toBeUndefined();
    },
  );

  test('failures lead to their tasks, their output and their retries', testOptions, async () => {
    const command = String.raw`printf '\033[31mbroken\033[0m' >&2; exit 1`;
    await submit({ name: 'flaky', command, array: { indices: '1-4' } });
    const { number } = await submit({ name: 'flaky', command, array: { indices: '17' } });
    await submit({ name: 'flaky-too', command });
    await expect.poll(() => count('flaky state:failed'), soon).toBe(6);
    const { page, see, press, fill } = await fixture().open('');
    await see('flaky: 5 tasks failed', '.failures');
    await page.click('.failures [href*="name:flaky&"]');
    await see('5 tasks in 7 rows');
    for (const word of [`${number}_17`, 'flaky_17', `id:${number}_17`]) {
      await fill('main [type=search]', 'nothing-at-all');
      await see('No task matches');
      await fill('main [type=search]', word);
      await see('flaky_17', '#task-row-1');
    }
    await page.evaluate('document.activeElement.blur()');
    await page.keyboard.press('g');
    await fill('dialog input', `${number}_17`);
    await see('flaky_17', '[role=option][aria-selected=true]');
    await page.keyboard.press('Enter');
    await see('broken', '.output-text .ansi-1');
    await press('Retry');
    await press('retry of an earlier task');
    await see('View its retry');
    await press('Retry');
    await see('It has been retried already.');
    await press('View its retry');
    await see('retry of an earlier task');
    await go(page, '#/agents/agent-1');
    await see('Active since');
  });

  test("a running task's stderr and files are followed and downloaded", testOptions, async () => {
    const { cluster, open } = fixture();
    const cwd = cluster.directory;
    const { taskId } = await submit({ name: 'grows', command: 'seq 3 >&2; sleep 600', cwd });
    killAtEnd(taskId);
    const path = join(cwd, 'my notes.txt');
    writeFileSync(path, 'first');
    const { page, see } = await open(`#/task/${taskId}?file=my notes.txt`);
    await see('1 2 3', '.output .output-text');
    await see('first', '.shown-file');
    writeFileSync(path, 'second');
    await see('second', '.shown-file');

    const session = await page.createCDPSession();
    const downloadPath = join(cwd, 'downloads');
    const behaviour = { behavior: 'allow', downloadPath, eventsEnabled: true } as const;
    await session.send('Browser.setDownloadBehavior', behaviour);
    const states = new Map<string, string>();
    session.on('Browser.downloadProgress', ({ guid, state }) => states.set(guid, state));
    const bytes = Buffer.alloc(5_000_001, 'abc\0\xff', 'latin1');
    writeFileSync(path, bytes);
    await page.click('.shown-file button.button');
    await expect.poll(() => [...states.values()], soon).toEqual(['completed']);
    expect(readFileSync(join(downloadPath, 'my notes.txt')).equals(bytes)).toBe(true);

    // A sparse file, which is cut off long before its download can end.
    truncateSync(path, 2 ** 34);
    session.once('Browser.downloadWillBegin', () => truncateSync(path, 0));
    await page.click('.shown-file button.button');
    await expect.poll(() => [...states.values()], soon).toEqual(['completed', 'canceled']);
    expect(existsSync(join(downloadPath, 'my notes (1).txt'))).toBe(false);
  });
}
