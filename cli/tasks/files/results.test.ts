/** `submit --get`, from real directories through the agent's file operations. */
import { readdirSync, readFileSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { toFileError } from '#runtime/agent/file-readers/file-errors.ts';
import { operations } from '#runtime/agent/file-readers/operations.ts';
import type { Context } from '../../core/context.ts';
import { takeSnapshot } from '../../sources/snapshot.ts';
import { FakeCluster, taskView } from '../../testing/fake-cluster.ts';
import { createDirectory, writeFiles } from '../../testing/fake-sources.ts';
import { ResultFetcher } from './results.ts';

type Files = Record<string, string>;

let cluster: FakeCluster;
let reports: string[];
let local: string;
/** The directories of the tasks, by id. */
const copies = new Map<unknown, string>();

beforeEach(() => {
  cluster = new FakeCluster();
  reports = [];
  cluster.replies['task.files'] = ({ taskId }) => ({ agentId: 'a1', grant: taskId });
  cluster.replies['task.at.files-a1'] = ({ do: action, grant, path, paths, offset, length }) => {
    const roots = [copies.get(grant)!];
    return Promise.try((): unknown => {
      if (action === 'list') return operations.list(roots, path as string, undefined);
      if (action === 'readFiles') return operations.readFiles(roots, paths as string[], 1 << 20);
      return operations.read(roots, path as string, offset as number, length as number);
    }).catch((error) => Promise.reject(toFileError(error)));
  };
});

async function submit(files: Files, ...paths: string[]): Promise<ResultFetcher> {
  local = createDirectory({ 'main.js': '', ...files });
  const context = {
    connection: cluster.connection('mz'),
    report: (text: string) => void reports.push(text),
    onInterrupt: () => ({ stop: () => undefined }),
  };
  const fetcher = new ResultFetcher(context as unknown as Context, paths, local);
  fetcher.setSource(await takeSnapshot(local, { env: { XDG_CACHE_HOME: '/dev/null' } }));
  return fetcher;
}

function end(files: Files, state: TaskState = 'TASK_FINISHED', taskId = 't1'): TaskView {
  copies.set(taskId, createDirectory(files));
  return { ...taskView({ taskId, state }), attempt: { startedAtMs: 1 } } as TaskView;
}

function readLocal(): Files {
  const entries = readdirSync(local, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== 'main.js')
    .map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(
    entries.map((one) => [relative(local, one), readFileSync(one, 'utf8')]),
  );
}

test('replaces earlier results, and keeps other files and links', async () => {
  const fetcher = await submit({ 'out/a': 'old', 'out/mine': 'mine' }, 'out', 'logs/b');
  symlinkSync('a', join(local, 'out/0-latest'));
  const result = { 'out/a': 'new', 'out/deep/c': 'c', 'logs/b': 'b' };
  expect(await fetcher.fetch(end({ ...result, 'out/0-latest': 'new', other: '' }))).toBe(true);
  expect(readLocal()).toEqual({ ...result, 'out/mine': 'mine' });
  expect(readlinkSync(join(local, 'out/0-latest'))).toBe('a');
});

test('destroys no edit that was made while the task ran', async () => {
  const sent = { 'src/both': 'sent', 'src/edited': 'sent', 'src/deleted': 'sent' };
  const fetcher = await submit(sent, 'src');
  const edits = { 'src/both': 'edit here', 'src/edited': 'edit here', 'src/new': 'edit here' };
  writeFiles(local, edits);
  rmSync(join(local, 'src/deleted'));
  expect(await fetcher.fetch(end({ ...sent, 'src/both': 'task', 'src/new': 'task' }))).toBe(false);
  expect(readLocal()).toEqual({ ...edits, 'src/both.task-1': 'task', 'src/new.task-1': 'task' });
  expect(reports[0]).toBe(
    "mesozoo: src/both has changed here since the submission, and is kept; the task's file is src/both.task-1",
  );
});

test("gives each element its own place, and does not nest an earlier run's results", async () => {
  const sent = { 'out/1/a': 'earlier', 'score.txt': '1' };
  const fetcher = await submit(sent, 'out', 'score.txt');
  const tasks = ['1', '2'].map((index) =>
    end({ ...sent, 'out/a': index, 'score.txt': index }, 'TASK_FINISHED', `t1_${index}`),
  );
  cluster.replies['task.list'] = () => ({ tasks, more: false });
  expect(await fetcher.fetch({ ...end({}), array: {} } as TaskView)).toBe(true);
  expect(readLocal()).toEqual({
    ...{ 'out/1/a': '1', 'out/2/a': '2' },
    ...{ 'score.txt': '1', 'score.1.txt': '1', 'score.2.txt': '2' },
  });
});

test('takes what a failed task has left, and misses a path only of one that has finished', async () => {
  const fetcher = await submit({}, 'out', 'core');
  expect(await fetcher.fetch(end({ core: 'dump' }, 'TASK_FAILED'))).toBe(true);
  expect([readLocal(), reports]).toEqual([{ core: 'dump' }, []]);
  expect(await fetcher.fetch(end({ core: 'dump' }))).toBe(false);
  expect(reports).toEqual(['mesozoo: --get out of task 1: there is no such file']);
});

test('changes no file if the download fails', async () => {
  const fetcher = await submit({ 'out/a': 'old' }, 'out');
  const serve = cluster.replies['task.at.files-a1']!;
  cluster.replies['task.at.files-a1'] = (request) => {
    if (request.do === 'read' && request.path === 'out/large')
      throw new MesozooError('NO_FILE', 'it is gone');
    return serve(request);
  };
  expect(await fetcher.fetch(end({ 'out/a': 'new', 'out/large': 'x'.repeat(3 << 20) }))).toBe(
    false,
  );
  expect(readLocal()).toEqual({ 'out/a': 'old' });
});
