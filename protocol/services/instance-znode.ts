/** The znode `/services/<name>/<id>` of a service's instance. */

export const SERVICES_PATH = '/services';
/** Configuration values are published below it. */
export const CONFIG_ROOT = '/config';
/** The default `rootKey` of Traefik's ZooKeeper provider. */
export const TRAEFIK_ROOT = '/traefik';

/**
 * Returns the instance as JSON, with the fields of Curator's `ServiceInstance` added. Curator ignores
 * the others. There is no payload, because a reader fails on one that is not of its payload class.
 * `DYNAMIC` is Curator's term for an ephemeral znode.
 */
export function encodeInstance(
  name: string,
  instance: { id: string; hostname?: string | undefined; ports?: readonly number[] | undefined },
  serviceType: 'DYNAMIC' | 'PERMANENT',
): string {
  const { hostname: address, ports } = instance;
  return JSON.stringify({ name, address, port: ports?.[0], serviceType, ...instance });
}
