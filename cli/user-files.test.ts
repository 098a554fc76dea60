/** What the commands send for files as Windows saves them, and for values as users type them. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the syntax of the files
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { roleEndpoints } from '#protocol/cluster/role-api.ts';
import { parseRequest } from '#protocol/core/validation.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';
import { readCredentials } from '#runtime/auth/credentials.ts';
import { readZooCfgFile } from '#supervisor/config/zoo-cfg-file.ts';
import type { Platform } from './core/context.ts';
import { ServiceFile } from './services/file/service-file.ts';
import type { Option } from './slurm/getopt.ts';
import { readExportFile } from './slurm/job-options.ts';
import { MultiProgram } from './slurm/steps/multi-prog.ts';
import { resolveSettings } from './spark/defaults.ts';
import { readLines } from './tasks/arrays/arguments.ts';
import { readJob } from './tasks/jobs/job.ts';
import { explainScript } from './tasks/options/script-check.ts';
import { FakeCluster } from './testing/fake-cluster.ts';
import { assertUsableFiles } from './up/settings.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-user-files-'));
afterAll(() => rmSync(directory, { recursive: true }));
const latin1 = (text: string) => Buffer.from(text, 'latin1');

function write(name: string, content: string | Buffer): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

async function run(args: readonly string[], stdin: string | Buffer = '') {
  const cluster = new FakeCluster();
  cluster.stdin = stdin;
  cluster.replies['task.submit'] = () => ({ taskId: 'id', state: 'TASK_QUEUED' });
  const result = await cluster.run(...args);
  const sent = cluster.requests.find(({ subject }) => /\.(submit|set)$/.test(subject))?.request;
  return { ...result, sent };
}

async function readServices(file: string | Buffer, envFile: string[] = []) {
  const platform = { env: {} } as Platform;
  return (await ServiceFile.open(write('s.yaml', file), platform, { envFile })).readServices({});
}

const readTask = (fields: string) =>
  readJob(write('job.yaml', `tasks: [{name: a, command: b, ${fields}}]`)).tasks[0]!.request;

/** Each reader returns what it has made of a file with `grün`, or its message. */
const readers: Record<string, [text: string, read: (path: string) => unknown]> = {
  '--each': [
    '  \ngrün\n\n',
    async (path) => {
      const { sent, stderr } = await run(['submit', '-d', '--each', path, '--', 'echo']);
      return (sent?.array as { values: string[] } | undefined)?.values.join() ?? stderr;
    },
  ],
  '--secret': [
    'grün\n',
    async (path) => {
      const { sent, stderr } = await run(['submit', '-d', '--secret', `A=@${path}`, '--', 'true']);
      return (sent?.secrets as { A: string } | undefined)?.A ?? stderr;
    },
  ],
  'secret set': [
    'grün\n',
    async (path) => {
      const { sent, stderr } = await run(['secret', 'set', 'a', '--from', path]);
      return sent?.value ?? stderr;
    },
  ],
  'config set': [
    'grün\n',
    async (path) => {
      const { sent, stderr } = await run(['config', 'set', 'a', '-'], readFileSync(path));
      return (sent?.value as string | undefined)?.replace(/\n$/, '') ?? stderr;
    },
  ],
  'context add': [
    'grün\n',
    async (path) => {
      const config = write('config.json', '\uFEFF{"contexts": {}}');
      const options = ['--config', config, '--nats', 'a:1', '--user', 'u', '--password-stdin'];
      const { exitCode, stderr } = await run(
        ['context', 'add', 'c', ...options],
        readFileSync(path),
      );
      return exitCode ? stderr : JSON.parse(readFileSync(config, 'utf8')).contexts.c.password;
    },
  ],
  'job file': [
    'tasks:\n- name: a\n  command: grün\n',
    (path) => readJob(path).tasks[0]!.request.command,
  ],
  'service file': [
    'name: a\ncommand: grün\n',
    async (path) => (await readServices(readFileSync(path)))[0]!.command,
  ],
  '--env-file': [
    'V=${START}ün\n',
    async (path) => {
      const files = [write('first.env', 'START=gr'), path];
      return (await readServices('{name: a, command: b, secrets: [V]}', files))[0]!.secrets!.V;
    },
  ],
  '--credentials': ['ada grün\n', (path) => readCredentials(path)[0]!.secret],
  '--multi-prog': ['0 echo \\\n grün\n', (path) => new MultiProgram(path).expand(1, [])[0]![1]],
  'zoo.cfg': ['grün=1\n', (path) => readZooCfgFile(path).warnings[0]!.split(' ')[3]],
  "Spark's defaults": [
    'spark.app.name grün\n',
    (path) => {
      const written = { options: [['--properties-file', path]], settings: [] };
      return resolveSettings(written as never, {}, directory).get('spark.app.name');
    },
  ],
};

