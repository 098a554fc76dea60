/**
 * A link is a reference to the `listen` port of a service, written `db` or `db.sql`. It is resolved
 * whenever a task is submitted, and an instance whose links have changed since is replaced.
 */

import { listProxiedPorts, type PortSettings } from '#protocol/services/ports.ts';
import { getNetwork } from '#protocol/tasks/spec/container-request.ts';
import {
  type Definition,
  getTargetVersion,
  type Instance,
  isRetired,
  listInstances,
  type Service,
  type Version,
} from '../model/records.ts';
import type { ServiceStore } from '../store/service-store.ts';

/** Returns the settings of a service, or undefined if it does not exist. */
export type SettingsLookup = (name: string) => Definition['settings'] | undefined;

export function lookUpIn({ services }: ServiceStore): SettingsLookup {
  return (name) => {
    const service = services.get(name);
    return service && getTargetVersion(service).settings;
  };
}

/** Returns the port, or why there is none. */
export function resolveLink(
  lookUp: (name: string) => PortSettings | undefined,
  link: string,
): number | string {
  const [name, portName] = link.split('.') as [string, string?];
  const settings = lookUp(name);
  if (settings === undefined) return `there is no service ${name}: apply it, or correct the name`;
  const port = listProxiedPorts(settings).find((one) => one.name === (portName ?? one.name));
  const missing = portName === undefined ? 'no port' : `no port ${portName}`;
  return port?.listen ?? `the service ${name} has ${missing} with listen: give it one`;
}

/** Omits the links that are broken. Returns undefined for a version without links. */
export function resolveLinks(store: ServiceStore, { settings }: Definition): Instance['links'] {
  if (!settings.interpolation?.links.length) return undefined;
  const ports = settings.interpolation.links.flatMap((link) => {
    const port = resolveLink(lookUpIn(store), link);
    return typeof port === 'number' ? [[link, port] as const] : [];
  });
  return Object.fromEntries(ports);
}

export function explainBrokenLink(
  store: ServiceStore,
  { settings }: Definition,
): string | undefined {
  for (const link of settings.interpolation?.links ?? []) {
    const port = resolveLink(lookUpIn(store), link);
    if (typeof port === 'string') return `it refers to service.${link}, but ${port}`;
  }
  return undefined;
}

/** An instance with a broken link stays, because no replacement could start. */
export function hasStaleLinks(store: ServiceStore, { links, chart }: Instance): boolean {
  if (links === undefined || !chart.isActive) return false;
  const ports = Object.keys(links).map((link) => resolveLink(lookUpIn(store), link));
  return ports.every(Number.isInteger) && `${ports}` !== `${Object.values(links)}`;
}

/** Returns the previous version while instances of the same owner await their move off its ports. */
export function findLinkedVersion(store: ServiceStore, service: Service): Version | undefined {
  const previous = service.volatile.versions.get(service.previousVersion ?? 0);
  if (previous === undefined) return undefined;
  const listPorts = ({ settings }: Version) =>
    listProxiedPorts(settings).map(({ listen }) => listen);
  const current = listPorts(getTargetVersion(service));
  const former = listPorts(previous).filter((port) => !current.includes(port));
  if (former.length === 0) return undefined;
  const usesFormer = (instance: Instance) =>
    Object.entries(instance.links ?? {}).some(
      ([link, port]) => link.split('.')[0] === service.name && former.includes(port),
    ) &&
    (isRetired(instance) || hasStaleLinks(store, instance));
  const isLinked = store.services
    .values()
    .some((other) => other.owner === service.owner && listInstances(other).some(usesFormer));
  return isLinked ? previous : undefined;
}

/** Returns the services that a container with a network of its own refers to. */
export function listBridgedLinks(definition: Definition): string[] {
  return getNetwork(definition.request) === 'host' ? [] : listImageLinks(definition);
}

/** Returns the services that an image's container refers to. */
export function listImageLinks({ request, settings }: Definition): string[] {
  const { links = [] } = settings.interpolation ?? {};
  return request.image === undefined ? [] : links.map((link) => link.split('.')[0]!);
}
