import { readFileSync, statSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { LOG_BYTES_MAX } from '#runtime/basics/log-file.ts';
import { DataDirectory } from '#supervisor/config/data-directory.ts';
import { isAlive, signalProcess } from '#supervisor/core/process-identity.ts';
import { useLatestNats } from '../hosts/latest-nats.ts';
import { openShell } from './shell.ts';

await useLatestNats();

const UP = 'mesozoo up --detach --no-example --coords 1 --masters 1 --log-level debug';
const SUBMIT = 'mesozoo submit --cpus 0.1 -- echo works';
const POLL = { timeout: 60_000 };

async function setUp() {
  const shell = await openShell();
  return { ...shell, data: new DataDirectory(join(shell.directory, '.mesozoo')) };
}

test('a full log disk stops no process and prevents no start (needs root)', async () => {
  const { run, fail, data, portOffset } = await setUp();
  await run('mkdir -p .mesozoo/logs && mount -t tmpfs -o size=1m,nr_inodes=16 tmpfs .mesozoo/logs');
  onTestFinished(async () => void (await run('umount -l .mesozoo/logs')));
  await run(UP);
  const before = data.readProcesses();
  await run('cd .mesozoo/logs; truncate -s %4096 *.log; ! cat /dev/zero >filler');
  expect(await run(SUBMIT)).toContain('works');
  expect(data.readProcesses()).toEqual(before);
  const warning = 'agent-1 cannot write its log (ENOSPC';
  await expect.poll(() => run('mesozoo status'), POLL).toContain(warning);
  const findings = await fail('mesozoo doctor');
  expect(findings).toContain(warning);
  expect(findings).toMatch(/✗ disk .*logs is full/);
  const metrics = await fetch(`http://127.0.0.1:${5051 + portOffset}/metrics`);
  expect(await metrics.text()).toMatch(/^mesozoo_log_lines_dropped_total [1-9]/m);

  // Without inodes, the logs cannot even be opened.
  await run('mesozoo down; cd .mesozoo/logs; rm *.log; ! touch $(seq -f filler%g 16)');
  await run(UP);
  expect(await run(SUBMIT)).toContain('works');
  await run(`rm .mesozoo/logs/filler*; ${SUBMIT}`);
  await expect
    .poll(() => readFileSync(data.logPath('agent-1'), 'utf8'), POLL)
    .toMatch(/"ENOSPC".*log lines dropped/);
}, 300_000);

test('all logs rotate while their processes run', async () => {
  const { run, data } = await setUp();
  await run(UP);
  await run(`truncate -s ${LOG_BYTES_MAX} .mesozoo/logs/*.log; mesozoo log-level reset`);
  for (const name of ['supervisor', 'nats', 'coord-1', 'master-1', 'agent-1']) {
    await expect.poll(() => statSync(data.logPath(name)).size, POLL).toBeLessThan(LOG_BYTES_MAX);
    expect(statSync(`${data.logPath(name)}.1`).size).toBeGreaterThanOrEqual(LOG_BYTES_MAX);
  }
}, 300_000);

test('up and down stop the children that a killed supervisor had not recorded', async () => {
  const { run, data } = await setUp();
  await run(UP);
  for (const command of [UP, 'mesozoo down']) {
    const { supervisor, children } = data.readProcesses();
    signalProcess(supervisor!, 'SIGKILL');
    await expect.poll(() => isAlive(supervisor!), POLL).toBe(false);
    data.recordProcesses({ supervisor, children: [] });
    expect(children.filter(isAlive)).toHaveLength(4);
    await run(command);
    expect(children.filter(isAlive)).toEqual([]);
  }
}, 300_000);

test('up fails with a wrong secrets.json, names it, and works again with the right one', async () => {
  const { run, fail, data } = await setUp();
  await run(`${UP} && mesozoo down`);
  const secrets = data.loadSecrets();
  data.write('secrets.json', { ...secrets, system: `s_${'0'.repeat(36)}` });
  expect(await fail(UP)).toMatch(/master-1 exited: .*AUTH_FAILED.*secrets\.json/);
  data.write('secrets.json', secrets);
  expect(await run(`${UP} && ${SUBMIT}`)).toContain('works');
}, 300_000);

test('doctor finds a port that the agent did not get, and the low limits of the supervisor', async () => {
  const { run, fail, portOffset } = await setUp();
  const other = createServer().listen(5051 + portOffset, '127.0.0.1');
  onTestFinished(() => void other.close());
  await run(`ulimit -n 1000; ${UP} --data elsewhere`);
  const findings = await fail('unset MESOZOO_NATS; mesozoo doctor --data elsewhere');
  expect(findings).toContain(`agent-1 does not listen on port ${5051 + portOffset}`);
  expect(findings).toContain('only 1000 open files');
  expect(findings).toMatch(/✓ cluster +healthy/);
}, 300_000);

test('the bundle of an inviting host has neither the join token nor its key', async () => {
  const { run } = await setUp();
  const invitation = await run(`${UP} && mesozoo host invite --address 127.0.0.1 --json`);
  const content = await run('mesozoo debug bundle.tgz && tar -xzOf bundle.tgz');
  expect(content).toContain('"action":"host.invite"');
  expect(content).not.toContain(/(?<=mz1\.)[\w-]{22}/.exec(invitation)![0]);
  expect(content).not.toContain((await run('sed -n 2p .mesozoo/tls/key.pem')).trim());
}, 300_000);
