/**
 * Validates access control lists.
 *
 * The schemes are ZooKeeper's: `world` (id `anyone`), `digest` (id
 * `user:base64(SHA1("user:password"))`), `ip` (an address, or address/bits), `x509` (a
 * distinguished name) and `sasl` (a principal). An identity with the scheme `super` bypasses all
 * checks and cannot appear in an ACL.
 */
import { parseAddressRange } from '../core/addresses.ts';
import { limits } from '../core/limits.ts';
import type { AclEntry } from './operations.ts';

const ID_LENGTH_MAX = 512;
const DIGEST_ID = /^[^:]*:[^:]+$/;
/** The syntax accepted by ZooKeeper's KerberosName. */
const PRINCIPAL = /^[^/@]*(\/[^/@]*)?@[^/@]*$/;

/**
 * Returns an error message, or undefined if the ACL is valid. As in ZooKeeper, permissions may be
 * any 32-bit value; unknown bits grant nothing.
 */
export function validateAcl(entries: readonly AclEntry[]): string | undefined {
  if (entries.length === 0) return 'the ACL is empty';
  if (entries.length > limits.aclEntries)
    return `the ACL has more than ${limits.aclEntries} entries`;
  for (const { scheme, id } of entries) {
    if (id.length > ID_LENGTH_MAX) return `an id is longer than ${ID_LENGTH_MAX} characters`;
    const error = validateId(scheme, id);
    if (error !== undefined) return error;
  }
  return undefined;
}

function validateId(scheme: string, id: string): string | undefined {
  switch (scheme) {
    case 'world':
      return id === 'anyone' ? undefined : 'the only valid id for the scheme world is anyone';
    case 'digest':
      return DIGEST_ID.test(id) ? undefined : 'an id of the scheme digest must be user:hash';
    case 'ip':
      return parseAddressRange(id) === undefined
        ? 'an id of the scheme ip must be an address or address/bits'
        : undefined;
    case 'x509':
      return id === '' ? 'an id of the scheme x509 is empty' : undefined;
    case 'sasl':
      if (id === '') return 'an id of the scheme sasl is empty';
      return id.includes('@') && !PRINCIPAL.test(id)
        ? 'an id of the scheme sasl with a realm must be user@REALM or service/host@REALM'
        : undefined;
    default:
      return 'unknown ACL scheme; use world, digest, ip, x509 or sasl';
  }
}
