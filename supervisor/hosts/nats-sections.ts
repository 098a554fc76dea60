/**
 * The sections that a multi-host cluster adds to the NATS configuration. A host with a coord or
 * master runs two servers: the inner one is plaintext on loopback, and the outer one serves
 * agent-only hosts and remote users over TLS. All servers form one NATS cluster whose routes accept
 * only the pinned keys of such hosts (docs/design/hosts.md#host-keys-and-nats-servers).
 */

import { agentPermissions } from '#protocol/nats/agent-permissions.ts';
import type { NatsSettings } from '#protocol/nats/nats-config.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { decodePublicKey, fingerprintKey, toNkey } from '#runtime/net/tls/host-key.ts';
import { readReplyPrefixes } from '../config/options.ts';
import type { NatsSection } from '../nats/configuration.ts';
import { formatHostPort, getHostPorts, getListenAddress } from './model/ports.ts';
import type { HostRegistry, Server } from './model/registry.ts';

/** The TLS handshake timeout, generous enough for a busy, distant host. */
export const HANDSHAKE_SECONDS = 5;

export interface RoutesOptions {
  readonly local: Server;
  readonly others: readonly Server[];
  /** The ids of hosts whose keys are temporarily unpinned. */
  readonly blocked: ReadonlySet<string>;
  /** The paths of PEM files. */
  readonly tls: { readonly key: string; readonly cert: string; readonly ca: string };
  /**
   * nats-server rechecks the keys of open routes only when its pin list changes. A new generation
   * forces such a change.
   */
  readonly generation: number;
}

export function buildRoutesSection({
  local,
  others,
  blocked,
  tls,
  generation,
}: RoutesOptions): NatsSection {
  const ports = getHostPorts(local);
  const host = getListenAddress(local.address);
  const files = { cert_file: tls.cert, key_file: tls.key, timeout: HANDSHAKE_SECONDS };
  const pins = [local, ...others]
    .filter(({ id }) => !blocked.has(id))
    .map(({ publicKey }) => fingerprintKey(decodePublicKey(publicKey)).toString('hex'));
  const generationPin = String(generation).padStart(64, '0');
  const routesToOthers = others.flatMap((other) =>
    [getHostPorts(other).innerRoutes, getHostPorts(other).outerRoutes].map((port) =>
      formatHostPort(other.address, port),
    ),
  );
  const settings = (name: string, port: number, siblingPort: number, extra = {}): NatsSettings => ({
    server_name: `${local.id}-${name}`,
    cluster: {
      name: 'mesozoo',
      host,
      port,
      advertise: formatHostPort(local.address, port),
      ...extra,
      routes: [formatHostPort(toConnectHost(host), siblingPort), ...routesToOthers].map(
        (each) => `nats-route://${each}`,
      ),
      tls: {
        ...files,
        ca_file: tls.ca,
        pinned_certs: [...pins, generationPin],
      },
    },
  });
  return {
    disablesAnonymous: 'another host has joined',
    // Only the outer servers are advertised to clients.
    settings: settings('inner', ports.innerRoutes, ports.outerRoutes, { no_advertise: true }),
    outer: {
      // For the other hosts' probes, which a rotated password would disconnect.
      logins: others.map(({ publicKey }) => ({
        nkey: toNkey(publicKey),
        permissions: { publish: [], subscribe: [], allowResponses: false },
      })),
      settings: {
        ...settings('outer', ports.outerRoutes, ports.innerRoutes),
        host,
        port: ports.nats,
        client_advertise: formatHostPort(local.address, ports.nats),
        tls: files,
      },
    },
  };
}

function toConnectHost(listenHost: string): string {
  return listenHost === '0.0.0.0' || listenHost === '::' ? '127.0.0.1' : listenHost;
}

/**
 * Builds the logins of agent-only hosts. The reload disconnects any host that is no longer listed.
 * One that has missed a rotation is left out, because it could not unseal its tasks.
 */
export function buildAgentHostsSection({ hosts, rotation }: HostRegistry): NatsSection {
  const logins = hosts
    .filter(({ id, isTrusted }) => !isTrusted && !rotation?.lockedOut.includes(id))
    .map(({ id, publicKey }) => ({
      nkey: toNkey(publicKey),
      permissions: agentPermissions(DEFAULT_CLUSTER, id, readReplyPrefixes()),
    }));
  return { outer: { logins } };
}
