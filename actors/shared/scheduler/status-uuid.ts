/** The UUIDs by which frameworks acknowledge status updates. */
import { createHash } from 'node:crypto';

/**
 * Derives the UUID of the n-th status of an attempt or operation. Every leader derives the same
 * one, so an acknowledgement stays valid after a failover.
 */
export function deriveStatusUuid(of: string, number: number): string {
  const hash = createHash('sha256').update(`${of} ${number}`).digest();
  // The RFC 4122 version and variant bits, which Mesos and its clients check.
  hash[6] = (hash[6]! & 0x0f) | 0x40;
  hash[8] = (hash[8]! & 0x3f) | 0x80;
  return hash.subarray(0, 16).toString('base64');
}
