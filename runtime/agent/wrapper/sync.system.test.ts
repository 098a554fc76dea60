/**
 * Real processes on an ext4 file system in a file. That file has what a power cut would leave: the
 * page cache of the file system is not in it.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { AgentWorld, launchMessage } from '#actors/agent/testing/world.ts';
import type { LaunchSpec, ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { LinuxProcesses } from '../processes/processes.ts';
import { findStarted, readResult } from '../sandbox/runs.ts';

let root: string;
let disk: string;
let processes: LinuxProcesses;

beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'mesozoo-sync-'));
  chmodSync(root, 0o755);
  disk = join(root, 'disk');
  const script =
    'mkdir disk && truncate -s 16M image && mkfs.ext4 -q image && mount -o loop image disk && chmod 777 disk';
  execFileSync('sh', ['-c', script], { cwd: root });
  processes = new LinuxProcesses(join(root, 'sandboxes'), silentLog);
});
afterAll(() => {
  processes.close();
  execFileSync('umount', ['--lazy', disk]);
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});

/** Runs a command that writes a file, and returns whether that is on the disk at the reported end. */
async function isResultDurable(lastCommand: string, more: Partial<LaunchSpec> = {}) {
  const sandbox = `${crypto.randomUUID()}.1`;
  const spec: LaunchSpec = {
    sandbox,
    argv: ['sh', '-c', `sleep 0.1; echo result of ${sandbox} >${disk}/${sandbox}; ${lastCommand}`],
    env: { PATH: '/usr/bin:/bin' },
    user: 'nobody',
    prerequisites: [{ kind: 'directory', path: disk }],
    syncAfterMs: 50,
    ...more,
  };
  const identity = await new Promise((done) => processes.launch(spec, done));
  await new Promise((done) => processes.watch(sandbox, identity as ProcessIdentity, done));
  expect(existsSync(join(disk, sandbox))).toBe(true);
  return readFileSync(join(root, 'image')).includes(`result of ${sandbox}`);
}

it('only a long command that succeeds has its files synced', async () => {
  expect(await isResultDurable('true')).toBe(true);
  expect(await isResultDurable('true', { syncAfterMs: 60_000 })).toBe(false);
  expect(await isResultDurable('false')).toBe(false);
});

it.each([
  ['true', { kind: 'exited', exitCode: 0, mayLackFiles: true }],
  ['exit 3', { kind: 'exited', exitCode: 3 }],
])('a power cut before the exit record keeps the end of a long "%s"', async (command, end) => {
  const directory = join(disk, crypto.randomUUID());
  const onDisk = new LinuxProcesses(directory, silentLog);
  const spec = { sandbox: 'a.1', argv: ['/bin/sh', '-c', `sleep 0.1; ${command}`], env: {} };
  const identity = await new Promise((done) => onDisk.launch({ ...spec, syncAfterMs: 50 }, done));
  await new Promise((done) => onDisk.watch('a.1', identity as ProcessIdentity, done));
  onDisk.close();
  const copy = mkdtempSync(join(root, 'copy-'));
  execFileSync('sh', ['-c', `cp image ${copy}.image && mount -o loop ${copy}.image ${copy}`], {
    cwd: root,
  });
  onTestFinished(() => void execFileSync('umount', [copy]));
  const { run } = findStarted(join(copy, basename(directory), 'a.1'))!;
  expect(readResult(run, true)?.end).toMatchObject(end);
  // Only the wrapper was killed, so the files are in the page cache.
  expect(readResult(run, false)?.end).not.toHaveProperty('mayLackFiles');
});

it("a directory is opened with the task's permissions", async () => {
  const path = join(disk, 'private');
  mkdirSync(path, { mode: 0o700 });
  const prerequisites = [{ kind: 'fileSystem', path }] as const;
  expect(await isResultDurable('true', { prerequisites })).toBe(false);
  expect(await isResultDurable('true', { prerequisites, user: undefined })).toBe(true);
});

it.each([
  ['kill', true],
  ['abandon', false],
] as const)('after the message %s, the trap of a job runs: %s', async (type, runsTrap) => {
  const world = new AgentWorld();
  world.morePorts = { processes };
  world.lead('m1', 10);
  world.start();
  world.run(1000);
  const runUntil = (condition: () => boolean) =>
    expect.poll(() => world.run(1) ?? condition(), { interval: 5, timeout: 20_000 }).toBe(true);
  const file = join(root, type);
  const value = `trap 'touch ${file}.trapped; exit' TERM; touch ${file}; sleep 60 & wait`;
  const launch = launchMessage(`${type}.1`, { info: { command: { shell: true, value } } });
  const { attemptId } = launch;
  world.sendFromMaster({ ...launch, prerequisites: [] });
  await runUntil(() => existsSync(file) && world.states(attemptId).includes('TASK_RUNNING'));
  world.sendFromMaster({ type, attemptId, graceMs: 60_000 });
  const attempts = () =>
    world.agent.metricFamilies().find(({ name }) => name === 'mesozoo_agent_attempts')!.samples;
  await runUntil(() => attempts().every((sample) => sample.value === 0));
  expect(existsSync(`${file}.trapped`)).toBe(runsTrap);
});
