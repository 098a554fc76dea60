/** Finds the address at which containers with a network of their own reach this host. */
import { once } from 'node:events';
import { createServer, isIPv4 } from 'node:net';
import { hostname } from 'node:os';
import { isLoopback } from '#actors/shared/http/server.ts';
import { ROOTLESS_DOCKER } from '#protocol/agents/engines.ts';
import { findLocalIp } from '#runtime/net/local-address.ts';
import type { ContainerAddresses } from '#runtime/proxy/control.ts';
import type { Engine } from './engine.ts';
import type { EngineProfile } from './profile.ts';

const REPLY_MS = 5_000;

interface Network {
  readonly IPAM?: { readonly Config?: readonly { Subnet?: string; Gateway?: string }[] };
}

/** Returns at most one address. Never rejects. */
export async function findContainerAddresses(
  { engine, profile }: { readonly engine: Engine; readonly profile: EngineProfile | undefined },
  proxyHost: string,
): Promise<ContainerAddresses> {
  if (profile?.kind === ROOTLESS_DOCKER) {
    const hostAddress = await findLocalIp(
      isLoopback(proxyHost) ? '0.0.0.0' : proxyHost,
      hostname(),
    );
    return isLoopback(hostAddress) ? {} : { hostAddress };
  }
  // The bridge of a rootless engine is not on the host, which may have another with its address.
  if (profile === undefined || profile.isRootless || !isLoopback(proxyHost)) return {};
  return { bridgeAddress: await findBridgeAddress(engine) };
}

/** Returns the gateway of the default bridge, unless that is missing or in another network namespace. */
async function findBridgeAddress(engine: Engine): Promise<string | undefined> {
  try {
    const { IPAM } = await engine.request<Network>('GET /networks/bridge', {
      idleTimeoutMs: REPLY_MS,
    });
    // At its first start the engine omits the gateway, which is then the subnet's first address.
    const address = IPAM?.Config?.map(
      ({ Gateway, Subnet = '' }) =>
        Gateway ?? Subnet.replace(/(\d+)\/\d+$/, (_, last) => String(Number(last) + 1)),
    ).find(isIPv4);
    if (address === undefined) return undefined;
    const server = createServer().listen(0, address);
    await once(server, 'listening').finally(() => server.close());
    return address;
  } catch {
    return undefined;
  }
}
