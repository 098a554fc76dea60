import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { readStartTime } from '#supervisor/core/process-identity.ts';
import { DEFAULT_URL, resolveAddress } from './address.ts';

let home: string;
let path: string;
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'mesozoo-config-'));
  path = join(home, '.config', 'mesozoo', 'config.json');
  mkdirSync(join(home, '.config', 'mesozoo'), { recursive: true });
});
afterEach(() => rmSync(home, { recursive: true, force: true }));

function write(config: unknown, mode = 0o600): void {
  writeFileSync(path, typeof config === 'string' ? config : JSON.stringify(config));
  chmodSync(path, mode);
}

const config = {
  current: 'prod',
  contexts: {
    prod: { nats: ['nats://a:1', 'nats://b:2'], cluster: 'big', user: 'me', password: 'secret' },
    test: { nats: 'nats://t:3' },
  },
};
const prod = {
  url: 'nats://a:1,nats://b:2',
  cluster: 'big',
  credentials: { kind: 'user', user: 'me', password: 'secret' },
};

describe('in a directory whose cluster runs with a port offset', () => {
  const natsUrl = 'nats://127.0.0.1:4522';
  const urlOf = async (env = {}) => (await resolveAddress({}, env, home)).address.url;
  const record = (startedAt = readStartTime(process.pid)) => {
    const supervisor = { pid: process.pid, startedAt };
    const file = join(home, '.mesozoo', 'processes.json');
    mkdirSync(dirname(file));
    writeFileSync(file, JSON.stringify({ supervisor, natsUrl, portOffset: 300, parts: [] }));
    return file;
  };

  test('that cluster is the default', async () => {
    record();
    expect(await urlOf()).toBe(natsUrl);
    expect(await urlOf({ MESOZOO_NATS: 'nats://e:4' })).toBe('nats://e:4');
    write(config);
    expect(await urlOf({ HOME: home })).toBe(prod.url);
  });

  test('it is ignored if its supervisor is not running', async () => {
    record('before the last boot');
    expect(await urlOf()).toBe(DEFAULT_URL);
  });

  test('it is ignored if another user owns it', async () => {
    record();
    const otherUid = process.getuid!() + 1;
    const getuid = vi.spyOn(process, 'getuid').mockReturnValue(otherUid);
    onTestFinished(() => getuid.mockRestore());
    expect(await urlOf()).toBe(DEFAULT_URL);
  });
});

describe('address precedence', () => {
  test.each([
    ['the default', {}, { HOME: '' }, { url: 'nats://127.0.0.1:4222', cluster: 'mz' }],
    ['the context in use', {}, {}, prod],
    ['MESOZOO_CONTEXT', {}, { MESOZOO_CONTEXT: 'test' }, { url: 'nats://t:3', cluster: 'mz' }],
    [
      'MESOZOO_NATS, without the credentials of the context in use',
      {},
      { MESOZOO_NATS: 'nats://e:4', MESOZOO_CONTEXT: 'prod' },
      { url: 'nats://e:4', cluster: 'mz' },
    ],
    [
      'MESOZOO_CLUSTER before that of the context in use',
      {},
      { MESOZOO_CLUSTER: 'other' },
      { ...prod, cluster: 'other' },
    ],
    [
      '--context before MESOZOO_NATS and MESOZOO_CLUSTER',
      { context: 'prod' },
      { MESOZOO_NATS: 'nats://e:4', MESOZOO_CLUSTER: 'other' },
      prod,
    ],
    [
      '--nats before MESOZOO_NATS',
      { nats: 'nats://f:5' },
      { MESOZOO_NATS: 'nats://e:4' },
      { url: 'nats://f:5', cluster: 'mz' },
    ],
    [
      '--cluster before everything',
      { context: 'prod', cluster: 'x' },
      {},
      { ...prod, cluster: 'x' },
    ],
  ])('%s', async (_, given, env, address) => {
    write(config);
    const resolved = await resolveAddress(given, { HOME: home, ...env });
    expect(resolved.address).toEqual(address);
    expect(resolved.warnings).toEqual([]);
  });

  test('creds and TLS paths are relative to the file, and tls:// alone enables TLS', async () => {
    for (const name of ['me.creds', 'ca.pem'])
      writeFileSync(join(home, '.config', 'mesozoo', name), '', { mode: 0o600 });
    write({
      current: 'a',
      contexts: { a: { nats: 'a', creds: 'me.creds', tls: { ca: 'ca.pem' } } },
    });
    const directory = join(home, '.config', 'mesozoo');
    expect((await resolveAddress({}, { HOME: home })).address).toEqual({
      url: 'a',
      cluster: 'mz',
      credentials: { kind: 'creds', file: join(directory, 'me.creds') },
      tls: { ca: join(directory, 'ca.pem') },
    });
    expect((await resolveAddress({ nats: 'tls://a' }, {})).address.tls).toEqual({});
  });

  test('warns only if other users can read secrets', async () => {
    write(config, 0o640);
    const { warnings } = await resolveAddress({}, { HOME: home });
    expect(warnings).toEqual([
      `${path} contains secrets and is readable by other users; run: chmod 600 ${path}`,
    ]);
    write({ current: 'test', contexts: { test: config.contexts.test } }, 0o644);
    expect((await resolveAddress({}, { HOME: home })).warnings).toEqual([]);
    writeFileSync(join(home, 'open.creds'), '', { mode: 0o644 });
    write({ current: 'a', contexts: { a: { nats: 'a', creds: join(home, 'open.creds') } } }, 0o644);
    expect((await resolveAddress({}, { HOME: home })).warnings).toEqual([
      expect.stringContaining('open.creds'),
    ]);
  });
});

