/** Opens a NATS connection that reconnects indefinitely. */
import { performance } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NatsConnection, ServerInfo } from 'nats';
import type { Transport } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type ConnectOptions, chooseInboxPrefix, toAuthOptions } from './connect-options.ts';
import {
  connectWithSocketTransport,
  ErrorCode,
  NatsError,
  readCertificateExpiryMs,
} from './internals.ts';
import { KEEPALIVE_IDLE_MS, Keepalive } from './keepalive.ts';
import { formatIdentity } from './login/address.ts';
import { followLameDuckMode } from './server-pool.ts';
import { ignoreNatsErrors, NatsTransport } from './transport.ts';

export type { ConnectOptions };

const DIAL_TIMEOUT_MS = 1500;
const RECONNECT_WAIT_MS = 50;
const RECONNECT_JITTER_MS = 100;
/** After so many attempts, a login that costs a signature is tried only at the slower interval. */
const QUICK_SIGNATURES = 10;
const SIGNATURE_WAIT_MS = 1000;
const DRAIN_TIMEOUT_MS = 1000;

export interface ConnectedTransport {
  readonly transport: Transport;
  /** What the first server has announced about itself. */
  readonly serverInfo?: ServerInfo | undefined;
  /** When the server's certificate chain expires; undefined without a TLS connection. */
  certificateExpiryMs(): number | undefined;
  /** Flushes pending messages and closes. Waits at most a second for an unresponsive server. */
  drain(): Promise<void>;
  close(): Promise<void>;
}

/**
 * Connects to NATS. Throws AUTH_FAILED if the server rejects the credentials, and UNAVAILABLE if no
 * server answers in time.
 *
 * If the connection later closes permanently on its own, the process would keep running without
 * receiving anything. UNAVAILABLE is then raised as an unhandled rejection, so that the process
 * exits and is restarted.
 */
export async function connectTransport(options: ConnectOptions): Promise<ConnectedTransport> {
  const keepalive = new Keepalive({
    idleMs: options.keepaliveIdleMs ?? KEEPALIVE_IDLE_MS,
    getDataIntervalMs: options.getDataIntervalMs,
    ping: () => void ignoreNatsErrors(() => connection.flush()),
    onStale: () => {
      options.log.warn('NATS server does not answer');
      void ignoreNatsErrors(() => connection.reconnect());
    },
  });
  let countRejections = () => 0;
  const connection = await connectWithRetries(
    options,
    () => keepalive.onData(),
    () => countRejections(),
  );
  const transport = new NatsTransport(connection, options);
  countRejections = () => transport.authRejectionCount;
  void followLameDuckMode(connection, options, () => transport.holdMessages());
  transport.onConnection((connected) => (connected ? keepalive.start() : keepalive.stop()));
  keepalive.start();
  // The server announces the payload limit of an account or user only after its first pong.
  if (options.role !== 'client') await ignoreNatsErrors(() => connection.flush());
  return {
    transport,
    serverInfo: connection.info,
    certificateExpiryMs: () => readCertificateExpiryMs(connection),
    drain: async () => {
      transport.expectClose();
      await ignoreNatsErrors(() => Promise.race([connection.drain(), sleep(DRAIN_TIMEOUT_MS)]));
      await ignoreNatsErrors(() => connection.close());
    },
    close: () => {
      transport.expectClose();
      return ignoreNatsErrors(() => connection.close());
    },
  };
}

