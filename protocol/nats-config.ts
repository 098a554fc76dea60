/** nats-server's configuration: what it is made of, and its text. infra/nats.conf and that of `npm start` come from here. */
import { limits } from './limits.ts';
import { type Permissions, rolePermissions } from './permissions.ts';
import type { Role } from './subjects.ts';

/** Read by the server from its environment. */
export class Variable {
  readonly name: string;

  constructor(name: string) {
    this.name = name;
  }
}

export type NatsValue = string | number | boolean | Variable | readonly NatsValue[] | NatsSettings;
/** By the keys of nats-server. */
export interface NatsSettings {
  readonly [key: string]: NatsValue | undefined;
}

export interface NatsLogin {
  readonly user: string;
  readonly password: string | Variable;
  readonly permissions: Permissions;
  /** Is known to the server and never let in; who is connected is thrown out at the reload. */
  readonly isShut?: boolean;
}

/** A machine, which proves that it has this key. */
export interface KeyLogin {
  readonly nkey: string;
  readonly permissions: Permissions;
}

export const roles: readonly Role[] = ['coord', 'master', 'agent', 'client'];

/** No `ping_interval`: with that of nats-server a client that computes for minutes, and answers none, stays connected. */
export const serverSettings: NatsSettings = {
  host: '127.0.0.1',
  port: 4222,
  server_name: 'mesozoo',
  max_payload: limits.natsPayloadBytes,
  // A connection that takes nothing for this long, or lets this much wait, is closed: it reconnects when it can. At three
  // quarters of it the server holds those back who send, so a paused coord under full load must be closed before; one
  // that has nothing to take is weighed down by the leading coord (docs/decisions/0022).
  write_deadline: '1s',
  max_pending: 128 * 1024 ** 2,
  max_control_line: 4096,
};

const LOGIN_SECONDS = 2;

/** One for each role, under its name. */
export function roleLogins(
  cluster: string,
  passwordOf: (role: Role) => string | Variable,
): NatsLogin[] {
  return roles.map((role) => ({
    user: role,
    password: passwordOf(role),
    permissions: rolePermissions(role, cluster),
  }));
}

/** A whole file for nats-server. */
export function natsConfigText(
  settings: NatsSettings,
  logins: readonly (NatsLogin | KeyLogin)[],
): string {
  const authorization = { timeout: LOGIN_SECONDS, users: logins.map(userSettings) };
  return `${linesOf({ ...settings, authorization }).join('\n')}\n`;
}

function userSettings(
  login: Partial<NatsLogin & KeyLogin> & Pick<NatsLogin, 'permissions'>,
): NatsSettings {
  const { user, password, nkey, permissions, isShut } = login;
  return {
    user,
    password,
    nkey,
    permissions: {
      publish: { deny: permissions.neverPublish, ...allowing(permissions.publish) },
      subscribe: allowing(permissions.subscribe),
      allow_responses: permissions.mayAnswer ? { max: 1, expires: '10s' } : undefined,
    },
    // A kind of connection for which no port is open.
    allowed_connection_types: isShut ? ['MQTT'] : undefined,
  };
}

/** To the server an empty list allows everything. */
function allowing(subjects: readonly string[]): NatsSettings {
  return subjects.length === 0 ? { deny: ['>'] } : { allow: subjects };
}

function linesOf(settings: NatsSettings): string[] {
  return Object.entries(settings).flatMap(([key, value]) =>
    value === undefined ? [] : `${key}: ${textOf(value)}`.split('\n'),
  );
}

function textOf(value: NatsValue): string {
  if (value instanceof Variable) return `$${value.name}`;
  if (typeof value !== 'object') return JSON.stringify(value);
  const block = (open: string, lines: readonly string[], close: string) =>
    [open, ...lines.map((line) => `  ${line}`), close].join('\n');
  if (!Array.isArray(value)) return block('{', linesOf(value as NatsSettings), '}');
  return block(
    '[',
    value.flatMap((each) => textOf(each).split('\n')),
    ']',
  );
}
