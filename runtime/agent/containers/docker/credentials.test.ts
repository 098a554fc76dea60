/** tests/services/images/versions.system.test.ts has a real helper and a real registry. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { findLogin } from './credentials.ts';

const HUB = 'https://index.docker.io/v1/';
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-credentials-'));
  vi.stubEnv('DOCKER_CONFIG', directory);
  vi.stubEnv('PATH', `${directory}:${process.env.PATH}`);
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true });
});

function configure(config: object, helpers: Record<string, string>): void {
  writeFileSync(join(directory, 'config.json'), JSON.stringify(config));
  for (const [name, script] of Object.entries(helpers))
    writeFileSync(join(directory, `docker-credential-${name}`), `#!/bin/sh\n${script}`, {
      mode: 0o755,
    });
}

const answer = (user: string, secret = '$(cat)') =>
  `printf '{"Username":"${user}","Secret":"%s"}' "${secret}"`;

async function readLogin(image: string) {
  const { headers } = await findLogin(image);
  return JSON.parse(Buffer.from(headers!['X-Registry-Auth']!, 'base64').toString());
}

test.each([
  ['own.test:5000/a', { username: 'own', password: 'own.test:5000' }],
  ['other.test/a', { username: 'store', password: 'other.test' }],
  ['exempt.test/a', { username: 'file', password: 'a:b', identitytoken: 'stored' }],
  ['token.test/a', { identitytoken: 'token.test' }],
  ['nginx:1.27', { username: 'own', password: HUB }],
  ['ada/app', { username: 'own', password: HUB }],
  ['docker.io/ada/app', { username: 'own', password: HUB }],
  ['index.docker.io/ada/app', { username: 'own', password: HUB }],
])('%s is pulled with %j', async (image, expected) => {
  const stored = { auth: btoa('file:a:b'), identitytoken: 'stored' };
  const config = {
    credHelpers: { 'own.test:5000': 'own', [HUB]: 'own', 'exempt.test': '', 'token.test': 'token' },
    credsStore: 'store',
    auths: { 'other.test': stored, 'https://exempt.test/v1/': stored },
  };
  configure(config, { own: answer('own'), store: answer('store'), token: answer('<token>') });
  expect(await readLogin(image)).toEqual({ ...expected, serveraddress: expect.any(String) });
});

test.each([
  ['echo hidden; echo hidden >&2; exit 3', 'failed with the status 3'],
  ['echo hidden', 'gave an invalid answer'],
  [`echo '{"Secret":["hidden"]}'`, 'gave an invalid answer'],
  ['yes hidden', 'failed'],
  ['echo credentials not found in native keychain; exit 1', 'has no login'],
  [answer('', ''), 'has no login'],
  ['echo hidden; sleep 600', 'did not answer within 0.2 s', 200],
])('the helper "%s" is named, and not quoted', async (script, words, timeoutMs?: number) => {
  configure({ credsStore: 'bad', auths: { [HUB]: {} } }, { bad: script });
  const login = await findLogin('app', timeoutMs);
  expect(login).toEqual({ advice: expect.stringContaining(`docker-credential-bad ${words}`) });
  expect(login.advice).not.toContain('hidden');
});

test.each(['absent', 'locked'])('the stored login is used if the helper is %s', async (name) => {
  configure({ credsStore: name, auths: { [HUB]: { auth: btoa('file:a') } } }, { locked: 'exit 1' });
  expect(await readLogin('app')).toMatchObject({ username: 'file', password: 'a' });
});

test("a helper runs for each pull, without the cluster's secrets", async () => {
  vi.stubEnv('MESOZOO_SYSTEM_SECRET', 'hidden');
  const runs = join(directory, 'runs');
  configure(
    { credsStore: 'a' },
    { a: `echo "$1$MESOZOO_SYSTEM_SECRET" >>${runs}; ${answer('a')}` },
  );
  await readLogin('app');
  await readLogin('app');
  expect(readFileSync(runs, 'utf8')).toBe('get\nget\n');
});

test('an empty config.json has no logins, and one in another encoding is refused', async () => {
  writeFileSync(join(directory, 'config.json'), '\n');
  expect((await findLogin('own.test/a')).headers).toBeUndefined();
  writeFileSync(join(directory, 'config.json'), '{"currentContext":"büro"}', 'latin1');
  await expect(findLogin('own.test/a')).rejects.toThrow('config.json is not UTF-8 text: line 1');
});
