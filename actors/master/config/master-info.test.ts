import { expect, test } from 'vitest';
import type { MasterId } from '#protocol/core/ids.ts';
import { encodeMasterInfo, ipToNumber } from './master-info.ts';

test.each([
  ['127.0.0.1', 16777343],
  ['10.0.0.2', 33554442],
  ['255.255.255.255', 4294967295],
  ['::1', 0],
  ['300.1.1.1', 0],
])('%s is %d', (ip, number) => {
  expect(ipToNumber(ip)).toBe(number);
});

test('MasterInfo has the fields by which clients of Mesos find the leader', () => {
  const info = encodeMasterInfo({
    cluster: 'mz',
    masterId: 'm1' as MasterId,
    hostname: 'host',
    ip: '127.0.0.1',
    port: 5050,
    version: '1.0',
    bundled: undefined as never,
    digest: 'system:secret',
  });
  expect(JSON.parse(new TextDecoder().decode(info))).toEqual({
    address: { hostname: 'host', ip: '127.0.0.1', port: 5050 },
    capabilities: [{ type: 'AGENT_UPDATE' }, { type: 'AGENT_DRAINING' }, { type: 'QUOTA_V2' }],
    hostname: 'host',
    id: 'm1',
    ip: 16777343,
    pid: 'master@127.0.0.1:5050',
    port: 5050,
    version: '1.11.0',
    mesozoo_version: '1.0',
  });
});
