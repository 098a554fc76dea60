/** The ports of a service in one form, whether its file has `ports` or only `listen` and `protocol`. */

export const proxyProtocols = ['tcp', 'http'] as const;
/** Bounds the size of catalog entries and of records. */
export const SERVICE_PORTS_MAX = 8;
export const PRIVILEGED_PORT_MAX = 1023;
/** A DNS label that leaves room for the `_` of an SRV name. It cannot be mistaken for `PORT0`. */
export const portNamePattern = /^[a-z]([a-z0-9-]{0,30}[a-z0-9])?$/;

export interface ServicePort {
  /** Absent if the service has no `ports`. */
  readonly name?: string;
  /** The n of `$PORTn`. */
  readonly index: number;
  /** The port on which the proxies forward to it. */
  readonly listen?: number;
  readonly protocol: (typeof proxyProtocols)[number];
  /** The names for which the ingress forwards to `listen`. */
  readonly domains?: readonly string[];
}

export interface PortSettings extends Pick<ServicePort, 'listen' | 'protocol' | 'domains'> {
  /** The named ports. `listen` and `protocol` beside them are those of the first, and `domains` is absent. */
  readonly ports?: readonly ServicePort[];
}

/** Returns the named ports, or else `$PORT0` without a name, even if the instances have no port. */
export function listServicePorts({
  ports,
  listen,
  protocol,
  domains,
}: PortSettings): readonly ServicePort[] {
  return ports ?? [{ index: 0, listen, protocol, domains }];
}

/** Returns the ports that have a `listen`. */
export function listProxiedPorts(settings: PortSettings): (ServicePort & { listen: number })[] {
  return listServicePorts(settings).flatMap(({ listen, ...port }) =>
    listen === undefined ? [] : { ...port, listen },
  );
}

/** Returns each domain with its `listen`, and with its path in the service's file. */
export function listDomains(settings: PortSettings) {
  return listProxiedPorts(settings).flatMap(({ name, index, listen, domains = [] }) =>
    domains.map((domain) => ({
      domain,
      listen,
      field: name ? `ports.${index}.domains` : 'domains',
    })),
  );
}

export function getTraefikPort(
  settings: PortSettings & { readonly traefik?: { readonly port?: string } },
): ServicePort {
  const ports = listServicePorts(settings);
  return ports.find(({ name }) => name === settings.traefik?.port) ?? ports[0]!;
}

/** Returns the n of each `$PORTn` to which a proxy or Traefik forwards, in ascending order. */
export function listForwardedIndexes(settings: Parameters<typeof getTraefikPort>[0]): number[] {
  const routed = settings.traefik && getTraefikPort(settings).index;
  return listServicePorts(settings)
    .filter(({ listen, index }) => listen !== undefined || index === routed)
    .map(({ index }) => index);
}

/**
 * Returns the port of another version that stands for `port`: the one with its name, or else the
 * one with its `listen`. Two versions without names both use `$PORT0`.
 */
export function findSamePort(port: ServicePort, other: PortSettings): ServicePort | undefined {
  const ports = listServicePorts(other);
  return (
    ports.find(({ name }) => name === port.name) ??
    ports.find(({ listen }) => listen !== undefined && listen === port.listen)
  );
}

/** Returns a text such as `8080/http`, or with names `8080/http (api), 9090/tcp (admin)`. */
export function formatProxiedPorts(settings: PortSettings): string | undefined {
  const texts = listProxiedPorts(settings).map(
    ({ name, listen, protocol }) => `${listen}/${protocol}${name ? ` (${name})` : ''}`,
  );
  return texts.join(', ') || undefined;
}
