/**
 * What several machines add to NATS' configuration. A machine with a coord or master has two servers: the inner one stays
 * plain on loopback, the outer one speaks TLS to agent machines and to people elsewhere. All of them are one NATS cluster,
 * whose routes take only the keys of such machines. Why two: docs/decisions/0048.
 */
import { agentPermissions } from '../../protocol/agent-permissions.ts';
import type { NatsSettings } from '../../protocol/nats-config.ts';
import { fingerprintOf, nkeyOf, publicKeyFrom } from '../../runtime/tls/machine-key.ts';
import { DEFAULT_CLUSTER } from '../config/cluster-name.ts';
import type { NatsSection } from '../up/nats/configuration.ts';
import { hostAndPort, listenHostOf, portsOf } from './ports.ts';
import type { Roster, Server } from './roster.ts';

/** Of a handshake: a machine that is busy, far away. */
const HANDSHAKE_SECONDS = 5;
/**
 * Until a route to a machine that is gone is closed, its coord keeps its share of the requests, and answers none; by
 * nats-server's own pings that takes minutes.
 */
const pings = { ping_interval: '1s', ping_max: 4 };

export interface RoutesOptions {
  readonly own: Server;
  /** This one too. */
  readonly servers: readonly Server[];
  /** Paths of PEM files. */
  readonly tls: { readonly key: string; readonly cert: string; readonly ca: string };
  /** Of nats-server: `2.9.10`. */
  readonly version: string;
}

export function routesSection({ own, servers, tls, version }: RoutesOptions): NatsSection {
  const ports = portsOf(own);
  const host = listenHostOf(own.address);
  const files = { cert_file: tls.cert, key_file: tls.key, timeout: HANDSHAKE_SECONDS };
  const others = servers.filter(({ id }) => id !== own.id);
  const keys = [own, ...others].map(({ publicKey }) => publicKeyFrom(publicKey));
  const routesToOthers = others.flatMap((other) =>
    [portsOf(other).innerRoutes, portsOf(other).outerRoutes].map((port) =>
      hostAndPort(other.address, port),
    ),
  );
  // An older server has one rate for routes and clients. It costs the clients that compute for seconds their connection.
  const pingsRoutesAlone = version.localeCompare('2.11', 'en', { numeric: true }) >= 0;
  const settings = (name: string, port: number, twinPort: number, more = {}): NatsSettings => ({
    server_name: `${own.id}-${name}`,
    ...(!pingsRoutesAlone && others.length > 0 && pings),
    cluster: {
      ...{ name: 'mesozoo', host, port, advertise: hostAndPort(own.address, port), ...more },
      ...(pingsRoutesAlone && pings),
      routes: [hostAndPort(ownEnd(host), twinPort), ...routesToOthers].map(
        (each) => `nats-route://${each}`,
      ),
      tls: {
        ...{ ...files, ca_file: tls.ca },
        pinned_certs: keys.map((key) => fingerprintOf(key).toString('hex')),
      },
    },
  });
  return {
    refusesAnonymous: 'another machine has joined',
    // Clients are told of the outer servers alone.
    settings: settings('inner', ports.innerRoutes, ports.outerRoutes, { no_advertise: true }),
    outer: {
      settings: {
        ...settings('outer', ports.outerRoutes, ports.innerRoutes),
        ...{ host, port: ports.nats, client_advertise: hostAndPort(own.address, ports.nats) },
        tls: files,
      },
    },
  };
}

function ownEnd(listenHost: string): string {
  return listenHost === '0.0.0.0' || listenHost === '::' ? '127.0.0.1' : listenHost;
}

/** Who is not in it any more is thrown out at the reload. */
export function agentMachinesSection({ machines }: Roster): NatsSection {
  const logins = machines
    .filter(({ isTrusted }) => !isTrusted)
    .map(({ id, publicKey }) => ({
      nkey: nkeyOf(publicKey),
      permissions: agentPermissions(DEFAULT_CLUSTER, id),
    }));
  return { outer: { logins } };
}
