import type { CoordOptions } from './options.ts';

type GatewayOptions = NonNullable<CoordOptions['zookeeper']>;

/**
 * This member's address in ZooKeeper's syntax. The quorum and election ports are placeholders that
 * clients expect.
 */
export function guessOwnAddress({ host, port, process }: GatewayOptions): string {
  const ownName = process.environment.find(([name]) => name === 'host.name')?.[1];
  const name = bracket(isWildcard(host) && ownName !== undefined ? ownName : host);
  return `${name}:2888:3888;${name}:${port}`;
}

/**
 * The address in this member's `server.N` line, unless it cannot lead here: the file may be that of
 * another ensemble. Clients replace a wildcard by the line's first host.
 */
export function formatZooCfgAddress({ host, port, server }: GatewayOptions): string | undefined {
  if (server?.clientPort !== port) return undefined;
  const { quorumPort, electionPort = 3888, clientAddress = '0.0.0.0' } = server;
  const target = isWildcard(clientAddress) ? server.host : clientAddress;
  if (isWildcard(target) || (isLoopback(host) && !isLoopback(target))) return undefined;
  return `${bracket(server.host)}:${quorumPort}:${electionPort};${bracket(clientAddress)}:${port};zooCfg`;
}

const isWildcard = (host: string) => host === '0.0.0.0' || host === '::';
const isLoopback = (host: string) => /^(127\.|::1$|localhost$)/.test(host);
const bracket = (host: string) => (host.includes(':') ? `[${host}]` : host);
