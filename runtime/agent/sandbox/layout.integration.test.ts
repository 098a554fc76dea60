/** Tests the compact layout, and its coexistence with the full one, with real wrappers. */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  globSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  unlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import type { LaunchSpec, ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import { buildWrapperRequest } from '../processes/launch-request.ts';
import { LinuxProcesses } from '../processes/processes.ts';
import { OutputRotator } from '../rotation/rotation.ts';
import { Wrapper } from '../wrapper/wrapper.ts';
import { createRun, getDroppedRecordPath, getWorkDirectory, getWorkOfRun } from './layout.ts';

const POLL = { timeout: 30_000 };
const AWAIT_GO = 'until [ -e go ] || [ ! -e stdout ]; do sleep 0.02; done';
/** Makes the path of TMPDIR so long that the command gets a link. */
const LONG = 'long'.repeat(15);
let directory: string;
let root: string;
let processes: LinuxProcesses;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-layout-'));
  chmodSync(directory, 0o711);
  root = join(directory, 'sandboxes');
  processes = new LinuxProcesses(root, silentLog);
});
afterEach(() => {
  processes.close();
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
});

function start(sandbox: string, command: string, more: Partial<LaunchSpec> = {}) {
  const spec = { sandbox, argv: ['/bin/sh', '-c', command], env: { PATH: '/bin' }, ...more };
  return new Promise<ProcessIdentity>((done) =>
    processes.launch(spec, (result) => done(result as ProcessIdentity)),
  );
}

const watch = (sandbox: string, identity: ProcessIdentity) =>
  new Promise<ProcessEnd>((ended) => processes.watch(sandbox, identity, ended));
const read = (sandbox: string) =>
  new TextDecoder().decode(processes.readOutput(sandbox, 'stdout', 0, 1000)?.bytes);
const go = (sandbox: string) => mkdirSync(join(getWorkDirectory(join(root, sandbox)), 'go'));

async function run(sandbox: string, command: string, more: Partial<LaunchSpec> = {}) {
  await watch(sandbox, await start(sandbox, command, more));
  return read(sandbox).trim();
}

test('a plain command leaves one directory, two files and two records, until they are removed', async () => {
  expect(await run('a.1', 'pwd')).toBe(`${root}/work/a.1`);
  const list = () => globSync(['*/*', '*/*/*', '.runs/*', '.tmp/*'], { cwd: root }).sort();
  expect(list().join(' ')).toBe(
    '.runs/a.1@exit .runs/a.1@started work/a.1 work/a.1/stderr work/a.1/stdout',
  );
  expect(await start('a.1', 'true')).toEqual({ failure: expect.stringContaining('used already') });
  processes.removeSandbox('a.1');
  expect([list(), processes.listSandboxes()]).toEqual([[], []]);
});

test('the next agent finds commands of both layouts', async () => {
  // A sandbox that already has files of the agent gets the full layout.
  mkdirSync(join(root, 'old.1'));
  const identities = [await start('old.1', `pwd; ${AWAIT_GO}; exit 3`)];
  identities.push(await start('new.1', `pwd; ${AWAIT_GO}; exit 3`));
  processes.close();
  processes = new LinuxProcesses(root, silentLog);
  expect(processes.listSandboxes().toSorted()).toEqual(['new.1', 'old.1']);
  for (const [index, name] of ['old.1', 'new.1'].entries()) {
    expect(processes.find(name)).toEqual(identities[index]);
    go(name);
    expect(await watch(name, identities[index]!)).toMatchObject({ exitCode: 3 });
  }
  expect([read('old.1'), read('new.1')]).toEqual([`${root}/old.1/work\n`, `${root}/work/new.1\n`]);
});

test('an interrupted launch is fenced off, and the next one gets a new work directory', async () => {
  const first = createRun(join(root, 'a.1'), true, () => undefined);
  expect(processes.find('a.1')).toBeUndefined();
  const spec = { sandbox: 'a.1', argv: ['/bin/mkdir', join(directory, 'ran')], env: {} };
  const request = buildWrapperRequest(spec, { run: first, work: getWorkOfRun(first) }, undefined);
  const late = new Wrapper({});
  const said = new Promise((done) =>
    late.submit({ request, failed: done, started: done, ended: done }),
  );
  late.retire();
  expect(await said).toContain('File exists');
  expect(await run('a.1', 'pwd')).toBe(`${root}/a.1/work`);
  expect([existsSync(join(directory, 'ran')), processes.listSandboxes()]).toEqual([false, ['a.1']]);
});

