/**
 * FFI bindings for MIT's GSSAPI and Kerberos libraries, loaded on first use. This is the only file
 * that handles their pointers; callers get opaque handles, and must delete each context.
 */
import { createRequire } from 'node:module';
import { MesozooError } from '#protocol/core/errors.ts';

type Koffi = typeof import('koffi');
type Type = string | ReturnType<Koffi['pointer']> | ReturnType<Koffi['out']>;
type Native = (...values: unknown[]) => number;

/** A native address as koffi represents it, or null. */
export type Handle = bigint | null;

export class GssError extends Error {}

export interface GssLibrary {
  /**
   * Returns the default realm of krb5.conf, if it sets one. Throws GssError if the file is
   * unreadable.
   */
  defaultRealm(): string | undefined;
  /**
   * Acquires the server's credential for `principal`. Throws GssError, for example if the keytab
   * has no such key.
   */
  acquireAcceptor(principal: string, keytab: string): Handle;
  /**
   * Performs one handshake step; `context` is null for the first. Throws GssError, after deleting
   * the context.
   */
  accept(context: Handle, credential: Handle, token: Uint8Array): AcceptStep;
  /** Signs the message without encrypting it. Throws GssError. */
  wrap(context: Handle, message: Uint8Array): Buffer;
  /** Throws GssError. */
  unwrap(context: Handle, message: Uint8Array): Buffer;
  deleteContext(context: Handle): void;
}

export interface AcceptStep {
  readonly context: Handle;
  readonly token: Buffer;
  /** The client's principal; undefined until the handshake is complete. */
  readonly principal: string | undefined;
}

const GSSAPI = 'libgssapi_krb5.so.2';
const KERBEROS = 'libkrb5.so.3';
/**
 * RFC 2744, section 3.9.1: the upper 16 bits are errors, and the lower 16 are supplementary
 * information.
 */
const ERRORS = 0xffff0000;
const CONTINUE_NEEDED = 1;
const ACCEPT = 2;
/** The `status_type` values of `gss_display_status`. */
const [GSS_CODE, MECH_CODE] = [1, 2];
/**
 * OID 1.2.840.113554.1.2.2.1: a Kerberos principal name, which is used literally, without a DNS
 * lookup.
 */
const PRINCIPAL_NAME = Buffer.from('2a864886f71201020201', 'hex');

interface GssBuffer {
  readonly length: number;
  readonly value: Uint8Array | Handle;
}
const EMPTY: GssBuffer = { length: 0, value: null };

let loaded: GssLibrary | undefined;

/**
 * `configPath` becomes the krb5.conf of the whole process. Throws BAD_ARGUMENT naming the package
 * to install.
 */
export function loadGssLibrary(configPath: string | undefined): GssLibrary {
  // The library can only be configured through the environment.
  if (configPath !== undefined) process.env.KRB5_CONFIG = configPath;
  loaded ??= load();
  return loaded;
}

