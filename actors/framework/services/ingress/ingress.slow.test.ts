import { expect, test } from 'vitest';
import { formatProblem } from '#protocol/cluster/problems.ts';
import {
  INGRESS_PROGRAM,
  INGRESS_SERVICE,
  type IngressReport,
  ROUTES_KEY,
  SETTINGS_VARIABLE,
} from '#protocol/services/ingress.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

const SHOP = 'shop.example.org';

class IngressCluster extends ServiceCluster {
  get ingress() {
    return this.running.filter(({ command }) => command === INGRESS_PROGRAM);
  }

  get ingressAgents(): string[] {
    return this.ingress.map(({ agent }) => agent.agentId).sort();
  }

  /** The domains that the first agent's instance has received last. */
  get routes(): object {
    return JSON.parse(this.agents[0]!.replacements.at(-1)!.files[0]!.data).domains;
  }

  get problems(): string[] {
    const { problems = [] } = this.call('cluster.overview');
    return problems.map((one) => `${one.code} ${one.object}: ${formatProblem(one)}`);
  }

  setIngress(change: object): void {
    this.call('service.setIngress', change);
    this.run(15_000);
  }

  report(agent: number, report: IngressReport): void {
    this.agents[agent]!.report = JSON.stringify(report);
    this.run(5_000);
  }
}

test.each([
  'Shop.example.org',
  '*.example.org',
  'example.org:443',
  'localhost',
  '10.0.0.1',
  '../a.example.org',
  'a..example.org',
  '{env.HOME}.example.org',
  'a.example.org\nb.example.org',
])('%j is no domain', (domain) => {
  expect(() => new IngressCluster([]).apply({ domains: [domain] })).toThrow(/domains.*lower case/);
});

test('settings that were applied by hand, and are no JSON, count as none', () => {
  const cluster = new IngressCluster();
  const env = { [SETTINGS_VARIABLE]: '{' };
  cluster.call('service.apply', { name: INGRESS_SERVICE, argv: [INGRESS_PROGRAM], env });
  cluster.run(15_000);
  expect(cluster.call('service.ingress').settings).toEqual({});
});

test('a domain needs a port that the proxy serves as HTTP', () => {
  const cluster = new IngressCluster();
  expect(() => cluster.apply({ domains: [SHOP], protocol: 'tcp' })).toThrow('use protocol: http');
  expect(() => cluster.apply({ domains: [SHOP], listen: undefined })).toThrow('a listen');
  expect(() => cluster.apply({ domains: [SHOP, SHOP] })).toThrow('listed twice');
  cluster.deploy({ domains: [SHOP] });
  expect(cluster.agents[0]!.catalog.get('web')!.listeners).toEqual([
    { port: 8080, protocol: 'http' },
  ]);
});

test('a domain has one service, also within a file and after a rollback', () => {
  const cluster = new IngressCluster();
  const blog = { ...web, name: 'blog', listen: 8081, domains: [SHOP] };
  const taken = `${SHOP} belongs to the service web of local`;
  const services = [{ ...web, domains: [SHOP] }, blog];
  expect(() => cluster.call('service.applyAll', { services })).toThrow(taken);
  cluster.deploy({ domains: [SHOP] });
  expect(cluster.call('service.plan', blog).errors).toEqual([expect.stringContaining(taken)]);
  expect(() => cluster.apply(blog)).toThrow(`DOMAIN_IN_USE: domains: ${taken}`);

  cluster.deploy({ protocol: 'http' });
  expect(cluster.started).toHaveLength(3);
  cluster.apply(blog);
  expect(() => cluster.call('service.rollback')).toThrow('belongs to the service blog');
});

test('routes reach the ingress without a restart, also after a failover', () => {
  const cluster = new IngressCluster();
  cluster.setIngress({ hosts: ['a1.host', 'a2.host'] });
  const before = cluster.ingress;
  cluster.deploy({ domains: [SHOP] });
  expect(cluster.routes).toEqual({ [SHOP]: 8080 });

  cluster.failOver();
  cluster.run(10_000);
  cluster.deploy({ domains: [SHOP], listen: 8090 });
  expect(cluster.routes).toEqual({ [SHOP]: 8090 });
  cluster.call('config.set', { key: ROUTES_KEY, value: 'nonsense' });
  cluster.call('service.stop');
  cluster.run(10_000);
  expect(cluster.routes).toEqual({ [SHOP]: null });
  cluster.call('service.remove');
  cluster.run(5_000);
  expect(cluster.routes).toEqual({});
  expect(cluster.ingress).toEqual(before);
});

test('a change of the hosts leaves the other hosts alone, and keeps the settings', () => {
  const cluster = new IngressCluster();
  expect(() => cluster.setIngress({ email: 'a@example.org' })).toThrow('no host yet');
  expect(() => cluster.setIngress({ hosts: ['a4.host'] })).toThrow('NO_HOST');
  expect(() => cluster.setIngress({ hosts: ['a1'], ca: 'https://{env.A}/' })).toThrow('ca');
  cluster.setIngress({ hosts: ['a1.host', 'a2.host'], email: 'a@example.org', httpPort: 8000 });
  const kept = cluster.ingress.find(({ agent }) => agent.agentId === 'a1');
  cluster.setIngress({ hosts: ['a1.host', 'a3'] });
  expect(cluster.ingressAgents).toEqual(['a1', 'a3']);
  expect(cluster.ingress).toContain(kept);
  cluster.setIngress({ hosts: ['a1.host'] });
  expect(cluster.ingress).toEqual([kept]);

  cluster.setIngress({ httpPort: null });
  expect(cluster.ingress).not.toContain(kept);
  expect(cluster.call('service.ingress').settings).toEqual({ email: 'a@example.org' });
  expect(cluster.problems).toEqual([]);
});

