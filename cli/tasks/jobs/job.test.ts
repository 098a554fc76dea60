import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { serviceSpec } from '#protocol/services/service-spec.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import { parseJob, readJob } from './job.ts';

const file = (tasks: object[]) => JSON.stringify({ tasks });
const task = (name: string, ...dependsOn: string[]) => ({ name, command: 'true', dependsOn });

describe('a job file', () => {
  test.each([
    ['is put in order', [task('c', 'b'), task('b', 'a'), task('a')], 'a b c'],
    ['keeps its order where it may', [task('x'), task('y'), task('z', 'x')], 'x y z'],
    [
      'takes a diamond',
      [task('d', 'b', 'c'), task('b', 'a'), task('c', 'a'), task('a')],
      'a b c d',
    ],
  ])('%s', (_name, tasks, order) => {
    expect(
      parseJob(file(tasks), 'job.json')
        .tasks.map(({ name }) => name)
        .join(' '),
    ).toBe(order);
  });

  test.each([
    ['{', /^job\.json is not JSON: /],
    ['[]', /^job\.json: .*expected object/],
    ['{"tasks":[]}', /^job\.json: tasks: /],
    ['{"task":[]}', /Unrecognized key: "task"/],
    [file([{ command: 'true' }]), /tasks\.0\.name/],
    [file([{ name: 'a' }]), /tasks\[0\] \("a"\): give either command or argv/],
    [file([{ name: 'a', command: 'x', colour: 1 }]), /\("a"\): Unrecognized key: "colour"/],
    [file([{ ...task('a'), resources: { cpus: -1 } }]), /\("a"\): resources\.cpus: /],
    [file([{ ...task('a'), dependsOn: 'b' }]), /\("a"\): dependsOn: /],
    [file([task('a'), task('a')]), /two tasks have the name "a"/],
    [
      file([task('fetch'), task('b', 'fecth')]),
      /"b" depends on "fecth", which is not in the file\. Did you mean "fetch"\?/,
    ],
    [file([task('a', 'b'), task('b', 'c'), task('c', 'a')]), /cycle: a → b → c → a/],
    [file([task('a', 'a')]), /cycle: a → a/],
  ])("%s is rejected with the error's location", (text, message) => {
    expect(() => parseJob(text, 'job.json')).toThrowError(message);
  });

  test('may have a million dependencies, of which a repeated list counts a quarter', () => {
    const first = Array.from({ length: 1000 }, (_, index) => `a${index}`);
    const second = Array.from({ length: 3997 }, (_, index) => task(`b${index}`, ...first));
    const stages = [...first.map((name) => task(name)), ...second];
    const { tasks } = parseJob(file(stages), 'job.json');
    expect(tasks).toHaveLength(4997);
    expect(tasks.at(-1)!.dependsOn).toEqual(first.map((name) => ({ task: name })));
    expect(() => parseJob(file([...stages, task('c', 'a0')]), 'job.json')).toThrowError(
      /^job\.json: the tasks have more than 1000000 dependencies in all.*: put one task between/,
    );
  });

  test('with a cycle through a repeated list is refused', () => {
    const tasks = [task('a', 'b'), task('b', 'c'), task('c', 'b')];
    expect(() => parseJob(file(tasks), 'job.json')).toThrowError('dependency cycle: b → c → b');
  });

  test('that does not exist is named in the error', () => {
    expect(() => readJob('/none/job.json')).toThrowError(/^\/none\/job\.json cannot be read: /);
  });
});

test('a reversed chain of ten thousand tasks is sorted', () => {
  const chain = Array.from({ length: 10_000 }, (_, index) =>
    task(`t${index}`, ...(index < 9_999 ? [`t${index + 1}`] : [])),
  );
  const { tasks } = parseJob(file(chain), 'job.json');
  expect(tasks).toHaveLength(10_000);
  expect(tasks[0]?.name).toBe('t9999');
  const cycle = [...chain.slice(0, -1), task('t9999', 't0')];
  expect(() => parseJob(file(cycle), 'job.json')).toThrowError(
    /cycle: t0 → t1 → .* … 99\d+ more … .*→ t0$/,
  );
});

test('a byte order mark is ignored', () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-job-'));
  const path = join(directory, 'job.json');
  writeFileSync(path, `\ufeff${file([task('a')])}`);
  expect(readJob(path).tasks).toHaveLength(1);
  rmSync(directory, { recursive: true });
});

test('the example is a valid job', () => {
  const path = new URL('../../../examples/hello.json', import.meta.url).pathname;
  expect(readJob(path).tasks.map(({ name }) => name)).toEqual([
    'fetch-north',
    'fetch-east',
    'fetch-south',
    'combine',
    'report',
  ]);
});

test('files without content are read from beside the job file', () => {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-job-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'check.sh'), 'exit 9', { mode: 0o755 });
  const read = (...files: object[]) =>
    parseJob(file([{ ...task('a'), files }]), join(directory, 'job.yaml')).tasks[0]!.request.files;
  expect(
    read({ path: 'check.sh' }, { path: 'b', source: 'check.sh' }, { path: 'c', data: '' }),
  ).toEqual([
    { path: 'check.sh', data: 'exit 9', executable: true },
    { path: 'b', data: 'exit 9', executable: true },
    { path: 'c', data: '' },
  ]);
  expect(() => read({ path: 'gone' })).toThrow(/\("a"\): files: .*gone: there is no such file/);
  expect(() => read({ path: 'b', source: 'check.sh', data: '' })).toThrow(/give only one of/);
});

test.each([{}, { data: 'a', dataBase64: 'Yg==' }])('a request refuses the file %j', (content) => {
  const request = { name: 'a', command: 'true', files: [{ path: 'x', ...content }] };
  for (const schema of [submitRequest, serviceSpec])
    expect(schema.safeParse(request).error?.issues).toMatchObject([
      { path: ['files', 0], message: expect.stringContaining('give either data or dataBase64') },
    ]);
});
