/** A parsed `server.N=host:port:port[:role][;[address:]clientPort]` line of zoo.cfg. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Property } from './properties.ts';

export interface ZooCfgServer {
  readonly id: number;
  readonly host: string;
  readonly quorumPort: number;
  readonly electionPort: number | undefined;
  readonly role: 'participant' | 'observer';
  readonly clientAddress: string | undefined;
  readonly clientPort: number | undefined;
}

const host = String.raw`\[[0-9A-Fa-f:.]+\]|[^\s:;|[\]]+`;
/** Additional addresses after a `|` are accepted and ignored. */
const SERVER_LINE = new RegExp(
  `^(?<host>${host}):(?<quorum>\\d{1,5})(?::(?<election>\\d{1,5}))?(?:\\|[^;]*?)?(?::(?<role>participant|observer))?` +
    `(?:;(?:(?<address>${host}):)?(?<client>\\d{1,5}))?$`,
  'i',
);

export function parseServer(id: number, property: Property): ZooCfgServer {
  const { host, quorum, election, role, address, client } =
    SERVER_LINE.exec(property.value.replace(/\s+/g, ''))?.groups ?? {};
  if (host === undefined || id < 1 || id > 255)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `zoo.cfg: line ${property.line}: ${property.key}: expected server.1 to server.255, and ` +
        `host:port:port[:participant|observer][;[address:]clientPort] (given: ${JSON.stringify(property.value)})`,
    );
  return {
    id,
    host: stripBrackets(host),
    quorumPort: Number(quorum),
    electionPort: election === undefined ? undefined : Number(election),
    role: role?.toLowerCase() === 'observer' ? 'observer' : 'participant',
    clientAddress: address === undefined ? undefined : stripBrackets(address),
    clientPort: client === undefined ? undefined : Number(client),
  };
}

const stripBrackets = (address: string) => address.replace(/^\[|\]$/g, '');