/** Opens the connection under a transport. Throws as `connectTransport` does. */
export async function connectWithRetries(
  options: ConnectOptions,
  onData: () => void = () => undefined,
  countRejections = () => 0,
): Promise<NatsConnection> {
  const servers = options.url.split(',').map((server) => server.trim());
  const dialsMs = servers.length * DIAL_TIMEOUT_MS;
  const signs = options.credentials !== undefined && 'file' in options.credentials;
  const getWaitMs = (failures: number) =>
    signs && failures > QUICK_SIGNATURES ? SIGNATURE_WAIT_MS : RECONNECT_WAIT_MS;
  let socketError: Error | undefined;
  let waitedMs = 0;
  let violations = 0;
  for (let attempts = 1; ; attempts += 1) {
    options.signal?.throwIfAborted();
    const startedMs = performance.now();
    try {
      return await connectWithSocketTransport({
        servers,
        name: options.name,
        ...toAuthOptions(options),
        noEcho: options.noEcho ?? false,
        ignoreClusterUpdates: options.ignoreClusterUpdates ?? false,
        timeout: Math.min(DIAL_TIMEOUT_MS, options.firstConnectTimeoutMs ?? DIAL_TIMEOUT_MS),
        onData,
        onSocketError: (error) => {
          socketError = error;
        },
        // Of several servers, one may be down or gone for good. Its error must not hide that we do
        // not trust the others.
        onTlsError: (error) => {
          if (isUntrustedCertificate(error)) socketError = error;
        },
        reconnect: true,
        maxReconnectAttempts: -1,
        reconnectDelayHandler: () =>
          getWaitMs(countRejections()) + Math.random() * RECONNECT_JITTER_MS,
        // Keep reconnecting to a server that has restarted before its credentials were in place.
        ignoreAuthErrorAbort: true,
        inboxPrefix: chooseInboxPrefix(options),
      });
    } catch (cause) {
      // A server process may outlast a rejection, because NATS may be reloading or its login may be
      // renewed. So does a joined host (`signNonce`), of which each NATS server learns at its own
      // time. A MesozooError here means that a key or PEM file cannot be used.
      const isRetried = options.retriesRejections || options.signNonce;
      if (cause instanceof MesozooError && !isRetried) throw cause;
      if (cause instanceof NatsError && cause.isAuthError()) {
        violations += 1;
        // A configuration reload rejects clients that are connecting at that moment, so retry once.
        if (!isRetried && violations === 1) continue;
        const reason = `${options.url} rejected ${formatIdentity(options)}`;
        if (!isRetried) throw new MesozooError('AUTH_FAILED', reason, { cause });
      }
      // Cap the time per attempt: a longer one means that this process was paused, which is not the
      // server's fault.
      waitedMs += Math.min(performance.now() - startedMs, dialsMs) + RECONNECT_WAIT_MS;
      if (options.firstConnectTimeoutMs !== undefined && waitedMs > options.firstConnectTimeoutMs) {
        throw new MesozooError(
          'UNAVAILABLE',
          `no NATS server answers at ${options.url}${formatConnectFailure(socketError ?? cause)}`,
          { cause: socketError ?? cause },
        );
      }
      if (attempts % 50 === 0 || violations === QUICK_SIGNATURES)
        options.log.warn('waiting for NATS', { url: options.url, cause });
      await sleep(getWaitMs(violations));
    }
  }
}

/** Whether a connection has failed because no CA that we know has signed the server's certificate. */
export function isUntrustedCertificate(cause: unknown): boolean {
  const { code = '' } = (cause ?? {}) as { code?: string };
  return /UNABLE_TO_|SELF_SIGNED|CERT_SIGNATURE_FAILURE/.test(code);
}

/** Explains why no server answers, as a suffix of that statement. A refused dial needs none. */
export function formatConnectFailure(cause: unknown): string {
  if (!(cause instanceof Error)) return '';
  const { code = '', message, chainedError } = cause as NatsError;
  if (code === ErrorCode.ConnectionRefused) return '';
  if (code === ErrorCode.ServerOptionNotAvailable)
    return ' over TLS (the server does not support TLS)';
  if (code === ErrorCode.Timeout || code === ErrorCode.ConnectionTimeout)
    return ' in time (a server with handshake_first needs MESOZOO_TLS_FIRST=1, or --tls-first in a context)';
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER')
    return ' with TLS first (the server has no handshake_first)';
  if (/ALERT_.*(CERTIFICATE|UNKNOWN_CA)/.test(code))
    return ' without a client certificate that it trusts (set MESOZOO_CERT and MESOZOO_KEY, or --tls-cert and --tls-key in a context)';
  if (isUntrustedCertificate(cause))
    return ` with a trusted certificate (${code}: set MESOZOO_CA, or --tls-ca in a context)`;
  return ` (${chainedError?.message ?? message})`;
}
