/** An agent's door over real sockets, processes and files. */
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { ask, startCluster } from '../../cluster/harness.ts';
import type { Answer, Json, Request } from '../answer.ts';
import { sendTo } from '../real-request.ts';
import { attachInput, call, outputOf, resized, typed } from './calls.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });
const PATIENCE = { timeout: 60_000, interval: 10 };

let cluster: Awaited<ReturnType<typeof startCluster>>;
let executor: Json;

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, pages: true });
  const user = process.getuid!() === 0 ? 'nobody' : undefined;
  await ask(
    await cluster.client(),
    'mz.task.submit',
    { name: 'host', command: 'sleep 600', user, idempotencyKey: 'host' },
    60_000,
  );
  await vi.waitFor(async () => {
    executor = (await whole({ path: '/state' })).json.frameworks[0].executors[0];
    expect(executor.tasks[0].state).toBe('TASK_RUNNING');
  }, PATIENCE);
});
afterAll(() => cluster?.stop());

async function begun(request: Request): Promise<Answer> {
  const answer = sendTo(cluster.pagePorts.agents[0]!, request);
  await vi.waitUntil(() => answer.hasCome, PATIENCE);
  return answer;
}
const ended = (answer: Answer) =>
  vi.waitUntil(() => (answer.isEnded || answer.isClosed) && answer, PATIENCE);
const whole = async (request: Request) => ended(await begun(request));
const idOf = (value: string) => ({ value, parent: { value: executor.container } });
const about = (type: string, name: string, more = {}) =>
  begun(call(type, { container_id: idOf(name), ...more }));
const session = (name: string, value: string, more = {}) =>
  about('LAUNCH_NESTED_CONTAINER_SESSION', name, { command: { value }, ...more });
const statusOf = async (name: string) =>
  (await about('WAIT_CONTAINER', name)).json.wait_container.exit_status;
const file = (how: string, path: string) =>
  whole({ path: `/files/${how}?path=${executor.directory}/${path}` });

test('megabytes go through a session, each byte once', async () => {
  const output = await session('cat', 'cat; exit 3');
  const pieces = Array.from({ length: 100 }, (_, index) => `${index}\0\xff`.repeat(5000));
  expect((await whole(attachInput(idOf('cat'), ...pieces.map(typed), typed('')))).status).toBe(200);
  expect(outputOf(await ended(output)) === pieces.join('')).toBe(true);
  expect(await statusOf('cat')).toBe(768);
});

test('a terminal has the size that its client says', async () => {
  const output = await session('tty', 'read line; stty size', {
    container: { type: 'MESOS', tty_info: {} },
  });
  await whole(attachInput(idOf('tty'), resized(100, 30), typed('\n')));
  expect(outputOf(await ended(output))).toContain('30 100');
});

test('a session is killed when its client leaves', async () => {
  (await session('left', 'sleep 600')).leave();
  expect(await statusOf('left')).toBe(9);
});

test('a nested container gets signals, and has a directory until it is removed', async () => {
  const command = { value: 'trap "exit 7" TERM; echo ready; while :; do sleep 0.1; done' };
  await about('LAUNCH_NESTED_CONTAINER', 'side', { command });
  await vi.waitUntil(
    async () => (await file('download', 'containers/side/stdout')).text === 'ready\n',
    PATIENCE,
  );
  await about('KILL_CONTAINER', 'side', { signal: 15 });
  expect(await statusOf('side')).toBe(7 * 256);
  await about('REMOVE_CONTAINER', 'side');
  expect((await file('browse', 'containers')).json).toEqual([]);
});

test('files are listed, read in pieces and downloaded', async () => {
  await ended(await session('make', 'mkdir d; seq 200000 >d/numbers; chmod 640 d/numbers'));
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
  const roots = Object.keys((await whole({ path: '/files/debug' })).json);
  expect(roots).toContain(`/frameworks/tasks/executors/${executor.id}/runs/latest`);
  for (const root of roots) {
    const listed = await whole(call('LIST_FILES', { path: `${root}/d` }));
    const [{ path }] = listed.json.list_files.file_infos;
    const read = await whole(call('READ_FILE', { path, offset: 0, length: 1 }));
    expect(read.json.read_file).toEqual({ size, data: btoa('1') });
  }
});

test('nothing is read outside of the sandbox, or with more rights than the task has', async () => {
  await ended(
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
  expect((await whole({ path: '/files/read?path=/etc/passwd' })).status).toBe(404);
});
