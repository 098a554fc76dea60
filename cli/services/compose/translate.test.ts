import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { stringify } from 'yaml';
import { ServiceFile } from '../file/service-file.ts';
import { ignoredKeys } from './ignored-keys.ts';
import type { LocalFacts } from './rule.ts';
import { findComposeKey, rules, toApplicationName, translateProject } from './translate.ts';

const local: LocalFacts = {
  hostname: 'here',
  architecture: 'x64',
  images: new Set(['shop-web']),
  variables: { TOKEN: 'swordfish' },
  createsHostPathByDefault: false,
  composeCommand: 'docker compose',
};
const KEEP_CONTAINER = { key: 'label', value: 'io.mesozoo.keep-container=true' };
const pinned = [{ attribute: 'hostname', equals: 'here' }];

/** The arguments have the form in which `docker compose config` prints them. */
function translate(web: object, topLevel: object = {}, facts = local) {
  const base = { image: 'app', command: null, networks: { default: null } };
  const project = {
    name: 'shop',
    services: { web: { ...base, ...web }, My_db: base },
    volumes: { data: { name: 'shop_data' }, old: { name: 'legacy', external: true } },
    secrets: { token: { environment: 'TOKEN' }, unset: { environment: 'UNSET' } },
  };
  return translateProject({ ...project, ...topLevel }, facts);
}

function open(...args: Parameters<typeof translate>) {
  const translation = translate(...args);
  expect(translation.issues).toEqual([]);
  return ServiceFile.fromTranslation('compose.yaml', stringify(translation.file), (path) =>
    findComposeKey(translation, path),
  );
}

/** Returns the requests that `apply` would send, without the parameter that all have. */
function read(...args: Parameters<typeof translate>) {
  const services = open(...args).readServices({});
  for (const { container } of services)
    expect(container!.parameters!.pop()).toEqual(KEEP_CONTAINER);
  return services;
}

test('a name that is too long beside the project is shortened, and stays an alias', () => {
  const [one, two] = ['counters', 'gauges'].map(
    (end) => `events-subscription-consumer-for-generic-${end}`,
  );
  const base = { image: 'app', networks: { default: null } };
  const depends_on = { [one!]: { condition: 'service_started', required: true } };
  const project = {
    name: 'monitoring_self-hosted',
    services: { [one!]: base, [two!]: base, web: { ...base, depends_on } },
  };
  const [first, second, web] = read({}, project);
  expect(first!.name).toMatch(/^monitoring--self-hosted-events-subscription-consumer-for-\w{6}$/);
  expect(second!.name).not.toBe(first!.name);
  expect(first!.networks!.default!.aliases).toContain(one);
  expect(web!.dependsOn).toMatchObject([{ service: first!.name }]);
  expect(() => read({}, { ...project, name: 'a'.repeat(60) })).toThrow('--project-name');
});

test('a near miss of one of our own keys gets a note', () => {
  expect(translate({}, { 'x-secret': {} }).notes).toContain('ignored, unlike x-secrets: x-secret');
});

test('x-domains gives domains to a published port', () => {
  const ports = ['8000', '9000'].map((published) => ({ target: 80, published }));
  const listed = (key: string, domain = 'shop.example.org') => ({
    'x-domains': { [key]: [domain] },
  });
  const [web] = read({ ports }, listed('web:9000'));
  expect(web!.ports!.map(({ domains }) => domains)).toEqual([undefined, ['shop.example.org']]);
  expect(read({ ports: ports.slice(1) }, listed('web'))[0]!.ports![0]!.domains).toHaveLength(1);
  const refuse = (topLevel: object) => translate({ ports }, topLevel).issues[0]!.message;
  expect(refuse(listed('web'))).toContain('name one, as in "web:8000"');
  expect(refuse(listed('My_db'))).toContain('needs a published TCP port');
  expect(refuse(listed('api'))).toContain('not among the services');
  expect(refuse(listed('web:8000', '*.example.org'))).toContain('without a wildcard');
});

