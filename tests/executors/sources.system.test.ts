/** Sources and installs of another account under a root agent, with each kind of executor. */
import { execFileSync } from 'node:child_process';
import { lstatSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { ProcessIdentity } from '#actors/ports/processes.ts';
import { GIB } from '#protocol/core/units.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { CgroupManager } from '#runtime/agent/cgroups/cgroup-manager.ts';
import { SourceHost, seal, type TaskSettings } from '#runtime/agent/sources/testing/source-host.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { IMAGE, TestEngine } from './engine.ts';
import { eventually, NOBODY } from './fixture.ts';

const PROJECT = { 'package.json': '{}', 'app/main': 'one\n' };
const INSTALL = `mkdir -p .venv/bin; id -u >.venv/account
  printf '#!/bin/sh\\ncat %s/app/main\\n' "$PWD" >.venv/bin/tool; chmod 700 .venv/bin/tool`;
let engine: TestEngine;
let host: SourceHost;

beforeAll(async () => {
  engine = await TestEngine.open();
});
afterAll(() => engine?.close());
beforeEach(() => {
  const createCgroups = (data: string) => new CgroupManager({ data });
  host = new SourceHost({ dockerSocket: engine.socket, createCgroups });
});
afterEach(async () => {
  await eventually(() => engine.containers()).toEqual([]);
  host.close();
});

describe.each([
  ['a process', {}],
  ['a sandbox', { sandbox: true }],
  ['a container', { image: IMAGE }],
])('in %s', (_, kind) => {
  const common: TaskSettings = { ...kind, user: 'nobody', install: { command: INSTALL } };

  test('the account installs once, and each task runs and changes its own copy', async () => {
    const command = 'tool; cat ../.venv/account; echo more >>main; rm -r ../.venv; echo done >out';
    const settings = { ...common, directory: 'app' };
    const first = await host.run(host.upload(PROJECT), command, settings);
    expect(first.output).toBe(`one\n${NOBODY}\n`);
    expect(readFileSync(join(first.work, 'app/out'), 'utf8')).toBe('done\n');
    const second = await host.run(
      host.upload({ ...PROJECT, 'app/main': 'two\n' }),
      command,
      settings,
    );
    expect(second).toMatchObject({ output: `two\n${NOBODY}\n`, steps: ['fetching'] });
  });

  test('a further command in the task finds the installed programs', async () => {
    const wait = 'until [ -e go ]; do sleep 0.05; done';
    const task = host.createTask(host.upload(PROJECT), wait, common);
    await host.prepare(task).done;
    const identity = await new Promise<ProcessIdentity>((started) =>
      host.executor.launch(task, (result) => started(result as ProcessIdentity)),
    );
    const ended = new Promise((done) => host.processes.watch(task.attemptId, identity, done));
    const argv = ['sh', '-c', 'tool >seen; touch go'];
    const ignore = () => undefined;
    const handlers = { output: ignore, drained: ignore, ended: ignore };
    host.executor.execInTask!(task, identity, { argv, env: {} }, handlers);
    await ended;
    expect(readFileSync(join(host.getWork(task.attemptId), 'seen'), 'utf8')).toBe('one\n');
  });

  test("an install has the task's memory limit", async () => {
    const { output } = await host.run(host.upload(PROJECT), 'true', {
      ...common,
      resources: { ...NOTHING, cpus: 1, mem: 32 },
      install: { command: 'dd if=/dev/zero of=/dev/null bs=200M count=1' },
    });
    expect(output).toMatch(/^its install failed: .*32 MiB/);
  });
});

test('an install in a sandbox does not see the host', async () => {
  writeFileSync(join(host.data, 'outside'), '');
  const install = { command: `ls ${host.data}/outside` };
  const id = host.upload(PROJECT);
  expect((await host.run(id, 'echo ok', { install })).output).toBe('ok\n');
  expect((await host.run(id, 'echo ok', { install, sandbox: true })).output).toContain('exited');
});

test("an image's own user may change the copy", async () => {
  const sealed = seal.seal({ variables: {}, files: [], containerUser: 'image' }, systemRandom);
  const container = { parameters: [{ key: 'user', value: '1234' } as const] };
  const settings = { image: IMAGE, container, sealed, install: { command: INSTALL } };
  const command = 'id -u >>app/main; tool';
  expect((await host.run(host.upload(PROJECT), command, settings)).output).toBe('one\n1234\n');
});

test("the cache is closed to other accounts, and no link leads to root's files", async () => {
  const closed = join(host.data, 'closed');
  mkdirSync(closed, { mode: 0o700 });
  writeFileSync(join(closed, 'file'), 'private');
  const id = host.upload({ ...PROJECT, lib: { link: closed }, file: { link: `${closed}/file` } });
  const install = { command: `mkdir lib; touch lib/new; echo new >file; ln -s ${closed} result` };
  const { output, work, attemptId } = await host.run(id, 'cat file result/file; rm -r app', {
    user: 'nobody',
    install,
  });
  expect(output).toMatch(/^(.*Permission denied\n){2}$/);
  expect(lstatSync(join(work, 'result')).uid).toBe(NOBODY);
  for (const name of host.listCache()) {
    const path = join(host.sandboxes, '.sources/cache', name);
    expect(readFileSync(path, 'latin1')).not.toContain('private');
    expect(() => execFileSync('cat', [path], { uid: NOBODY, stdio: 'pipe' })).toThrow('denied');
  }
  host.sources.release(attemptId);
  host.sources.collect(GIB);
  await eventually(() => readdirSync(work)).toEqual(['stderr', 'stdout']);
  expect(readdirSync(closed)).toEqual(['file']);
  expect(lstatSync(join(closed, 'file'))).toMatchObject({ uid: 0, size: 7 });
});
