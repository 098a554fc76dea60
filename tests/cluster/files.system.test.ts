/**
 * URI fetching, large output and sandbox disk limits on a real cluster, through the command line.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { listSandboxes } from '#runtime/agent/sandbox/layout.ts';
import { startCluster, type TestCluster } from './harness.ts';

const MIB = 1024 * 1024;
const program = resolve(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-files-'));
const server = createServer();
let cluster: TestCluster;
let url: string;

beforeAll(async () => {
  const env = { MESOZOO_STREAM_MIB: '1', no_proxy: '*' };
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, env });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/data`;
}, 120_000);
afterAll(async () => {
  server.close().closeAllConnections();
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

function runShell(
  commandLine: string,
): Promise<{ exitCode: unknown; output: string; errors: string }> {
  const { PATH, HOME = '/' } = process.env;
  const script = `mesozoo() { "${process.execPath}" "${program}" "$@"; }; exec </dev/null; ${commandLine}`;
  const options = {
    cwd: directory,
    env: { PATH, HOME, MESOZOO_NATS: cluster.natsUrl },
    maxBuffer: 8 * MIB,
  };
  return new Promise((done) => {
    execFile('/bin/sh', ['-ec', script], options, (error, output, errors) =>
      done({ exitCode: error?.code ?? 0, output, errors }),
    );
  });
}
async function runOk(commandLine: string): Promise<string> {
  const { exitCode, output, errors } = await runShell(commandLine);
  expect(exitCode, errors).toBe(0);
  return output.trim();
}
const waitUntil = (condition: () => boolean) => vi.waitUntil(condition, { timeout: 150_000 });
const sandboxesPath = (path = '') => join(cluster.directory, 'agent-1/sandboxes', path);
const findSandbox = (taskId: string) =>
  listSandboxes(sandboxesPath()).find((name) => name.startsWith(taskId));
const isTrashEmpty = () =>
  !readdirSync(sandboxesPath()).some((name) => name.startsWith('.removed-'));
const nextRequest = async () => (await once(server, 'request'))[1] as ServerResponse;

async function submitWithStalledFetch(settings: string) {
  const [response, reply] = await Promise.all([
    nextRequest(),
    runOk(`mesozoo submit -d --json --uri ${url}${settings} -- cat data`),
  ]);
  response.write('half');
  const { taskId, number } = JSON.parse(reply);
  return { taskId, number, closed: once(response, 'close') };
}

describe("a task's files", { timeout: 180_000 }, () => {
  it('are fetched from files and znodes, but not from a znode that clients may not read', async () => {
    await runOk(`printf '#!/bin/sh\\ncat config' >tool; mesozoo zk create /config open`);
    expect(
      await runOk('mesozoo submit --uri tool,as=bin/run,executable --uri znode:/config -- bin/run'),
    ).toBe('open');
    // No ACL binds the cluster, so the agent could read this znode.
    const acl = [{ permissions: 31, scheme: 'digest', id: 'ann:hash' }];
    const znode = { path: '/closed', acl };
    await (await cluster.client()).request('mz.znode.create', JSON.stringify(znode), {
      timeout: 60_000,
    });
    const closed = await runShell('mesozoo submit --uri znode:/closed -- true');
    expect(closed.errors).toMatch(
      /failed: .*cannot be fetched: only world-readable znodes can be fetched/,
    );
  });

  it('stop downloading when the task is killed', async () => {
    const { taskId, closed } = await submitWithStalledFetch(',cache');
    await runOk(`mesozoo kill ${taskId}`);
    await closed;
    expect((await runShell(`mesozoo wait --json ${taskId}`)).output).toContain('TASK_KILLED');
    await waitUntil(() => readdirSync(join(cluster.directory, 'agent-1/cache')).length === 0);
    await expect.poll(() => findSandbox(taskId)).toBeUndefined();
  });

  it('are fetched again after the agent was killed', async () => {
    const { number, closed } = await submitWithStalledFetch('');
    await cluster.kill('agent-1');
    await closed;
    server.on('request', (_, response) => response.end('whole'));
    cluster.start('agent-1');
    expect(await runOk(`mesozoo wait ${number} >&2; mesozoo logs ${number}`)).toBe('whole');
    await waitUntil(isTrashEmpty);
  });

  it("may not exceed the task's disk limit", async () => {
    const command = 'head -c 3000000 /dev/zero | tee mine >$MESOZOO_SANDBOX/big; sleep 600';
    const { output } = await runShell(`mesozoo submit --json --disk 1 -- '${command}'`);
    expect(JSON.parse(output)).toMatchObject({
      state: 'TASK_FAILED',
      reason: 'REASON_CONTAINER_LIMITATION_DISK',
    });
  });
});

describe('large output', { timeout: 180_000 }, () => {
  it('reaches a waiting submit completely, even if its reader is slow', async () => {
    // The task starts writing once its first line has been read.
    const command = 'echo; until [ -e heard ]; do sleep 0.05; done; seq 2000000';
    const reader = '{ read _; touch heard; sleep 3; cksum; }';
    expect(await runOk(`mesozoo submit -- '${command}' | ${reader}`)).toBe(
      await runOk('seq 2000000 | cksum'),
    );
  });

  it('of a batch task is kept whole, for logs and for an attached array', async () => {
    const number = await runOk('mesozoo submit -d -- seq 1000000');
    await runOk(`mesozoo wait ${number}`);
    const array = await runOk('mesozoo submit --array 1-3 -- seq 1000000 >all; cksum <all');
    expect(array).toBe(await runOk('for i in 1 2 3; do seq 1000000; done | cksum'));
    expect(await runOk(`mesozoo logs ${number} >out; cksum <out`)).toBe(
      await runOk('seq 1000000 | cksum'),
    );
  });

  it('of a service is rotated even while the agent is down, and logs fails for the gap', async () => {
    const command = `until [ -e ${directory}/go ]; do sleep 0.05; done; yes 1234567 | head -c 1G; echo end; sleep 600`;
    const service = JSON.stringify({ name: 'chatty', command, resources: { mem: 256 } });
    await runOk(`echo '${service}' | mesozoo service apply -`);
    const [{ taskId }] = JSON.parse(await runOk('mesozoo service status --json chatty')).instances;
    await cluster.kill('agent-1');
    await runOk('touch go');
    await waitUntil(() => {
      const { size, blocks } = statSync(sandboxesPath(`work/${findSandbox(taskId)}/stdout`));
      return size > 1024 * MIB && blocks * 512 < 2 * MIB;
    });
    cluster.start('agent-1');
    await runOk('mesozoo service stop chatty');
    const { exitCode, output, errors } = await runShell(`mesozoo logs --try 1 ${taskId}`);
    expect(exitCode).toBe(1);
    const gaps = [...errors.matchAll(/(\d+) bytes of the stdout .* were dropped/g)];
    expect(gaps.reduce((sum, gap) => sum + Number(gap[1]), output.length)).toBe(1024 * MIB + 4);
    expect(output.length).toBeGreaterThanOrEqual(MIB);
    expect(output.replaceAll('1234567\n', '')).toBe('end\n');
    expect((await runShell(`mesozoo cp ${taskId}:stdout copy`)).errors).toContain('were dropped');
  });
});

describe('cp', () => {
  it('leaves the whole file beside another copy', async () => {
    const command = 'head -c 20000000 /dev/urandom >model; sha256sum model >model.sum';
    await runOk(`mesozoo submit -n train --no-cwd -- '${command}'`);
    const output = await runOk(`mkdir twice; cd twice
      mesozoo cp train:model . & mesozoo cp train:model train:model.sum .; wait $!
      sha256sum --quiet -c model.sum; ls -A`);
    expect(output).toBe('model\nmodel.sum');
  });

  it('and artifacts fail for a name that is not UTF-8', async () => {
    const command = String.raw`mkdir r; echo 1 >r/a.csv; echo 2 >"r/$(printf "caf\351").csv"`;
    const reason = String.raw`r/caf\xE9.csv: its name is not UTF-8`;
    const submitted = await runShell(`mesozoo submit -n odd --no-cwd --artifact r -- '${command}'`);
    for (const { exitCode, errors } of [submitted, await runShell('mesozoo cp odd:r got')])
      expect([exitCode === 0, errors]).toEqual([false, expect.stringContaining(reason)]);
    expect(readdirSync(join(directory, 'got'))).toEqual(['a.csv']);
  });
});
