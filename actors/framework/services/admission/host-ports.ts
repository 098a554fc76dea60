/** The fixed ports that a service uses on hosts: through the proxies, or bound by Docker. */
import { listProxiedPorts } from '#protocol/services/ports.ts';
import type { ServiceSettings } from '#protocol/services/service-spec.ts';

export interface UsedPort {
  readonly port: number;
  readonly protocol: 'tcp' | 'udp';
  /** Undefined if it follows `--proxy-host`, which may be any address. */
  readonly address?: string | undefined;
  /** The path in the service's file. */
  readonly field: string;
}

export function listHostPorts(settings: ServiceSettings): UsedPort[] {
  const proxied = listProxiedPorts(settings).map(({ listen: port, name, index }): UsedPort => {
    return { port, protocol: 'tcp', field: name ? `ports.${index}.listen` : 'listen' };
  });
  const direct = (settings.hostPorts ?? []).flatMap(({ port, protocol = 'tcp', address }, index) =>
    port === undefined ? [] : { port, protocol, address, field: `hostPorts.${index}.port` },
  );
  return [...proxied, ...direct];
}

export function usesPort(settings: ServiceSettings, wanted: UsedPort): boolean {
  return listHostPorts(settings).some(
    (own) =>
      own.port === wanted.port &&
      own.protocol === wanted.protocol &&
      (own.address === wanted.address || [own, wanted].some(mayCoverAllAddresses)),
  );
}

function mayCoverAllAddresses({ address }: UsedPort): boolean {
  return address === undefined || address === '0.0.0.0' || address === '::';
}
