import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ProbeResult, ProbeTarget } from '#actors/ports/exec.ts';
import { probe as probeWith } from './probe.ts';
import { connector, OWN_ACCOUNT } from './testing/connector.ts';

const redirects: Record<string, string> = {
  '/moved': '/503',
  '/away': 'http://127.0.0.2:1/',
  '/loop': '/loop',
  '/to-host': '/host',
};
const server = createServer(({ url = '', headers }, response) => {
  if (url === '/host') return void response.writeHead(headers.host === 'shop' ? 200 : 400).end();
  const location = redirects[url];
  if (location !== undefined) response.writeHead(302, { location }).end();
  // Its body never ends.
  else if (url !== '/hangs') response.writeHead(Number(url.slice(1))).write('more');
});
const createTarget = (path?: string) => ({
  host: '127.0.0.1',
  port: (server.address() as AddressInfo).port,
  ...(path !== undefined && { http: { path, isSecure: false } }),
});

beforeAll(() => once(server.listen(0, '127.0.0.1'), 'listening'));
afterAll(() => server.close());

describe.each([
  ['directly', undefined],
  ['through a relay', OWN_ACCOUNT],
])('%s', (_, account) => {
  const probe = (target: ProbeTarget, done: (result: ProbeResult) => void) =>
    probeWith(target, () => connector.connect({ account }, target.host, target.port), done);

  it.each([
    [undefined, {}],
    ['/200', { statusCode: 200 }],
    ['/moved', { statusCode: 503 }],
    ['/away', { statusCode: 302 }],
    ['/loop', { refused: 'too many redirects' }],
  ])('a probe of %s finds %j', async (path, result) => {
    expect(await new Promise((done) => probe(createTarget(path), done))).toEqual(result);
  });

  it.each([
    [{}, { statusCode: 400 }],
    [{ Host: 'shop' }, { statusCode: 200 }],
    [{ Trailer: 'a', Expect: '100-continue' }, { refused: 'ERR_HTTP_TRAILER_INVALID' }],
    [{ Trailer: 'a' }, { refused: 'ERR_HTTP_TRAILER_INVALID' }],
  ])('a probe with the headers %j finds %j, also after a redirect', async (headers, result) => {
    const target = { ...createTarget(), http: { path: '/to-host', isSecure: false, headers } };
    expect(await new Promise((done) => probe(target, done))).toEqual(result);
  });

  it('a cancelled probe closes its connection and reports nothing', async () => {
    const results: unknown[] = [];
    const running = probe(createTarget('/hangs'), (result) => results.push(result));
    const [, response] = await once(server, 'request');
    running.cancel();
    await once(response, 'close');
    expect(results).toEqual([]);
  });
});