test.each([
  ['a short path', 'a'],
  ['a link', LONG],
])('a TMPDIR with %s is empty and private, is measured, and is removed', async (_, name) => {
  const look = 'cd "$TMPDIR" && ls -A && stat -c %a .';
  for (const [index, damage] of ['touch x', 'chmod 777 .', ':'].entries())
    expect(await run(`${name}.${index}`, `${look}; ${damage}`)).toBe('700');
  const last = `${name}.last`;
  const fill = 'head -c 999999 /dev/urandom >"$TMPDIR/x"; echo "$TMPDIR"';
  const ended = watch(last, await start(last, `${fill}; ${AWAIT_GO}`));
  await expect.poll(() => read(last), POLL).not.toBe('');
  const sizes = await new Promise<ReadonlyMap<string, number>>((done) =>
    processes.measureSandboxes([last], done),
  );
  expect(sizes.get(last)).toBeGreaterThan(900_000);
  go(last);
  await ended;
  expect(globSync('.tmp/*', { cwd: root })).toEqual([]);
  expect(existsSync(read(last).trim())).toBe(false);
});

test('the output of a compact sandbox is rotated, and a reader learns of the gap', async () => {
  const rotator = new OutputRotator({ sandboxes: root, keepBytes: 65_536, log: silentLog });
  await run('a.1', 'yes | head -c 1000000');
  rotator.start('a.1');
  await expect
    .poll(() => processes.readOutput('a.1', 'stdout', 0, 10)?.from, POLL)
    .toBeGreaterThan(0);
  rotator.close();
  // Files are served by a process of the task's account.
  const record = getDroppedRecordPath(`${root}/work/a.1/stdout`);
  const account = process.getuid!() === 0 ? { uid: 65_534, gid: 65_534 } : {};
  expect(Number(execFileSync('readlink', [record], account))).toBeGreaterThan(0);
  expect(processes.listSandboxes()).toEqual(['a.1']);
  processes.removeSandbox('a.1');
  expect(globSync('work/*', { cwd: root })).toEqual([]);
});

test('what a command creates beside its directory is not taken for a sandbox', async () => {
  await run('a.1', 'mkdir ../work ../_build ../.cache "../a b"');
  expect(processes.listSandboxes()).toEqual(['a.1']);
});

test('a sandbox that its command has made read-only is removed', async () => {
  await run('a.1', 'chmod -R a-w .');
  processes.removeSandbox('a.1');
  expect(processes.listSandboxes()).toEqual([]);
});

test('a TMPDIR that a command has created anew is removed', async () => {
  const replace = 'rm -rf "$TMPDIR"; mkdir "$TMPDIR"; touch "$TMPDIR/secret"';
  for (const index of [1, 2]) {
    const seen = await run(`${LONG}.${index}`, `echo "$TMPDIR"; ls -A "$TMPDIR"; ${replace}`);
    const [temporary, ...files] = seen.split('\n');
    expect([files, existsSync(temporary!)]).toEqual([[], false]);
  }
});

test('a TMPDIR that a crash of the host has left is removed with its sandbox', async () => {
  await run('a.1', 'true');
  mkdirSync(`${root}/.tmp/a.1/large`, { recursive: true });
  processes.removeSandbox('a.1');
  expect(globSync('.tmp/*', { cwd: root })).toEqual([]);
});

test('the link to TMPDIR is too young for any cleaner, and returns if it is deleted', async () => {
  const sandbox = `${LONG}.1`;
  const identity = await start(sandbox, `echo "$TMPDIR"; ${AWAIT_GO}; mktemp`);
  await expect.poll(() => read(sandbox), POLL).toContain('\n');
  const link = read(sandbox).trim();
  expect(lstatSync(link).mtimeMs).toBeGreaterThan(Date.now() + 100 * DAY_MS);
  unlinkSync(link);
  await expect.poll(() => existsSync(link), POLL).toBe(true);
  go(sandbox);
  expect(await watch(sandbox, identity)).toMatchObject({ exitCode: 0 });
  await expect.poll(() => lstatSync(link, { throwIfNoEntry: false }), POLL).toBeUndefined();
});

test('a TMPDIR in /tmp has the lock for which systemd-tmpfiles skips a directory', async () => {
  processes.close();
  const inTmp = mkdtempSync('/tmp/mesozoo-layout-');
  onTestFinished(() => rmSync(inTmp, { recursive: true, force: true, maxRetries: 5 }));
  processes = new LinuxProcesses(inTmp, silentLog);
  const tryLock = 'open my $it, "<", $ENV{TMPDIR} or die; print flock($it, 6) ? "free" : "locked"';
  expect(await run('a.1', `perl -e '${tryLock}'`, { env: { PATH: process.env.PATH! } })).toBe(
    'locked',
  );
});
