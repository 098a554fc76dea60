/** Browser tests of the task list, the task view and the submit form. */
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { Page } from 'puppeteer-core';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { SearchReply } from '#protocol/tasks/task-search.ts';
import type { ExplainReply, TaskView } from '#protocol/tasks/task-views.ts';
import { type Fixture, testOptions } from './fixture.ts';

const commandDirectory = join(import.meta.dirname, '../../../cli');
const soon = { timeout: 30_000 };

const getText = (page: Page, selector: string) =>
  page.evaluate(`document.querySelector('${selector}').innerText`) as Promise<string>;

export function taskCases(fixture: () => Fixture): void {
  /** Submits a task that is killed when the test ends. */
  async function submit(request: SubmitInput): Promise<string> {
    const { call } = fixture();
    const small = { resources: { cpus: 0.1 }, ...request };
    const { taskId } = await call<{ taskId: string }>('task.submit', small);
    onTestFinished(
      async () => void (await call('task.bulk', { do: 'kill', search: `id:${taskId}` })),
    );
    return taskId;
  }

  /** Runs a command copied from the web UI in a shell, and returns its stdout. */
  async function inShell(line: string): Promise<string> {
    const PATH = [commandDirectory, dirname(process.execPath), process.env.PATH].join(':');
    const env = { ...process.env, PATH, MESOZOO_NATS: fixture().cluster.natsUrl };
    return (await promisify(execFile)('sh', ['-c', line], { env })).stdout;
  }

  const countByState = async (search: string) =>
    (await fixture().call<SearchReply>('task.search', { search, limit: 0 })).counts;

  describe('tasks', () => {
    test(
      'an application lists its executors, and links only to an HTTP UI',
      testOptions,
      async () => {
        const submitExecutor = (application: string, applicationUrl: string) =>
          submit({
            name: application,
            command: 'true',
            held: true,
            labels: { application, applicationName: 'Word count', applicationUrl },
          });
        const url = 'http://driver.example:4040/';
        const executor = await submitExecutor('spark-one', url);
        await submitExecutor('spark-one', url);
        await submitExecutor('spark-two', 'javascript:alert(1)//http://a');
        const { page, see, fill, violations } = await fixture().open(`#/task/${executor}`);
        const listLinks = () =>
          page.$$eval('.task-properties [target]', (links) =>
            links.map((link) => link.getAttribute('href')),
          );
        await see('application Word count');
        await page.click('.task-properties [href*="q=spark-one"]');
        await see('2 tasks in 2 rows');
        await see('application Word count', '.tasks');
        expect(await listLinks()).toEqual([url]);
        expect(await violations()).toEqual([]);
        await fill('[type=search]', 'spark-two');
        await page.waitForSelector('.task-properties [href*="q=spark-two"]');
        expect(await listLinks()).toEqual([]);
      },
    );

    test(
      'the list is searched, sorted and scrolled, and Back restores the position',
      testOptions,
      async () => {
        const { call, open } = fixture();
        onTestFinished(async () => void (await call('task.bulk', { do: 'kill', queue: 'long' })));
        const names = Array.from({ length: 400 }, (_, index) => `row-${1000 + index}`);
        await Promise.all(
          names.map((name) =>
            call('task.submit', { name, command: 'true', queue: 'long', held: true }),
          ),
        );
        const { page, see, press, reload, fill } = await open('#/tasks');
        await see('blocked: it is held until it is released');
        await page.keyboard.press('/');
        await page.keyboard.type('role:long');
        await see('400 tasks in 400 rows');
        await press('failed 0');
        await see('No task matches. 400 matches without state:failed.');
        await page.goBack();
        await press('Task');
        await see('row-1000', '#task-row-0');
        await reload();
        await see('row-1000', '#task-row-0');
        expect(new URL(page.url()).hash).toBe('#/tasks?q=role:long&sort=name');
        for (const key of ['j', 'End', 'k'] as const) await page.keyboard.press(key);
        await see('row-1398', '.cursor');
        expect((await page.$$('.task-row')).length).toBeLessThan(60);
        await page.keyboard.press('Enter');
        await see('row-1398', 'h2');
        await page.goBack();
        await see('row-1398', '.cursor');
        await fill('[type=search]', 'colour:red');
        await see('Unknown key "colour:". Valid keys are state, role');
        await expect.poll(() => page.url()).toContain('q=colour:red');
        // Follow a link right after typing: the text must be in the URL that Back returns to.
        await page.evaluate(`{
          const field = document.querySelector('main [type=search]');
          field.value = 'row-1234';
          field.dispatchEvent(new Event('input'));
          document.querySelector('.brand').click();
        }`);
        await page.goBack();
        await see('1 task in 1 row');
      },
    );

    test(
      'rows do not move under the pointer, and a bulk action affects the counted tasks',
      testOptions,
      async () => {
        const common = { command: 'true', queue: 'chosen', resources: { gpus: 9 } };
        const sweep = await submit({ ...common, name: 'sweep', array: { indices: '1-5' } });
        const { page, see, press } = await fixture().open('#/tasks?q=role:chosen state:waiting');
        await see('5 waiting: it asks for more than any agent has', '#task-row-0');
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
        await see('killed', '#task-row-1 .status');
        expect(await countByState('role:chosen')).toMatchObject({ killed: 2, waiting: 4 });
        await press('Show 1 new');
        await see('newcomer', '#task-row-0');
        await press('Clear');
        await page.keyboard.press('a');
        await see('Hold: 4');
        expect(await inShell(await getText(page, '.bulk-actions pre'))).toBe('hold: 4 tasks\n');
        await see('Release: 4');
      },
    );

    test(
      'the output of each attempt can be followed, searched and downloaded',
      testOptions,
      async () => {
        const { cluster, open } = fixture();
        const [tried, gate] = ['tried', 'gate'].map((name) => join(cluster.directory, name));
        const taskId = await submit({
          name: 'writer',
          command: `[ -e ${tried} ] || { touch ${tried}; echo first failure >&2; exit 3; }
          seq 100000; until [ -e ${gate} ]; do sleep 0.1; done; echo "the gate is open"`,
          retry: { attempts: 2, delaySeconds: 0 },
        });
        const { page, see, press } = await open(`#/task/${taskId}`);
        await see('99999 100000', '.output-text');
        await see('failed: exit code 3', '.attempts');
        writeFileSync(gate!, '');
        await see('the gate is open', '.output-text');
        await see('Attempt 2 has ended.');
        await page.type('.output [type=search]', '4711');
        await see('20 matching lines in');
        await page.click('.matches li button');
        await expect.poll(() => getText(page, '.target').catch(String), soon).toBe('4711\n');
        const session = await page.createCDPSession();
        await session.send('Browser.setDownloadBehavior', {
          behavior: 'allow',
          downloadPath: cluster.directory,
        });
        await page.click('.output header .button');
        const saved = join(cluster.directory, 'writer.stdout.txt');
        const written = await inShell(await getText(page, '.output footer code'));
        await expect
          .poll(() => existsSync(saved) && readFileSync(saved, 'utf8') === written, soon)
          .toBe(true);
        await press('Attempt 1');
        await see('first failure', '.output-text');
      },
    );

    test(
      "files are shown, and a task's HTML reaches neither the page nor the cluster",
      testOptions,
      async () => {
        const { cluster, open } = fixture();
        const data = `<p id=p></p><script>
        const tried = (what) => Promise.resolve().then(what).then(() => 'reached', () => 'refused');
        Promise.all([() => parent.document.title, () => sessionStorage.length,
          () => fetch('http://localhost:${cluster.httpPorts.masters[0]}/health', { mode: 'no-cors' }),
        ].map(tried)).then((all) => { p.innerText = all.join(' '); });</script>`;
        const files = [{ path: 'out/report.html', data }];
        const { page, see, press, errors } = await open(
          `#/task/${await submit({ name: 'maker', command: 'true', files })}`,
        );
        await see('Attempt 1 has ended.');
        await press('out/');
        await press('report.html');
        const frame = await page.waitForFrame((one) => one.parentFrame() !== null);
        const readFrameText = () => frame.evaluate('document.body.innerText').catch(String);
        await expect.poll(readFrameText, soon).toBe('refused refused refused');
        // The blocked fetch is reported as a Content-Security-Policy error.
        for (const error of (errors as string[]).splice(0)) expect(error).toContain('/health');
      },
    );

    test(
      'a waiting task shows its explanation, and can be held, released, killed and retried',
      testOptions,
      async () => {
        const { call, open } = fixture();
        const dependsOn = [await submit({ name: 'before', command: 'true' })];
        const taskId = await submit({
          name: 'large',
          command: 'true',
          resources: { cpus: 900 },
          dependsOn,
        });
        const { page, see, press, fill } = await open(`#/task/${taskId}`);
        await see('before finished', '.task-summaries');
        await see('What would let it run');
        const { summary, remedy } = await call<ExplainReply>('task.explain', { taskId });
        await see(`${summary.slice(1)}. What would let it run: ${remedy}.`, '.explanation');
        await press('Hold');
        await see('It is held until it is released.');
        const { number } = await call<TaskView>('task.get', { taskId });
        await see(`mesozoo release ${number}`);
        await press('Release');
        await see('What would let it run');
        await page.click('.change summary');
        await fill('#field-resources-cpus', '800');
        await press('Change');
        await see('800 CPUs', '.usage');
        await fill('#field-queue', 'other');
        await see('mesozoo change');
        await inShell(await getText(page, '.change pre'));
        await see('role other');
        await press('Kill');
        await press('Yes, kill');
        await see('killed at');
        await press('Retry');
        await see('retry of an earlier task');
        const again = page.url().split('/').at(-1)!;
        await call('task.kill', { taskId: again });
      },
    );

    test(
      'the form shows errors at their fields, and its command submits the same task',
      testOptions,
      async () => {
        const { call, open } = fixture();
        const { page, see, press, fill } = await open('#/submit');
        const enter = (field: string, text: string) => fill(`#field-${field}`, text);
        await enter('command', `echo "it's $GREETING"`);
        await enter('resources-mem', 'much');
        await see('Expected a size such as', '#field-resources-mem-note');
        await enter('resources-mem', '64m');
        await enter('queue', 'a//b');
        await see('A role: segments separated by slashes', '#field-queue-note');
        await enter('queue', 'a/b');
        await enter('resources-cpus', '0.1');
        await enter('timeoutSeconds', '5m');
        await page.click('summary');
        await enter('env', 'GREETING=a "day"');
        await enter('constraints', 'host~.*');
        await see('It would run now, on');
        await see('nats request mz.task.submit');
        const command = await getText(page, '.command pre');
        await page.keyboard.press('Enter');
        await see(`it's a "day"`, '.output-text');
        const numbers = [Number(await inShell(command))];
        const { tasks } = await call<{ tasks: { taskId: string }[] }>('task.list', { numbers });
        const requests = [page.url().split('/').at(-1)!, tasks[0]!.taskId].map(async (taskId) => {
          const { request } = await call<TaskView>('task.get', { taskId });
          return { ...request, idempotencyKey: undefined, umask: undefined };
        });
        expect(await requests[0]).toEqual(await requests[1]);
        await press('Submit a copy');
        await see('Copied from echo (owner local).');
      },
    );

    test("another user's task shows who may view and control it", testOptions, async () => {
      const { call, open } = fixture();
      const taskId = await submit({ name: 'private', command: 'echo hush; sleep 600' });
      await call('user.add', { name: 'eve' });
      onTestFinished(async () => void (await call('user.remove', { name: 'eve' })));
      const { password } = await call<{ password: string }>('user.password', { name: 'eve' });
      const { page, see } = await open(`#login=${btoa(`eve:${password}`)}`);
      await page.evaluate(`location.hash = '#/task/${taskId}'`);
      await see('Only its owner local, managers of default and operators can see its command');
      await see('Kill', '[aria-disabled=true]');
      await see('Attempt 1');
      expect(await getText(page, 'main')).not.toContain('hush');
      await page.evaluate(`location.hash = '#/tasks?q=private'`);
      await see('private', '#task-row-0');
      await page.keyboard.press('a');
      await see('Kill: 0', '[aria-disabled=true]');
    });

    test(
      'the task views meet WCAG AA and fit their window, wide and narrow, light and dark',
      testOptions,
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
        const { page, see, violations } = await fixture().open('#/submit');
        const views = [
          [`#/tasks?q=seen&open=${sweep}`, 'seen-often_2'],
          [`#/task/${taskId}?find=shown`, 'Scheduling'],
          [`#/submit?from=${sweep}`, 'Copied from'],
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
