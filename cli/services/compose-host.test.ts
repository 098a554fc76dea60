import { expect, test } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { Context } from '../core/context.ts';
import { checkComposeHost } from './compose-host.ts';

const volumes = [
  { type: 'bind', source: '/srv/db/' },
  { type: 'bind', source: '/etc/localtime', read_only: true },
];
const project = {
  name: 'shop',
  services: { db: { volumes } },
  volumes: { data: { name: 'shop_data' }, media: { name: 'media' } },
};
const spec = { name: 'shop-db', constraints: [{ attribute: 'hostname', equals: 'here' }] };

/** `engine` has the lines that each command of Docker prints. Returns the warnings. */
async function check(engine: Record<string, string[]>, cluster: object = {}, emptyVolumes = false) {
  const warnings: string[] = [];
  const call = async () => ({
    agents: [{ hostname: 'here' }],
    services: [],
    volumes: [],
    name: 'ann',
    ...cluster,
  });
  const context = {
    connection: { call },
    report: (line: string) => warnings.push(line),
  };
  const listInEngine = (command: string) => engine[command];
  const file = {
    application: 'shop',
    command: 'docker compose',
    project,
    listInEngine,
    listEngineVolumes: () => engine.volume,
  };
  await checkComposeHost(context as unknown as Context, file, [spec as ServiceInput], {
    emptyVolumes,
  });
  return warnings.join();
}

test('refuses the paths of a machine without an agent', async () => {
  await expect(check({}, { agents: [{ hostname: 'there' }] })).rejects.toThrow(
    'here, which has no agent',
  );
});

test('refuses to write to a directory beside the container of Compose', async () => {
  await expect(check({ ps: ['db,running,/etc/localtime,/srv/db'] })).rejects.toThrow(
    'Run: docker compose stop',
  );
  const ps = ['db,exited,/srv/db', 'db,running,/etc/localtime', 'other,running,'];
  expect(await check({ ps, volume: [] })).toBe('');
});

test('refuses to start a new application without the data in its Docker volumes', async () => {
  const anonymous = '3f'.repeat(32);
  const ps = [`db,exited,shop_data,shop_old,${anonymous},/srv/db`];
  const engine = { ps, volume: ['shop_data', 'shop_old', 'media', 'other'] };
  await expect(check(engine)).rejects.toThrow(`Docker volumes shop_data, media, ${anonymous}.`);
  expect(await check(engine, {}, true)).toBe('');
  expect(await check({})).toContain('shop_data, media, if they exist');
  expect(await check(engine, { services: [{ application: 'shop' }] })).toBe('');
});

test('refuses a volume of its own where Compose would share that of another project', async () => {
  const [other, own] = ['blog', 'shop'].map((application) => ({
    name: `${application}-media`,
    application,
    owner: 'ann',
  }));
  await expect(check({}, { volumes: [other] })).rejects.toThrow(
    '{name: blog-media, external: true}',
  );
  expect(await check({}, { volumes: [other, own] })).toBe('');
  expect(await check({ volume: [] }, { volumes: [{ ...other, owner: 'bob' }] })).toBe('');
});