describe.each(Object.entries(readers))('%s', (_, [text, reader]) => {
  const read = async (bytes: Buffer) => reader(write('file', bytes));
  const marked = `\uFEFF${text.replaceAll('\n', '\r\n')}`;

  test.each(['utf8', 'utf16le'] as const)('reads %s with a mark and CRLF', async (encoding) => {
    expect(await read(Buffer.from(marked, encoding))).toBe('grün');
  });

  test('refuses Windows-1252', async () => {
    expect(await read(latin1(text)).catch(String)).toContain('is not UTF-8 text: line');
  });
});

test('zoo.cfg may have comments in ISO 8859-1, and a new one no misspelled key', () => {
  const zooCfg = write('zoo.cfg', latin1('# für uns\nclientPort=2500\nticktime=1\n'));
  expect(readZooCfgFile(zooCfg).ports.client).toBe(2500);
  expect(() => assertUsableFiles({ zooCfg } as never, {})).toThrow('Did you mean "tickTime"');
  expect(() => assertUsableFiles({ zooCfg } as never, { zooCfg })).not.toThrow();
});

test('a list that is joined from several files loses all their marks', () => {
  expect(readLines(write('list', '\uFEFFa\r\n\uFEFFb\r\n'))).toEqual(['a', 'b']);
});

test('a JSON file may not have a key twice', () => {
  const tasks = '"tasks": [{"name": "a", "command": "\\\\\\":"}]';
  expect(readJob(write('job.json', `{${tasks}}`)).tasks).toHaveLength(1);
  expect(() => readJob(write('job.json', `{${tasks},\n${tasks}}`))).toThrow(/unique at line 2/);
});

test('a no-break space in YAML is named', () => {
  const path = write('job.yaml', 'tasks:\n- name:\u00a0a\n  command: b\n');
  expect(() => readJob(path)).toThrow('line 2 has a no-break space');
});

test('sizes and durations are written as in options', async () => {
  expect(
    readTask(
      'resources: {mem: 4g}, timeoutSeconds: 1h, env: {mem: 4g}, retry: {attempts: 2, delaySeconds: 5m}',
    ),
  ).toMatchObject({
    resources: { mem: 4096 },
    timeoutSeconds: 3600,
    env: { mem: '4g' },
    retry: { delaySeconds: 300 },
  });
  const [service] = await readServices(`
name: shop
variables: {MEM: 1.5g}
volumes: {data: {sizeMiB: 2g}}
services:
  web:
    command: b
    resources: {mem: "\${{ var.MEM }}"}
    volumes: [{name: data, path: data}]
    healthCheck: {command: b, gracePeriodSeconds: 2m}`);
  expect(service).toMatchObject({
    resources: { mem: 1536 },
    volumes: [{ sizeMiB: 2048 }],
    healthCheck: { gracePeriodSeconds: 120 },
  });
  expect(() => parseRequest(submitRequest, { name: 'a', resources: { mem: '4g' } })).toThrow(
    'expected a number of MiB',
  );
});

test.each([
  ['resources: {CPUs: 1}', 'resources.CPUs: write "cpus"'],
  ['resources: {Mem: 1}', 'write "mem"'],
  ['resources: {mem_mb: 1}', 'write "mem"'],
  ['resources: {num_gpus: 1}', 'write "gpus"'],
  ['resources: {mem: lots}', 'resources.mem: Expected a size'],
  ['resources: {cpus: "1"}', 'without quotes'],
  ['output: {stdout: ~/a.log}', 'output.stdout: "~" is not expanded'],
  ['output: {stderr: $HOME/a.log}', 'nor is $HOME'],
  ['timeoutseconds: 1', 'Did you mean "timeoutSeconds"?'],
  ['output: {stdot: a}', 'Did you mean "stdout"?'],
])('a job file refuses %s', (fields, message) => {
  expect(() => readTask(fields)).toThrow(message);
});

