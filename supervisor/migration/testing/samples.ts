/**
 * Data directories that real servers have written, each with what its server reported to a client.
 * All have every kind of znode and ACL of their version, quotas, and failed multis.
 */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { extractSync } from 'tar';

export const SAMPLES = [
  'plain-3.10',
  // Clients wrote while the snapshots were taken.
  'fuzzy-gz-3.9',
  // The last record of the log is cut off.
  'torn-snappy-3.8',
  'log-only-3.4',
] as const;

export interface Reported {
  readonly lastZxid: string;
  readonly nextSequence: Record<string, number>;
  readonly sessions: { id: string; timeout: number; password: string }[];
  readonly nodes: Record<string, Record<string, unknown>>;
}

export function unpackSample(name: (typeof SAMPLES)[number], directory: string): Reported {
  mkdirSync(directory, { recursive: true });
  // The ZooKeeper tutorial uses the plain sample, and the package omits this directory.
  const location = name === 'plain-3.10' ? '../../../examples/zookeeper' : '.';
  extractSync({ file: join(import.meta.dirname, location, `${name}.tar.gz`), cwd: directory });
  return JSON.parse(readFileSync(join(directory, 'expected.json'), 'utf8'));
}
