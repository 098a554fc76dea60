/**
 * Reads and validates the zoo.cfg of `mesozoo up --zoo-cfg`, and extracts the members' ports from
 * it.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { PROPERTY_COMMENTS } from '#actors/coord/api/zookeeper/config/properties.ts';
import {
  type IgnoredKey,
  parseZooCfg,
  zooCfgKeys,
} from '#actors/coord/api/zookeeper/config/zoo-cfg.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { didYouMean, editDistance } from '#protocol/core/suggest.ts';
import { openSasl } from '#runtime/auth/sasl.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { buildTlsServerOptions } from '#runtime/net/tls/server-options.ts';
import { firstPorts, LOOPBACK, type MemberHosts, type MemberPorts } from './member-ports.ts';

export interface ZooCfgFile {
  readonly path: string;
  /** One line for each key that has no effect. */
  readonly warnings: readonly string[];
  /** The message for an unknown key that is at most one letter away from a known one. */
  readonly typo: string | undefined;
  /** The ports of member 1. */
  readonly ports: MemberPorts;
  readonly hosts: MemberHosts;
  /** Client ports from `server.N` lines, by member. */
  readonly clientPorts: ReadonlyMap<number, number>;
}

/**
 * Throws BAD_ARGUMENT if the file, or a file that it refers to, is unreadable or has an invalid
 * value, or if the file has a restriction that cannot be obeyed.
 */
export function readZooCfgFile(path: string, hasExternalNats = false): ZooCfgFile {
  let text: string;
  try {
    text = decodeText(readFileSync(path), path, PROPERTY_COMMENTS);
  } catch (cause) {
    throw new MesozooError('BAD_ARGUMENT', `--zoo-cfg: ${(cause as Error).message}`, { cause });
  }
  const { settings, ignored, servers, quorumRestriction } = parseZooCfg(text);
  // Our own NATS requires logins of the coords, and TLS between hosts.
  if (quorumRestriction !== undefined && hasExternalNats)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `zoo.cfg: line ${quorumRestriction.line}: ${quorumRestriction.key}: the coords talk through the server of --nats; require TLS and credentials there, and remove this line`,
    );
  const hasClientPort = [settings, ...servers].some(({ clientPort }) => clientPort);
  if (settings.secure?.port !== undefined && !hasClientPort)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `zoo.cfg: secureClientPort without clientPort admits only TLS clients, but a coord always has a plaintext port; add clientPort=${firstPorts.client} to accept that. It is on loopback unless you set clientPortAddress`,
    );
  // Each coord loads these files itself. They are loaded here only to report errors before anything
  // starts.
  if (settings.secure !== undefined) buildTlsServerOptions(settings.secure);
  if (settings.sasl !== undefined) openSasl(settings.sasl);
  const host = settings.clientPortAddress ?? LOOPBACK;
  return {
    path: resolve(path),
    warnings: ignored.map(formatIgnoredKey),
    typo: ignored.filter(isTypo).map(formatIgnoredKey)[0],
    ports: {
      client: settings.clientPort ?? firstPorts.client,
      secure: settings.secure?.port,
      admin: settings.admin?.port,
      metrics: settings.metrics?.port,
    },
    hosts: {
      client: host,
      secure: settings.secure?.address ?? host,
      admin: settings.admin?.address ?? host,
      metrics: settings.metrics?.address ?? host,
    },
    clientPorts: new Map(
      servers.flatMap(({ id, clientPort }) => (clientPort === undefined ? [] : [[id, clientPort]])),
    ),
  };
}

function isTypo({ key, kind }: IgnoredKey): boolean {
  const simplify = (name: string) => name.toLowerCase().replace(/[._-]/g, '');
  const isNear = (known: string) => editDistance(simplify(key), simplify(known)) <= 1;
  return kind === 'unknown' && zooCfgKeys.some(isNear);
}

function formatIgnoredKey({ key, line, kind, reason }: IgnoredKey): string {
  const suggestion = kind === 'unknown' ? didYouMean(key, zooCfgKeys) : '';
  return `zoo.cfg line ${line}: ${key} has no effect: ${reason}.${suggestion}`;
}