function load(): GssLibrary {
  const koffi = requireInstalled('the npm package koffi ("npm install koffi")', () =>
    requireKoffi(createRequire(import.meta.url)),
  );
  const [gss, kerberos] = requireInstalled(
    `MIT Kerberos' ${GSSAPI} ("apt-get install libgssapi-krb5-2")`,
    () => [koffi.load(GSSAPI), koffi.load(KERBEROS)],
  );
  // The structs are anonymous, because koffi's type names are global to the process.
  const bytes = koffi.struct({ length: 'size_t', value: 'void *' });
  const oid = koffi.struct({ length: 'uint32_t', elements: 'void *' });
  const pair = koffi.struct({ key: 'str', value: 'str' });
  const pairs = koffi.struct({ count: 'uint32_t', elements: koffi.pointer(pair) });
  const pointer = koffi.pointer('void');
  const bufferIn = koffi.pointer(bytes);
  const [bufferOut, bufferInOut] = [koffi.out(bufferIn), koffi.inout(bufferIn)];
  const [handle, number] = [koffi.pointer(pointer), koffi.pointer('uint32_t')];
  const [handleOut, handleInOut, numberOut] = [
    koffi.out(handle),
    koffi.inout(handle),
    koffi.out(number),
  ];
  /** Every GSSAPI function takes a pointer to the minor status as its first argument. */
  const bindGss = (name: string, types: Type[]) =>
    gss.func(name, 'uint32_t', [numberOut, ...types]);
  const bindKerberos = (name: string, result: string, types: Type[]) =>
    kerberos.func(name, result, types);

  const importName = bindGss('gss_import_name', [bufferIn, koffi.pointer(oid), handleOut]);
  const displayName = bindGss('gss_display_name', [pointer, bufferOut, pointer]);
  const releaseName = bindGss('gss_release_name', [handleInOut]);
  const releaseBuffer = bindGss('gss_release_buffer', [bufferInOut]);
  const acquire = bindGss('gss_acquire_cred_from', [
    ...[pointer, 'uint32_t', pointer, 'int', koffi.pointer(pairs), handleOut, pointer, pointer],
  ]);
  const accept = bindGss('gss_accept_sec_context', [
    ...[handleInOut, pointer, bufferIn, pointer, handleOut, pointer, bufferOut],
    ...[pointer, pointer, pointer],
  ]);
  const deleteContext = bindGss('gss_delete_sec_context', [handleInOut, pointer]);
  const wrap = bindGss('gss_wrap', [pointer, 'int', 'uint32_t', bufferIn, pointer, bufferOut]);
  const unwrap = bindGss('gss_unwrap', [pointer, bufferIn, bufferOut, pointer, pointer]);
  const displayStatus = bindGss('gss_display_status', [
    ...['uint32_t', 'int', pointer, koffi.inout(number), bufferOut],
  ]);
  const initContext = bindKerberos('krb5_init_context', 'int32_t', [handleOut]);
  const freeContext = bindKerberos('krb5_free_context', 'void', [pointer]);
  const getErrorMessage: (context: null, code: number) => string = kerberos.func(
    'krb5_get_error_message',
    'str',
    [pointer, 'int32_t'],
  );
  const getDefaultRealm = bindKerberos('krb5_get_default_realm', 'int32_t', [pointer, handleOut]);
  const freeDefaultRealm = bindKerberos('krb5_free_default_realm', 'void', [pointer, pointer]);
  /** Accept only Kerberos, without SPNEGO or any other wrapping mechanism. */
  const mechanisms: Handle = koffi.decode(gss.symbol('gss_mech_set_krb5'), 'void *');

  const asBuffer = (value: Uint8Array): GssBuffer => ({ length: value.length, value });

  /** Copies a buffer that the library allocated, and releases it. */
  function copyAndRelease(buffer: GssBuffer): Buffer {
    const length = Number(buffer.length);
    const copy = Buffer.from(length === 0 ? [] : koffi.decode(buffer.value, 'uint8_t', length));
    releaseBuffer([0], buffer);
    return copy;
  }

  function formatStatus(code: number, codeType: number): string {
    const text: GssBuffer = { ...EMPTY };
    const failed = displayStatus([0], code, codeType, null, [0], text) & ERRORS;
    return failed === 0 ? copyAndRelease(text).toString() : `code ${code}`;
  }

  /**
   * Calls a GSSAPI function with a slot for the minor status. Throws GssError with the status text.
   */
  function callChecked(call: Native, ...values: unknown[]): number {
    const minor = [0];
    const major: number = call(minor, ...values);
    if ((major & ERRORS) !== 0) {
      const code = minor[0]!;
      const message = code === 0 ? formatStatus(major, GSS_CODE) : formatStatus(code, MECH_CODE);
      // The library reports "Success" for some failures, such as a truncated token.
      throw new GssError(message === 'Success' ? 'the GSSAPI library reported no reason' : message);
    }
    return major;
  }

  function formatName(name: Handle): string {
    const text: GssBuffer = { ...EMPTY };
    callChecked(displayName, name, text, null);
    return copyAndRelease(text).toString();
  }

  function releaseHandle(release: Native, value: Handle, ...more: null[]): void {
    if (value !== null) release([0], [value], ...more);
  }

  return {
    defaultRealm() {
      const context: [Handle] = [null];
      const failed = initContext(context);
      if (failed !== 0) throw new GssError(getErrorMessage(null, failed));
      const realm: [Handle] = [null];
      const found = getDefaultRealm(context[0], realm) === 0;
      const text = found ? koffi.decode.string(realm[0]) : undefined;
      if (found) freeDefaultRealm(context[0], realm[0]);
      freeContext(context[0]);
      return text;
    },
    acquireAcceptor(principal, keytab) {
      const [name, credential]: [[Handle], [Handle]] = [[null], [null]];
      const type = { length: PRINCIPAL_NAME.length, elements: PRINCIPAL_NAME };
      callChecked(importName, asBuffer(Buffer.from(principal)), type, name);
      const store = { count: 1, elements: [{ key: 'keytab', value: keytab }] };
      try {
        callChecked(acquire, name[0], 0, mechanisms, ACCEPT, store, credential, null, null);
      } finally {
        releaseHandle(releaseName, name[0]);
      }
      return credential[0];
    },
    accept(context, credential, token) {
      const [next, source]: [[Handle], [Handle]] = [[context], [null]];
      const output: GssBuffer = { ...EMPTY };
      try {
        const major = callChecked(
          ...([accept, next, credential, asBuffer(token), null, source, null, output] as const),
          ...[null, null, null],
        );
        const isComplete = (major & CONTINUE_NEEDED) === 0;
        const principal = isComplete ? formatName(source[0]) : undefined;
        return { context: next[0], token: copyAndRelease(output), principal };
      } catch (error) {
        // The library may have created a context and an error token before it failed. The token is
        // not sent.
        copyAndRelease(output);
        releaseHandle(deleteContext, next[0], null);
        throw error;
      } finally {
        releaseHandle(releaseName, source[0]);
      }
    },
    wrap(context, message) {
      const output: GssBuffer = { ...EMPTY };
      callChecked(wrap, context, 0, 0, asBuffer(message), null, output);
      return copyAndRelease(output);
    },
    unwrap(context, message) {
      const output: GssBuffer = { ...EMPTY };
      callChecked(unwrap, context, asBuffer(message), output, null, null);
      return copyAndRelease(output);
    },
    deleteContext: (context) => releaseHandle(deleteContext, context, null),
  };
}

const requireKoffi = (require: NodeJS.Require): Koffi => require('koffi');

function requireInstalled<T>(dependency: string, get: () => T): T {
  try {
    return get();
  } catch (cause) {
    throw new MesozooError('BAD_ARGUMENT', `Kerberos needs ${dependency}`, { cause });
  }
}
