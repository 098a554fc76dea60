/** The uuids by which frameworks acknowledge statuses. */
import { createHash } from 'node:crypto';

/** Of the n-th status of an attempt or an operation: the same under every leader, so that a late acknowledgement still counts. */
export function uuidOf(of: string, number: number): string {
  const hash = createHash('sha256').update(`${of} ${number}`).digest();
  // Version and variant of RFC 4122, which Mesos and its clients look at.
  hash[6] = (hash[6]! & 0x0f) | 0x40;
  hash[8] = (hash[8]! & 0x3f) | 0x80;
  return hash.subarray(0, 16).toString('base64');
}
