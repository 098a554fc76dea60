/** Named ports, on a real master. */
import { beforeEach, expect, test } from 'vitest';
import { selectListenerPort } from '#protocol/services/catalog.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

const api = { name: 'api', listen: 8080 };
const admin = { name: 'admin', listen: 9090 };
const named = (...ports: NonNullable<ServiceInput['ports']>) => ({
  count: 1,
  listen: undefined,
  resources: { cpus: 0.1, mem: 64 },
  ports,
});

/** Returns, by `listen` port, what the proxy forwards to, as `v<version>:PORT<index>`. */
function listRoutes(): Record<number, string> {
  const entry = world.agents[0]!.catalog.get('web')!;
  const routes = entry.listeners.map((listener) => {
    const targets = selectListenerPort(entry, listener).endpoints.map(({ id, version, ports }) => {
      const all = entry.endpoints.find((one) => one.id === id)!.ports;
      return `v${version}:PORT${all.indexOf(ports[0]!)}`;
    });
    return [listener.port, targets.join(' ')];
  });
  return Object.fromEntries(routes);
}

test.each<[string, Partial<ServiceInput>, Partial<ServiceInput>, Record<number, string>]>([
  [
    'reorders',
    named(api, admin),
    named(admin, api),
    { 8080: 'v1:PORT0 v2:PORT1', 9090: 'v1:PORT1 v2:PORT0' },
  ],
  ['adds', named(api), named(admin, api), { 8080: 'v1:PORT0 v2:PORT1', 9090: 'v2:PORT0' }],
  ['removes', named(admin, api), named(api), { 8080: 'v1:PORT1 v2:PORT0', 9090: 'v1:PORT0' }],
  ['renames', named(api), named({ ...api, name: 'http' }), { 8080: 'v1:PORT0 v2:PORT0' }],
  ['names', { count: 1 }, named(admin, api), { 8080: 'v1:PORT0 v2:PORT1', 9090: 'v2:PORT0' }],
  ['unnames', named(admin, api), { count: 1 }, { 8080: 'v1:PORT1 v2:PORT0', 9090: 'v1:PORT0' }],
  [
    'moves',
    named(api),
    named(admin, { ...api, listen: 8081 }),
    { 8080: 'v1:PORT0 v2:PORT1', 8081: 'v1:PORT0 v2:PORT1', 9090: 'v2:PORT0' },
  ],
])('a deployment that %s ports routes to both versions', (_, before, after, routes) => {
  world.deploy(before);
  world.apply({ ...after, update: { canary: 1 } });
  world.run(2_000);
  expect(listRoutes()).toEqual(routes);
});

test('a changed listen restarts nothing', () => {
  world.deploy(named(api, admin));
  world.deploy(named(api, { ...admin, listen: 9091 }));
  world.run(500);
  expect(listRoutes()).toEqual({ 8080: 'v2:PORT0', 9091: 'v2:PORT1' });
  expect(world.started).toHaveLength(1);
});

test('a container gets its fixed ports, and the first port with a listen is checked', () => {
  const ports = named({ name: 'peer', containerPort: 7 }, { ...api, containerPort: 80 });
  world.addAgent({ docker: 'yes' });
  world.deploy({ ...ports, image: 'nginx' });
  const { container, check } = world.started[0]!.launch.info;
  expect(container!.docker!.port_mappings).toMatchObject([
    { host_port: 31000, container_port: 7 },
    { host_port: 31001, container_port: 80 },
  ]);
  expect(check).toMatchObject({ tcp: { port: 31001 } });
});

test('a check names its port, which then defaults to the protocol http', () => {
  world.deploy({ ...named(admin, api), healthCheck: { http: { port: 'api' } } });
  const { health_check: health, check } = world.started[0]!.launch.info;
  expect([health, check]).toMatchObject([{ http: { port: 31001 } }, { http: { port: 31001 } }]);
  expect(world.status.ports).toMatchObject([{ protocol: 'tcp' }, { protocol: 'http' }]);
});

test('an instance is a peer before it is ready', () => {
  world.apply({ ...named(api), count: 3, command: 'never-ready' });
  world.run(1_000);
  const { endpoints, unreadyPeers } = world.agents[0]!.catalog.get('web')!;
  expect(endpoints).toEqual([]);
  expect(unreadyPeers!.map(({ index }) => index)).toEqual([0, 1, 2]);
});

test('bad ports are refused with their field', () => {
  world.deploy(named(api, admin));
  const mapped = { ...api, containerPort: 80 };
  const cases: [object, RegExp][] = [
    [named({ name: 'PORT0' }), /ports.0.name/],
    [named(api, { name: 'api' }), /ports.1.name.*two ports/],
    [named(api, { ...admin, listen: 8080 }), /ports.1.listen.*two ports/],
    [{ ...named(admin), listen: 8080 }, /listen.*each of the named ports/],
    [named(api, { ...admin, listen: 4222 }), /ports.1.listen: .*own servers/],
    [named(api, { ...admin, listen: 31005 }), /ports.1.listen: the agent/],
    [{ name: 'other', listen: 9090 }, /port 9090 belongs to the service web/],
    [{ ...named(api), traefik: { port: 'x' } }, /traefik.port.*no port named x/],
    [{ healthCheck: { tcp: { port: 'x' } } }, /healthCheck.tcp.port.*no port named x/],
    [named(mapped), /containerPort.*only with an image/],
    [{ ...named(mapped, admin), image: 'x' }, /ports.1.*it would be unreachable/],
    [{ ...named(mapped), image: 'x', container: { network: 'host' } }, /no ports to map/],
  ];
  for (const [changes, message] of cases) expect(() => world.apply(changes)).toThrow(message);
});
