/** Finds the address at which containers with a network of their own reach this host. */
import { once } from 'node:events';
import { createServer, isIPv4 } from 'node:net';
import type { Engine } from './engine.ts';

const REPLY_MS = 5_000;

interface Network {
  readonly IPAM?: { readonly Config?: readonly { Subnet?: string; Gateway?: string }[] };
}

/**
 * Returns the gateway of the default bridge. Returns undefined if there is no engine or no bridge, or
 * if the bridge is in another network namespace, as that of a rootless engine is. Never rejects.
 */
export async function findBridgeAddress(engine: Engine): Promise<string | undefined> {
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
