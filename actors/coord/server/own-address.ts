import type { CoordOptions } from './options.ts';

/**
 * This member's address in ZooKeeper's syntax. The quorum and election ports are placeholders that
 * clients expect.
 */
export function formatOwnAddress({
  host,
  port,
  process,
}: NonNullable<CoordOptions['zookeeper']>): string {
  const isAnyHost = host === '0.0.0.0' || host === '::';
  const ownName = process.environment.find(([name]) => name === 'host.name')?.[1];
  const name = isAnyHost && ownName !== undefined ? ownName : host;
  const hostPart = name.includes(':') ? `[${name}]` : name;
  return `${hostPart}:2888:3888;${hostPart}:${port}`;
}