test('only near misses of the standard resources are refused, also for agents and roles', () => {
  expect(() => readTask('resources: {tpus: 1, npus: 1, vgpu: 1, vram: 1, nvme: 1}')).not.toThrow();
  expect(() => assertUsableFiles({ resources: 'a:1;GPUs:2' } as never, {})).toThrow('"gpus"');
  expect(() =>
    parseRequest(roleEndpoints['role.set'].request, { role: 'a', maximum: 'CPUs=4' }),
  ).toThrow('write "cpus"');
});

test.each([
  'submit -f one.yaml --file two.yaml',
  `submit --each ${write('one', 'a')} --each ${write('two', 'b')} -- echo`,
  'submit --array 1-3 --array 7 -- echo',
  'cron add -f one.yaml -f two.yaml @daily',
  'service rm -f one.yaml -f two.yaml',
  'kill --queue a --queue b',
  'ps --array 1 --array 2',
  'secret set a --from one --from two',
  'grant ada submit --role a --role b',
])('%s is refused', async (line) => {
  const { exitCode, stderr, sent } = await run(line.split(' '));
  expect([exitCode, sent]).toEqual([2, undefined]);
  expect(stderr).toContain('takes one value');
});

test('the last value of a setting wins, and lists still collect', async () => {
  const line = 'submit -d -c 1 -c 2 -q a -q b --env A=1 --env B=2 -- true';
  expect((await run(line.split(' '))).sent).toMatchObject({
    resources: { cpus: 2 },
    queue: 'b',
    env: { A: '1', B: '2' },
  });
});

test('an option refuses a "~" that the shell has left', async () => {
  expect((await run(['submit', '--cwd=~/a', '--', 'true'])).stderr).toContain('write $HOME');
});

test.each([
  ['#!/bin/sh\r\ntrue\r\n', 'has Windows line ends'],
  ['\uFEFF#!/bin/sh\ntrue\n', 'begins with a byte order mark'],
  [Buffer.from('\uFEFF#!/bin/sh\ntrue\n', 'utf16le'), 'is UTF-16'],
])('names what is wrong with the script %j', async (content, cause) => {
  const path = write('run.sh', content);
  for (const request of [{ command: './run.sh a' }, { argv: ['bash', './run.sh'] }])
    expect(explainScript({ ...request, cwd: directory })).toContain(`./run.sh ${cause}`);
  expect(explainScript({ command: 'cat ./run.sh', cwd: directory })).toBeUndefined();
  const included = await run(['submit', '-d', '--include', path, '--', './run.sh']);
  expect(included.stderr).toContain(`warning: ./run.sh ${cause}`);
  expect((await run(['slurm', 'sbatch', path])).stderr).toMatch(new RegExp(`${cause}|DOS line`));
});

test.each([
  ['A=1\nB=2\n', 'line ends do not separate variables'],
  ['A=1\0\nB=2\0', 'entry 2 does not begin with NAME='],
  [Buffer.from('AB=1', 'utf16le'), 'entry 1 does not begin with NAME='],
])('--export-file refuses %j', (content, cause) => {
  const option = { name: 'export-file', value: write('variables', content) } as Option;
  expect(() => readExportFile(option)).toThrow(`${option.value}: ${cause}`);
});

test('--export-file keeps the line ends of a value', () => {
  const value = write('variables', '\uFEFFA=grün\r\nB=2\0C=\0\n');
  expect(readExportFile({ name: 'export-file', value } as Option)).toEqual([
    ['A', 'grün\r\nB=2'],
    ['C', ''],
  ]);
});

test.each([
  [Buffer.from('\uFEFFA=b\n', 'utf16le'), 'is UTF-16LE text'],
  [Buffer.from('A=b\n', 'utf16le'), 'is not UTF-8 text: line 1 has a NUL'],
  ['# a\rA=b\r', 'ends its lines with CR alone'],
])('the .env %j of a Compose file is refused by name', async (content, cause) => {
  const path = write('.env', content);
  const { stderr } = await run(['service', 'plan', '--print', write('compose.yaml', '')]);
  expect(stderr).toContain(`${path} ${cause}`);
});

test('sbatch needs text only in its directives', async () => {
  const sbatch = (text: string) => run(['slurm', 'sbatch'], latin1(`#!/bin/sh\n${text}\n`));
  expect((await sbatch('#SBATCH -J März')).stderr).toContain('stdin is not UTF-8 text: line 2');
  expect((await sbatch('#SBATCH -J a # März\necho März\0')).stderr).not.toContain('UTF-8');
});
