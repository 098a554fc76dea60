/** Installs, with shell commands in place of package managers. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { NOTHING } from '#protocol/resources/resources.ts';
import { SourceHost, type TaskSettings } from './testing/source-host.ts';

const POLL = { timeout: 30_000 };
const PROJECT = { 'package.json': '{}', 'main.js': 'one' };
let host: SourceHost;

beforeEach(() => {
  host = new SourceHost();
});
afterEach(() => host.close());

/** The command notes each run. */
const installing = (command: string, inputs?: string[]): TaskSettings => ({
  install: { command: `echo $$ >>${host.data}/runs; ${command}`, inputs },
});
const listRuns = () =>
  existsSync(`${host.data}/runs`)
    ? readFileSync(`${host.data}/runs`, 'utf8').trim().split('\n')
    : [];
const awaitGate = () => `until [ -e ${host.data}/gate ]; do sleep 0.02; done`;
const openGate = () => writeFileSync(`${host.data}/gate`, '');

test('an install runs once for many tasks, and again only if what it sees has changed', async () => {
  const settings = installing('mkdir node_modules; echo "$NODE_ENV$TOKEN$SEED" >node_modules/a');
  const files = { ...PROJECT, '.npmrc': `token=\${NPM_TOKEN}` };
  const id = host.upload(files);
  const all = await Promise.all(
    Array.from({ length: 10 }, () =>
      host.run(id, 'echo task >>node_modules/a; cat node_modules/a', settings),
    ),
  );
  expect(new Set(all.map(({ output }) => output))).toEqual(new Set(['\ntask\n']));
  expect(all[0]!.steps).toEqual(['fetching', 'installing']);
  expect(listRuns()).toHaveLength(1);

  host.restart();
  const installs = async (source: string, more: TaskSettings = {}) =>
    (await host.run(source, 'true', { ...settings, ...more })).steps.includes('installing');
  expect(await installs(host.upload({ ...files, 'main.js': 'two', 'new/file': '' }))).toBe(false);
  expect(await installs(id, { env: { OTHER: '1', npm_config_local_prefix: '/here' } })).toBe(false);
  expect(await installs(id, { resources: { ...NOTHING, cpus: 2 } })).toBe(false);
  expect(await installs(host.upload({ ...files, 'a/b/package.json': '{}' }))).toBe(true);
  expect(await installs(id, { owner: 'bob' })).toBe(true);
  for (const name of ['NODE_ENV', 'TOKEN', 'NPM_TOKEN'])
    expect(await installs(id, { env: { [name]: 'set' } })).toBe(true);
  const programs = join(host.data, 'programs');
  mkdirSync(programs);
  writeFileSync(join(programs, 'node'), 'another version', { mode: 0o755 });
  expect(await installs(id, { env: { PATH: `${programs}:/usr/bin:/bin` } })).toBe(true);
});

test('an install sees only its inputs, and stand-ins for the files that get linked', async () => {
  const id = host.upload({
    ...PROJECT,
    'packages/a/package.json': '{"bin": {"a": "./cli.js"}}',
    'packages/a/cli.js': '#!/usr/bin/env node\ncode',
    'packages/a/README.md': 'text',
    'py/pyproject.toml': '',
    'py/README.md': 'text',
    'py/src/tool/__init__.py': 'code',
    'py/src/tool/more.py': 'code',
    'schema/a.prisma': '',
    'schema/deep/b.prisma': '',
  });
  const list =
    'grep -rlx -e code -e text . >seen; env | grep ^OTHER= >>seen; find * -type f | sort >>seen';
  const seen = async (inputs?: string[]) =>
    (await host.run(id, 'grep -v ^s[et] seen', { ...installing(list, inputs), env: { OTHER: '' } }))
      .output;
  expect((await seen()).split('\n')).toEqual([
    ...['package.json', 'packages/a/cli.js', 'packages/a/package.json'],
    ...['py/README.md', 'py/pyproject.toml', 'py/src/tool/__init__.py', ''],
  ]);
  expect(await seen(['./schema/', 'm*.j?'])).toBe(
    'main.js\nschema/a.prisma\nschema/deep/b.prisma\n',
  );
  expect(await seen(['**/b.*'])).toBe('schema/deep/b.prisma\n');
  expect(await seen(['.env'])).toContain('its input ".env" matches no file of the source');
});