test.each<[object, object]>([
  [
    {},
    { name: 'shop-web', count: 1, resources: { cpus: 0.05, mem: 32 }, limits: { mem: 'Infinity' } },
  ],
  [
    { command: ['c'], entrypoint: ['a', 'c'] },
    { container: { entrypoint: 'a' }, argv: ['c', 'c'] },
  ],
  [
    { entrypoint: [], command: ['${{ var.A }}'] },
    { container: { entrypoint: '' }, argv: ['${{ var.A }}'], interpolate: false },
  ],
  [
    { environment: { PASSWORD: 'x', TMPDIR: '/t', UNSET: null } },
    { sealedEnv: { PASSWORD: 'x' }, env: { TMPDIR: '/t' } },
  ],
  [
    { image: null, build: { context: '/src' } },
    { image: 'shop-web', constraints: pinned },
  ],
  [{ platform: 'linux/amd64' }, { constraints: pinned }],
  [{ pull_policy: 'daily' }, { container: { pull: 'always' } }],
  [{ cpu_quota: 25_000, cpu_period: 50_000 }, { limits: { cpus: 0.5 } }],
  [{ gpus: [{ count: 1 }] }, { resources: { gpus: 1 } }],
  [
    {
      volumes: [
        {
          type: 'bind',
          source: '/a',
          target: '/b',
          read_only: true,
          bind: { selinux: 'z', propagation: 'rslave' },
        },
      ],
    },
    { container: { parameters: [{ key: 'volume', value: '/a:/b:ro,z,rslave,nocreate' }] } },
  ],
  [{ restart: 'no' }, { restart: 'never' }],
  [{ restart: 'on-failure:3' }, { restart: 'on-failure', maxRestarts: 3 }],
  [
    { restart: 'always', deploy: { replicas: 0, placement: {} } },
    { restart: 'always', count: 0 },
  ],
  [
    { stop_signal: '3', stop_grace_period: '1m30.5s' },
    { killSignal: 'SIGQUIT', killGraceSeconds: 90.5 },
  ],
  [{ stop_signal: 'kill', stop_grace_period: '5s' }, { killGraceSeconds: 0 }],
  [
    { cpus: 0.01, mem_limit: '8388608' },
    { resources: { cpus: 0.01, mem: 8 }, limits: { cpus: 0.01, mem: 8 } },
  ],
  [{ mem_reservation: '1073741824' }, { resources: { mem: 1024 }, limits: { mem: 'Infinity' } }],
  [
    { deploy: { resources: { reservations: { devices: [{ capabilities: ['gpu'], count: 2 }] } } } },
    { resources: { gpus: 2 } },
  ],
  [{ healthcheck: { test: ['NONE'] } }, { imageHealthCheck: false }],
  [
    { healthcheck: { test: ['CMD-SHELL', 'up'], timeout: '500ms' } },
    { imageHealthCheck: { command: 'up', timeoutSeconds: 0.5 } },
  ],
  [
    { ulimits: { core: {} } },
    { container: { parameters: [{ key: 'ulimit', value: 'core=0:0' }] } },
  ],
  [
    { ports: [{ target: 1, published: '80' }, { target: 2, published: '8080' }, { target: 3 }] },
    { ports: [{ listen: 8080 }], hostPorts: [{ port: 80 }, { containerPort: 3 }] },
  ],
  [{ scale: 2, ports: [{ target: 1, published: '80' }] }, { ports: [{ listen: 80 }] }],
  [
    {
      volumes: [
        { type: 'volume', source: 'data', target: '/a/', read_only: true },
        { type: 'volume', source: 'old', target: '/b' },
        { type: 'volume', target: '/c' },
      ],
    },
    {
      volumes: [
        { path: '/a', scope: 'application', readOnly: true },
        { name: 'legacy', scope: 'external' },
        { scope: 'instance' },
      ],
    },
  ],
  [
    { secrets: [{ source: 'token' }, { source: 'token', target: '/key' }] },
    {
      files: [{ data: 'swordfish' }],
      container: { mounts: [{ target: '/run/secrets/token' }, { target: '/key' }] },
    },
  ],
])('translates %j', (web, request) => {
  expect(read(web)[0]).toMatchObject(request);
});

test('a service without restart runs once, and every service keeps its container', () => {
  const web = { depends_on: { My_db: { condition: 'service_completed_successfully' } } };
  const container = { parameters: [KEEP_CONTAINER] };
  expect(open(web).readServices({})).toMatchObject([
    { restart: 'never', container, dependsOn: [{ service: 'shop-my-db', condition: 'completed' }] },
    { restart: 'never', container, networks: { default: { aliases: ['My_db'] } } },
  ]);
  expect(translate(web).notes).toEqual([]);
});