test('a joined host that reports the name of an ingress host gets no instance, and so no key', () => {
  const cluster = new IngressCluster();
  cluster.setIngress({ hosts: ['a1.host'] });
  const host = { id: 'rented-000000', name: 'rented', address: '10.0.0.9', coords: [], masters: 0 };
  const data = JSON.stringify({ hosts: [{ ...host, joined: {} }] });
  cluster.cluster.coord.write('create', { path: treePaths.hostRegistry, data });
  cluster.run(1_000);
  const impostor = cluster.cluster.agent(`${host.id}-M01234567-S1`, cluster.master);
  impostor.hostname = 'a1.host';
  impostor.register();
  cluster.run(15_000);
  // The name does select the host for an ordinary constraint on `hostname`.
  expect(cluster.call('cluster.agents').agents).toContainEqual(
    expect.objectContaining({ hostname: 'rented', alias: 'a1.host', state: 'active' }),
  );
  expect([impostor.started, cluster.ingressAgents]).toEqual([[], ['a1']]);

  cluster.setIngress({ hosts: ['a1.host', 'rented'] });
  expect(impostor.started).toHaveLength(1);
});

test('a host can be removed while another one is failing', () => {
  const cluster = new IngressCluster();
  cluster.setIngress({ hosts: ['a1.host', 'a2.host', 'a3.host'] });
  cluster.setReady(cluster.ingress.find(({ agent }) => agent.agentId === 'a1')!, false);
  cluster.setIngress({ hosts: ['a1.host', 'a2.host'] });
  expect(cluster.ingressAgents).toEqual(['a1', 'a2']);
});

test('a drained ingress host stops its instance, and its loss is no lost volume', () => {
  const cluster = new IngressCluster();
  cluster.setIngress({ hosts: ['a1.host', 'a2.host'] });
  cluster.call('cluster.drain', { agentId: 'a2' });
  cluster.run(10_000);
  expect(cluster.ingressAgents).toEqual(['a1']);
  cluster.call('cluster.gone', { agentId: 'a2' });
  cluster.run(10_000);
  expect(cluster.problems).toEqual([]);
});

test('what the hosts report becomes problems, which end with their cause', () => {
  const cluster = new IngressCluster();
  cluster.deploy({ domains: [SHOP] });
  expect(cluster.problems).toEqual([expect.stringMatching(/^INGRESS_MISSING .*ingress HOST/)]);
  cluster.setIngress({ hosts: ['a1.host', 'a2.host'] });
  expect(cluster.problems).toEqual([]);

  cluster.report(0, { fault: { kind: 'tooOld', detail: '2.4.5' }, certificates: {} });
  const missing = { state: 'missing', obstacle: 'name', detail: 'not found' } as const;
  cluster.report(1, { certificates: { [SHOP]: missing } });
  expect(cluster.problems).toEqual([
    expect.stringMatching(/^INGRESS_FAILING host\/a1.host: Caddy 2.4.5 .*apt install caddy/),
    expect.stringMatching(`^CERTIFICATE_MISSING domain/${SHOP}: .* on a2.host, .*DNS records`),
  ]);

  const expiresAtMs = Date.UTC(2030, 0, 2);
  const limited = { ...missing, obstacle: 'order', limitedUntilMs: expiresAtMs } as const;
  cluster.report(1, { certificates: { [SHOP]: limited } });
  expect(cluster.problems[1]).toMatch(/the CA limits .*wait .* at 2030-01-02 00:00 UTC$/);
  const resumeUrl = `https://ca.example/unpause?jwt=${'x'.repeat(660)}`;
  for (const obstacle of ['order', 'name'] as const) {
    cluster.report(1, { certificates: { [SHOP]: { ...limited, obstacle, resumeUrl } } });
    expect(cluster.problems[1]).toContain(`resume it at ${resumeUrl} `);
  }

  cluster.report(0, { certificates: { [SHOP]: { state: 'valid', expiresAtMs } } });
  cluster.report(1, { certificates: { [SHOP]: { state: 'expiring', expiresAtMs, isOwn: true } } });
  expect(cluster.problems).toEqual([expect.stringMatching(/^CERTIFICATE_EXPIRING .*2030-01-02/)]);
  expect(cluster.call('service.ingress').domains).toMatchObject([
    { domain: SHOP, service: 'web', certificates: [{ state: 'valid' }, { state: 'expiring' }] },
  ]);

  cluster.call('service.remove', { name: INGRESS_SERVICE });
  cluster.run(10_000);
  expect(cluster.problems).toEqual([expect.stringMatching(/^INGRESS_MISSING/)]);
});
