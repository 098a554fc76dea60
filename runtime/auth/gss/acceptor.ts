/**
 * Implements the `Gss` port with MIT Kerberos: one acceptor credential for the process, and one
 * security context for each client.
 */
import { readFileSync } from 'node:fs';
import type { KerberosSettings } from '#actors/coord/api/zookeeper/config/settings.ts';
import type { Gss, GssContext } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { findEncoding } from '../../basics/user-text.ts';
import { GssError, type GssLibrary, type Handle, loadGssLibrary } from './library.ts';

export interface ServiceKey {
  /** For example `zookeeper/host@EXAMPLE.COM`. */
  readonly principal: string;
  /** A path, optionally prefixed with `FILE:`. */
  readonly keytab: string;
}

/**
 * The keytab is read at startup and for each client, so a key that is added later works without a
 * restart. The replay cache stays in the library's default location, so that coords on one host
 * share it. Throws BAD_ARGUMENT.
 */
export function openGss({ principal, keytab }: ServiceKey, settings: KerberosSettings): Gss {
  const { configPath, needsDefaultRealm } = settings;
  const file = configPath ?? "this host's krb5.conf";
  const defaultRealm = withConfigErrors(`java.security.krb5.conf: ${file}`, () => {
    if (configPath !== undefined) checkConfigFile(configPath);
    return loadGssLibrary(configPath).defaultRealm();
  });
  if (needsDefaultRealm && defaultRealm === undefined)
    throw configError(`requireKerberosConfig: ${file} has no default_realm`);
  const library = loadGssLibrary(configPath);
  const credential = withConfigErrors(`Krb5LoginModule: ${keytab}`, () =>
    library.acquireAcceptor(principal, keytab),
  );
  return {
    defaultRealm: defaultRealm ?? '',
    accept: () => new AcceptorContext(library, credential),
  };
}

/** The library skips what it cannot read, and fails later with a misleading error. */
function checkConfigFile(path: string): void {
  const bytes = readFileSync(path);
  // A UTF-8 mark hides only the first line, which is harmless if that is empty or a comment.
  if (findEncoding(bytes) !== 'UTF-8' || /^\uFEFF[ \t]*[^\s#;]/.test(bytes.toString()))
    throw new Error('MIT Kerberos cannot read a byte order mark; save it as UTF-8 without one');
}

const configError = (message: string, cause?: unknown) =>
  new MesozooError('BAD_ARGUMENT', `zoo.cfg: ${message}`, { cause });

function withConfigErrors<T>(subject: string, action: () => T): T {
  try {
    return action();
  } catch (cause) {
    if (cause instanceof MesozooError) throw cause;
    throw configError(`${subject}: ${(cause as Error).message}`, cause);
  }
}

class AcceptorContext implements GssContext {
  private readonly library: GssLibrary;
  private readonly credential: Handle;
  private handle: Handle = null;

  constructor(library: GssLibrary, credential: Handle) {
    this.library = library;
    this.credential = credential;
  }

  step(token: Uint8Array) {
    return withAuthErrors(() => {
      const { handle } = this;
      // A failed step deletes the context.
      this.handle = null;
      const { context, ...result } = this.library.accept(handle, this.credential, token);
      this.handle = context;
      return result;
    });
  }

  wrap(message: Uint8Array): Uint8Array {
    return withAuthErrors(() => this.library.wrap(this.handle, message));
  }

  unwrap(message: Uint8Array): Uint8Array {
    return withAuthErrors(() => this.library.unwrap(this.handle, message));
  }

  dispose(): void {
    this.library.deleteContext(this.handle);
    this.handle = null;
  }
}

function withAuthErrors<T>(action: () => T): T {
  try {
    return action();
  } catch (cause) {
    if (!(cause instanceof GssError)) throw cause;
    throw new MesozooError('AUTH_FAILED', cause.message, { cause });
  }
}
