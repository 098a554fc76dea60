/** Tests the agent's HTTP API with real sockets, processes and files. */
import { expect, test, vi } from 'vitest';
import { requestJson, type TestCluster } from '../../cluster/harness.ts';
import { useSharedCluster } from '../../cluster/shared-cluster.ts';
import type { Json, Request, TestResponse } from '../http-response.ts';
import { sendTo } from '../real-request.ts';
import { attachInput, call, readOutput, resizeCall, stdinCall } from './calls.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });
const WAIT_OPTIONS = { timeout: 60_000, interval: 10 };

let cluster: TestCluster;
let executor: Json;

useSharedCluster(async (shared) => {
  cluster = shared;
  const user = process.getuid!() === 0 ? 'nobody' : undefined;
  await requestJson(
    await cluster.client(),
    'mz.task.submit',
    { name: 'host', command: 'sleep 600', user, idempotencyKey: 'host' },
    60_000,
  );
  await vi.waitFor(async () => {
    executor = (await fetchResponse({ path: '/state' })).json.frameworks[0].executors[0];
    expect(executor.tasks[0].state).toBe('TASK_RUNNING');
  }, WAIT_OPTIONS);
});

async function startRequest(request: Request): Promise<TestResponse> {
  const response = sendTo(cluster.httpPorts.agents[0]!, request);
  await vi.waitUntil(() => response.hasArrived, WAIT_OPTIONS);
  return response;
}
const waitForEnd = (response: TestResponse) =>
  vi.waitUntil(() => (response.isEnded || response.isClosed) && response, WAIT_OPTIONS);
const fetchResponse = async (request: Request) => waitForEnd(await startRequest(request));
const nestedId = (value: string) => ({ value, parent: { value: executor.container } });
const callContainer = (type: string, name: string, more = {}) =>
  startRequest(call(type, { container_id: nestedId(name), ...more }));
const session = (name: string, value: string, more = {}) =>
  callContainer('LAUNCH_NESTED_CONTAINER_SESSION', name, { command: { value }, ...more });
const waitForExitStatus = async (name: string) =>
  (await callContainer('WAIT_CONTAINER', name)).json.wait_container.exit_status;
const file = (action: string, path: string) =>
  fetchResponse({ path: `/files/${action}?path=${executor.directory}/${path}` });

test('megabytes pass through a session unchanged', async () => {
  const output = await session('cat', 'cat; exit 3');
  const chunks = Array.from({ length: 100 }, (_, index) => `${index}\0\xff`.repeat(5000));
  expect(
    (await fetchResponse(attachInput(nestedId('cat'), ...chunks.map(stdinCall), stdinCall(''))))
      .status,
  ).toBe(200);
  expect(readOutput(await waitForEnd(output)) === chunks.join('')).toBe(true);
  expect(await waitForExitStatus('cat')).toBe(768);
});

test('a terminal has the size that its client sets', async () => {
  const output = await session('tty', 'read line; stty size', {
    container: { type: 'MESOS', tty_info: {} },
  });
  await fetchResponse(attachInput(nestedId('tty'), resizeCall(100, 30), stdinCall('\n')));
  expect(readOutput(await waitForEnd(output))).toContain('30 100');
});

test('a session is killed when its client disconnects', async () => {
  (await session('left', 'sleep 600')).disconnect();
  expect(await waitForExitStatus('left')).toBe(9);
});

test('a nested container gets signals, and has a directory until it is removed', async () => {
  const command = { value: 'trap "exit 7" TERM; echo ready; while :; do sleep 0.1; done' };
  await callContainer('LAUNCH_NESTED_CONTAINER', 'side', { command });
  await vi.waitUntil(
    async () => (await file('download', 'containers/side/stdout')).text === 'ready\n',
    WAIT_OPTIONS,
  );
  await callContainer('KILL_CONTAINER', 'side', { signal: 15 });
  expect(await waitForExitStatus('side')).toBe(7 * 256);
  await callContainer('REMOVE_CONTAINER', 'side');
  expect((await file('browse', 'containers')).json).toEqual([]);
});

test('files are listed, read in ranges and downloaded', async () => {
  await waitForEnd(await session('make', 'mkdir d; seq 200000 >d/numbers; chmod 640 d/numbers'));
  const text = Array.from({ length: 200_000 }, (_, index) => `${index + 1}\n`).join('');
  const size = text.length;
  expect((await file('browse', 'd')).json).toMatchObject([
    { path: `${executor.directory}/d/numbers`, mode: '-rw-r-----', size },
  ]);
  expect((await file('read', 'd/numbers&offset=-1')).json).toEqual({ data: '', offset: size });
  expect((await file('read', 'd/numbers&offset=2&length=3')).json).toEqual({
    data: '2\n3',
    offset: 2,
  });
  expect((await file('download', 'd/numbers')).text === text).toBe(true);
  // The cluster is shared, so the agent has the sandboxes of other tasks too.
  const all = Object.keys((await fetchResponse({ path: '/files/debug' })).json);
  const roots = all.filter((root) => root.includes(executor.id) || root === executor.directory);
  expect(roots).toContain(`/frameworks/tasks/executors/${executor.id}/runs/latest`);
  for (const root of roots) {
    const listed = await fetchResponse(call('LIST_FILES', { path: `${root}/d` }));
    const [{ path }] = listed.json.list_files.file_infos;
    const read = await fetchResponse(call('READ_FILE', { path, offset: 0, length: 1 }));
    expect(read.json.read_file).toEqual({ size, data: btoa('1') });
  }
});

test("reads cannot leave the sandbox or exceed the task's permissions", async () => {
  await waitForEnd(
    await session(
      'odd',
      'ln -s /etc out; ln -s stdout in; mkfifo pipe; echo a >closed; chmod 0 closed',
    ),
  );
  const statuses = {
    in: 200,
    'out/passwd': 400,
    '..': 400,
    pipe: 400,
    closed: 403,
    none: 404,
    'a%00': 404,
  };
  for (const [path, status] of Object.entries(statuses))
    expect((await file('download', path)).status, path).toBe(status);
  for (const path of ['out', '..']) expect((await file('browse', path)).status).toBe(400);
  expect((await fetchResponse({ path: '/files/read?path=/etc/passwd' })).status).toBe(404);
});
