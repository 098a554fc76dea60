import { expect, test } from 'vitest';
import { PROXY_HOST_ATTRIBUTE } from '#protocol/services/catalog.ts';
import { define, ports, Shop } from '../testing/shop.ts';

test('an address is named with the hosts on which it works, and only while it does', () => {
  const shop = new Shop([8, 4, 4]);
  shop.addAgent({ [PROXY_HOST_ATTRIBUTE]: '0.0.0.0' });
  const taken = shop.agents[2]!;
  taken.proxyReport = { ...taken.proxyReport, errors: [{ port: 8080, message: 'in use' }] };
  const hostPorts = [
    { containerPort: 53, port: 5353, protocol: 'udp' },
    { containerPort: 80, port: 8081, address: '127.0.0.1' },
  ];
  const web = define('web', { ports: [...ports, { name: 'inner', containerPort: 81 }], hostPorts });
  expect(shop.call('service.apply', web).notes ?? []).toEqual([]);
  shop.run(10_000);
  const { notes, instances } = shop.call('service.status', { name: 'shop-web' });
  expect(notes!.flatMap((note) => note.match(/published at (.*?)(: |$)/)?.[1] ?? [])).toEqual([
    '127.0.0.1:8080 on a1.host, a2.host',
    '0.0.0.0:8080 on a4.host',
    '127.0.0.1:5353 (UDP) only on a1.host, where it runs',
    '127.0.0.1:8081 only on a1.host, where it runs',
  ]);
  expect(instances[0]!.ports).toHaveLength(1);
  shop.call('service.stop', { name: 'shop-web' });
  shop.run(5_000);
  expect(shop.report).not.toContain('published');
});
