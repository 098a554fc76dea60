/**
 * Parses ZooKeeper's server syntax: `server.4=HOST:2888:3888:participant;HOST:2181`, or with
 * `:observer`.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { MemberId } from '#protocol/core/ids.ts';
import { type AddressSource, GUESSED_SERVER_PREFIX } from '#protocol/znodes/operations.ts';

export interface ServerLine {
  readonly id: MemberId;
  readonly role: 'participant' | 'observer';
  /** In the form of `QuorumMember.address`. */
  readonly address: string;
}

/** Client host if only a port is given. */
const ANY_HOST = '0.0.0.0';
const MEMBER_MAX = 255;

/**
 * Throws BAD_REQUEST, or MARSHALLING_ERROR for a non-numeric id, as ZooKeeper does. A line without a
 * client address, as `/zookeeper/config` may show it, stands for the address that `findAddress` has.
 */
export function parseServerLine(
  line: string,
  findAddress?: (id: MemberId) => string | undefined,
): ServerLine {
  const [name = '', spec = '', ...more] = line.split('=').map((part) => part.trim());
  if (more.length > 0 || spec === '') throw invalidLine(line, 'expected server.N=…');
  const id = parseServerId(name.slice(name.lastIndexOf('.') + 1));
  const [servers = '', client = '', ...rest] = spec.split(';').map((part) => part.trim());
  if (rest.length > 0) throw invalidLine(line, 'more than one ";"');
  const [host = '', quorumPort = '', electionPort = '', roleName = 'participant', ...others] =
    splitAddress(servers);
  if (others.length > 0 || host === '' || !isPort(quorumPort) || !isPort(electionPort))
    throw invalidLine(line, 'expected HOST:PORT:PORT before the ";"');
  const role = roleName.toLowerCase();
  if (role !== 'participant' && role !== 'observer')
    throw invalidLine(line, `unknown role ${roleName}`);
  const known = client === '' ? findAddress?.(id) : undefined;
  if (known !== undefined) return { id, role, address: known };
  const clientParts = splitAddress(client);
  const clientPort = clientParts.pop() ?? '';
  const clientHost = clientParts.pop() ?? ANY_HOST;
  if (clientParts.length > 0 || clientHost === '' || !isPort(clientPort))
    throw invalidLine(line, 'expected the client address HOST:PORT or PORT after a ";"');
  const source: AddressSource = name.startsWith(GUESSED_SERVER_PREFIX) ? 'guess' : 'reconfig';
  const address = `${host}:${quorumPort}:${electionPort};${clientHost}:${clientPort};${source}`;
  return { id, role, address };
}

/** Throws MARSHALLING_ERROR for a non-numeric id, BAD_REQUEST for an id below 1. */
export function parseServerId(text: string): MemberId {
  if (!/^[+-]?\d+$/.test(text))
    throw new MesozooError('MARSHALLING_ERROR', `"${text}" is not a server id`);
  const id = Number(text);
  if (id < 1) throw idOutOfRange();
  return id as MemberId;
}

/**
 * Throws BAD_REQUEST for an id above 255. ZooKeeper has no such limit, so this is checked last: a
 * client without permission must get NO_AUTH whatever the id.
 */
export function validateServerIds(servers: readonly { readonly id: MemberId }[]): void {
  if (servers.some(({ id }) => id > MEMBER_MAX)) throw idOutOfRange();
}

function idOutOfRange(): MesozooError {
  return new MesozooError('BAD_REQUEST', `server ids must be between 1 and ${MEMBER_MAX}`);
}

/** Splits at colons, except inside the brackets of an IPv6 address. */
function splitAddress(text: string): string[] {
  return text === '' ? [] : (text.match(/\[[^\]]*\]|[^:]+/g) ?? []);
}

function isPort(text: string): boolean {
  return /^\d+$/.test(text) && Number(text) <= 65_535;
}

function invalidLine(line: string, reason: string): MesozooError {
  return new MesozooError('BAD_REQUEST', `invalid server "${line}": ${reason}`);
}
