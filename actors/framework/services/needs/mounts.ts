/** A relative mount source is in the sandbox, which each start replaces. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { WrittenService } from '#protocol/services/auto-values.ts';
import { isWithin, listMounts } from '#protocol/services/spec/mounts.ts';
import { listLiveVersions, type Service } from '../model/records.ts';

/**
 * Throws BAD_REQUEST for a relative source that nothing provides, unless the service has it already.
 * The request must still have its `files`.
 */
export function checkRelativeMounts(file: WrittenService, service: Service | undefined): void {
  const { request, settings } = file;
  // The content of an archive is not known here.
  if (request.uris?.length) return;
  const provided = [
    ...(request.files ?? []).map(({ path }) => path),
    ...[...settings.config, ...(request.namedSecrets ?? [])].flatMap(({ file }) => file ?? []),
  ];
  const existing = (service ? listLiveVersions(service) : []).flatMap(listSandboxMounts);
  for (const { field, source, target } of listSandboxMounts(file)) {
    if (provided.some((path) => isWithin(path, source))) continue;
    if (existing.some((one) => one.source === source)) continue;
    throw new MesozooError(
      'BAD_REQUEST',
      `${field}: ${source} would be a new, empty directory in the sandbox at each start: give a volume the path ${target}, list the content in files, or write an absolute path and constrain the hostname`,
    );
  }
}

export function listSandboxMounts({ request }: WrittenService) {
  return listMounts(request).filter(({ kind }) => kind === 'sandbox');
}
