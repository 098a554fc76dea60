import { expect, test } from 'vitest';
import { isWithin, parseAddressRange } from './addresses.ts';

test.each([
  ['10.1.2.3', '10.1.2.3', true],
  ['10.1.2.3', '10.1.2.4', false],
  ['10.1.2.3', '10.0.0.0/8', true],
  ['11.1.2.3', '10.0.0.0/8', false],
  ['10.255.2.3', '10.128.0.0/9', true],
  ['10.127.2.3', '10.128.0.0/9', false],
  ['10.1.2.3', '0.0.0.0/0', true],
  ['10.1.2.3', '10.1.2.2/31', true],
  ['2001:db8::1', '2001:DB8:0:0:0:0:0:1', true],
  ['2001:db8:1::1', '2001:db8::/32', true],
  ['2001:db9::1', '2001:db8::/32', false],
  ['::1', '::/0', true],
  ['::1', '0.0.0.0/0', false],
  ['::ffff:10.1.2.3', '10.0.0.0/8', true],
  ['::ffff:0a01:0203', '10.1.2.3', true],
  ['10.0.0.0/8', '10.0.0.0/8', false],
  ['anything', '10.0.0.0/8', false],
])('%s within %s: %s', (address, range, expected) => {
  expect(isWithin(address, range)).toBe(expected);
});

test.each([
  '',
  '10',
  '10.0.0',
  '10.0.0.256',
  '10.0.0.0/33',
  '10.0.0.0/',
  '10.0.0.0/-1',
  '10.0.0.0/8/8',
  ':',
  ':::',
  '1::2::3',
  '1:2:3:4:5:6:7',
  '1:2:3:4:5:6:7:8:9',
  '1:2:3:4:5:6:7::8',
  '::12345',
  '::/129',
  'host',
])('"%s" is not an address or range', (text) => {
  expect(parseAddressRange(text)).toBeUndefined();
});
