/** Where a machine with a coord or a master listens for other machines. */
import { MesozooError } from '../../protocol/core/errors.ts';
import { whyNotFree } from '../config/port-probe.ts';
import type { Server } from './registry/roster.ts';

export function portsOf({ portOffset }: Pick<Server, 'portOffset'>) {
  return {
    /** NATS over TLS. */
    nats: 4223 + portOffset,
    door: 4224 + portOffset,
    /** Of the server on loopback, and of the one with TLS. */
    innerRoutes: 4225 + portOffset,
    outerRoutes: 4226 + portOffset,
  };
}

export function hostAndPort(host: string, port: number): string {
  return `${bracketed(host)}:${port}`;
}

export function bracketed(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

/** Of all servers with TLS, commas between. */
export function natsUrlOf(servers: readonly Server[]): string {
  return servers.map((each) => `tls://${hostAndPort(each.address, portsOf(each).nats)}`).join(',');
}

export function isLoopback(address: string): boolean {
  return /^(127\.[\d.]+|::1|localhost)$/.test(address);
}

/** Who is reached on loopback opens nothing else. */
export function listenHostOf(address: string): string {
  if (isLoopback(address)) return address;
  return address.includes(':') ? '::' : '0.0.0.0';
}

/** Throws PORT_TAKEN. */
export async function assertPortsFree(
  own: Pick<Server, 'address' | 'portOffset'>,
  kinds: readonly (keyof ReturnType<typeof portsOf>)[],
): Promise<void> {
  for (const port of kinds.map((kind) => portsOf(own)[kind])) {
    const why = await whyNotFree(port, listenHostOf(own.address));
    if (why === undefined) continue;
    throw new MesozooError(
      'PORT_TAKEN',
      `other machines cannot be served at port ${port} (${why}): stop what uses it, or take other ports with --port-offset 100`,
    );
  }
}
