/** Computes the membership that results from a reconfig request. Pure functions. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { DiskId, MemberId } from '#protocol/core/ids.ts';
import type { Configuration, QuorumMember, QuorumObserver } from '#protocol/znodes/operations.ts';
import { sameServers } from '../paxos/model/quorum.ts';
import type { ReconfigRequest } from '../peers/peer-messages.ts';
import { parseServerId, parseServerLine, type ServerLine } from './server-lines.ts';

export type MembershipChange = Pick<ReconfigRequest, 'joining' | 'leaving' | 'newMembers'>;

/** A configuration without the fields that describe its log entry. */
export type Servers = Pick<Configuration, 'members' | 'observers'>;

/**
 * Returns members and observers after the change, sorted by id. An empty change returns the current
 * ones. `findDisk` is called for servers that do not vote yet; an observer's disk need not be
 * known. Throws BAD_REQUEST, MARSHALLING_ERROR, and NEW_CONFIG_NO_QUORUM if a new member's disk is
 * unknown.
 */
export function applyMembershipChange(
  current: Servers,
  { joining, leaving, newMembers }: MembershipChange,
  findDisk: (member: MemberId) => DiskId | undefined,
): Servers {
  const isFullList = newMembers !== null;
  // ZooKeeper would silently ignore `joining` and `leaving`.
  if (isFullList && (hasText(joining) || hasText(leaving)))
    throw new MesozooError(
      'BAD_REQUEST',
      'specify either joining and leaving servers or the full list of new members, not both',
    );
  const disks = new Map(current.members.map(({ id, disk }) => [id, disk]));
  const after = new Map<MemberId, QuorumMember | QuorumObserver>();
  if (!isFullList)
    for (const server of [...current.members, ...(current.observers ?? [])])
      after.set(server.id, server);
  for (const id of splitList(leaving, /,/).map(parseServerId)) after.delete(id);
  const added = splitList(isFullList ? newMembers : joining, isFullList ? /[,\n]/ : /,/)
    .filter((line) => !isFullList || !/^(#|version\s*=)/.test(line))
    .map(parseServerLine);
  for (const line of added) {
    rejectDuplicateAddress(line, after.values());
    after.set(line.id, createServer(line, disks.get(line.id) ?? findDisk(line.id)));
  }
  const servers = [...after.values()].sort((one, other) => one.id - other.id);
  const members = servers.filter((server) => 'disk' in server);
  if (members.length === 0)
    throw new MesozooError('BAD_REQUEST', 'at least one voting member must remain');
  return createServers(
    members,
    servers.filter((server) => !('disk' in server)),
  );
}

function createServer(
  { id, role, address }: ServerLine,
  disk: DiskId | undefined,
): QuorumMember | QuorumObserver {
  if (role === 'observer') return { id, address };
  if (disk === undefined)
    throw new MesozooError(
      'NEW_CONFIG_NO_QUORUM',
      `member ${id} is not running, or not connected to this cluster`,
    );
  return { id, disk, address };
}

function createServers(
  members: readonly QuorumMember[],
  observers: readonly QuorumObserver[],
): Servers {
  return { members, ...(observers.length > 0 && { observers }) };
}

/** Each server needs a client address of its own. */
function rejectDuplicateAddress(
  { id, address }: ServerLine,
  others: Iterable<QuorumObserver>,
): void {
  const client = address.split(';')[1]!;
  if (client.startsWith('0.0.0.0:')) return;
  for (const other of others)
    if (other.id !== id && other.address?.split(';')[1] === client)
      throw new MesozooError('BAD_REQUEST', `${client} is the address of member ${other.id}`);
}

/**
 * Returns the servers with their announced addresses; undefined if nothing changes or an address is
 * still unknown. A configured host name is kept unless the port has changed, because an operator
 * may have chosen that name.
 */
export function withAddresses(
  { members, observers = [] }: Servers,
  findAddress: (member: MemberId) => string | undefined,
): Servers | undefined {
  const updated = createServers(
    members.map((member) => updateAddress(member, findAddress(member.id))),
    observers.map((observer) => updateAddress(observer, findAddress(observer.id))),
  );
  const all = [...updated.members, ...(updated.observers ?? [])];
  if (all.some(({ address }) => address === undefined)) return undefined;
  return sameServers({ members, observers }, updated) ? undefined : updated;
}

function updateAddress<Server extends QuorumObserver>(
  server: Server,
  announced: string | undefined,
): Server {
  const { address: known } = server;
  if (announced === undefined || (known !== undefined && parsePort(announced) === parsePort(known)))
    return server;
  return { ...server, address: announced };
}

function parsePort(address: string): string {
  return address.slice(address.lastIndexOf(':') + 1);
}

function hasText(text: string | null): text is string {
  return text !== null && text.trim() !== '';
}

function splitList(text: string | null, separator: RegExp): string[] {
  return (text ?? '')
    .split(separator)
    .map((part) => part.trim())
    .filter((part) => part !== '');
}
