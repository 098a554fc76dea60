/**
 * Parses and formats ACL entries in the syntax of ZooKeeper's command line:
 * `scheme:id:permissions`.
 */
import { digestId } from '#actors/client/system-acl.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type AclEntry, permissions } from '#protocol/znodes/operations.ts';

const letters = [
  ['c', permissions.create],
  ['d', permissions.delete],
  ['r', permissions.read],
  ['w', permissions.write],
  ['a', permissions.admin],
] as const;

export function formatAcl({ scheme, id, permissions: bits }: AclEntry): string {
  const permissionLetters = letters
    .filter(([, bit]) => (bits & bit) !== 0)
    .map(([letter]) => letter);
  return `${scheme}:${id}:${permissionLetters.join('')}`;
}

/**
 * Parses `world:anyone:r`, `digest:user:hash:cdrwa` (the hash as ZooKeeper stores it), or
 * `auth:user:password:cdrwa`, which is converted to a digest entry. Throws BAD_ARGUMENT.
 */
export function parseAcl(word: string): AclEntry {
  const match = /^(world|digest|auth):(.+):([a-z]+)$/.exec(word);
  if (match === null) throw invalidAcl(word, 'expected scheme:id:permissions');
  const [, scheme, id, permissionLetters] = match as unknown as [string, string, string, string];
  let bits = 0;
  for (const letter of permissionLetters) {
    const found = letters.find(([each]) => each === letter);
    if (found === undefined)
      throw invalidAcl(
        word,
        `"${letter}" is not a permission: c create, d delete, r read, w write, a admin`,
      );
    bits |= found[1];
  }
  if (scheme === 'auth') {
    if (id.indexOf(':') < 1) throw invalidAcl(word, 'expected auth:user:password:permissions');
    return { scheme: 'digest', id: digestId(id), permissions: bits };
  }
  return { scheme, id, permissions: bits };
}

function invalidAcl(word: string, reason: string): MesozooError {
  return new MesozooError(
    'BAD_ARGUMENT',
    `"${word}" is not a valid ACL entry: ${reason}, for example world:anyone:r`,
  );
}
