/** Access control lists: their representation in the tree, and permission checks. */
import { isWithin } from '#protocol/core/addresses.ts';
import {
  type AclEntry,
  type Identity,
  permissions,
  type TreeEvent,
} from '#protocol/znodes/operations.ts';
import { hasher } from './hash.ts';

/** The objects of one entry, without its id. */
const ENTRY_BYTES = 128;

/** A valid, immutable ACL without duplicates. Equal ACLs are usually the same object. */
export class Acl {
  readonly entries: readonly AclEntry[];
  /** Permissions granted to world:anyone. */
  readonly world: number;
  readonly hashHigh: number;
  readonly hashLow: number;
  readonly byteLength: number;
  /** The id of the first entry for the digest user `system`, whatever its password. */
  readonly systemId: string | undefined;

  constructor(entries: readonly AclEntry[], key: string) {
    this.entries = entries;
    this.world = entries.reduce(
      (sum, entry) => (entry.scheme === 'world' ? sum | entry.permissions : sum),
      0,
    );
    this.byteLength = measureAcl(entries);
    this.systemId = entries.find(({ id }) => id.startsWith('system:'))?.id;
    hasher.begin(1);
    hasher.text(key);
    hasher.end();
    this.hashHigh = hasher.high;
    this.hashLow = hasher.low;
  }
}

/**
 * Estimates the memory of an ACL that no other znode shares, which a client can bring about. The open
 * ACL costs nothing.
 */
export function measureAcl(entries: readonly AclEntry[]): number {
  if (
    entries.length === 1 &&
    entries[0]!.permissions === permissions.all &&
    entries[0]!.scheme === 'world'
  )
    return 0;
  return entries.reduce((sum, { id }) => sum + ENTRY_BYTES + id.length, 0);
}

/** Size limit of the intern table. Correctness does not depend on its content. */
const INTERNED_MAX = 1024;
const internedAcls = new Map<string, Acl>();

/** Returns the shared `Acl` for validated entries. Exact duplicates are merged, as in ZooKeeper. */
export function internAcl(entries: readonly AclEntry[]): Acl {
  if (entries === openAcl.entries) return openAcl;
  const key = toKey(entries);
  const known = internedAcls.get(key);
  if (known !== undefined) return known;
  const seen = new Set<string>();
  const merged = entries.filter((entry) => {
    const entryKey = toKey([entry]);
    return !seen.has(entryKey) && seen.add(entryKey);
  });
  const acl = new Acl(merged, toKey(merged));
  if (internedAcls.size >= INTERNED_MAX) internedAcls.clear();
  internedAcls.set(key, acl);
  return acl;
}

function toKey(entries: readonly AclEntry[]): string {
  return JSON.stringify(entries.map(({ permissions: p, scheme, id }) => [p, scheme, id]));
}

/**
 * Whether any of the `required` permission bits is granted to world:anyone or to one of the
 * identities.
 */
export function allows(acl: Acl, required: number, identities: readonly Identity[]): boolean {
  return (acl.world & required) !== 0 || grants(acl.entries, required, identities);
}

function grants(
  entries: readonly AclEntry[],
  required: number,
  identities: readonly Identity[],
): boolean {
  for (const identity of identities) {
    if (identity.scheme === 'super') return true;
    for (const entry of entries)
      if ((entry.permissions & required) !== 0 && matchesIdentity(entry, identity)) return true;
  }
  return false;
}

/**
 * Captures the current ACL, because the node may be changed or deleted before watchers are notified
 * (CVE-2024-23944).
 */
export function createEvent(type: TreeEvent['type'], path: string, acl: Acl): TreeEvent {
  return (acl.world & permissions.read) !== 0 ? { type, path } : { type, path, acl: acl.entries };
}

/** An event has no `acl` if everybody may read its znode. */
export function mayNotify({ acl }: TreeEvent, identities: readonly Identity[]): boolean {
  return acl === undefined || grants(acl, permissions.read, identities);
}

function matchesIdentity(entry: AclEntry, { scheme, id }: Identity): boolean {
  if (entry.scheme !== scheme) return false;
  if (entry.id === id) return true;
  // As in ZooKeeper's SASLAuthenticationProvider, the user `super` matches every SASL entry.
  if (scheme === 'sasl') return id === 'super';
  return scheme === 'ip' && isWithin(id, entry.id);
}

/**
 * The ACL as getACL returns it without ADMIN permission: password hashes of digest ids become `x`.
 */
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
export const openAcl: Acl = createAcl(anyone(permissions.all));
export const readOnlyAcl: Acl = createAcl(anyone(permissions.read));

function createAcl(entries: readonly AclEntry[]): Acl {
  return new Acl(entries, toKey(entries));
}
