/**
 * What several machines add to NATS' configuration. A machine with a coord or master has two servers: the inner one stays
 * plain on loopback, the outer one speaks TLS to agent machines and to people elsewhere. All of them are one NATS cluster,
 * whose routes take only the keys of such machines. Why two: docs/decisions/0048.
 */

import { agentPermissions } from '../../protocol/nats/agent-permissions.ts';
import type { NatsSettings } from '../../protocol/nats/nats-config.ts';
import { DEFAULT_CLUSTER } from '../../runtime/nats/cluster-name.ts';
import { fingerprintOf, nkeyOf, publicKeyFrom } from '../../runtime/net/tls/machine-key.ts';
import type { NatsSection } from '../nats/configuration.ts';
import { hostAndPort, listenHostOf, portsOf } from './ports.ts';
import type { Roster, Server } from './registry/roster.ts';

/** Of a handshake: a machine that is busy, far away. */
export const HANDSHAKE_SECONDS = 5;

export interface RoutesOptions {
  readonly own: Server;
  readonly others: readonly Server[];
  /** Ids of those among them whose keys do not count for the moment. */
  readonly shut: ReadonlySet<string>;
  /** Paths of PEM files. */
  readonly tls: { readonly key: string; readonly cert: string; readonly ca: string };
  /** A server looks at the keys of its open routes only when its list has changed: another number changes it. */
  readonly round: number;
}

export function routesSection({ own, others, shut, tls, round }: RoutesOptions): NatsSection {
  const ports = portsOf(own);
  const host = listenHostOf(own.address);
  const files = { cert_file: tls.cert, key_file: tls.key, timeout: HANDSHAKE_SECONDS };
  const pins = [own, ...others]
    .filter(({ id }) => !shut.has(id))
    .map(({ publicKey }) => fingerprintOf(publicKeyFrom(publicKey)).toString('hex'));
  const ofNoKey = String(round).padStart(64, '0');
  const routesToOthers = others.flatMap((other) =>
    [portsOf(other).innerRoutes, portsOf(other).outerRoutes].map((port) =>
      hostAndPort(other.address, port),
    ),
  );
  const settings = (name: string, port: number, twinPort: number, more = {}): NatsSettings => ({
    server_name: `${own.id}-${name}`,
    cluster: {
      name: 'mesozoo',
      host,
      port,
      advertise: hostAndPort(own.address, port),
      ...more,
      routes: [hostAndPort(ownEnd(host), twinPort), ...routesToOthers].map(
        (each) => `nats-route://${each}`,
      ),
      tls: {
        ...files,
        ca_file: tls.ca,
        pinned_certs: [...pins, ofNoKey],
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
        host,
        port: ports.nats,
        client_advertise: hostAndPort(own.address, ports.nats),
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