test("the result's absolute paths lead into each task's copy, whose own files win", async () => {
  const script = `mkdir -p .venv/bin .npm lib; touch .npm/cached lib/built; echo changed >package.json
    printf '#!/bin/sh\\ncat %s/main.js\\n' "$PWD" >.venv/bin/tool; chmod +x .venv/bin/tool
    ln -s "$PWD/main.js" .venv/absolute; touch -d @1000000 .venv/old`;
  const outside = join(host.data, 'outside');
  mkdirSync(outside);
  for (const text of ['one', 'two']) {
    const id = host.upload({ ...PROJECT, 'main.js': text, lib: { link: outside } });
    const command = 'tool; cat .venv/absolute package.json; stat -c %Y .venv/old; ls -d .np* 2>&-';
    expect((await host.run(id, command, installing(script))).output).toBe(
      `${text}${text}{}1000000\n`,
    );
  }
  expect(listRuns()).toHaveLength(1);
  expect(existsSync(join(outside, 'built'))).toBe(false);
});

test("a failed install leaves nothing, and its output is each waiting task's error", async () => {
  const id = host.upload(PROJECT);
  const settings = installing(`touch half; echo out; echo err >&2; test -e ${host.data}/gate`);
  const failed = await Promise.all([1, 2].map(() => host.run(id, 'true', settings)));
  for (const { output, attemptId } of failed) {
    expect(output).toBe('its install exited with 1: out err');
    expect(host.read(attemptId, 'stderr')).toBe('out\nerr\n');
  }
  expect(host.listCache()).toHaveLength(2);
  expect(host.listInstalls()).toEqual([]);
  openGate();
  expect((await host.run(id, 'ls half', settings)).output).toBe('half\n');
  expect(listRuns()).toHaveLength(2);
});

test("an install that has failed under one task's limits runs again under another's", async () => {
  const id = host.upload(PROJECT);
  const settings = installing(`${awaitGate()}; test $(ulimit -n) -gt 100`);
  const small = host.run(id, 'true', { ...settings, limits: { openFiles: 100 } });
  await expect.poll(listRuns, POLL).toHaveLength(1);
  const large = host.prepare(host.createTask(id, 'true', settings));
  await expect.poll(() => large.steps, POLL).toEqual(['installing']);
  openGate();
  expect([(await small).output, await large.done]).toEqual([
    'its install exited with 1',
    undefined,
  ]);
});

test('an install goes on while any task waits for it, and is killed with the last', async () => {
  const id = host.upload(PROJECT);
  const start = (settings: TaskSettings) => host.prepare(host.createTask(id, 'true', settings));
  const settings = installing(awaitGate());
  const first = start(settings);
  await expect.poll(listRuns, POLL).toHaveLength(1);
  const second = start(settings);
  const only = start(installing('sleep 600'));
  await expect.poll(listRuns, POLL).toHaveLength(2);
  await expect.poll(() => second.steps, POLL).toEqual(['installing']);
  first.cancel();
  only.cancel();
  await expect.poll(() => host.listInstalls(), POLL).toHaveLength(1);
  expect(existsSync(`/proc/${listRuns()[1]}`)).toBe(false);
  openGate();
  expect(await second.done).toBeUndefined();
  expect(listRuns()).toHaveLength(2);
});

test('a restarted agent kills the install that it has left, and runs it again', async () => {
  const id = host.upload(PROJECT);
  const settings = installing(`${awaitGate()}; touch whole`);
  host.prepare(host.createTask(id, 'true', settings));
  await expect.poll(listRuns, POLL).toHaveLength(1);
  host.restart();
  await expect.poll(() => host.listInstalls(), POLL).toEqual([]);
  expect(existsSync(`/proc/${listRuns()[0]}`)).toBe(false);
  openGate();
  expect((await host.run(id, 'ls whole', settings)).output).toBe('whole\n');
});
