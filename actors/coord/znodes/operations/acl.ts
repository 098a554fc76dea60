/** Access control lists as the tree keeps them: whom they allow what, and what others may see of them. */
import { isWithin } from '../../../../protocol/core/addresses.ts';
import {
  type AclEntry,
  type Identity,
  permissions,
  type TreeEvent,
} from '../../../../protocol/znodes/operations.ts';
import { hasher } from '../store/hash.ts';

/** An ACL as the tree keeps it: valid, without duplicates, never changed; equal ones are often the same object. */
export class Acl {
  readonly entries: readonly AclEntry[];
  /** Permissions of everybody. */
  readonly world: number;
  readonly hashHigh: number;
  readonly hashLow: number;

  constructor(entries: readonly AclEntry[], key: string) {
    this.entries = entries;
    this.world = entries.reduce(
      (sum, entry) => (entry.scheme === 'world' ? sum | entry.permissions : sum),
      0,
    );
    hasher.begin(1);
    hasher.text(key);
    hasher.end();
    this.hashHigh = hasher.high;
    this.hashLow = hasher.low;
  }
}

/** Bounds the table of ACLs that are shared; nothing depends on what is in it. */
const SHARED_MAX = 1024;
const shared = new Map<string, Acl>();

/** For entries without a problem. Exact duplicates are merged, as ZooKeeper does. */
export function aclOf(entries: readonly AclEntry[]): Acl {
  if (entries === openAcl.entries) return openAcl;
  const key = keyOf(entries);
  const known = shared.get(key);
  if (known !== undefined) return known;
  const seen = new Set<string>();
  const merged = entries.filter((entry) => {
    const own = keyOf([entry]);
    return !seen.has(own) && seen.add(own);
  });
  const acl = new Acl(merged, keyOf(merged));
  if (shared.size >= SHARED_MAX) shared.clear();
  shared.set(key, acl);
  return acl;
}

function keyOf(entries: readonly AclEntry[]): string {
  return JSON.stringify(entries.map(({ permissions: p, scheme, id }) => [p, scheme, id]));
}

/** True when one of `wanted` (bits) is granted to everybody or to one of the identities. */
export function allows(acl: Acl, wanted: number, identities: readonly Identity[]): boolean {
  return (acl.world & wanted) !== 0 || grants(acl.entries, wanted, identities);
}

function grants(
  entries: readonly AclEntry[],
  wanted: number,
  identities: readonly Identity[],
): boolean {
  for (const identity of identities) {
    if (identity.scheme === 'super') return true;
    for (const entry of entries)
      if ((entry.permissions & wanted) !== 0 && isMeant(entry, identity)) return true;
  }
  return false;
}

/** The ACL is that of the moment: the node may be gone or changed by the time its watchers are told (CVE-2024-23944). */
export function eventOf(type: TreeEvent['type'], path: string, acl: Acl): TreeEvent {
  return (acl.world & permissions.read) !== 0 ? { type, path } : { type, path, acl: acl.entries };
}

export function mayHear({ acl }: TreeEvent, identities: readonly Identity[]): boolean {
  return acl === undefined || grants(acl, permissions.read, identities);
}

function isMeant(entry: AclEntry, { scheme, id }: Identity): boolean {
  if (entry.scheme !== scheme) return false;
  if (entry.id === id) return true;
  // As ZooKeeper's SASLAuthenticationProvider: its user `super` is meant wherever a user of SASL is.
  if (scheme === 'sasl') return id === 'super';
  return scheme === 'ip' && isWithin(id, entry.id);
}

/** As getACL shows it to somebody without ADMIN: hashes of digest ids become `x`. */
export function withoutHashes(entries: readonly AclEntry[]): readonly AclEntry[] {
  return entries.map((entry) =>
    entry.scheme === 'digest'
      ? { ...entry, id: `${entry.id.slice(0, entry.id.indexOf(':'))}:x` }
      : entry,
  );
}

const anyone = (granted: number): readonly AclEntry[] => [
  { permissions: granted, scheme: 'world', id: 'anyone' },
];
export const openAcl: Acl = makeFirst(anyone(permissions.all));
export const readOnlyAcl: Acl = makeFirst(anyone(permissions.read));

function makeFirst(entries: readonly AclEntry[]): Acl {
  return new Acl(entries, keyOf(entries));
}
