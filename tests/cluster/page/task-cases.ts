/** The views of tasks, used as a person would. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { Page } from 'puppeteer-core';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ExplainReply, TaskView } from '../../../protocol/tasks/task-api.ts';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';
import type { SearchReply } from '../../../protocol/tasks/task-search.ts';
import { patient, type World } from './world.ts';

const commandDirectory = join(import.meta.dirname, '../../../cli');
const soon = { timeout: 30_000 };

const textOf = (page: Page, selector: string) =>
  page.evaluate(`document.querySelector('${selector}').innerText`) as Promise<string>;

export function taskCases(world: () => World): void {
  /** What has not ended when the test has is killed. */
  async function submit(request: SubmitInput): Promise<string> {
    const { ask } = world();
    const small = { resources: { cpus: 0.1 }, ...request };
    const { taskId } = await ask<{ taskId: string }>('task.submit', small);
    onTestFinished(
      async () => void (await ask('task.bulk', { do: 'kill', search: `id:${taskId}` })),
    );
    return taskId;
  }

  /** A line that the page shows, as it is pasted into a shell; gives its stdout. */
  async function inShell(line: string): Promise<string> {
    const PATH = [commandDirectory, dirname(process.execPath), process.env.PATH].join(':');
    const env = { ...process.env, PATH, MESOZOO_NATS: world().cluster.natsUrl };
    return (await promisify(execFile)('sh', ['-c', line], { env })).stdout;
  }

  const counted = async (search: string) =>
    (await world().ask<SearchReply>('task.search', { search, limit: 0 })).counts;

  describe('tasks', () => {
    test(
      'the list is searched, sorted and scrolled, and Back leads to where it was',
      patient,
      async () => {
        const { ask, open } = world();
        onTestFinished(async () => void (await ask('task.bulk', { do: 'kill', queue: 'long' })));
        const names = Array.from({ length: 400 }, (_, index) => `row-${1000 + index}`);
        await Promise.all(
          names.map((name) =>
            ask('task.submit', { name, command: 'true', queue: 'long', held: true }),
          ),
        );
        const { page, see, press, reload, fill } = await open('#/tasks');
        await see('waits: it is held until somebody releases it');
        await page.keyboard.press('/');
        await page.keyboard.type('role:long');
        await see('400 tasks on 400 lines');
        await press('failed 0');
        await see('No task matches. Without state:failed 400 do.');
        await page.goBack();
        await press('Task');
        await see('row-1000', '#task-row-0');
        await reload();
        await see('row-1000', '#task-row-0');
        expect(new URL(page.url()).hash).toBe('#/tasks?q=role:long&sort=name');
        for (const key of ['j', 'End', 'k'] as const) await page.keyboard.press(key);
        await see('row-1398', '.here');
        expect((await page.$$('.task-row')).length).toBeLessThan(60);
        await page.keyboard.press('Enter');
        await see('row-1398', 'h2');
        await page.goBack();
        await see('row-1398', '.here');
        await fill('[type=search]', 'colour:red');
        await see('There is no "colour:". Known are state, role');
        await expect.poll(() => page.url()).toContain('q=colour:red');
        // A link that is followed at once: what was typed is in the address that Back leads to.
        await page.evaluate(`{
          const field = document.querySelector('main [type=search]');
          field.value = 'row-1234';
          field.dispatchEvent(new Event('input'));
          document.querySelector('.brand').click();
        }`);
        await page.goBack();
        await see('1 task on 1 line');
      },
    );

    test(
      'nothing moves under the pointer, and a deed touches what was counted',
      patient,
      async () => {
        const common = { command: 'true', queue: 'chosen', resources: { gpus: 9 } };
        const sweep = await submit({ ...common, name: 'sweep', array: { indices: '1-5' } });
        const { page, see, press } = await world().open('#/tasks?q=role:chosen state:waiting');
        await see('5 wait: it asks for more than any agent has', '#task-row-0');
        await page.click('.fold');
        await see('sweep_5', '#task-row-5');
        await submit({ ...common, name: 'newcomer' });
        await see('Show 1 new');
        await see('sweep', '#task-row-0');
        for (const key of ['j', 'j', 'x', 'j', 'x'] as const) await page.keyboard.press(key);
        await press('Kill: 2');
        const search = `role:chosen state:waiting id:${sweep}_1,${sweep}_2`;
        await see(`mesozoo kill --search '${search}'`);
        await press('Yes, kill: 2');
        await see('2 killed.');
        await see('was killed', '#task-row-1');
        expect(await counted('role:chosen')).toMatchObject({ killed: 2, waiting: 4 });
        await press('Show 1 new');
        await see('newcomer', '#task-row-0');
        await press('Clear');
        await page.keyboard.press('a');
        await see('Hold: 4');
        expect(await inShell(await textOf(page, '.deeds pre'))).toBe('hold: 4 tasks\n');
        await see('Release: 4');
      },
    );

    test('output is followed, searched and saved, of each try', patient, async () => {
      const { cluster, open } = world();
      const [tried, gate] = ['tried', 'gate'].map((name) => join(cluster.directory, name));
      const taskId = await submit({
        name: 'writer',
        command: `[ -e ${tried} ] || { touch ${tried}; echo first failure >&2; exit 3; }
          seq 100000; until [ -e ${gate} ]; do sleep 0.1; done; echo "the gate is open"`,
        retry: { attempts: 2, delaySeconds: 0 },
      });
      const { page, see, press } = await open(`#/task/${taskId}`);
      await see('99999 100000', '.output-text');
      await see('failed: exit code 3', '.tries');
      writeFileSync(gate!, '');
      await see('the gate is open', '.output-text');
      await see('Try 2 has ended.');
      await page.type('.output [type=search]', '4711');
      await see('20 lines in all');
      await page.click('.matches li button');
      await expect.poll(() => textOf(page, '.target').catch(String), soon).toBe('4711\n');
      const session = await page.createCDPSession();
      await session.send('Browser.setDownloadBehavior', {
        behavior: 'allow',
        downloadPath: cluster.directory,
      });
      await page.click('.output header .button');
      const saved = join(cluster.directory, 'writer.stdout.txt');
      const written = await inShell(await textOf(page, '.output footer code'));
      await expect
        .poll(() => existsSync(saved) && readFileSync(saved, 'utf8') === written, soon)
        .toBe(true);
      await press('Try 1');
      await see('first failure', '.output-text');
    });

    test(
      "files are shown, and a task's HTML reaches neither the page nor the cluster",
      patient,
      async () => {
        const { cluster, open } = world();
        const data = `<p id=p></p><script>
        const tried = (what) => Promise.resolve().then(what).then(() => 'reached', () => 'refused');
        Promise.all([() => parent.document.title, () => sessionStorage.length,
          () => fetch('http://localhost:${cluster.pagePorts.masters[0]}/health', { mode: 'no-cors' }),
        ].map(tried)).then((all) => { p.innerText = all.join(' '); });</script>`;
        const files = [{ path: 'out/report.html', data }];
        const { page, see, press, errors } = await open(
          `#/task/${await submit({ name: 'maker', command: 'true', files })}`,
        );
        await see('Try 1 has ended.');
        await press('out/');
        await press('report.html');
        const frame = await page.waitForFrame((one) => one.parentFrame() !== null);
        const said = () => frame.evaluate('document.body.innerText').catch(String);
        await expect.poll(said, soon).toBe('refused refused refused');
        // That the policy has refused the fetch is told as an error of the page.
        for (const error of (errors as string[]).splice(0)) expect(error).toContain('/health');
      },
    );

    test(
      'a task says why it waits as explain does; it is held, released, killed and tried again',
      patient,
      async () => {
        const { ask, open } = world();
        const dependsOn = [await submit({ name: 'before', command: 'true' })];
        const taskId = await submit({
          name: 'large',
          command: 'true',
          resources: { cpus: 900 },
          dependsOn,
        });
        const { page, see, press, fill } = await open(`#/task/${taskId}`);
        await see('before finished', '.short-lines');
        await see('What would let it run');
        const { why, remedy } = await ask<ExplainReply>('task.explain', { taskId });
        await see(`${why.slice(1)}. What would let it run: ${remedy}.`, '.why');
        await press('Hold');
        await see('It is held until somebody releases it.');
        await see(`mesozoo release ${taskId}`);
        await press('Release');
        await see('What would let it run');
        await page.click('.change summary');
        await fill('#field-resources-cpus', '800');
        await press('Change');
        await see('800 cpus', '.use');
        await fill('#field-queue', 'other');
        await see('mesozoo change');
        await inShell(await textOf(page, '.change pre'));
        await see('role other');
        await press('Kill');
        await press('Yes, kill');
        await see('was killed at');
        await press('Try again');
        await see('the task that it repeats');
        const again = page.url().split('/').at(-1)!;
        await ask('task.kill', { taskId: again });
      },
    );

    test(
      'the form shows refusals at their fields, and its command makes the same task',
      patient,
      async () => {
        const { ask, open } = world();
        const { page, see, press, fill } = await open('#/submit');
        const give = (field: string, text: string) => fill(`#field-${field}`, text);
        await give('command', `echo "it's $GREETING"`);
        await give('resources-mem', 'much');
        await see('Expected a size such as', '#field-resources-mem-note');
        await give('resources-mem', '64m');
        await give('queue', 'a//b');
        await see('A role: parts between slashes', '#field-queue-note');
        await give('queue', 'a/b');
        await give('resources-cpus', '0.1');
        await give('timeoutSeconds', '5m');
        await page.click('summary');
        await give('env', 'GREETING=a "day"');
        await give('constraints', 'host~.*');
        await see('It would run now, on');
        await see('nats request mz.task.submit');
        const command = await textOf(page, '.command pre');
        await page.keyboard.press('Enter');
        await see(`it's a "day"`, '.output-text');
        const requests = [page.url().split('/').at(-1)!, (await inShell(command)).trim()].map(
          async (taskId) => {
            const { request } = await ask<TaskView>('task.get', { taskId });
            return { ...request, idempotencyKey: undefined, umask: undefined };
          },
        );
        expect(await requests[0]).toEqual(await requests[1]);
        await press('Submit one like it');
        await see('Filled from echo of local.');
      },
    );

    test("of another's task a user is told who may see and steer it", patient, async () => {
      const { ask, open } = world();
      const taskId = await submit({ name: 'private', command: 'echo hush; sleep 600' });
      await ask('user.add', { name: 'stranger' });
      onTestFinished(async () => void (await ask('user.remove', { name: 'stranger' })));
      const { password } = await ask<{ password: string }>('user.password', { name: 'stranger' });
      const { page, see } = await open(`#login=${btoa(`stranger:${password}`)}`);
      await page.evaluate(`location.hash = '#/task/${taskId}'`);
      await see('Only its owner local, managers of default and operators see its command');
      await see('Kill', '[aria-disabled=true]');
      await see('Try 1');
      expect(await textOf(page, 'main')).not.toContain('hush');
      await page.evaluate(`location.hash = '#/tasks?q=private'`);
      await see('private', '#task-row-0');
      await page.keyboard.press('a');
      await see('Kill: 0', '[aria-disabled=true]');
    });

    test(
      'they meet WCAG AA and fit their window, wide and narrow, light and dark',
      patient,
      async () => {
        const taskId = await submit({
          name: 'seen',
          command: 'echo shown; exit 1',
          retry: { attempts: 2, delaySeconds: 600 },
        });
        const sweep = await submit({
          name: 'seen-often',
          command: 'exit 1',
          array: { indices: '1-2' },
        });
        const { page, see, violations } = await world().open('#/submit');
        const views = [
          [`#/tasks?q=seen&open=${sweep}`, 'seen-often_2'],
          [`#/task/${taskId}?find=shown`, 'Why it waits'],
          [`#/submit?from=${sweep}`, 'Filled from'],
        ] as const;
        for (const [hash, text] of views) {
          await page.evaluate(`location.hash = '${hash}'`);
          await see(text, 'main');
          if (hash.startsWith('#/tasks')) await page.keyboard.press('a');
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
  });
}
