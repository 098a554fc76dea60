import { expect, test } from 'vitest';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import type { Context } from '../core/context.ts';
import { checkLeftovers } from './leftovers.ts';

const db = { name: 'new-db', volumes: [{ name: 'data', scope: 'application' }] };
const image = { name: 'new-db', image: 'db' };
const external = { ...db, volumes: [...db.volumes, { name: 'old-data', scope: 'external' }] };

/** A name begins with that of its application. */
function check(spec: object, services: string[], volumes: string[], options = {}) {
  const toView = (name: string) => ({ name, owner: 'ann', application: name.split('-')[0] });
  const reply = { name: 'ann', services: services.map(toView), volumes: volumes.map(toView) };
  const context = { connection: { call: async () => reply }, report: () => undefined };
  const specs = [{ ...spec, application: 'new' } as ServiceInput];
  return checkLeftovers(context as unknown as Context, specs, options);
}

test.each([
  ['that runs', db, ['old-db'], ['old-data', 'old-unused']],
  ['that was removed', db, [], ['old-data']],
  ['that was removed, with data in the VOLUME of an image', image, [], ['old-db-at.var.db-0']],
])('a new name is refused for an application %s', async (_, spec, services, volumes) => {
  await expect(check(spec, services, volumes)).rejects.toThrow(`${volumes[0]}. To keep the data`);
  for (const options of [{ emptyVolumes: true }, { projectName: 'new' }])
    await check(spec, services, volumes, options);
});

test.each([
  ['another with other services', db, ['old-db', 'old-web'], ['old-data']],
  ['a removed one with other volumes', db, [], ['old-data', 'old-uploads']],
  ['another that only shares the name of a service', image, ['old-db'], ['old-db-at.var.db-0']],
  ['its own volumes', db, ['old-db'], ['old-data', 'new-data']],
  ['the volume that it mounts', external, ['old-db'], ['old-data']],
])('an application starts beside %s', async (_, spec, services, volumes) => {
  await expect(check(spec, services, volumes)).resolves.toBeUndefined();
});
