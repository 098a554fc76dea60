/**
 * Runs examples/etcd/ as its README says, with the real etcd. The cluster has network and mount
 * namespaces of its own, for port 53, for /etc/resolv.conf, and to have the unpacked etcd on the
 * tasks' PATH. The tests run in order.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { removeSlowNotices } from '#tests/support/slow-notices.ts';
import { listGuideSteps } from '../../guide-steps.ts';

const root = resolve(import.meta.dirname, '../../..');
const example = join(root, 'examples/etcd');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-etcd-'));
const patiently = { timeout: 90_000, interval: 500 };
const UP = `mesozoo up --detach --no-example --no-link --anonymous on --coords 1 --masters 1 --dns-port 53 --data ${directory}/data`;
const DOWN = `mesozoo down --data ${directory}/data`;
const acknowledged: string[] = [];
let namespaces: ChildProcess;
let members: string;

/** Resolves with stdout and stderr. Rejects if the command fails. */
async function run(command: string): Promise<string> {
  const script = `exec 2>&1; cd "${example}"
mesozoo() { "${process.execPath}" "${root}/cli/launcher/mesozoo.mjs" "$@"; }
${command}`;
  const args = ['-t', `${namespaces.pid}`, '-m', '-n', 'sh', '-c', script];
  const { stdout } = await promisify(execFile)('nsenter', args).catch((error) => {
    throw new Error(`${command} failed: ${error.stdout}`);
  });
  return removeSlowNotices(stdout);
}

async function getStatus(): Promise<ServiceStatus> {
  return JSON.parse(await run('mesozoo service status etcd --json 2>/dev/null'));
}

/** A write may fail while etcd elects a leader. */
async function writeDuring(action: () => Promise<unknown>): Promise<void> {
  let isDone = false;
  const done = action().finally(() => {
    isDone = true;
  });
  const write = async () => {
    const key = `key-${acknowledged.length}`;
    if ((await run(`sleep 0.2; etcdctl put ${key} x || true`)) === 'OK\n') acknowledged.push(key);
  };
  const before = acknowledged.length;
  await Promise.all([
    done,
    (async () => {
      while (!isDone) await write();
    })(),
  ]);
  expect(acknowledged.length).toBeGreaterThan(before);
}

async function expectIntact(): Promise<void> {
  await expect.poll(async () => (await getStatus()).ready, patiently).toBe(3);
  await expect.poll(() => run('etcdctl member list'), patiently).toBe(members);
  for (const { index, ports } of (await getStatus()).instances) {
    const endpoint = `${index}.etcd.service.mesozoo:${ports![0]}`;
    const keys = await run(`etcdctl --endpoints ${endpoint} get --prefix --keys-only key-`);
    expect(keys.split('\n')).toEqual(expect.arrayContaining(acknowledged));
  }
}

describe('a three-member etcd', { timeout: 240_000 }, () => {
  beforeAll(async () => {
    const file = join(directory, 'resolv.conf');
    writeFileSync(file, 'nameserver 127.0.0.1\n');
    const script = `ip link set lo up
      mount --bind ${file} /etc/resolv.conf
      mount --bind "$(dirname "$(command -v etcd)")" /usr/local/sbin
      echo; exec cat`;
    namespaces = spawn('unshare', ['-mn', 'sh', '-ec', script], { stdio: ['pipe', 'pipe', 2] });
    await once(namespaces.stdout!, 'data');
    await run(UP);
  }, 120_000);

  afterAll(async () => {
    await run(DOWN).finally(() => namespaces.kill());
    rmSync(directory, { recursive: true, force: true });
  }, 120_000);

  test('starts and answers as its README shows', async () => {
    const steps = listGuideSteps(readFileSync(join(example, 'README.md'), 'utf8'));
    expect(steps).toHaveLength(6);
    for (const { command, pattern } of steps) {
      let output = '';
      const step = async () => {
        output = await run(command);
      };
      await (command.includes('restart') ? writeDuring(step) : step());
      expect(output, command).toMatch(pattern);
      if (command.includes('member list')) members = await run('etcdctl member list');
    }
    await expectIntact();
  });

  test('survives kill -9 of a member', async () => {
    await writeDuring(async () => {
      await run(`kill -9 $(pgrep --ns ${namespaces.pid} --nslist net -f '^etcd --name member-1')`);
      const countRestarts = async () => (await getStatus()).instances[1]!.restarts;
      await expect.poll(countRestarts, patiently).toBe(1);
    });
    await expectIntact();
  });

  test('survives down and up', async () => {
    await run(DOWN);
    await run(UP);
    await expectIntact();
  });

  test('keeps its ports from a task that starts while it is stopped', async () => {
    await run('mesozoo service stop etcd');
    await run('mesozoo submit --detach --cpus 0.1 --ports 3 -- sleep 1000');
    await expect.poll(() => run('mesozoo ps'), patiently).toMatch(/running/i);
    await run('mesozoo service restart etcd');
    await expectIntact();
  });
});
