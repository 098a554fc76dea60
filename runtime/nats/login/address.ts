/**
 * Combines a NATS address with its login. Commands, the library, the supervisor and the servers all
 * read both here (docs/design/access.md#an-external-nats-server).
 */
import { resolve } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { encodeCaData, readCaFromEnv } from '../../net/tls/ca-data.ts';
import { addCredentials, type Credentials, readServers } from './servers.ts';

/** The files are read again at every reconnect. */
export interface TlsSettings {
  /** The path of a PEM file with the CA certificates that verify the servers. */
  readonly ca?: string | undefined;
  /** The same as PEM text. */
  readonly caPem?: string | undefined;
  /** The paths of PEM files with the client's certificate and its key. */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** For a server with `handshake_first`. */
  readonly handshakeFirst?: boolean | undefined;
}

/** A login as a user writes it: at most one of `user`, `token`, `nkey` and `creds`. */
export interface NatsLogin {
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  readonly token?: string | undefined;
  /** The path of a file with a user's nkey seed. It is read again at every reconnect. */
  readonly nkey?: string | undefined;
  /** The path of a `.creds` file. It is read again at every reconnect. */
  readonly creds?: string | undefined;
  /** If set, even to an empty object, TLS is required. */
  readonly tls?: TlsSettings | undefined;
}

export interface NatsAddress {
  /** Comma-separated URLs without credentials, so that messages may show them. */
  readonly url: string;
  /** Without them, the connection is anonymous, or its certificate identifies it. */
  readonly credentials?: Credentials | undefined;
  /** If set, TLS is required; with `isOptional`, only if the server offers it. */
  readonly tls?: (TlsSettings & { readonly isOptional?: boolean }) | undefined;
}

type Environment = Readonly<Record<string, string | undefined>>;

/** The variables that complete an address. */
export const LOGIN_VARIABLES = [
  'MESOZOO_CREDS',
  'MESOZOO_NKEY',
  'MESOZOO_CA',
  'MESOZOO_CERT',
  'MESOZOO_KEY',
  'MESOZOO_TLS_FIRST',
] as const;

/**
 * `env` supplies only what neither `text` nor `login` has. `source` names the origin of `text`,
 * such as `--nats`. Opens no file. Throws BAD_ARGUMENT, whose message never contains a secret.
 */
export function readAddress(
  text: string,
  source: string,
  login: NatsLogin = {},
  env: Environment = {},
): NatsAddress {
  const { url, credentials: inUrl, secure } = readServers(text, source);
  const written = toCredentials(login, 'the login');
  // A program's own login overrides the environment. Elsewhere, the same person has written both.
  if (inUrl !== undefined && written !== undefined && source !== 'MESOZOO_NATS')
    throw refuse(
      source,
      'the address contains credentials, and others are set; remove one of them',
    );
  const files = { creds: env.MESOZOO_CREDS || undefined, nkey: env.MESOZOO_NKEY || undefined };
  const credentials = written ?? inUrl ?? toCredentials(files, 'MESOZOO_CREDS and MESOZOO_NKEY');
  const tls = readTls(login.tls ?? (secure ? {} : undefined), env);
  return { url, ...(credentials && { credentials }), ...(tls && { tls }) };
}

/** Returns what is wrong with a combination of fields, if anything. */
export function findLoginProblem(login: NatsLogin): string | undefined {
  const { user, password, token, nkey, creds, tls } = login;
  if ((user === undefined) !== (password === undefined))
    return 'user and password must be set together';
  if ([user, token, nkey, creds].filter((each) => each !== undefined).length > 1)
    return 'set only one of: user and password, token, nkey, creds';
  if ((tls?.cert === undefined) !== (tls?.key === undefined))
    return 'tls: cert and key must be set together';
  return undefined;
}

function toCredentials(login: NatsLogin, source: string): Credentials | undefined {
  const problem = findLoginProblem(login);
  if (problem !== undefined) throw refuse(source, problem);
  const { user, password = '', token, nkey, creds } = login;
  if (user !== undefined) return { kind: 'user', user, password };
  if (token !== undefined) return { kind: 'token', token };
  if (nkey !== undefined) return { kind: 'nkey', file: resolveLoginFile(nkey, 'nkey') };
  if (creds !== undefined) return { kind: 'creds', file: resolveLoginFile(creds, 'creds') };
  return undefined;
}

