/** Encoding of ACLs, shared by operations and snapshots. */
import { assert } from '#protocol/core/errors.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { type ByteReader, type ByteWriter, decodeError } from '../../codec/bytes.ts';

export function writeAcl(target: ByteWriter, acl: readonly AclEntry[]): void {
  target.varuint(acl.length);
  for (const entry of acl) {
    assert((entry.permissions | 0) === entry.permissions, 'invalid permissions');
    target.varuint(entry.permissions >>> 0);
    target.string(entry.scheme);
    target.string(entry.id);
  }
}

export function readAcl(reader: ByteReader): readonly AclEntry[] {
  const count = reader.varuint();
  if (count * 3 > reader.remaining) throw decodeError('unexpected end of data');
  const acl: AclEntry[] = [];
  for (let index = 0; index < count; index++)
    acl.push({
      permissions: readPermissions(reader),
      scheme: reader.string(),
      id: reader.string(),
    });
  return acl;
}

function readPermissions(reader: ByteReader): number {
  const bits = reader.varuint();
  if (bits > 0xffff_ffff) throw decodeError('permissions exceed 32 bits');
  return bits | 0;
}
