import { expect, test } from 'vitest';
import { type NatsLogin, readAddress, toLogin, toVariables } from './address.ts';

test.each<NatsLogin>([
  { user: 'a:b', password: '$&,@%', tls: {} },
  { token: 'a:b', tls: { ca: '/ca' } },
  { nkey: '/seed', tls: { handshakeFirst: true } },
  { creds: '/creds', tls: { cert: '/cert', key: '/key' } },
])('%j is the same in a context and in the environment', (login) => {
  const address = readAddress('tls://a,tls://b:1', '--nats', login);
  expect(toLogin(address)).toEqual(login);
  const env = toVariables(address);
  expect(readAddress(env.MESOZOO_NATS!, 'MESOZOO_NATS', {}, env)).toEqual(address);
});

test('the environment overrides nothing that is written', () => {
  const env = { MESOZOO_CREDS: '/creds', MESOZOO_CA: '/other', MESOZOO_TLS_FIRST: '1' };
  const expected = { url: 'a', credentials: { kind: 'token', token: 't' }, tls: { ca: '/ca' } };
  const tls = { ca: '/ca', handshakeFirst: false };
  expect(readAddress('t@a', '--nats', { tls }, env)).toEqual(expected);
  expect(readAddress('u:p@a', 'MESOZOO_NATS', { token: 't', tls }, env)).toEqual(expected);
});

test('MESOZOO_CA alone does not require TLS', () => {
  const env = { MESOZOO_CA: '/ca' };
  expect(readAddress('a', '--nats', {}, env).tls).toEqual({ ca: '/ca', isOptional: true });
  expect(readAddress('tls://a', '--nats', {}, env).tls).toEqual({ ca: '/ca' });
});

test('a seed in place of a path is refused, and not shown', () => {
  const read = () => readAddress('a', '--nats', {}, { MESOZOO_NKEY: `SU${'A'.repeat(56)}` });
  expect(read).toThrow(/^nkey: expected the path of a file, not its content$/);
});
