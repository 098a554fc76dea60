/** Loads the SASL configuration for ZooKeeper clients from the JAAS file that zoo.cfg names. */
import { readFileSync } from 'node:fs';
import type { SaslSettings } from '#actors/coord/api/zookeeper/config/settings.ts';
import { type JaasLogin, parseJaas } from '#actors/coord/api/zookeeper/sasl/jaas.ts';
import type { Gss } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { decodeText } from '../basics/user-text.ts';
import { openGss } from './gss/acceptor.ts';

/** Those that begin a line, which cannot be part of a quoted password. */
const COMMENTS = /^[ \t]*(\/\/.*|\/\*[\s\S]*?\*\/)/gm;

export interface Sasl {
  /** Passwords by user name, for DIGEST-MD5. */
  readonly users: ReadonlyMap<string, string> | undefined;
  /** The acceptor for Kerberos (GSSAPI). */
  readonly gss: Gss | undefined;
}

/** Throws BAD_ARGUMENT naming the zoo.cfg key and the file. */
export function openSasl(settings: SaslSettings): Sasl {
  const { superPassword, kerberos } = settings;
  const login = readLogin(settings);
  if (login.kind === 'kerberos') return { users: undefined, gss: openGss(login, kerberos) };
  const { users } = login;
  return {
    users: superPassword === undefined ? users : new Map([...users, ['super', superPassword]]),
    gss: undefined,
  };
}

function readLogin({ configPath, section }: SaslSettings): JaasLogin {
  try {
    return parseJaas(decodeText(readFileSync(configPath), 'the file', COMMENTS), section);
  } catch (cause) {
    const key = 'java.security.auth.login.config';
    const message = `zoo.cfg: ${key}: ${configPath}: ${(cause as Error).message}`;
    throw new MesozooError('BAD_ARGUMENT', message, { cause });
  }
}
