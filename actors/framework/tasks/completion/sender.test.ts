/** The sender's script, run by a real shell against a real server. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { buildSenderRequest, buildSenderVariables } from './sender.ts';

const programs = mkdtempSync(join(tmpdir(), 'mesozoo-sender-'));
symlinkSync(process.execPath, join(programs, 'node'));
for (const name of ['sed', 'date', 'expr']) symlinkSync(`/usr/bin/${name}`, join(programs, name));
writeFileSync(join(programs, 'sleep'), '#!/bin/sh\necho $1 >&2\n', { mode: 0o755 });
afterAll(() => rmSync(programs, { recursive: true }));

const summary = {
  taskId: 't',
  number: 1,
  name: 'n',
  state: 'TASK_FAILED',
  attempts: 1,
  message: `"it's" $(ä)`,
} as const;
const HANG_UP = 0;

describe.each([
  ['with what this host has', `${programs}:/usr/bin:/bin`],
  ['without curl', programs],
])('%s', (_, PATH) => {
  test.each([
    [[503, HANG_UP, 204], 0, /^not taken: HTTP 503\nno answer .+\ndelivered: HTTP 204\n$/],
    [[404], 1, /^refused: HTTP 404\n$/],
    [[307], 1, /^refused: HTTP 307\n$/],
    [Array(10).fill(500), 1, /given up\n$/],
  ])('answered with %j', { timeout: 60_000 }, async (statuses, exitCode, output) => {
    const received: unknown[] = [];
    const server = createServer(async (request, response) => {
      const status = statuses[received.length];
      received.push([
        request.method,
        request.url,
        request.headers.authorization,
        await json(request),
      ]);
      if (status === HANG_UP) response.destroy();
      else response.writeHead(status, { location: '/elsewhere' }).end();
    }).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const url = `http://a:b@127.0.0.1:${(server.address() as AddressInfo).port}/x?y=[1-2]&$z`;
    const request = buildSenderRequest(summary, undefined, 'key');
    const env = { PATH, ...request.env, ...buildSenderVariables(url, { PATH }) };
    const ran = await new Promise((resolve) =>
      execFile('/bin/sh', ['-c', request.command!], { env }, (error, stdout) =>
        resolve([error?.code ?? 0, stdout]),
      ),
    );
    expect(ran).toEqual([exitCode, expect.stringMatching(output)]);
    expect(received).toMatchObject(
      statuses.map(() => ['POST', '/x?y=[1-2]&$z', 'Basic YTpi', summary]),
    );
  });

  test('obeys Retry-After, in either form, until the pauses exceed an hour', async () => {
    const date = new Date(Date.now() + 1_000_000).toUTCString();
    const values = ['090', '$(exit)', 'Never', date, '3000'];
    const server = createServer((_, response) =>
      response.writeHead(429, { 'Retry-After': values.shift() }).end(),
    ).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    // The server is the proxy, by a variable that only curl reads.
    const all_proxy = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const { command, env: body } = buildSenderRequest(summary, undefined, 'key');
    const env = {
      PATH,
      ...body,
      ...buildSenderVariables('http://chat.test/', { PATH, all_proxy }),
    };
    const [output, pauses] = await new Promise<string[]>((resolve) =>
      execFile('/bin/sh', ['-c', command!], { env }, (_, ...streams) => resolve(streams)),
    );
    expect(pauses).toMatch(/^0\n90\n2\n4\n(9\d\d|1000)\n$/);
    expect(output).toMatch(/HTTP 429\nthe receiver asks to wait 3000 s\ngiven up\n$/);
  }, 60_000);
});
