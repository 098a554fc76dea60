/**
 * Computes the membership that results from a reconfig request. Pure functions.
 *
 * A server's address has the form `HOST:2888:3888;HOST:PORT;SOURCE`. The middle part is for
 * ZooKeeper clients. The source says who chose it: an operator (`zooCfg`, `reconfig`), or nobody
 * (`guess`).
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { DiskId, MemberId } from '#protocol/core/ids.ts';
import type {
  AddressSource,
  Configuration,
  QuorumMember,
  QuorumObserver,
} from '#protocol/znodes/operations.ts';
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
  const before = new Map<MemberId, QuorumMember | QuorumObserver>(
    [...current.members, ...(current.observers ?? [])].map((server) => [server.id, server]),
  );
  const after = new Map(isFullList ? [] : before);
  for (const id of splitList(leaving, /,/).map(parseServerId)) after.delete(id);
  const added = splitList(isFullList ? newMembers : joining, isFullList ? /[,\n]/ : /,/)
    .filter((line) => !isFullList || !/^(#|version\s*=)/.test(line))
    .map((line) => parseServerLine(line, (id) => before.get(id)?.address))
    .map((line) => keepWrittenAddress(line, before.get(line.id)?.address));
  for (const line of added) {
    if (line.address !== before.get(line.id)?.address) rejectDuplicateAddress(line, after.values());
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

/**
 * When a host's address changes, its supervisor sends a reconfig with a guessed address for the
 * coord. It does not know whether an operator has written one, such as a DNS name. A guess must not
 * replace that, so we keep the written address.
 */
function keepWrittenAddress(line: ServerLine, known: string | undefined): ServerLine {
  const isWritten = known !== undefined && getSource(known) !== 'guess';
  return isWritten && getSource(line.address) === 'guess' ? { ...line, address: known } : line;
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
  // A line with only a port gets the wildcard host, which servers on different hosts can share.
  if (client.startsWith('0.0.0.0:')) return;
  for (const other of others)
    if (other.id !== id && other.address?.split(';')[1] === client)
      throw new MesozooError('BAD_REQUEST', `${client} is the address of member ${other.id}`);
}

/**
 * Returns the servers with their announced addresses; undefined if nothing changes or an address is
 * still unknown.
 */
export function withAddresses(
  current: Servers,
  findAddress: (member: MemberId) => string | undefined,
): Servers | undefined {
  const updated = mapAddresses(current, ({ id, address: known }) => {
    const announced = findAddress(id);
    // `known` is missing until the leader has first proposed the member's address. `announced` is
    // missing while the member is silent, or if its ZooKeeper port is disabled.
    const address = known && announced ? chooseAddress(known, announced) : (known ?? announced);
    return address && addSource(address);
  });
  const all = [...updated.members, ...(updated.observers ?? [])];
  if (all.some(({ address }) => address === undefined)) return undefined;
  return sameServers(current, updated) ? undefined : updated;
}

function mapAddresses(
  { members, observers = [] }: Servers,
  getAddress: (server: QuorumObserver) => string | undefined,
): Servers {
  const update = <Server extends QuorumObserver>(server: Server): Server => {
    const address = getAddress(server);
    return address === undefined ? server : { ...server, address };
  };
  return createServers(members.map(update), observers.map(update));
}

/** An address lasts while the coord listens on its port. A reconfig request overrides zoo.cfg. */
function chooseAddress(known: string, announced: string): string {
  if (parsePort(announced) !== parsePort(known)) return announced;
  if (getSource(known) === 'reconfig') return known;
  return getSource(known) === 'zooCfg' || getSource(announced) === 'zooCfg' ? announced : known;
}

/**
 * The form of a coord's or supervisor's guess. A configuration from before the cluster version 1.3
 * names no sources, and stays in the log and in snapshots, so its guesses are told by this form.
 */
const GUESSED_ADDRESS = /^(.+):2888:3888;(\1|127\.0\.0\.1):\d+$/;

function getSource(address: string): AddressSource {
  const source = address.split(';')[2] as AddressSource | undefined;
  return source ?? (GUESSED_ADDRESS.test(address) ? 'guess' : 'reconfig');
}

function addSource(address: string): string {
  return [...address.split(';', 2), getSource(address)].join(';');
}

function parsePort(address: string): string | undefined {
  return address.split(';')[1]?.split(':').at(-1);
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
