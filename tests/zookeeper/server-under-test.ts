/**
 * The server that clients are tested against: a mesozoo cluster, or the one in
 * MESOZOO_ZOOKEEPER=HOST:PORT,….
 */
import { startCluster } from '../cluster/harness.ts';
import type { Address } from './wire/connection.ts';

export interface ServerUnderTest {
  /** One address per member. */
  readonly addresses: readonly Address[];
  /** For example `127.0.0.1:2181,127.0.0.1:2182`. */
  readonly connectString: string;
  /** True for a server given by MESOZOO_ZOOKEEPER. */
  readonly isExternal: boolean;
  stop(): Promise<void>;
}

export async function startServerUnderTest(): Promise<ServerUnderTest> {
  const configured = process.env.MESOZOO_ZOOKEEPER;
  if (configured)
    return {
      ...describeAddresses(configured.split(',').map(parseAddress)),
      isExternal: true,
      stop: async () => undefined,
    };
  const cluster = await startCluster({ masters: 1, agents: 0 });
  return {
    ...describeAddresses(cluster.zookeeperAddresses),
    isExternal: false,
    stop: () => cluster.stop(),
  };
}

function describeAddresses(addresses: readonly Address[]) {
  return { addresses, connectString: addresses.map(({ host, port }) => `${host}:${port}`).join() };
}

function parseAddress(text: string): Address {
  const [host, port] = text.split(':');
  if (!host || !port) throw new Error(`MESOZOO_ZOOKEEPER: "${text}" is not HOST:PORT`);
  return { host, port: Number(port) };
}
