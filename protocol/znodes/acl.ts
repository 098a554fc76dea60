/**
 * Which access control lists are valid.
 *
 * Schemes as ZooKeeper stores them: `world` (id `anyone`), `digest` (id `user:base64(SHA1("user:password"))`), `ip`
 * (an address, or address/bits), `x509` (a distinguished name) and `sasl` (a principal). An identity of the scheme
 * `super` may do everything; no ACL can name it.
 */
import { rangeOf } from '../core/addresses.ts';
import { limits } from '../core/limits.ts';
import type { AclEntry } from './operations.ts';

const ID_LENGTH_MAX = 512;
const DIGEST_ID = /^[^:]*:[^:]+$/;
/** As ZooKeeper's KerberosName reads one. */
const PRINCIPAL = /^[^/@]*(\/[^/@]*)?@[^/@]*$/;

/**
 * What is wrong with an ACL, in words, or undefined. Permissions may be any 32 bits, as in ZooKeeper: those that mean
 * nothing grant nothing.
 */
export function aclProblem(entries: readonly AclEntry[]): string | undefined {
  if (entries.length === 0) return 'the ACL is empty';
  if (entries.length > limits.aclEntries)
    return `the ACL has more than ${limits.aclEntries} entries`;
  for (const { scheme, id } of entries) {
    if (id.length > ID_LENGTH_MAX) return `an id is longer than ${ID_LENGTH_MAX} characters`;
    const problem = idProblem(scheme, id);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

function idProblem(scheme: string, id: string): string | undefined {
  switch (scheme) {
    case 'world':
      return id === 'anyone' ? undefined : 'the scheme world has the id anyone only';
    case 'digest':
      return DIGEST_ID.test(id) ? undefined : 'an id of the scheme digest must be user:hash';
    case 'ip':
      return rangeOf(id) === undefined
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
      return 'the schemes are world, digest, ip, x509 and sasl';
  }
}
