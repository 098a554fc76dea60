/** `mesozoo service apply`, from the bytes of a file to the request. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { FakeCluster } from '../../testing/fake-cluster.ts';

const directory = mkdtempSync(join(tmpdir(), 'mesozoo-service-file-'));
afterAll(() => rmSync(directory, { recursive: true }));
const head = 'name: web\ncommand: ./run\n';

async function apply(content: string, name = 'web.yaml', options: string[] = []) {
  writeFileSync(join(directory, name), content);
  const cluster = new FakeCluster();
  cluster.env = { TOKEN: 'swordfish', OTHER: 'x' };
  const result = await cluster.run('service', 'apply', join(directory, name), ...options);
  return { ...result, sent: cluster.requests.map(({ request }) => request) };
}

test('sends the files and secrets that the file names, and nothing else of the caller', async () => {
  writeFileSync(join(directory, 'run'), '#!/bin/sh\n', { mode: 0o755 });
  writeFileSync(join(directory, 'logo'), Buffer.of(0xff));
  writeFileSync(join(directory, 'key'), 'private\n');
  const { sent } = await apply(`${head}$schema: x
x-small: &small {cpus: 0.1}
resources: {<<: *small, mem: 32}
secrets: [TOKEN, KEY=@key]
files: [{path: run}, {path: a/b, source: logo}, {path: empty, data: ''}]`);
  expect(sent).toEqual([
    {
      name: 'web',
      command: './run',
      resources: { cpus: 0.1, mem: 32 },
      secrets: { TOKEN: 'swordfish', KEY: 'private' },
      files: [
        { path: 'run', data: '#!/bin/sh\n', executable: true },
        { path: 'a/b', dataBase64: '/w==' },
        { path: 'empty', data: '' },
      ],
    },
  ]);
});

test.each([
  ['retry: {attempts: 3}', /web.yaml:3: retry: only tasks .* use restart/],
  ['held: true\nreplicas: 2', /:3: held: only tasks .*\n.*:4: replicas: unknown field: use count/],
  ['listen: [9000, 9001]', /:3: listen: .*its own listen, in ports/],
  ['ports: ["8080:80"]', /:3: ports.0: .*containerPort: 80/],
  ['constructor: 1', /:3: constructor: unknown field/],
  ['update:\n  canary: 1\n  maxSurg: 2', /:5: update.maxSurg: .*Did you mean "maxSurge"/],
  ['config:\n- {key: a, env: A}\n- {key: b, fiel: b}', /:5: config.1.fiel: .*"file"/],
  ['x-env: &env\n  PORT: 80\nenv: *env', /:4: env.PORT: .*put it in quotes/],
  ['count: many', /:3: count: .*"per-agent"/],
  ['listen: 8000', /:3: listen: .*resources.ports/],
  ['healthCheck: {tcp: {}}', /:3: healthCheck: .*resources.ports to 1/],
  ['readinessCheck: {tcp: {port: PORT3}}', /:3: readinessCheck: .*resources.ports to 4/],
  ['secrets: [MISSING]', /:3: secrets: MISSING: no such variable.*--env-file/],
  ['secrets: {TOKEN: swordfish}', /:3: secrets: expected a list of names/],
  ['files:\n- path: missing', /:4: files.0: .*missing: there is no such file/],
  ['files: [{path: a, source: b, data: c}]', /:3: files.0: give only one/],
  ['name: again', /unique at line 3/],
  ['---\nname: other', /each service in a file of its own/],
])('refuses %j', async (fields, message) => {
  const result = await apply(head + fields);
  expect(result).toMatchObject({ exitCode: 2, sent: [], stderr: expect.stringMatching(message) });
  expect(result.stderr).not.toContain('swordfish');
});

test('names the line in JSON and in an empty file', async () => {
  const json = JSON.stringify({ command: 'x', name: 'Web' }, undefined, '\t');
  expect((await apply(json, 'web.json')).stderr).toMatch(/web.json:3: name: /);
  expect((await apply('')).stderr).toMatch(/web.yaml:1: expected the fields of a service/);
});

test('a file of release 1.0 is sent as it is, with warnings for what looks like a reference', async () => {
  const service = { name: 'web', argv: ['a', '${PORT0}'], env: { A: '${{ var.A }} $${{' } };
  const { sent, stderr } = await apply(JSON.stringify(service, undefined, 1));
  expect(sent).toEqual([service]);
  expect(stderr).toMatch(/:5: argv.1: \$\{PORT0\} stays.*port\.0.*\n.*:8: env.A: .*interpolate/);
});

test('fills in variables, and leaves the other references to the agent', async () => {
  writeFileSync(join(directory, '.env'), '# comment\nTAG=overridden\nN=3\nPASSWORD="p w"\nX=1\n');
  writeFileSync(join(directory, 'conf'), '${{ var.V }} ${{ index }} ${home}');
  const options = ['--env-file', join(directory, '.env'), '--var', 'TAG=v2'];
  const { sent, stderr } = await apply(
    `variables: {TAG: v1, N: null, V: 1.10, ODD: "a; \${{ index }}$"}
x-base: &base {count: "\${{ var.N }}", env: {N: "\${{ var.N }}"}}
services:
  db: {<<: *base, image: "db:\${{ var.TAG }}", command: "run \${{ var.TAG }}"}
  web:
    command: run \${{ var.ODD }} $\${{ \${HOME}
    env: {A: "\${{ var.ODD }}\${{ secret.PASSWORD }}"}
    secrets: [PASSWORD, TOKEN]
    ports: [{name: http}, {name: admin}]
    readinessCheck: {tcp: {port: "\${{ port.admin }}"}}
    files: [{path: conf, template: true}, {path: raw, data: "\${{ var.V }}"}]`,
    'app.yaml',
    options,
  );
  const db = { name: 'db', count: 3, env: { N: '3' }, image: 'db:v2', command: 'run v2' };
  const web = expect.objectContaining({
    interpolate: true,
    command: 'run ${{ "a; ${{ index }}$" }} $${{ ${HOME}',
    env: { A: 'a; $${{ index }}${{ "$" }}${{ secret.PASSWORD }}' },
    secrets: { PASSWORD: 'p w', TOKEN: 'swordfish' },
    readinessCheck: { tcp: { port: 'PORT1' } },
    files: [
      { path: 'conf', template: true, data: '1.10 ${{ index }} ${home}' },
      { path: 'raw', data: '${{ var.V }}' },
    ],
  });
  expect(sent).toEqual([{ services: [db, web] }]);
  expect(stderr).toMatch(/warning: .*services.web.files.1: .*set template: true/);
});

test.each([
  ['count: ${{ var.N }}', /app.yaml:6: services.web.count: .*is required: pass --var N=/],
  ['count: ${{ var.TOKEN }}', /:6: services.web.count: .*"per-agent"/],
  ['env: {A: "${{ var.B }}"}', /:6: services.web.env.A: .*no such variable/],
  ['env: {A: "${{ prot.http }}"}', /:6: services.web.env.A: .*expected var.NAME/],
  ['env: {A: "${{ index"}', /:6: services.web.env.A: .*expected var.NAME/],
  ['env: {A: "${{ port.http }}"}', /:6: services.web.env.A: .*no such port/],
  ['env: {A: "${{ secret.A }}"}', /:6: services.web.env.A: .*add A to secrets/],
  ['env: {A: "${{ var.TOKEN }}"}\n  other: {secrets: [TOKEN]}', /:6: .*use secret.TOKEN/],
  ['labels: &cycle {a: *cycle}', /:6: services.web.labels.a: /],
  ['cwd: /${{ index }}', /:6: services.web.cwd: .*only var.NAME/],
  ['env: {A: ${{ index }}}', /in quotes/],
  ['files: [{path: a, template: true, data: "${{ x }}"}]', /:6: services.web.files.0.data: /],
  ['beforeDeploy: {timeoutSeconds: 1}', /:6: services.web.beforeDeploy: give either/],
  ['depends_on: [db]', /:6: services.web.depends_on: .*use dependsOn/],
  ['name: other', /:6: services.web.name: the key is the name/],
  ['count: 1\n  Bad: {}', /:7: services.Bad: a service name/],
  ['count: 1\nlinks: {}', /:7: links: unknown field/],
])('refuses an application whose last service has %j', async (fields, message) => {
  const first = 'variables: {N: null, TOKEN: x}\nservices:\n  db: {command: a}\n';
  const result = await apply(`${first}  web:\n    command: b\n    ${fields}`, 'app.yaml');
  expect(result).toMatchObject({ exitCode: 2, sent: [], stderr: expect.stringMatching(message) });
});

test('refuses a --var that the file does not know', async () => {
  const result = await apply(head, 'web.yaml', ['--var', 'TAG=1']);
  expect(result).toMatchObject({
    exitCode: 2,
    sent: [],
    stderr: expect.stringMatching(/--var TAG/),
  });
});

test.each([
  ['name: My_App', /:1: name: an application name/],
  [`name: ${'x'.repeat(61)}`, /:2: services.db: the full name .* more than 63/],
  ['volumes: {data: {}}', /:1: volumes: .*add a name/],
  ['name: a\nvolumes: [data]', /:2: volumes: expected a map/],
  ['name: a\nvolumes: {data: {}}', /:3: services.db.volumes.0.sizeMiB: .*scope: instance/],
])('refuses an application with %j', async (header, message) => {
  const result = await apply(
    `${header}\nservices: {db: {command: a, volumes: [{name: data, sizeMiB: 1}]}}`,
  );
  expect(result).toMatchObject({ exitCode: 2, sent: [], stderr: expect.stringMatching(message) });
});

test('only the name or an option makes a file a Compose file', async () => {
  const compose = 'services: {web: {image: app, ports: ["80:80"]}}';
  expect((await apply(compose, 'prod.yaml')).stderr).toMatch(/is a Compose file, pass --compose/);
  expect((await apply(head, 'web.yaml', ['-p', 'shop'])).stderr).toMatch(/are for Compose files/);
  expect((await apply(head, 'compose.yaml', ['--no-compose'])).sent).toHaveLength(1);
  const withoutDocker = await apply(compose, 'compose.yaml', ['--var', `PATH=${directory}`]);
  expect(withoutDocker).toMatchObject({
    sent: [],
    stderr: expect.stringMatching(/install Compose/),
  });
});

describe('schedules', () => {
  const application = `name: shop
variables: { AT: '30 2 * * *', DB: main, LIMIT: 60 }
services: { web: { command: ./run } }
schedules:
`;
  /** The fake cluster has no services, and fails the request that has the schedules. */
  async function applySchedules(lines: string, refusal = 'enough') {
    writeFileSync(join(directory, 'app.yaml'), application + lines);
    const cluster = new FakeCluster();
    cluster.replies['user.get'] = () => ({ name: 'ada' });
    cluster.replies['service.list'] = () => ({ services: [] });
    cluster.replies['volume.list'] = () => ({ volumes: [], more: false });
    cluster.replies['service.applyAll'] = () => {
      throw new MesozooError('BAD_REQUEST', refusal);
    };
    const { stderr } = await cluster.run('service', 'apply', join(directory, 'app.yaml'));
    return { stderr, sent: cluster.requests.at(-1)?.request.schedules };
  }

  test('get their full names and variables, and a literal command', async () => {
    const { sent } = await applySchedules(`  backup:
    cron: \${{ var.AT }}
    service: web
    command: dump \${{ var.DB }} '$\${{ x }}'
    timeoutSeconds: \${{ var.LIMIT }}`);
    const command = "dump main '${{ x }}'";
    expect(sent).toMatchObject({
      'shop-backup': { cron: '30 2 * * *', service: 'shop-web', command, timeoutSeconds: 60 },
    });
  });

  test.each([
    [
      'service: db, command: a',
      /:5: schedules.backup.service: db is not among the services: use web/,
    ],
    ['service: web', /:5: schedules.backup: give one of command, argv and function/],
    ['service: web, command: a, tz: UTC', /:5: schedules.backup.*tz/],
    ["service: web, command: 'a ${{ var.AT }}'", /schedules.backup.command: .*service's env/],
    ["service: web, argv: [a, '${{ secret.A }}']", /schedules.backup.argv.1: .*service's env/],
  ])('are refused with %s', async (fields, message) => {
    expect(await applySchedules(`  backup: { cron: '@daily', ${fields} }`)).toEqual({
      stderr: expect.stringMatching(message),
      sent: undefined,
    });
  });

  test("have the line of a master's refusal", async () => {
    const lines = '  backup: { cron: often, service: web, command: a }';
    const { stderr } = await applySchedules(lines, 'schedules.shop-backup: not valid');
    expect(stderr).toContain('app.yaml:5: schedules.backup: not valid');
  });
});
