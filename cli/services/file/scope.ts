/** Replaces the short names in a service of a named application by those of the cluster. */

import { getField, getTextKind, listStrings } from '#protocol/services/interpolation/fields.ts';
import { formatParts, type Part, parseText } from '#protocol/services/interpolation/syntax.ts';
import type { ServiceInput } from '#protocol/services/service-spec.ts';
import { toFullName } from '#protocol/services/spec/names.ts';
import { type ApplicationNetworks, DEFAULT_NETWORK } from '#protocol/services/spec/networks.ts';
import type { ApplicationVolumes, ServiceVolume } from '#protocol/services/spec/volumes.ts';
import type { FieldIssue } from '../../tasks/jobs/document.ts';

export interface ApplicationScope {
  readonly name: string;
  /** The keys of the file's `services`. Any other name is one of the cluster. */
  readonly services: readonly string[];
  readonly volumes: ApplicationVolumes;
  readonly networks: ApplicationNetworks;
}

/** Returns a copy. Throws the result of `createError`. */
export function scopeService(
  written: ServiceInput,
  application: ApplicationScope,
  createError: (issues: readonly FieldIssue[]) => Error,
): ServiceInput {
  const resolve = (name: string) =>
    application.services.includes(name) ? toFullName(application.name, name) : name;
  const scopeVolume = (volume: ServiceVolume, index: number): ServiceVolume => {
    const { name, sizeMiB, scope = 'application' } = volume;
    if (scope !== 'application' || !Object.hasOwn(application.volumes, name)) return volume;
    if (sizeMiB === undefined) return { ...volume, ...application.volumes[name], scope };
    const message = `${name} is a volume of the application: move the size there, or add scope: instance`;
    throw createError([{ path: ['volumes', index, 'sizeMiB'], message }]);
  };
  const service = structuredClone(written);
  service.name = resolve(service.name);
  service.application = application.name;
  service.dependsOn &&= service.dependsOn.map((one) =>
    typeof one === 'string' ? resolve(one) : { ...one, service: resolve(one.service) },
  );
  service.volumes &&= service.volumes.map(scopeVolume);
  if (service.networks ?? application.networks)
    service.networks = scopeNetworks(service, application.networks, createError);
  if (service.interpolate) scopeReferences(service, resolve);
  return service;
}

/** Returns the networks that the service joins, each with the application's settings. */
function scopeNetworks(
  { networks, image, container }: ServiceInput,
  declared: ApplicationNetworks,
  createError: (issues: readonly FieldIssue[]) => Error,
): ServiceInput['networks'] {
  const refuse = (message: string, ...path: string[]) =>
    createError([{ path: ['networks', ...path], message }]);
  if (declared === undefined)
    throw refuse('the application has none: add networks beside services');
  const joinsDefault = image !== undefined && container?.network === undefined;
  const joined: typeof networks = networks ?? (joinsDefault ? { [DEFAULT_NETWORK]: {} } : {});
  const entries = Object.entries(joined).map(([name, own]) => {
    if (name !== DEFAULT_NETWORK && !Object.hasOwn(declared, name))
      throw refuse('no such network: add it to networks beside services', name);
    if (own.internal !== undefined)
      throw refuse('move it to networks beside services', name, 'internal');
    return [name, { ...own, ...declared[name] }];
  });
  return Object.fromEntries(entries);
}

function scopeReferences(service: ServiceInput, resolve: (name: string) => string): void {
  const scopePart = (part: Part): Part => {
    if (typeof part === 'string' || part.kind !== 'service') return part;
    const name = resolve(part.name);
    return { ...part, name, source: part.source.replace(`.${part.name}.`, `.${name}.`) };
  };
  for (const { path, text } of listStrings(service)) {
    if (getTextKind(service, path) === undefined) continue;
    const holder = getField(service, path.slice(0, -1)) as object;
    Reflect.set(holder, path.at(-1)!, formatParts(parseText(text).map(scopePart)));
  }
}
