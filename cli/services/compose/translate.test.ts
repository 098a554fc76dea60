import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { stringify } from 'yaml';
import { ServiceFile } from '../file/service-file.ts';
import type { LocalFacts } from './rule.ts';
import { findComposeKey, rules, toApplicationName, translateProject } from './translate.ts';

const local: LocalFacts = {
  hostname: 'here',
  images: new Set(['shop-web']),
  variables: { TOKEN: 'swordfish' },
  createsHostPathByDefault: false,
  composeCommand: 'docker compose',
};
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

/** Returns the requests that `apply` would send. */
function read(...args: Parameters<typeof translate>) {
  return open(...args).readServices({});
}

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

test('a service without restart is restarted after a failure, unless another awaits its end', () => {
  const web = { depends_on: { My_db: { condition: 'service_completed_successfully' } } };
  expect(read(web)).toMatchObject([
    { restart: 'on-failure', dependsOn: [{ service: 'shop-my-db', condition: 'completed' }] },
    { restart: 'never', networks: { default: { aliases: ['My_db'] } } },
  ]);
  expect(translate(web).notes).toEqual([expect.stringMatching(/^web will be restarted/)]);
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
    ipc: 'shareable',
    ports: [{ target: 80, published: '80-90', protocol: 'sctp' }],
    volumes: [{ type: 'volume', source: 'data', target: '/d', volume: { nocopy: true } }],
    secrets: [{ source: 'unset' }],
    depends_on: { My_db: { condition: 'service_started', restart: true } },
    stop_signal: 'SIGRTMIN+3',
    deploy: { placement: { constraints: [] }, update_config: {} },
  };
  const topLevel = { models: {}, volumes: { data: { name: 'global', driver: 'nfs' } } };
  expect(
    translate(web, topLevel).issues.map(({ path }) => path.join('.').replace('services.web.', '')),
  ).toEqual([
    ...['volumes.data.driver', 'models', 'volumes.data.name', 'constructor', 'ipc'],
    ...['ports.0.published', 'ports.0.protocol', 'volumes.0.volume.nocopy', 'secrets.0'],
    ...[
      'depends_on.My_db.restart',
      'stop_signal',
      'deploy.placement.constraints',
      'deploy.update_config',
    ],
  ]);
});

test.each<[object, string]>([
  [{ security_opt: ['seccomp:unconfined', 'seccomp=./profile.json'] }, 'security_opt.1'],
  [{ network_mode: 'bridge', ports: [{ target: 53, protocol: 'udp' }] }, 'ports.0'],
])('refuses %j', (web, key) => {
  expect(translate(web).issues.map(({ path }) => path.slice(2).join('.'))).toEqual([key]);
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

test('different names stay different', () => {
  expect(['a-b', 'a_b'].map(toApplicationName)).toEqual(['a-b', 'a--b']);
  expect(() => toApplicationName('a--b')).toThrow('--project-name');
  const services = { 'a-b': { image: 'x' }, a_b: { image: 'x' } };
  expect(translate({}, { services }).issues).toMatchObject([{ path: ['services', 'a_b'] }]);
});

test('the reference lists every key', () => {
  const reference = readFileSync(
    new URL('../../../docs/reference/services/compose.md', import.meta.url),
    'utf8',
  );
  expect(Object.keys(rules).filter((key) => !reference.includes(`\`${key}\``))).toEqual([]);
});
