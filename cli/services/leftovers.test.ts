import { expect, test } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { Context } from '../core/context.ts';
import { checkLeftovers } from './leftovers.ts';

const db = { name: 'new-db', volumes: [{ name: 'data', scope: 'application' }] };
const image = { name: 'new-db', image: 'db' };
const external = { ...db, volumes: [...db.volumes, { name: 'old-data', scope: 'external' }] };

/** A name begins with that of its application, unless it is `db-…`. All services run `db:1`. */
function check(spec: object | object[], services: string[], volumes: string[], options = {}) {
  const toView = (name: string) => {
    const application = name.startsWith('db-') ? undefined : name.split('-')[0];
    return { name, owner: 'ann', application };
  };
  const reply = {
    name: 'ann',
    services: services.map(toView),
    volumes: volumes.map(toView),
    image: { name: 'db:1' },
  };
  const context = { connection: { call: async () => reply }, report: () => undefined };
  const specs = [spec].flat().map((one) => ({ ...one, application: 'new' }) as ServiceInput);
  return checkLeftovers(context as unknown as Context, specs, options);
}

test.each([
  ['that runs', db, ['old-db'], ['old-data', 'old-unused']],
  ['that was removed', db, [], ['old-data']],
  ['that was removed, with data in the VOLUME of an image', image, [], ['old-db-at.var.db-0']],
  ['that runs, with data in the VOLUME of an image', image, ['old-db'], ['old-db-at.var.db-0']],
])('a new name is refused for an application %s', async (_, spec, services, volumes) => {
  await expect(check(spec, services, volumes)).rejects.toThrow(`${volumes[0]}. To keep the data`);
  for (const options of [{ emptyVolumes: true }, { projectName: 'new' }])
    await check(spec, services, volumes, options);
});

test.each([
  ['another with other services', db, ['old-db', 'old-web'], ['old-data']],
  ['a removed one with other volumes', db, [], ['old-data', 'old-uploads']],
  [
    'another that only shares the name of a service',
    { ...image, image: 'web' },
    ['old-db'],
    ['old-db-at.var.db-0'],
  ],
  ['its own volumes', db, ['old-db'], ['old-data', 'new-data']],
  ['the volume that it mounts', external, ['old-db'], ['old-data']],
])('an application starts beside %s', async (_, spec, services, volumes) => {
  await expect(check(spec, services, volumes)).resolves.toBeUndefined();
});

test.each([
  ['was removed', [], 'new-sql-at.var.db-0', '/var/db'],
  ['still runs', ['new-sql'], 'new-sql-at.var.db-0', '/var/db'],
  ['had no application', [], 'db-at.var.db-0', '/var/db'],
  ['had a path that its volume does not spell', [], 'new-sql-at.my.db_1k3-0', '…'],
])("a service is refused the image's VOLUME of one that %s", async (_, services, name, path) => {
  await expect(check(image, services, [name])).rejects.toThrow(
    `mount {name: ${name}, path: ${path}, scope: external}. To start with empty volumes, pass --empty-volumes`,
  );
  await check(image, services, [name], { emptyVolumes: true });
  await check({ ...image, volumes: [{ name, path: '/var/db', scope: 'external' }] }, [], [name]);
});

test.each([
  ['another service of the file', [image, { ...image, name: 'new-sql' }], []],
  ['a former one, if it has its own', image, ['new-db-at.var.db-0']],
  ['a former one, if it has no image', { name: 'new-db' }, []],
])("a service starts beside the image's VOLUME of %s", async (_, spec, own) => {
  await expect(check(spec, ['new-sql'], ['new-sql-at.var.db-0', ...own])).resolves.toBeUndefined();
});