function readTls(written: TlsSettings | undefined, env: Environment): NatsAddress['tls'] {
  const { ca, caPem } = written?.ca || written?.caPem ? written : readCaFromEnv(env);
  const { cert, key } = written?.cert ? written : { cert: env.MESOZOO_CERT, key: env.MESOZOO_KEY };
  if (Boolean(cert) !== Boolean(key))
    throw refuse('MESOZOO_CERT and MESOZOO_KEY', 'set both or neither');
  if (!/^(1|0|true|false|)$/.test(env.MESOZOO_TLS_FIRST ?? ''))
    throw refuse('MESOZOO_TLS_FIRST', 'expected 1 or 0');
  const handshakeFirst = written?.handshakeFirst ?? /1|true/.test(env.MESOZOO_TLS_FIRST ?? '');
  const tls = {
    ...(ca && { ca: resolveLoginFile(ca, 'tls.ca') }),
    ...(caPem && { caPem }),
    ...(cert && { cert: resolveLoginFile(cert, 'tls.cert') }),
    ...(key && { key: resolveLoginFile(key, 'tls.key') }),
    ...(handshakeFirst && { handshakeFirst }),
  };
  if (written !== undefined || cert || handshakeFirst) return tls;
  // A shell that has the CA of a remote cluster must still reach a local one without TLS.
  return ca || caPem ? { ...tls, isOptional: true } : undefined;
}

/** Completes `written` with settings that were saved for the same servers. */
export function mergeTls(saved: TlsSettings | undefined, written: NatsAddress['tls']) {
  if (saved === undefined) return written;
  const { isOptional: _, ...settings } = written ?? {};
  // A path would take precedence over the text.
  return { ...saved, ...(settings.caPem && { ca: undefined }), ...settings };
}

/** Returns an absolute path. Messages show paths, so a secret in place of one throws BAD_ARGUMENT. */
export function resolveLoginFile(path: string, field: string): string {
  if (typeof path !== 'string' || /-----BEGIN|\bS[A-Z2-7]{57}\b|\beyJ[\w-]+\.eyJ/.test(path))
    throw refuse(field, 'expected the path of a file, not its content');
  return resolve(path);
}

/** The inverse of `readAddress`, for a context. */
export function toLogin({ credentials, tls }: NatsAddress): NatsLogin {
  if (credentials === undefined) return { tls };
  if ('file' in credentials) return { [credentials.kind]: credentials.file, tls };
  const { kind: _, ...fields } = credentials;
  return { ...fields, tls };
}

/** The inverse of `readAddress`, for a process. Unused variables are empty, to hide inherited ones. */
export function toVariables(address: NatsAddress): Record<string, string> {
  const { creds = '', nkey = '', tls } = toLogin(address);
  const url =
    tls && !address.tls?.isOptional
      ? address.url.replace(/(^|,)(\w+:\/\/)?/g, '$1tls://')
      : address.url;
  return {
    MESOZOO_NATS: addCredentials(url, address.credentials),
    MESOZOO_CREDS: creds,
    MESOZOO_NKEY: nkey,
    MESOZOO_CA: tls?.ca ?? encodeCaData(tls?.caPem ?? ''),
    MESOZOO_CERT: tls?.cert ?? '',
    MESOZOO_KEY: tls?.key ?? '',
    MESOZOO_TLS_FIRST: tls?.handshakeFirst ? '1' : '',
  };
}

/** Describes a login without its secret, for example `the user ada`. */
export function formatIdentity({ credentials, tls }: Omit<NatsAddress, 'url'>): string {
  if (credentials === undefined)
    return tls?.cert ? `the certificate ${tls.cert}` : 'a connection without credentials';
  if ('file' in credentials) return `the credentials of ${credentials.file}`;
  return credentials.kind === 'user' ? `the user ${credentials.user}` : 'the token';
}

function refuse(source: string, problem: string): MesozooError {
  return new MesozooError('BAD_ARGUMENT', `${source}: ${problem}`);
}
