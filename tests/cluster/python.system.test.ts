/** The module of examples/python and its guide, with the real nats-py on a real cluster. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { taskRequests } from '../../protocol/tasks/task-api.ts';
import { taskStates } from '../../protocol/tasks/task-states.ts';
import { ensurePythonModule } from '../support/python.ts';
import { startCluster, type TestCluster } from './harness.ts';

const root = resolve(import.meta.dirname, '../..');
const cwd = join(root, 'examples/python');
let cluster: TestCluster;
let bin: string;

beforeAll(async () => {
  bin = await ensurePythonModule();
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1 });
}, 300_000);
afterAll(() => cluster.stop());

function python(...args: string[]) {
  const env = { ...process.env, MESOZOO_NATS: cluster.natsUrl };
  return promisify(execFile)(join(bin, 'python'), ['-B', ...args], { cwd, env });
}

it("the module's unit tests pass", async () => {
  expect((await python('-m', 'unittest')).stderr).toMatch(/Ran [1-9]\d* tests.*\n\nOK\n/);
}, 120_000);

it("the guide's example prints the documented output", async () => {
  const guide = readFileSync(join(root, 'docs/guides/python-module.md'), 'utf8');
  const [, code, printed] = /```python\n(.*?)```\s*```text\n(.*?)```/s.exec(guide)!;
  expect((await python('-c', code!)).stdout).toBe(printed);
}, 120_000);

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
