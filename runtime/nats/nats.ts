/** Opens a NATS connection that reconnects indefinitely. */
import { performance } from 'node:perf_hooks';
import type { NatsConnection } from 'nats';

import type { Transport } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { type ConnectOptions, chooseInboxPrefix, toAuthOptions } from './connect-options.ts';
import { connectWithSocketTransport, NatsError, readCertificateExpiryMs } from './internals.ts';
import { KEEPALIVE_IDLE_MS, Keepalive } from './keepalive.ts';
import { formatIdentity } from './permission-violations.ts';
import { ignoreNatsErrors, NatsTransport } from './transport.ts';

export type { ConnectOptions };

const DIAL_TIMEOUT_MS = 1500;
const RECONNECT_WAIT_MS = 50;
const RECONNECT_JITTER_MS = 100;
const DRAIN_TIMEOUT_MS = 1000;

export interface ConnectedTransport {
  readonly transport: Transport;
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
  const connection = await connectWithRetries(options, () => keepalive.onData());
  const transport = new NatsTransport(connection, options);
  transport.onConnection((connected) => (connected ? keepalive.start() : keepalive.stop()));
  keepalive.start();
  return {
    transport,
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

async function connectWithRetries(
  options: ConnectOptions,
  onData: () => void,
): Promise<NatsConnection> {
  const servers = options.url.split(',').map((server) => server.trim());
  const dialsMs = servers.length * DIAL_TIMEOUT_MS;
  let waitedMs = 0;
  let violations = 0;
  for (let attempts = 1; ; attempts += 1) {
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
        reconnect: true,
        maxReconnectAttempts: -1,
        reconnectDelayHandler: () => RECONNECT_WAIT_MS + Math.random() * RECONNECT_JITTER_MS,
        // Keep reconnecting to a server that has restarted before its credentials were in place.
        ignoreAuthErrorAbort: true,
        inboxPrefix: chooseInboxPrefix(options),
      });
    } catch (cause) {
      const isRetried = options.retriesRejections || options.signNonce;
      const isAuthError = cause instanceof NatsError && cause.isAuthError() && !isRetried;
      // A configuration reload rejects clients that are connecting at that moment, so retry once.
      if (isAuthError && violations++ === 0) continue;
      if (isAuthError) {
        throw new MesozooError(
          'AUTH_FAILED',
          `${options.url} rejected ${formatIdentity(options)}`,
          {
            cause,
          },
        );
      }
      // Cap the time per attempt: a longer one means that this process was paused, which is not the
      // server's fault.
      waitedMs += Math.min(performance.now() - startedMs, dialsMs) + RECONNECT_WAIT_MS;
      if (options.firstConnectTimeoutMs !== undefined && waitedMs > options.firstConnectTimeoutMs) {
        throw new MesozooError(
          'UNAVAILABLE',
          `no NATS server answers at ${options.url}: ${(cause as Error).message}`,
          { cause },
        );
      }
      if (attempts % 50 === 0) options.log.warn('waiting for NATS', { url: options.url, cause });
      await sleep(RECONNECT_WAIT_MS);
    }
  }
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
