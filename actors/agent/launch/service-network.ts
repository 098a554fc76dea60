/** Decides which networks a service's container joins, and where on the host its ports are bound. */

import { ENGINE_ATTRIBUTE, ROOTLESS_DOCKER } from '#protocol/agents/engines.ts';
import { DEFAULT_PROXY_HOST } from '#protocol/services/catalog.ts';
import type { NetworkAttachment } from '#protocol/services/spec/networks.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { AgentOptions } from '../model/options.ts';

export type HostAttributes = Partial<Pick<AgentOptions, 'attributes'>>;

/** The network `host` of rootless Docker is the engine's own, which nothing outside it can reach. */
export function hasRootlessDocker({ attributes }: HostAttributes): boolean {
  return attributes?.[ENGINE_ATTRIBUTE] === ROOTLESS_DOCKER;
}

/** Where a container cannot have the host's network, publishes its allocated ports instead. */
export function withReachablePorts(spec: LaunchSpec, host: HostAttributes): LaunchSpec {
  const { container, env } = spec;
  if (container?.kind !== 'image' || container.network !== 'host') return spec;
  if (!hasRootlessDocker(host) || !env.MESOZOO_PORTS) return spec;
  const ports = env.MESOZOO_PORTS.split(',').map(Number);
  const published = (['tcp', 'udp'] as const).flatMap((protocol) =>
    ports.map((port) => ({ hostPort: port, port, protocol })),
  );
  return { ...spec, container: { ...container, network: 'bridge', published } };
}

/** Returns the spec of any other task unchanged: its ports are bound on all addresses. */
export function withServiceNetwork(
  spec: LaunchSpec,
  host: Pick<AgentOptions, 'bindAddress' | 'proxyHost'>,
  attachment: NetworkAttachment | undefined,
): LaunchSpec {
  const { container, env } = spec;
  if (container?.kind !== 'image') return spec;
  if (attachment === undefined && env.MESOZOO_SERVICE === undefined) return spec;
  const { bindAddress = '127.0.0.1', proxyHost = DEFAULT_PROXY_HOST } = host;
  const allocated = container.published.map((port, index) =>
    attachment === undefined || attachment.boundPortIndexes.includes(index)
      ? { ...port, hostAddress: bindAddress }
      : { ...port, isUnbound: true },
  );
  // The proxy on `::` accepts IPv4 too, which Docker does only without an address.
  const defaultAddress = proxyHost === '::' ? undefined : proxyHost;
  const direct = (attachment?.hostPorts ?? []).map((one) => ({
    hostAddress: one.address ?? defaultAddress,
    hostPort: one.port ?? 0,
    port: one.containerPort,
    protocol: one.protocol ?? 'tcp',
  }));
  return { ...spec, container: { ...container, attachment, published: allocated, direct } };
}
