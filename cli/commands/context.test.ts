import { chmodSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { FakeCluster } from '../testing/fake-cluster.ts';

let home: string;
let cluster: FakeCluster;
const path = () => join(home, '.config', 'mesozoo', 'config.json');
const readSaved = () => JSON.parse(readFileSync(path(), 'utf8')) as unknown;
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'mesozoo-context-'));
  cluster = new FakeCluster();
  cluster.env = { HOME: home };
  cluster.replies['task.list'] = () => ({ tasks: [], more: false });
});
afterEach(() => rmSync(home, { recursive: true, force: true }));

const run = (line: string) => cluster.run(...line.split(' '));

describe('contexts', () => {
  test('are saved with owner-only permissions, used, shown without secrets, and removed', async () => {
    cluster.stdin = 'secret\n';
    const added = await run(
      'context add prod --nats a:1,b:2 --cluster big --user me --password-stdin',
    );
    expect(added).toMatchObject({
      exitCode: 0,
      stderr: expect.stringContaining('context use prod'),
    });
    expect(readSaved()).toEqual({
      contexts: { prod: { nats: ['a:1', 'b:2'], cluster: 'big', user: 'me', password: 'secret' } },
    });
    expect(statSync(path()).mode & 0o777).toBe(0o600);
    expect(statSync(join(home, '.config', 'mesozoo')).mode & 0o077).toBe(0);

    await run('context use prod');
    expect((await run('context ls')).stdout).toBe(
      '   CONTEXT  NATS     CLUSTER  CREDENTIALS\n*  prod     a:1,b:2  big      user me, password ***\n',
    );
    expect(JSON.parse((await run('context show --json')).stdout)).toEqual({
      nats: 'a:1,b:2',
      cluster: 'big',
      credentials: 'user me, password ***',
      tls: null,
      from: `context prod of ${path()}`,
    });
    await run('ps');
    await run('ps --nats c:3');
    expect(cluster.addresses).toEqual(['a:1,b:2 big', 'c:3 mz']);

    await run('context rm prod');
    expect(readSaved()).toEqual({ contexts: {} });
  });

  test('take the login from the variables if no address is given', async () => {
    const MESOZOO_NATS = 'tls://ci:u_1@a:4223,tls://ci:u_1@b:4223';
    cluster.env = { HOME: home, MESOZOO_NATS, MESOZOO_CA: '/ca.pem', MESOZOO_CLUSTER: 'big' };
    await run('context add prod');
    await run('context add other --nats c:3');
    const nats = ['tls://a:4223', 'tls://b:4223'];
    const prod = { nats, cluster: 'big', user: 'ci', password: 'u_1', tls: { ca: '/ca.pem' } };
    expect(readSaved()).toEqual({ contexts: { prod, other: { nats: 'c:3' } } });
  });

  test('store a token, a credentials file and TLS files, with absolute paths', async () => {
    cluster.stdin = 't0k3n';
    await run('context add a --nats a --token-stdin --use');
    await run('context add b --nats tls://b --creds x.creds --tls-ca ca.pem');
    expect(readSaved()).toEqual({
      current: 'a',
      contexts: {
        a: { nats: 'a', token: 't0k3n' },
        b: {
          nats: 'tls://b',
          creds: join(process.cwd(), 'x.creds'),
          tls: { ca: join(process.cwd(), 'ca.pem') },
        },
      },
    });
    expect((await run('context show')).stdout).toMatch(/credentials +token \*\*\*\n/);
  });

  test.each([
    ['context add a', /specify the address, for example --nats/],
    ['context add a --nats http://b', /--nats: "http:\/\/b" is not a NATS server address/],
    ['context add a! --nats b', /"a!" is not a valid context name: letters, digits/],
    ['context add a --nats b --user me', /--user and --password-stdin must be used together/],
    ['context add a --nats b --token-stdin', /on stdin, but it was empty/],
    ['context add a --nats b --cluster a.b', /"contexts\.a\.cluster": expected the first token/],
    [
      'context add a --nats b --tls-cert c',
      /"contexts\.a": tls: cert and key must be set together/,
    ],
    ['context add there --nats b', /context "there" already exists; use --replace/],
    ['context use none', /no context "none"\. Available contexts: there\./],
    ['context rm thre', /no context "thre"\. Did you mean "there"\?/],
  ])('%s is rejected with a helpful message, and nothing is changed', async (line, message) => {
    await run('context add there --nats a');
    const before = readSaved();
    const result = await run(line);
    expect(result.stderr).toMatch(message);
    expect(result.exitCode).toBe(2);
    expect(readSaved()).toEqual(before);
  });

  test('a file permission warning does not stop the command', async () => {
    await run('context add a --nats nats://me:secret@a --use');
    chmodSync(path(), 0o644);
    const result = await run('ps');
    expect(result.exitCode).toBe(0);
    expect(result.stderr).toContain(`mesozoo: ${path()} contains secrets`);
    expect(cluster.addresses).toEqual(['nats://a mz']);
  });

  test('an empty list explains how to add a context', async () => {
    expect((await run('context ls')).stderr).toMatch(/mesozoo context add NAME --nats URL/);
    expect(JSON.parse((await run('context ls --json')).stdout)).toEqual([]);
  });
});