describe('errors name the invalid key', () => {
  test.each([
    ['{"contexts": {"password": "secret" x}}', /is not valid JSON( \(line 1, column \d+\))?$/],
    [{ context: {} }, /unknown key "context"\. Did you mean "contexts"\?/],
    [
      { contexts: { a: { nats: 'a', pasword: 'secret' } } },
      /unknown key "contexts\.a\.pasword"\. Did you mean "password"\?/,
    ],
    [{ contexts: { a: {} } }, /"contexts\.a\.nats": expected an address, or a list/],
    [
      { contexts: { a: { nats: 'a', cluster: 'b c' } } },
      /"contexts\.a\.cluster": expected the first token/,
    ],
    [
      { contexts: { a: { nats: 'a', user: 'b' } } },
      /"contexts\.a": user and password must be set together/,
    ],
    [
      { contexts: { a: { nats: 'a', token: 'secret', creds: 'd' } } },
      /"contexts\.a": set only one of/,
    ],
    [{ contexts: { a: { nats: 'a', tls: { cert: 'c' } } } }, /"contexts\.a": tls: cert and key/],
    [{ contexts: { 'a b': { nats: 'a' } } }, /"contexts\.a b": letters, digits/],
    [{ current: 'b', contexts: { a: { nats: 'a' } } }, /no context "b".*Available contexts: a\./],
    [
      { current: 'a', contexts: { a: { nats: 'x://secret@a' } } },
      /"contexts\.a\.nats": "x:\/\/\*\*\*@a" is not a NATS server address/,
    ],
    [
      { current: 'a', contexts: { a: { nats: 't@a', token: 'secret' } } },
      /contains credentials, and others are set/,
    ],
    [
      { current: 'a', contexts: { a: { nats: 'a', creds: '/none' } } },
      /"contexts\.a\.creds": \/none cannot be read/,
    ],
  ])('%j', async (content, message) => {
    write(content);
    const error = await resolveAddress({}, { HOME: home }).catch((thrown: Error) => thrown);
    expect(error).toMatchObject({ message: expect.stringMatching(message) });
    expect(String(error)).not.toMatch(/secret/);
  });

  test('an explicitly selected file or context must exist', async () => {
    await expect(resolveAddress({ config: '/none.json' }, {})).rejects.toThrow(
      /no configuration file \/none\.json/,
    );
    await expect(resolveAddress({}, { MESOZOO_CONFIG: '/none.json' })).rejects.toThrow(
      /no configuration file/,
    );
    await expect(resolveAddress({ context: 'a' }, { HOME: home })).rejects.toThrow(
      /no configuration file/,
    );
    await expect(resolveAddress({ context: 'a' }, {})).rejects.toThrow(/HOME is not set/);
    await expect(resolveAddress({ nats: 'a', context: 'b' }, {})).rejects.toThrow(/not both/);
    write(config);
    await expect(resolveAddress({ context: 'tset' }, { HOME: home })).rejects.toThrow(
      /no context "tset"\. Did you mean "test"\? Available contexts: prod, test\./,
    );
    await expect(resolveAddress({ context: 'toString' }, { HOME: home })).rejects.toThrow(
      /no context/,
    );
  });
});
