import { expect, test } from 'vitest';
import { explainFailedPull } from './images.ts';

const GET = 'Get "https://registry.example/v2/"';

test.each([
  ['pull access denied for x, repository does not exist', 'check its name and tag; LOGIN ('],
  [`${GET}: no basic auth credentials`, 'LOGIN'],
  ['failed to resolve reference "denied:1": denied:1: not found', 'check its name and tag ('],
  ['manifest for x:2 not found: manifest unknown', 'check its name and tag ('],
  ['toomanyrequests: You have reached your unauthenticated pull rate limit.', 'limits pulls'],
  ['no matching manifest for linux/arm64/v8 in the manifest list entries', "agent's platform"],
  ['no match for platform in manifest: not found', "agent's platform"],
  [`${GET}: dial tcp: lookup registry.example: no such host`, 'does not reach'],
  [`failed to authorize: ${GET}: net/http: TLS handshake timeout`, 'does not reach'],
  [`${GET}: x509: certificate signed by unknown authority`, 'does not trust'],
  [`${GET}: http: server gave HTTP response to HTTPS client`, 'does not trust'],
  ['received unexpected HTTP status: 503 Service Unavailable', 'try again later'],
  ['failed to register layer: write /usr/a: no space left on device', 'free some space'],
  ['something new', 'pulled: something new'],
])('explains %s', (cause, remedy) => {
  const image = cause.includes('denied:1') ? 'denied:1' : 'tool';
  const message = explainFailedPull(image, cause, 'LOGIN');
  expect(message).toContain(remedy);
  expect(message).toContain(cause);
  expect(message.includes('LOGIN')).toBe(remedy.includes('LOGIN'));
});

test('a name that is part of a word does not hide the cause', () => {
  expect(explainFailedPull('e', 'pull access denied for e', 'LOGIN')).toContain('LOGIN');
});
