/**
 * Parses comma-separated NATS server URLs such as `nats://user:password@host:4222`. Credentials are
 * split off, so that the URL is safe to display.
 */
import { MesozooError } from '#protocol/core/errors.ts';

export type Credentials =
  | { readonly kind: 'user'; readonly user: string; readonly password: string }
  | { readonly kind: 'token'; readonly token: string }
  | KeyFile;

/** A file as written by `nsc`: a JWT and its seed, or only a seed. */
export interface KeyFile {
  readonly kind: 'creds' | 'nkey';
  readonly file: string;
}

export interface Servers {
  /** Comma-separated URLs without credentials. */
  readonly url: string;
  readonly credentials?: Credentials;
  /** True if any URL starts with `tls://`. */
  readonly secure: boolean;
}

const EXAMPLE = 'nats://127.0.0.1:4222';
const schemes = ['nats', 'tls'];

/**
 * `source` names the origin of the text in errors, for example `--nats`. Throws BAD_ARGUMENT, whose
 * message never contains a password.
 */
export function readServers(text: string, source: string): Servers {
  // The part of a password before a comma would be taken for an address, and shown.
  if (/(^|,)\s*\w+:\/\/[^@,]*,(?![^@]*:\/\/)[^@]*@/.test(text))
    throw createArgumentError(source, 'a "," in the credentials must be written %2C');
  const servers = text
    .split(',')
    .map((each) => each.trim())
    .filter((each) => each !== '')
    .map((each) => readServer(each, source));
  if (servers.length === 0)
    throw createArgumentError(source, `expected an address, for example ${EXAMPLE}`);
  const credentials = servers.flatMap((server) => server.credentials ?? []);
  if (new Set(credentials.map((each) => JSON.stringify(each))).size > 1)
    throw createArgumentError(
      source,
      'the addresses have different credentials; they belong to one cluster, so specify the credentials only once',
    );
  return {
    url: servers.map(({ url }) => url).join(','),
    ...(credentials[0] !== undefined && { credentials: credentials[0] }),
    secure: servers.some(({ secure }) => secure),
  };
}

/** Writes a password or token into each of the comma-separated URLs. */
export function addCredentials(url: string, credentials: Credentials | undefined): string {
  if (credentials === undefined || 'file' in credentials) return url;
  const parts =
    credentials.kind === 'token' ? [credentials.token] : [credentials.user, credentials.password];
  const userInfo = parts.map(encodeURIComponent).join(':');
  return url.replace(/(^|,)(\w+:\/\/)?/g, (start) => `${start}${userInfo}@`);
}

function readServer(text: string, source: string): Servers {
  // Greedy match: everything before the last "@" counts as credentials and is never displayed.
  const match = /^(?:([a-z][a-z0-9+.-]*):\/\/)?(?:(.*)@)?([^@]*)$/i.exec(text);
  const [, scheme, userInfo, rest = ''] = match ?? [];
  // If the host was forgotten, a password stands in the place of the port.
  const shown = rest.replace(/:(?!\d{1,5}\/?$).*/s, ':***');
  const redacted = `${scheme === undefined ? '' : `${scheme}://`}${userInfo === undefined ? '' : '***@'}${shown}`;
  const host = rest.replace(/\/$/, '');
  if (scheme !== undefined && !schemes.includes(scheme.toLowerCase()))
    throw createArgumentError(
      source,
      `"${redacted}" is not a NATS server address: expected nats:// or tls://`,
    );
  if (!isHostAndPort(host))
    throw createArgumentError(
      source,
      `"${redacted}" is not a NATS server address: expected ${EXAMPLE}`,
    );
  return {
    url: scheme === undefined ? host : `${scheme}://${host}`,
    ...(userInfo !== undefined && { credentials: parseCredentials(userInfo, source) }),
    secure: scheme?.toLowerCase() === 'tls',
  };
}

function isHostAndPort(text: string): boolean {
  const match = /^(?:\[[0-9a-f:.]+\]|[A-Za-z0-9._-]+)(?::(\d{1,5}))?$/i.exec(text);
  if (match === null) return false;
  const port = Number(match[1] ?? 4222);
  return port >= 1 && port <= 65_535;
}

/** `user:password`, or a token alone, as in other NATS clients. */
function parseCredentials(userInfo: string, source: string): Credentials {
  const colon = userInfo.indexOf(':');
  try {
    if (colon < 0) return { kind: 'token', token: decodeURIComponent(userInfo) };
    return {
      kind: 'user',
      user: decodeURIComponent(userInfo.slice(0, colon)),
      password: decodeURIComponent(userInfo.slice(colon + 1)),
    };
  } catch (cause) {
    if (!(cause instanceof URIError)) throw cause;
    throw createArgumentError(source, 'a "%" in the credentials must be written %25');
  }
}

function createArgumentError(source: string, message: string): MesozooError {
  return new MesozooError('BAD_ARGUMENT', `${source}: ${message}`);
}
