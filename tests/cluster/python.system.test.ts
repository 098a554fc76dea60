/** The module of integrations/python and its guide, with the real nats-py on a real cluster. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { taskRequests } from '#protocol/tasks/task-api.ts';
import { taskStates } from '#protocol/tasks/task-states.ts';
import { releaseVersion } from '#runtime/process/version.ts';
import { startNatsServer, testSecrets } from '../support/nats-server.ts';
import { ensurePythonModule, findPython } from '../support/python.ts';
import { startCluster, type TestCluster } from './harness.ts';

const root = resolve(import.meta.dirname, '../..');
const cwd = join(root, 'integrations/python');
let cluster: TestCluster;
let bin: string;

beforeAll(async () => {
  bin = await ensurePythonModule();
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, auth: 'required' });
}, 300_000);
afterAll(() => cluster.stop());

function python(...args: string[]) {
  const env = { ...process.env, MESOZOO_NATS: cluster.natsUrl };
  return promisify(execFile)(join(bin, 'python'), ['-B', ...args], { cwd, env });
}

it("the module's unit tests pass", async () => {
  expect((await python('-m', 'unittest')).stderr).toMatch(/Ran [1-9]\d* tests.*\n\nOK\n/);
}, 120_000);

it('leaves a server that has no route to the leader', async () => {
  const [isolated, routed] = await Promise.all([startNatsServer(), startNatsServer()]);
  for (const server of [isolated, routed]) onTestFinished(() => server.stop());
  const code = `
import asyncio, mesozoo, nats
async def main():
    async def answer(message): await message.respond(b'{"answered": true}')
    leader = await nats.connect("${routed.url}", user="master", password="${testSecrets.master}")
    await leader.subscribe("mz.cluster.state", cb=answer)
    await leader.flush()
    async with mesozoo.connect("${isolated.url},${routed.url}", dont_randomize=True) as cluster:
        print(await cluster.request("cluster.state", {}, idempotent=True))
    await leader.close()
asyncio.run(main())`;
  expect((await python('-c', code)).stdout).toBe("{'answered': True}\n");
}, 120_000);

it("the guide's example prints the documented output, after pip install", async () => {
  const guide = readFileSync(join(root, 'docs/guides/publish-tasks-python.md'), 'utf8');
  const [, code, printed] = /```python\n(.*?)```\s*```text\n(.*?)```/s.exec(guide)!;
  const options = {
    cwd: cluster.directory,
    env: { ...process.env, MESOZOO_NATS: cluster.natsUrl },
  };
  const run = (program: string, ...args: string[]) => promisify(execFile)(program, args, options);
  const installed = join(cluster.directory, 'venv/bin/python');
  await run(findPython()!, '-m', 'venv', '--without-pip', 'venv');
  await run(
    join(bin, 'python'),
    '-m',
    'pip',
    '--python',
    installed,
    'install',
    '--no-compile',
    cwd,
  );
  expect((await run(installed, '-c', code!)).stdout).toBe(printed);
  const metadata = await run(
    installed,
    '-c',
    "import importlib.metadata as m; print(m.version('mesozoo'))",
  );
  expect(metadata.stdout.trim()).toBe(releaseVersion.replace('-dev', '.dev0'));
}, 240_000);

it('the path that release 1.0 documented still has the module', () => {
  const read = (path: string) => readFileSync(join(root, path), 'utf8');
  expect(read('examples/python/mesozoo.py')).toBe(read('integrations/python/mesozoo/__init__.py'));
});

it("the module's types list all task states, and only existing fields", async () => {
  const { stdout } = await python(
    '-c',
    'from mesozoo import *; print(json.dumps([State.__args__, [*Request.__annotations__], [*Filter.__annotations__]]))',
  );
  const [states, request, filter] = JSON.parse(stdout);
  expect(states).toEqual(taskStates);
  expect(Object.keys(taskRequests.submit.shape)).toEqual(expect.arrayContaining(request));
  expect(Object.keys(taskRequests.list.shape)).toEqual(expect.arrayContaining(filter));
});