test.each([
  [false, { mounts: [{ source: '/a' }, { source: '/b' }] }],
  [true, { parameters: [{ value: '/a:/a' }, { value: '/b:/b' }] }],
])(
  'an empty bind means what this Compose means by it: %s',
  (createsHostPathByDefault, container) => {
    const volumes = ['/a', '/b'].map((path) => ({
      type: 'bind',
      source: path,
      target: path,
      bind: {},
    }));
    const [web] = read({ volumes }, {}, { ...local, createsHostPathByDefault });
    expect(web).toMatchObject({ container, constraints: pinned });
  },
);

test('names every key and value that it cannot honour', () => {
  const web = {
    constructor: 1,
    'x-own': 1,
    ipc: 'service:My_db',
    ports: [{ target: 80, published: '80-90', protocol: 'sctp' }],
    volumes: [{ type: 'volume', source: 'data', target: '/d', volume: { nocopy: true } }],
    secrets: [{ source: 'unset' }],
    depends_on: { My_db: { condition: 'service_healthy', required: false } },
    stop_signal: 'SIGRTMIN+3',
    deploy: { future: 1 },
  };
  const topLevel = { models: {}, volumes: { data: { name: 'global', driver: 'nfs' } } };
  expect(
    translate(web, topLevel).issues.map(({ path }) => path.join('.').replace('services.web.', '')),
  ).toEqual([
    ...['volumes.data.driver', 'models', 'constructor', 'ipc'],
    ...['ports.0.published', 'ports.0.protocol', 'volumes.0.volume.nocopy', 'secrets.0'],
    ...['depends_on.My_db.required', 'stop_signal', 'deploy.future'],
  ]);
});

test.each<[object, string]>([
  [{ security_opt: ['seccomp:unconfined', 'seccomp=./profile.json'] }, 'security_opt.1'],
  [{ network_mode: 'bridge', ports: [{ target: 53, protocol: 'udp' }] }, 'ports.0'],
  [{ platform: 'linux/arm64' }, 'platform'],
  [{ blkio_config: { weight: 10, device_read_bps: [] } }, 'blkio_config.device_read_bps'],
  [{ secrets: [{ source: 'token', mode: 0o400 }] }, 'secrets.0.mode'],
])('refuses %j', (web, key) => {
  expect(translate(web).issues.map(({ path }) => path.slice(2).join('.'))).toEqual([key]);
});

test('placement constraints are obeyed', () => {
  const constraints = [
    ...['node.hostname != edge', 'node.labels.disk==ssd'],
    ...['node.role == manager', 'node.platform.os == linux'],
  ];
  const placement = { constraints, max_replicas_per_node: 1, preferences: [{ spread: 'zone' }] };
  const [web] = read({ deploy: { placement }, oom_kill_disable: true, isolation: 'default' });
  expect(web!.constraints).toMatchObject([
    { attribute: 'hostname', not: 'edge' },
    { attribute: 'disk', equals: 'ssd' },
  ]);
});

test.each([
  [
    { deploy: { placement: { constraints: ['node.id==2ivku8'] } } },
    'deploy.placement.constraints.0',
  ],
  [
    { deploy: { placement: { constraints: ['node.platform.os==windows'] } } },
    'deploy.placement.constraints.0',
  ],
  [
    { deploy: { replicas: 2, placement: { max_replicas_per_node: 1 } } },
    'deploy.placement.max_replicas_per_node',
  ],
  [
    { deploy: { resources: { reservations: { generic_resources: [{}] } } } },
    'deploy.resources.reservations.generic_resources',
  ],
  [{ oom_kill_disable: true, mem_limit: '8388608' }, 'oom_kill_disable'],
  [{ isolation: 'hyperv' }, 'isolation'],
])('refuses the restriction %j', (web, key) => {
  expect(translate(web).issues.map(({ path }) => path.slice(2).join('.'))).toEqual([key]);
});

