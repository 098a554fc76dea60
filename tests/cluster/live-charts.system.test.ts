/**
 * Opens every statechart of a real cluster in the page of `mesozoo inspect --serve`. With
 * SCREENSHOTS=DIRECTORY, it saves an image of each.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import type { Page } from 'puppeteer-core';
import { expect, onTestFinished, test } from 'vitest';
import type { AnyStateNode } from 'xstate';
import { charts } from '#machines/tools/catalogue.ts';
import { actorKinds } from '#protocol/cluster/inspection-api.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { taskInfo } from '#runtime/framework.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { load } from '#web/testing/page.ts';
import { openShell } from '../operations/shell.ts';
import { launchBrowser } from '../support/browser.ts';
import { subscribeTestFramework } from './test-framework.ts';

const root = resolve(import.meta.dirname, '../..');
/** No process of the cluster runs these as an actor (docs/operations/inspector.md). */
const UNPUBLISHED = ['subscription', 'rotation', 'supervisor', 'upgrade'];
const PATIENT = { timeout: 90_000, interval: 100 };

const listNodes = (node: AnyStateNode): AnyStateNode[] =>
  Object.values(node.states).flatMap((child) => [child, ...listNodes(child)]);

async function openInspector(cwd: string, env: NodeJS.ProcessEnv) {
  const command = [join(root, 'cli/main.ts'), 'inspect', '--serve', '--port', '0'];
  const server = spawn(process.execPath, command, {
    cwd,
    env,
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  const exited = once(server, 'exit');
  onTestFinished(async () => void (await Promise.all([exited, server.kill('SIGKILL')])));
  const [url] = await once(createInterface({ input: server.stdout }), 'line');
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  const errors: string[] = [];
  page.on('pageerror', (error) => errors.push(String(error)));
  // The list of actors renders only the rows that fit.
  await page.setViewport({ width: 1600, height: 2400 });
  await load(page, url);
  return { page, errors };
}

function read(page: Page, selector: string, property: string): Promise<string[]> {
  const elements = `[...document.querySelectorAll(${JSON.stringify(selector)})]`;
  return page.evaluate(`${elements}.map((each) => each.${property})`) as Promise<string[]>;
}

/** Clicks the first actor of the kind in the list, or the first in `state`, and checks its drawing. */
async function openChart(page: Page, kind: string, state = ''): Promise<void> {
  const row = `.actors-row[title^="${kind}."]${state && `[title$="${state}"]`}`;
  await page.locator(row).setTimeout(PATIENT.timeout).click();
  const panel = `.panel[data-session^="${kind}."]`;
  await page.waitForSelector(`${panel} [data-settled="true"] .state.is-highlighted`, PATIENT);
  const nodes = listNodes(charts.find(({ name }) => name === kind)!.machine.root);
  const drawn = await read(page, `${panel} .state`, 'dataset.path');
  expect(drawn, kind).toEqual(expect.arrayContaining(nodes.map(({ path }) => path.join('.'))));
  const labels = (await read(page, `${panel} .label-event`, 'textContent')).join();
  for (const node of nodes)
    for (const [event, transitions] of node.transitions)
      if (!event.startsWith('xstate.') && transitions.some(({ target }) => target !== undefined))
        expect(labels, kind).toContain(event);
  await saveScreenshot(page, kind);
}

/** Waits until the open chart highlights the state, and its log lists the event. */
async function expectTransition(page: Page, event: string, state: string): Promise<void> {
  const readActive = () => read(page, '.state.is-highlighted', 'dataset.path');
  await expect.poll(readActive, PATIENT).toContain(state);
  await expect
    .poll(async () => (await read(page, '.log', 'innerText')).join(), PATIENT)
    .toContain(event);
  await saveScreenshot(page, `${event}-${state}`);
}

async function saveScreenshot(page: Page, name: string): Promise<void> {
  const directory = process.env.SCREENSHOTS;
  if (directory) await page.screenshot({ path: `${directory}/${name}.png` });
}

test('every chart is drawn, and follows its actor', async () => {
  const published = charts.map(({ name }) => name).filter((name) => !UNPUBLISHED.includes(name));
  expect(published.toSorted()).toEqual(actorKinds.toSorted());

  const { directory, env, natsUrl, run } = await openShell();
  await run('mesozoo up --detach --no-example --coords 1 --masters 2 --agents 2 --anonymous on');
  const { page, errors } = await openInspector(directory, env);
  const waitForFile = (name: string) => `until [ -e '${directory}/${name}' ]; do sleep 0.2; done`;
  const createFile = (name: string) => writeFileSync(join(directory, name), '');
  const resources = { cpus: 0.1, mem: 200 };

  await run(`mesozoo submit --detach --hold -n job --cpus 0.1 -- "${waitForFile('end')}"`);
  await openChart(page, 'task', 'waiting.held');
  await run('mesozoo release job');
  await expectTransition(page, 'LAUNCHED', 'active.running');
  await openChart(page, 'launch', 'running');
  createFile('end');
  await expectTransition(page, 'ATTEMPT_FINISHED', 'forgotten');

  const service = {
    name: 'web',
    command: 'sleep 900',
    resources,
    beforeDeploy: { command: waitForFile('migrated') },
    healthCheck: { command: 'true' },
    update: { minReadySeconds: 0 },
  };
  writeFileSync(join(directory, 'web.json'), JSON.stringify(service));
  await run('mesozoo service apply --detach web.json');
  await openChart(page, 'deployment', 'active.preparing');
  createFile('migrated');
  await expectTransition(page, 'PREPARED', 'succeeded');

  await openChart(page, 'retention', 'standby.following');
  const [leader] = await read(page, '.actors-row.leads[title^="master."]', 'title');
  const { children } = new DataDirectory(join(directory, '.mesozoo')).readProcesses();
  process.kill(children.find(({ name }) => leader!.startsWith(`master.${name}`))!.pid, 'SIGKILL');
  await expectTransition(page, 'ELECTED', 'leading');

  const { framework, onOffer } = await subscribeTestFramework({ natsUrl });
  const value = `exec '${process.execPath}' '${root}/examples/executor.ts'`;
  const executor = { executor_id: { value: 'words' }, command: { value } };
  const task = { id: 'a', resources: { ...NOTHING, ...resources }, executor, data: btoa('word') };
  onOffer(task.id, (on) => framework.launch([on], [taskInfo({ ...task, on })]));
  // This actor has ended before it is opened, so it sends no definition.
  await openChart(page, 'delivery', 'delivered');
  await expectTransition(page, 'SENT', 'delivered');

  // A move waits for the batch task that uses its volume.
  await run('mesozoo volume create data --size 1M --agent agent-1');
  await run('mesozoo submit --detach -n writer --cpus 0.1 --volume data -- sleep 900');
  await expect.poll(() => run('mesozoo ps'), PATIENT).toMatch(/writer .*running/);
  const moved = run('mesozoo volume move data --to agent-2');

  await run('mesozoo status heartbeat http://127.0.0.1:1/');
  for (const kind of published) await openChart(page, kind);
  await run('mesozoo kill writer');
  await moved;

  expect(errors).toEqual([]);
}, 600_000);
