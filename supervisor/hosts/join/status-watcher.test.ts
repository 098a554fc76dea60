import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { HostStatus } from './api.ts';
import { StatusWatcher } from './status-watcher.ts';

/** Each letter is a server. */
const toServers = (ids: string) =>
  [...ids].map((id) => ({ id, address: id, portOffset: 0, publicKey: 'k'.repeat(43) }));
const says = (ids: string, version: number): HostStatus => ({
  state: ids === '' ? 'left' : 'joined',
  servers: toServers(ids),
  version,
  digest: `digest ${ids}`,
});

/** The host knows the servers a, b and r, as of version 5. One without a status is down. */
function createWatcher(statuses: Record<string, object>, changes = new EventTarget()) {
  const stopping = new AbortController();
  onTestFinished(() => stopping.abort());
  const errors: string[] = [];
  const watcher = new StatusWatcher({
    signal: stopping.signal,
    enrollment: () => ({ id: 'worker', servers: toServers('abr'), version: 5 }),
    reportError: (text) => errors.push(text),
    client: {
      call: async (_, request, { server, signal } = {}) => {
        const status = statuses[server!.id] as HostStatus | undefined;
        if (status === undefined) throw new MesozooError('CONNECTION_LOST');
        if (
          'knownDigest' in request &&
          request.knownDigest &&
          request.knownDigest === status.digest
        )
          await once(changes, server!.id, { signal }).catch(() => undefined);
        return statuses[server!.id] as never;
      },
    },
  });
  return { watcher, errors };
}

const truth = says('ab', 6);
test.each([
  ['has not heard of it', says('abr', 5)],
  ['claims a newer registry', says('abr', 99)],
  ['claims that the others were removed', says('r', 99)],
  ['claims that one other was removed', says('ar', 99)],
  ['claims that this host was removed', says('', 99)],
  ['sends garbage', { version: 99, servers: 1 }],
])('a removed server that %s is not believed', async (_, r) => {
  expect(await createWatcher({ a: truth, b: truth, r }).watcher.fetch()).toEqual(truth);
});

test.each([
  ['one server suffices', { a: truth }, truth],
  ['the newest server wins', { a: says('abr', 5), b: says('abrx', 7) }, says('abrx', 7)],
  ['a server that is behind this host has no say', { a: says('a', 4), b: truth }, truth],
  ['a removed server may report its removal', { r: truth }, truth],
  [
    'the survivor of a recovery outranks the old quorum',
    { a: says('a', 6), b: says('abr', 9), r: says('abr', 9) },
    says('a', 6),
  ],
  [
    'a removed server cannot keep a removed host',
    { a: says('', 6), b: says('', 6), r: says('r', 99) },
    says('', 6),
  ],
  ['an old member learns of a recovery', { a: says('', 6), b: says('abr', 9) }, says('', 6)],
])('%s', async (_, statuses, expected) => {
  expect(await createWatcher(statuses).watcher.fetch()).toEqual(expected);
});

test('two servers that report each other as removed are both ignored', async () => {
  const { watcher, errors } = createWatcher({ a: truth, r: says('r', 99) });
  expect(await watcher.fetch()).toBeUndefined();
  expect(errors).toEqual([expect.stringContaining('the hosts a, r disagree')]);
});

test.each(['a', 'b'])('a change at server %s is seen while the others stay silent', async (id) => {
  const changes = new EventTarget();
  const statuses = { a: says('abr', 5), b: says('abr', 5), r: says('abr', 5) };
  const stream = createWatcher(statuses, changes).watcher.watch();
  expect((await stream.next()).value).toEqual(statuses.r);
  const next = stream.next();
  Object.assign(statuses, { [id]: truth });
  changes.dispatchEvent(new Event(id));
  expect((await next).value).toEqual(truth);
});
