/** MasterInfo as Mesos writes it into `/mesos/json.info_…`, so that its clients find the leader. */
import { z } from 'zod';
import { MASTER_CAPABILITIES, MESOS_VERSION } from '../../shared/http/version.ts';
import type { MasterOptions } from '../options.ts';

export function masterInfo(options: MasterOptions): Uint8Array {
  const { masterId, hostname, ip, port } = options;
  return new TextEncoder().encode(
    JSON.stringify({
      address: { hostname, ip, port },
      capabilities: MASTER_CAPABILITIES.map((type) => ({ type })),
      hostname,
      id: masterId,
      ip: ipNumber(ip),
      pid: `master@${ip}:${port}`,
      port,
      version: MESOS_VERSION,
    }),
  );
}

export type MasterAddress = Pick<MasterOptions, 'hostname' | 'ip' | 'port'>;

const withAddress = z.object({
  address: z.object({ hostname: z.string().regex(/^[!-~]+$/), ip: z.string(), port: z.int() }),
});

/** Undefined for data that are no MasterInfo. */
export function addressIn(data: Uint8Array): MasterAddress | undefined {
  try {
    return withAddress.safeParse(JSON.parse(new TextDecoder().decode(data))).data?.address;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

/** The address in network byte order, read as a little-endian integer: 127.0.0.1 is 16777343. 0 for what is not IPv4. */
export function ipNumber(ip: string): number {
  const bytes = ip.split('.').map(Number);
  if (bytes.length !== 4 || bytes.some((byte) => !Number.isInteger(byte) || byte < 0 || byte > 255))
    return 0;
  return bytes.reduceRight((sum, byte) => sum * 256 + byte, 0);
}
