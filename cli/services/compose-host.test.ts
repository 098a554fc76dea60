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
  volumes: { data: { name: 'shop_data' } },
};
const spec = { name: 'shop-db', constraints: [{ attribute: 'hostname', equals: 'here' }] };

/** `engine` has the lines that each command of Docker prints. Returns the warnings. */
async function check(engine: Record<string, string[]>, cluster: object = {}) {
  const warnings: string[] = [];
  const call = async () => ({ agents: [{ hostname: 'here' }], services: [], ...cluster });
  const context = {
    connection: { call },
    report: (line: string) => warnings.push(line),
  };
  const listInEngine = (command: string) => engine[command];
  const file = { application: 'shop', command: 'docker compose', project, listInEngine };
  await checkComposeHost(context as unknown as Context, file, [spec as ServiceInput]);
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

test('names the Docker volumes whose data a new application does not get', async () => {
  const engine = { ps: ['db,exited,shop_data,3fa9,/srv/db'], volume: ['shop_data'] };
  expect(await check(engine)).toContain('Docker volumes shop_data, 3fa9;');
  expect(await check({})).toContain('shop_data, if they exist');
  expect(await check(engine, { services: [{ application: 'shop' }] })).toBe('');
});
