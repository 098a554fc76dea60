/** An application has no record: it consists of the services and volumes that name it (decision 124). */
import { MesozooError } from '#protocol/core/errors.ts';
import { describeApplication, type ScopedName } from '#protocol/services/application/names.ts';
import { getTargetVersion, type Service } from '../model/records.ts';
import type { ServiceStore } from '../store/service-store.ts';

/** Returns the services of the application, which all have one owner; none for `undefined`. */
export function listMembers(store: ServiceStore, application: string | undefined): Service[] {
  if (application === undefined) return [];
  return [...store.services.values()].filter((one) => getApplication(one) === application);
}

/** Throws BAD_REQUEST if the name is that of a service of another application, or of none. */
export function checkMembership(store: ServiceStore, { name, application }: ScopedName): void {
  const service = store.services.get(name);
  if (service === undefined || getApplication(service) === application) return;
  throw new MesozooError(
    'BAD_REQUEST',
    `name: the service ${name} exists, and belongs to ${describeApplication(getApplication(service))}: choose another name, or remove that service`,
  );
}

function getApplication(service: Service): string | undefined {
  return getTargetVersion(service).settings.application;
}
