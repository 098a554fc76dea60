import { expect, it } from 'vitest';
import { simulatedGateway } from '#simulation/nodes/coord.ts';
import { parseZooCfg } from '../api/zookeeper/config/zoo-cfg.ts';
import { formatZooCfgAddress } from './own-address.ts';

it.each([
  ['0.0.0.0', 'a:1:2;b:2181', 'a:1:2;b:2181;zooCfg'],
  ['0.0.0.0', 'a:1:2;2181', 'a:1:2;0.0.0.0:2181;zooCfg'],
  ['::1', '[::1]:1:2;[::1]:2181', '[::1]:1:2;[::1]:2181;zooCfg'],
  ['0.0.0.0', 'a:1:2', undefined],
  ['0.0.0.0', 'a:1:2;b:2182', undefined],
  ['0.0.0.0', '0.0.0.0:1:2;2181', undefined],
  ['127.0.0.1', 'a:1:2;2181', undefined],
])('a coord that listens on %s announces server.1=%s as %s', (host, line, expected) => {
  const [server] = parseZooCfg(`server.1=${line}`).servers;
  expect(formatZooCfgAddress({ ...simulatedGateway, host, port: 2181, server })).toBe(expected);
});
