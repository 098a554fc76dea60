/** The ports and addresses on which a host with a coord or master serves other hosts. */
import { MesozooError } from '#protocol/core/errors.ts';
import { probePort } from '../../config/port-probe.ts';
import type { Server } from './registry.ts';

export function getHostPorts({ portOffset }: Pick<Server, 'portOffset'>) {
  return {
    /** NATS over TLS. */
    nats: 4223 + portOffset,
    join: 4224 + portOffset,
    /** The route ports of the inner (loopback) and outer (TLS) NATS servers. */
    innerRoutes: 4225 + portOffset,
    outerRoutes: 4226 + portOffset,
  };
}

export function formatHostPort(host: string, port: number): string {
  return `${bracketIpv6(host)}:${port}`;
}

export function bracketIpv6(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

/** Returns the TLS URLs of the servers, separated by commas. */
export function formatNatsUrls(servers: readonly Server[]): string {
  return servers
    .map((each) => `tls://${formatHostPort(each.address, getHostPorts(each).nats)}`)
    .join(',');
}

export function isLoopback(address: string): boolean {
  return /^(127\.[\d.]+|::1|localhost)$/.test(address);
}

/** A host with a loopback address listens only on loopback; any other listens on all interfaces. */
export function getListenAddress(address: string): string {
  if (isLoopback(address)) return address;
  return address.includes(':') ? '::' : '0.0.0.0';
}

/** Throws PORT_TAKEN. */
export async function assertPortsFree(
  server: Pick<Server, 'address' | 'portOffset'>,
  kinds: readonly (keyof ReturnType<typeof getHostPorts>)[],
): Promise<void> {
  for (const port of kinds.map((kind) => getHostPorts(server)[kind])) {
    const errorCode = await probePort(port, getListenAddress(server.address));
    if (errorCode === undefined) continue;
    throw new MesozooError(
      'PORT_TAKEN',
      `cannot listen for other hosts on port ${port} (${errorCode}): stop the process that uses it, or shift all ports with --port-offset 100`,
    );
  }
}