test('an external secret is a named one, and x-secrets puts one into a variable', () => {
  const secrets = { key: { name: 'shop/key', external: true } };
  const web = { secrets: [{ source: 'key' }, { source: 'key', target: '/key' }] };
  const variables = ['PGPASSWORD=secret:shop/db-password'];
  expect(translate({}, { 'x-secrets': variables }).issues).toMatchObject([{ path: ['x-secrets'] }]);
  expect(translate({}, { 'x-secrets': { wbe: variables } }).notes[0]).toMatch(/enabled: wbe$/);
  const [service] = read(web, { secrets, 'x-secrets': { web: variables } });
  expect(service!.files).toBeUndefined();
  expect(service).toMatchObject({
    namedSecrets: [
      { name: 'shop/key', file: 'secrets/key' },
      { name: 'shop/db-password', env: 'PGPASSWORD' },
    ],
    container: {
      mounts: [{ source: 'secrets/key', target: '/run/secrets/key' }, { target: '/key' }],
    },
  });
});

test('accepts a network that spells out what a bridge does anyway', () => {
  const networks = { default: { attachable: true, ipam: { driver: 'default' } } };
  expect(translate({}, { networks }).issues).toEqual([]);
});

test('the errors of the reader and of the master name the key that the user wrote', () => {
  const secrets = { key: { file: '/no/such/file' } };
  expect(() => read({ secrets: [{ source: 'key' }] }, { secrets })).toThrow(
    'compose.yaml: services.web.secrets: ',
  );
  const My_db = { image: 'db', ulimits: { core: 1 }, cap_add: ['ALL'], init: true };
  const file = open({}, { services: { My_db } });
  file.readServices({});
  expect(file.locate('services.shop-my-db: container.parameters.1: no')).toBe(
    'compose.yaml: services.My_db.cap_add: no',
  );
  expect(file.locate('services.shop-my-db: resources: no')).toContain('plan --print');
});

test('the notes of a large file are as short as those of a small one', () => {
  const services = Array.from({ length: 60 }, (_, index) => [
    `s${index}`,
    {
      image: 'app',
      cpu_shares: 2,
      deploy: { placement: {} },
      environment: { [`V${index}`]: null },
    },
  ]);
  const topLevel = { services: Object.fromEntries(services) };
  expect(read({}, topLevel)).toHaveLength(60);
  expect(translate({}, topLevel).notes).toEqual([
    expect.stringMatching(/^ignored.*: cpu_shares$/),
    expect.stringMatching(/^not set.*V4 and 55 more$/),
  ]);
});

test("a volume's written name selects its data, but never that of another volume", () => {
  const web = { volumes: [{ type: 'volume', source: 'data', target: '/d' }] };
  const data = { name: 'blue' };
  expect(read(web, { volumes: { data } })[0]!.volumes).toMatchObject([
    { name: 'blue', scope: 'application' },
  ]);
  expect(translate(web, { volumes: { data, blue: { name: 'shop_blue' } } }).issues).toMatchObject([
    { path: ['volumes', 'data', 'name'] },
  ]);
});

test('different names stay different', () => {
  expect(['a-b', 'a_b'].map(toApplicationName)).toEqual(['a-b', 'a--b']);
  expect(() => toApplicationName('a--b')).toThrow('--project-name');
  const services = { 'a-b': { image: 'x' }, a_b: { image: 'x' } };
  expect(translate({}, { services }).issues).toMatchObject([{ path: ['services', 'a_b'] }]);
});

test('the reference lists every key', () => {
  const reference = readFileSync(
    new URL('../../../docs/services/compose.md', import.meta.url),
    'utf8',
  );
  const ignored = Object.values(ignoredKeys)
    .flat()
    .map((path) => path.split('.').at(-1));
  expect(
    [...Object.keys(rules), ...ignored].filter((key) => !reference.includes(`\`${key}\``)),
  ).toEqual([]);
});

test('x-schedules become the schedules of the application', () => {
  const backup = { cron: '@daily', service: 'My_db', command: 'echo ${{ plain }}' };
  const file = open({}, { 'x-schedules': { backup } });
  file.readServices({});
  expect(file.schedules).toMatchObject({ 'shop-backup': { ...backup, service: 'shop-my-db' } });
  expect(() => read({}, { 'x-schedules': { backup: { ...backup, service: 'db' } } })).toThrow(
    'compose.yaml: x-schedules.backup.service: db is not among the services',
  );
});
