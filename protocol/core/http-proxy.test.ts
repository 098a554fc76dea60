import { expect, test } from 'vitest';
import { findProxy } from './http-proxy.ts';

test.each([
  ['http://a.test', { http_proxy: 'p:1', HTTP_PROXY: 'q:1', all_proxy: 'q:1' }, 'http://p:1'],
  ['http://a.test', { HTTP_PROXY: 'p:1', https_proxy: 'p:1' }, undefined],
  ['https://a.test', { https_proxy: '', HTTPS_PROXY: 'HTTP://u:w@p:80/' }, 'http://u:w@p:80'],
  ['https://a.test', { http_proxy: 'q:1', ALL_PROXY: 'p' }, 'http://p:1080'],
  ['https://a.test', { https_proxy: 'https://p' }, 'https://p'],
  ['https://a.test', { all_proxy: 'socks5h://[::1]' }, 'socks5h://[::1]:1080'],
  ['https://a.test', { all_proxy: 'p:1', no_proxy: 'b.test', NO_PROXY: '*' }, 'http://p:1'],
])('the proxy for %s with %j is %s', (url, env, proxy) => {
  expect(findProxy(new URL(url), env)).toBe(proxy);
});

test.each([
  ['a.b.test', '*', true],
  ['a.b.test', 'x,*', false],
  ['a.b.test', 'x, B.test', true],
  ['b.test', '.b.test', true],
  ['b.test.', 'b.test', true],
  ['b.test', 'b.test.', true],
  ['ab.test', 'b.test', false],
  ['a.b.test', '*.b.test', false],
  ['b.test:81', 'b.test:81', false],
  ['b.test', ',', false],
  ['localhost', '127.0.0.1', false],
  ['10.1.2.3', '10.1.2.3', true],
  ['10.1.2.3', '::1,10.0.0.0/8', true],
  ['10.1.2.3', '10.0.0.0/16,10.0.0.0/33,2.3', false],
  ['[::1]', '::1', true],
  ['[fd00::5]', 'fd00::/8', true],
])('whether %s is in no_proxy=%s: %s', (host, NO_PROXY, isDirect) => {
  const proxy = findProxy(new URL(`http://${host}/`), { http_proxy: 'p:1', NO_PROXY });
  expect(proxy).toBe(isDirect ? undefined : 'http://p:1');
});
