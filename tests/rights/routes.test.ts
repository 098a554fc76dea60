/** A user tries to get the requests that Traefik sends to another user's service. */
import { expect, test } from 'vitest';
import { MultiUserCluster, request } from './multi-user-cluster.ts';

const users = new MultiUserCluster();
const rule = 'Host(`shop.example.org`)';
const toSpec = (name: string, traefik: object, more = {}) =>
  request({
    name,
    resources: { cpus: 0.01, mem: 1, ports: 1 },
    command: 'listen; sleep 100000',
    update: { minReadySeconds: 1 },
    traefik,
    ...more,
  });
const getPublished = (name: string, field: string) =>
  users.ask('local', 'znode.get', { path: `/traefik/http/routers/${name}/${field}` }).data;

function deploy(
  user: string,
  verb: string,
  body: { name: string; count?: number; version?: number },
): void {
  users.do(user, `service.${verb}`, body);
  users.cluster.run(20_000);
  const { deployment } = users.do(user, 'service.status', { name: body.name });
  expect(deployment.state, verb).toBe('succeeded');
}

function expectRefused(user: string, spec: object, field: string): void {
  for (const verb of ['plan', 'apply', 'planAll', 'applyAll']) {
    const body = verb.endsWith('All') ? { services: [spec] } : spec;
    expect(users.ask(user, `service.${verb}`, body).error, verb).toMatchObject({
      code: 'NOT_ALLOWED',
      message: expect.stringMatching(`${field}: .*"mesozoo grant ${user} route"`),
    });
  }
}

test('a rule, a priority and the domains of a certificate need `route`', () => {
  deploy('oli', 'apply', toSpec('shop', { rule }));
  expectRefused('eve', toSpec('other', { rule, priority: 1000 }), 'traefik.rule');
  expectRefused('eve', toSpec('other', { rule: 'Host(`shop.service.mesozoo`)' }), 'traefik.rule');
  expectRefused('eve', toSpec('other', { priority: 1 }), 'traefik.priority');
  const tls = { domains: [{ main: 'shop.example.org' }] };
  expectRefused('eve', toSpec('other', { tls }), 'traefik.tls.domains');
  expect(users.getErrorCode('eve', 'service.status', { name: 'other' })).toBe('NO_SERVICE');

  for (const traefik of [
    { rule: 'Host(`other.service.mesozoo`)' },
    { tls: {}, entryPoints: ['web'] },
  ])
    users.do('eve', 'service.plan', toSpec('other', traefik));
  deploy('eve', 'apply', toSpec('other', {}));
  expectRefused('eve', toSpec('other', { rule }), 'traefik.rule');
  expect(getPublished('other', 'rule')).toBe('Host(`other.service.mesozoo`)');
});

test('a service keeps its routes when the permission is revoked, and gets no new one', () => {
  const name = 'blog';
  const [first, second] = [{ rule: 'Path(`/a`)' }, { rule: 'Path(`/b`)', priority: 2 }];
  users.do('oli', 'user.grant', { to: 'ada', right: 'route' });
  for (const traefik of [first, second]) deploy('ada', 'apply', toSpec(name, traefik));
  users.do('oli', 'user.revoke', { to: 'ada', right: 'route' });

  deploy('ada', 'apply', toSpec(name, second, { env: { NEW: '1' } }));
  deploy('ada', 'scale', { name, count: 2 });
  deploy('mia', 'restart', { name });
  expectRefused('ada', toSpec(name, { ...second, rule }), 'traefik.rule');
  for (const priority of [3, undefined])
    expectRefused('ada', toSpec(name, { ...second, priority }), 'traefik.priority');
  expectRefused('ada', toSpec('copy', second), 'traefik.rule');
  deploy('ada', 'rollback', { name, version: 1 });
  expect(getPublished(name, 'rule')).toBe(first.rule);
  users.do('ada', 'service.plan', toSpec(name, {}));
});

test("an operator can give a user's service a rule, which the user may keep", () => {
  users.do('ada', 'service.apply', toSpec('wiki', {}));
  const spec = toSpec('wiki', { rule: 'Path(`/wiki`)', tls: { domains: [{ main: 'a.example' }] } });
  users.do('oli', 'service.apply', spec);
  users.do('ada', 'service.apply', { ...spec, env: { NEW: '1' } });
});

test("a service's name does not claim the host of another user's rule", () => {
  users.do('oli', 'service.apply', toSpec('api-v2', { rule: 'Host(`API.service.mesozoo`)' }));
  expectRefused('eve', toSpec('api', {}), 'name');
  users.do('eve', 'service.plan', toSpec('pi', {}));
  users.do('eve', 'service.plan', request({ name: 'api' }));
});
