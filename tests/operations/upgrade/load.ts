/** Keeps a cluster busy during an upgrade, and checks that nothing fails, is lost or runs twice. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { connectCluster } from '#runtime/nats/client-connection.ts';
import { ConnectionEndedError, ZooKeeperClient } from '../../cluster/zookeeper-client.ts';
import { create, getChildren, type Request } from '../../zookeeper/wire/requests.ts';
import type { openShell } from '../shell.ts';

export type Shell = Awaited<ReturnType<typeof openShell>>;

const NODE_EXISTS = -110;
/** Among a thousand connections on a busy host, one may need more than a command's two seconds. */
const CONNECT_MS = 240_000;

/** Resolves with the function that stops the load and checks it. */
export async function startLoad(shell: Shell, clientPorts: number[]) {
  const { run, directory, portOffset, natsUrl } = shell;
  const listen = 5254 + portOffset;
  const service = {
    name: 'web',
    command: `'${process.execPath}' -e 'http.createServer((_, r) => r.end(String(process.pid))).listen(process.env.PORT0)'`,
    resources: { cpus: 0.1, mem: 128, ports: 1 },
    readinessCheck: { http: { path: '/' } },
    // Otherwise the leader moves it if a busy host takes over 40 s to restart its agent.
    singleton: true,
    listen,
  };
  writeFileSync(join(directory, 'web.json'), JSON.stringify(service));
  await run('mesozoo service apply web.json');
  const getPid = async () => (await fetch(`http://127.0.0.1:${listen}`)).text();
  await expect.poll(getPid, { timeout: 60_000 }).toMatch(/^\d+$/);
  const pid = await getPid();

  const addresses = clientPorts.map((port) => ({ host: '127.0.0.1', port }));
  const client = new ZooKeeperClient(addresses, 0, 30_000);
  // A lost session is another error, which fails the test.
  const send = <Body>(request: Request<Body>): ReturnType<typeof client.request<Body>> =>
    client.request(request).catch((error: unknown) => {
      if (!(error instanceof ConnectionEndedError)) throw error;
      return send(request);
    });
  await send(create('/load'));

  let isRunning = true;
  onTestFinished(() => {
    isRunning = false;
    client.disconnect();
  });
  const repeat = async (pauseMs: number, step: (name: string) => Promise<unknown>) => {
    const names: string[] = [];
    for (; isRunning; await pause(pauseMs)) {
      await step(String(names.length));
      names.push(String(names.length));
    }
    return names;
  };
  let longestLoginMs = 0;
  const logIn = async () => {
    const startedMs = performance.now();
    const connection = await connectCluster({ url: natsUrl, cluster: 'mz' }, undefined, {
      timeoutMs: CONNECT_MS,
    });
    longestLoginMs = Math.max(longestLoginMs, performance.now() - startedMs);
    await connection.close();
    expect(connection.login?.user).toBe('local');
  };
  const results = Promise.all([
    repeat(30, async (name) =>
      expect([0, NODE_EXISTS]).toContain((await send(create(`/load/${name}`))).error),
    ),
    repeat(500, (name) =>
      run(`mesozoo submit --cpus 0.1 -- 'echo ${name} >> ${directory}/runs; sleep 1'`),
    ),
    repeat(30, async () => expect(await getPid()).toBe(pid)),
    repeat(200, logIn),
  ]);
  // The returned function reports a failure.
  results.catch(() => undefined);
  return async () => {
    isRunning = false;
    const [znodes, tasks, requests, logins] = await results;
    expect((await send(getChildren('/load'))).body.children?.toSorted()).toEqual(znodes.sort());
    expect(readFileSync(join(directory, 'runs'), 'utf8').trim().split('\n')).toEqual(tasks);
    console.log(`${znodes.length} writes, ${tasks.length} tasks, ${requests.length} HTTP requests`);
    console.log(
      `${logins.length} logins, of which the longest took ${Math.round(longestLoginMs)} ms`,
    );
  };
}
