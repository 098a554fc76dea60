/** Runs the same files under Compose and under mesozoo. MESOZOO_TEST_LONG=1 runs all cases. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { removeSlowNotices } from '#tests/support/slow-notices.ts';
import { listGuideSteps } from '../../../guide-steps.ts';
import { isLong } from '../../../long-form.ts';
import { ImageHost } from '../host.ts';
import { cases } from './cases.ts';
import { buildImages } from './images.ts';
import { POLLING, RunningProject } from './project.ts';

const read = (path: string) =>
  readFileSync(resolve(import.meta.dirname, '../../../..', path), 'utf8');
let host: ImageHost;

beforeAll(async () => {
  const env = { MESOZOO_CPUS: '1', MESOZOO_MEM: '1024' };
  host = await ImageHost.open({ up: ['--proxy-host=0.0.0.0'], env });
  await buildImages(host);
}, 300_000);
afterAll(() => host?.close(), 300_000);

describe('a Compose file', { concurrent: true, timeout: 900_000 }, () => {
  test.each(cases.filter(({ isShort }) => isLong || isShort))(
    '$name behaves as under Compose through a crash, an update, down and up',
    async (example) => {
      const expected = new Map<string, string>();
      const theirs = new RunningProject(host, 'compose', example);
      for await (const phase of theirs.runPhases())
        expected.set(phase, await vi.waitFor(() => theirs.observe(phase), POLLING));
      expect(expected.get('update')).toContain(example.shows);

      const ours = new RunningProject(host, 'mesozoo', example);
      for await (const phase of ours.runPhases())
        await vi.waitFor(
          async () => expect(await ours.observe(phase), phase).toBe(expected.get(phase)),
          POLLING,
        );
    },
  );

  test('gets an external secret as a file and as a variable, and keeps it in a rollback', async () => {
    const apply = (tag: number) => {
      const cwd = host.write('vault', {
        'compose.yaml': `
services:
  web:
    image: proxy:${tag}
    user: "1234"
    command: [sh, -c, "trap exit TERM; sleep 100000 & wait"]
    healthcheck: { test: "true", interval: 1s }
    labels: [vault=yes]
    secrets: [password]
secrets: { password: { external: true, name: vault/password } }
x-secrets: { web: [PASSWORD=secret:vault/password] }`,
      });
      return host.shell('mesozoo service apply compose.yaml', { cwd });
    };
    await expect(apply(1)).rejects.toThrow('there is no secret vault/password');
    await host.shell('echo old | mesozoo secret set vault/password');
    await apply(1);
    await apply(2);
    await host.shell('echo new | mesozoo secret set vault/password');
    await host.mesozoo('service', 'rollback', 'vault-web');
    const script = 'echo $PASSWORD $(cat /run/secrets/password)';
    expect(await host.shell(`docker exec $(docker ps -lqf label=vault) sh -c '${script}'`)).toBe(
      'new new\n',
    );
  });

  test('keeps the host names of its replicas, under which they resolve', async () => {
    const apply = (tag: number) => {
      const cwd = host.write('named', {
        'compose.yaml': `
services:
  queue:
    image: proxy:${tag}
    command: [sh, -c, "mkdir -p /store/$$HOSTNAME; exec serve 80 /store/$$(hostname)"]
    healthcheck: { test: wget -q --spider $$HOSTNAME/log, interval: 1s, retries: 60 }
    labels: [named=yes]
    restart: always
    deploy: { replicas: 2 }
    volumes: [/store]`,
      });
      return host.shell('mesozoo service apply compose.yaml', { cwd });
    };
    const readLogs = () =>
      host.shell(
        'docker exec $(docker ps -lqf label=named) wget -Y off -qO- named-queue-0/log named-queue-1/log',
      );
    const afterCrash = 'started 1 as 0\n'.repeat(2);
    await apply(1);
    await host.shell('docker kill $(docker ps -qf label=named)');
    await vi.waitFor(async () => expect(await readLogs()).toBe(afterCrash.repeat(2)), POLLING);
    await apply(2);
    expect(await readLogs()).toBe(`${afterCrash}stopped by TERM\nstarted 2 as 0\n`.repeat(2));
  });

  test('sees the disks below a read-only mount, and is told of exactly those that it can write', async () => {
    const cwd = host.write('disks', {
      'compose.yaml': `
services:
  backup:
    image: proxy:1
    command: [sh, -c, 'cat /in/*/file >/out/seen; for d in /in /in/* /labelled/a*; do ! touch "$$d/new" || echo $$d; done >/out/written']
    volumes:
      - ./media:/in:ro
      - ./media/listed:/in/listed:ro,z
      - ./media:/labelled:ro,z
      - ./media/listed:/labelled/listed:ro
      - ./out:/out`,
    });
    const script = `for disk in "a disk" listed locked; do
        mkdir -p "media/$disk"; mount -t tmpfs tmpfs "media/$disk"; echo $disk >"media/$disk/file"
      done
      mount -o remount,ro media/locked
      trap 'umount media/*' EXIT
      mesozoo service apply compose.yaml 2>&1`;
    const output = await host.shell(script, { cwd });
    expect(read(`${cwd}/out/seen`)).toBe('a disk\nlisted\nlocked\n');
    const written = read(`${cwd}/out/written`).trim().replaceAll('\n', ', ');
    // Which of the two holds depends on the engine.
    expect(['', '/in/a disk, /labelled/a disk']).toContain(written);
    expect(/mount are writable \((.*?)\)/.exec(output)?.[1] ?? '', output).toBe(written);
  });

  test('of the guide runs as written, and its bad update rolls back by itself', async () => {
    const guide = read('docs/services/compose.md');
    const compose = read('examples/compose/compose.yaml');
    expect(guide).toContain(compose);
    const cwd = host.write('guide', { 'compose.yaml': compose });
    await host.build('busybox:1.37');
    const steps = listGuideSteps(guide);
    expect(steps.length).toBeGreaterThan(5);
    if (isLong) steps.push(...listGuideSteps(read('docs/tutorials/compose.md')));
    for (const { command, pattern } of steps) {
      const output = await host.shell(`exec 2>&1; ${command}`, { cwd });
      expect(removeSlowNotices(output), command).toMatch(pattern);
    }
  });

  test.each(isLong ? ['compose', 'mesozoo'] : [])(
    'whose tag moves to a broken image: %s',
    async (system) => {
      const image = `127.0.0.1:5001/moving-${system}`;
      const port = system === 'compose' ? 8020 : 8021;
      const cwd = host.write(`moving-${system}`, {
        'compose.yaml': `services: { web: { image: "${image}", pull_policy: always, ports: ["${port}:3000"] } }`,
      });
      const publishAndUpdate = async (source: string) => {
        await host.shell(
          `docker tag ${source} ${image}; docker push ${image}; docker rmi ${image}`,
        );
        const up =
          system === 'compose' ? 'docker compose up --wait' : 'mesozoo service apply compose.yaml';
        await host.run(up.split(' '), { cwd });
        return (await host.run(['curl', '-fsm30', `127.0.0.1:${port}/log`])).stdout;
      };
      expect(await publishAndUpdate('app:1')).toContain('started 1');
      const reply = await publishAndUpdate(await host.build(`broken-${system}`, ['CMD ["false"]']));
      expect(reply).toBe(system === 'compose' ? '' : 'started 1 as 1000\n');
      if (system === 'mesozoo')
        expect(await host.request('service.status', { name: 'moving-mesozoo-web' })).toMatchObject({
          deploymentState: 'rolledBack',
        });
    },
  );

  test('with a terminal or an open input has logs, runs commands, and shares no network', async () => {
    const cwd = host.write('terminal', {
      'compose.yaml': `
x-base: &base
  image: app:1
  entrypoint: []
  command: [sh, -c, "echo waiting >&2; exec cat"]
  healthcheck: { test: "true", interval: 2s }
  stop_signal: SIGKILL
services:
  input: { <<: *base, stdin_open: true, environment: [A=$UNSET, B=$UNSET] }
  terminal: { <<: *base, tty: true }
networks: { default: { name: common } }`,
    });
    const run = (words: string) => host.shell(`mesozoo service ${words} 2>&1`, { cwd });
    const [output] = await Promise.all(
      ['one', 'two'].map((name) => run(`apply compose.yaml -p ${name}`)),
    );
    expect(output).toContain('do not share these networks, even under the same name: common');
    expect(output!.match(/UNSET/g)).toHaveLength(1);
    expect(await run('logs one-terminal')).toContain('│ waiting');
    const answer = await run('run one-input -- sh -c "cat; nslookup -type=a terminal."');
    expect(answer.match(/^Name:/gm)).toHaveLength(1);
    await Promise.all(['one', 'two'].map((name) => run(`rm -a ${name}`)));
  });

  test('is refused with every key that cannot be honoured, and changes nothing', async () => {
    const cwd = host.write('refused', {
      'prod.yaml': `
services:
  fine: { image: "app:1" }
  web:
    build: .
    profiles: [site]
    platform: wasi/wasm
    cgroup_parent: own
    networks: { default: { ipv4_address: 172.20.0.2 } }
networks: { default: { ipam: { config: [{ subnet: 172.20.0.0/24 }] } } }`,
    });
    const apply = 'mesozoo service apply --compose prod.yaml --profile site -p other';
    const { code, output } = await host.run(apply.split(' '), { cwd });
    expect(code).toBe(2);
    expect(output.match(/(?<=^mesozoo: prod.yaml: )[\w.]+/gm)).toEqual([
      'networks.default.ipam.config',
      'services.web.cgroup_parent',
      'services.web.build',
      'services.web.platform',
      'services.web.networks.default.ipv4_address',
    ]);
    expect(output).toContain('Run: docker compose -f prod.yaml -p other --profile site build web');
    expect(JSON.stringify(await host.request('service.list'))).not.toContain('other');
  });

  test.each([
    ['utf16le', '\uFEFFPW=hunter2\n', 'is UTF-16LE text'],
    ['latin1', 'A=b\nPW=hunter2ü\n', 'is not UTF-8 text: line 2'],
    ['utf8', 'A=b\rPW=hunter2\r', 'ends its lines with CR alone'],
  ] as const)(
    'is refused for an env_file in %s that Compose misreads',
    async (encoding, text, cause) => {
      const cwd = host.write(`env-${encoding}`, {
        'compose.yaml': 'services: {web: {image: "app:1", env_file: "$STAGE.env"}}',
        '.env': 'STAGE=prod',
      });
      writeFileSync(join(cwd, 'prod.env'), text, encoding);
      const { output } = await host.run('mesozoo service plan compose.yaml'.split(' '), { cwd });
      expect(output).toContain(`prod.env ${cause}`);
      expect(output).not.toContain('hunter2');
    },
  );
});

// It stops the cluster, so it runs after the others.
test('a restart keeps the files of a container, and a command without restart runs once', {
  timeout: 900_000,
}, async () => {
  const cwd = host.write('kept', {
    'compose.yaml': `
x-base: &base
  image: proxy:1
  command: [sh, -c, "cat /run/secrets/row >>/tmp/rows; exec serve 80 /tmp"]
  healthcheck: { test: wget -q --spider 127.0.0.1/rows, interval: 1s, retries: 60 }
  restart: always
  labels: [kept=yes]
  secrets: [row]
services:
  bridged: { <<: *base, network_mode: bridge, ports: ["8031:80"] }
  counter:
    <<: *base
    ports: ["8030:80"]
    networks: [default, second]
    volumes: [up:/uploads]
networks: { second: }
secrets: { row: { file: row } }
volumes: { up: }`,
    row: 'row\n',
    'once.yaml': `
services:
  migrate:
    image: proxy:1
    command: [sh, -c, "echo applied >>/uploads/log; exit 1"]
    volumes: [up:/uploads]
volumes: { up: { name: kept-up, external: true } }`,
  });
  const run = (script: string) => host.shell(script, { cwd });
  const exec = (script: string) =>
    run(`docker exec $(docker ps -qf name=kept-counter) sh -c '${script}'`);
  const expectRows = (count: number) =>
    vi.waitFor(async () => {
      for (const port of [8030, 8031])
        expect(await run(`curl -fsm30 127.0.0.1:${port}/rows`)).toBe('row\n'.repeat(count));
    }, POLLING);
  await run('mesozoo service apply compose.yaml');
  await run('docker kill $(docker ps -qf label=kept)');
  await expectRows(2);
  await run('mesozoo service restart -f compose.yaml');
  await expectRows(3);
  await host.shell('mesozoo down; mesozoo up --detach --no-example');
  await expectRows(4);
  expect(await exec('ls /sys/class/net; wget -Y off -qO- counter/rows | wc -l')).toBe(
    'eth0\neth1\nlo\n4\n',
  );

  await run('! mesozoo service apply --compose once.yaml -p once');
  expect(await host.request('service.status', { name: 'once-migrate' })).toMatchObject({
    state: 'failed',
  });
  expect(await exec('cat /uploads/log')).toBe('applied\n');

  await run('mesozoo service rm -f compose.yaml; mesozoo service apply compose.yaml');
  await expectRows(1);
  expect(await run('docker ps -aqf label=kept | wc -l')).toBe('2\n');
});

test('no project starts on an empty volume beside the one that Compose would mount', {
  timeout: 900_000,
}, async () => {
  const apply = async (project: string, volume: string, options = '') => {
    const cwd = host.write(project, {
      'compose.yaml': `
services:
  main:
    image: proxy:1
    command: [sh, -c, "touch /up/${project}; trap exit TERM; sleep 100000 & wait"]
    healthcheck: { test: test -e /up/writer, interval: 1s, retries: 60 }
    volumes: [up:/up]
volumes: { up: ${volume} }`,
    });
    await host.shell(`mesozoo service apply ${options} compose.yaml`, { cwd });
  };
  await host.docker('volume', 'create', 'photos');
  await expect(apply('writer', '{ name: photos }')).rejects.toThrow('Docker volumes photos');
  await apply('writer', '{ name: photos }', '--empty-volumes');
  const external = '{name: writer-photos, external: true}';
  await expect(apply('reader', '{ name: photos }')).rejects.toThrow(external);
  await apply('reader', external);
  await host.shell('mesozoo service rm -a reader; mesozoo service rm -a writer --volumes');
});
