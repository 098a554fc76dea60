/** The commands that send a source. */
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { FakeCluster, FakeTask, taskView } from '../testing/fake-cluster.ts';
import { createDirectory, FakeSourceStore } from '../testing/fake-sources.ts';

type Fields = Record<string, unknown>;

let cluster: FakeCluster;
let store: FakeSourceStore;
beforeEach(() => {
  cluster = new FakeCluster();
  store = new FakeSourceStore(cluster);
  cluster.workingDirectory = () => ({ directory: () => createDirectory(), umask: 0o22 });
  cluster.replies['task.submit'] = () => ({ taskId: 't1', number: 1, state: 'TASK_QUEUED' });
});

const listRequests = (name: string) =>
  cluster.requests.filter(({ subject }) => subject === name).map(({ request }) => request);
/** Names a source by its first file. */
const describeSource = ({ name, source, install }: Fields) =>
  [name, source && Object.keys(store.read(source))[0], install].filter(Boolean).join(' ');

test('submit names the snapshot instead of a directory of this host', async () => {
  const directory = createDirectory({ 'app/main.js': 'hello' });
  const words = ['--source', directory, '--install', 'npm ci', '--install-input', 'app'];
  const { stderr } = await cluster.run('submit', '-d', ...words, '--cwd', './app', '--', 'true');
  expect(stderr).toMatch(/^mesozoo: source .*: 1 file, 5 B; sent \d+ B\n$/);
  const [request] = listRequests('task.submit');
  expect(request).toMatchObject({ cwd: 'app', install: { command: 'npm ci', inputs: ['app'] } });
  expect(request).not.toHaveProperty('cwdMarker');
  expect(store.read(request!.source)).toEqual({ 'app/main.js': 'hello' });
});

test('a task that fails learns of an ignored file in its command', async () => {
  new FakeTask(cluster, taskView({ taskId: 't1', state: 'TASK_FAILED', exitCode: 1 }));
  const directory = createDirectory({ '.gitignore': 'dist', 'dist/app.js': '', 'input.txt': '' });
  const words = ['--source', directory, '--', 'node', 'dist/app.js', 'input.txt'];
  const { stderr } = await cluster.run('submit', ...words);
  expect(stderr).toMatch(/\nmesozoo: dist\/app.js is ignored here, so it was not sent.*\n$/);
});

test.each([
  [['--install', 'npm ci'], '--install needs --source'],
  [['--source', '.', '--install-input', 'a'], '--install-input needs --install'],
  [['--source', ''], 'It is empty'],
  [['--source', '/none'], 'source /none: there is no such directory'],
  [['--source', '.', '--cwd', '/tmp'], '--cwd /tmp: a task with a source starts in its copy'],
  [['--source', '.', '--no-cwd'], '--no-cwd: a task with a source'],
  [['--get', 'out'], 'add --source .'],
  [['--source', '.', '--get', '../out'], "below the task's working directory"],
  [['--source', '.', '--get', 'out', '-d'], 'cannot be used with'],
])('submit %j is refused, and sends nothing', async (words, message) => {
  const { exitCode, stderr } = await cluster.run('submit', ...words, '--', 'true');
  expect([exitCode, stderr]).toEqual([2, expect.stringContaining(message)]);
  expect(cluster.requests.filter(({ subject }) => subject !== 'user.get')).toEqual([]);
});

const PROJECT = { 'web/web.js': '', 'model/model.py': '' };
const MEMBERS = {
  inherits: '{command: a}',
  declines: '{command: a, source: false}',
  'installs-nothing': '{command: a, install: false}',
  other: '{command: a, source: ../model}',
  image: '{image: postgres}',
  'image-with-code': '{image: node, command: a, source: ../web}',
};
const EXPECTED = [
  ...['inherits web.js npm ci', 'declines', 'installs-nothing web.js', 'other model.py'],
  ...['image', 'image-with-code web.js npm ci'],
];

function createFile(body: string): string {
  const text = `source: ../web\ninstall: npm ci\n${body}`;
  return join(createDirectory({ ...PROJECT, 'deploy/file.yaml': text }), 'deploy/file.yaml');
}

test("a job's tasks take the file's source, which is relative to the file", async () => {
  const tasks = Object.entries(MEMBERS).map(([name, one]) => `{name: ${name}, ${one.slice(1)}`);
  const { stderr } = await cluster.run('submit', '-d', '-f', createFile(`tasks: [${tasks}]`));
  expect(listRequests('task.submit').map(describeSource)).toEqual(EXPECTED);
  expect(stderr.match(/mesozoo: source/g)).toHaveLength(2);
});

test("an application's services do so too, and a dry run sends only the ids", async () => {
  const file = createFile(`services: {${Object.entries(MEMBERS).map((one) => one.join(': '))}}`);
  for (const name of ['list', 'planAll', 'applyAll'])
    cluster.replies[`service.${name}`] = () => ({ services: [] });
  cluster.replies['volume.list'] = () => ({ volumes: [] });
  const { stdout } = await cluster.run('service', 'apply', '--dry-run', file);
  expect(stdout).toMatch(/0 B {2}web.js\n.*model:\n +0 B {2}model.py\n/);
  expect(store.received).toEqual([]);
  await cluster.run('service', 'apply', file);
  const [applied] = listRequests('service.applyAll');
  expect((applied!.services as Fields[]).map(describeSource)).toEqual(EXPECTED);
  expect(listRequests('service.planAll')).toEqual([applied]);
});

test('retry gives all its tasks one snapshot', async () => {
  cluster.replies['task.get'] = ({ taskId }) =>
    taskView({ taskId: `t${taskId}`, number: Number(taskId), state: 'TASK_FAILED' });
  cluster.replies['task.list'] = () => ({ tasks: [], more: false });
  cluster.replies['task.retry'] = cluster.replies['task.submit']!;
  const { stderr } = await cluster.run('retry', '1', '2', '--source', createDirectory({ a: '' }));
  expect(listRequests('task.retry').map(describeSource)).toEqual(['a', 'a']);
  expect(stderr.match(/mesozoo: source/g)).toHaveLength(1);
});
