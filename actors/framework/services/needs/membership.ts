/**
 * An application has no record: it consists of the services and volumes that name it
 * (docs/design/services.md#applications).
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { ServiceSettings } from '#protocol/services/service-spec.ts';
import { describeApplication, type ScopedName } from '#protocol/services/spec/names.ts';
import { listVolumesIn } from '#protocol/services/spec/volumes.ts';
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

/**
 * Throws VOLUME_IN_USE if the service would begin to write to a volume beside one that is not in its
 * file, `listed`. A database that is renamed in the file would otherwise run twice on its data.
 */
export function checkUnlistedWriters(
  store: ServiceStore,
  settings: ServiceSettings,
  listed: readonly string[],
): void {
  const current = store.services.get(settings.name);
  const before = current ? listWritten(getTargetVersion(current).settings) : [];
  const added = listWritten(settings).filter((name) => !before.includes(name));
  for (const other of listMembers(store, settings.application)) {
    const volume = listWritten(getTargetVersion(other).settings).find((one) => added.includes(one));
    if (volume !== undefined && !listed.includes(other.name))
      throw new MesozooError(
        'VOLUME_IN_USE',
        `volumes: the service ${other.name} is not in the file, and writes to ${volume} too: run "mesozoo service rm ${other.name}" first, or keep it in the file`,
      );
  }
}

function listWritten(settings: ServiceSettings): string[] {
  return listVolumesIn(settings, 'application').flatMap(({ name, readOnly }) =>
    readOnly ? [] : name,
  );
}

function getApplication(service: Service): string | undefined {
  return getTargetVersion(service).settings.application;
}
