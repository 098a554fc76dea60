/** Implements the Transport port over a NATS connection that reconnects indefinitely. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import type {
  ConnectionOptions,
  Msg,
  NatsConnection,
  Subscription as NatsSubscription,
  Status,
} from 'nats';

import type {
  Delivery,
  Endpoint,
  Logger,
  PublishOptions,
  Subscription,
  Transport,
} from '../../actors/ports/actor.ts';
import type { Login } from '../../protocol/auth/logins.ts';
import { getInboxPrefix, originToken } from '../../protocol/auth/owners.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { limits } from '../../protocol/core/limits.ts';
import { inboxPrefixes, type Role } from '../../protocol/nats/subjects.ts';
import { readRandomBytes } from '../basics/entropy.ts';
import {
  connectWithSocketTransport,
  createHeaders,
  credsAuthenticator,
  ErrorCode,
  Events,
  NatsError,
  readCertificateExpiryMs,
} from './internals.ts';
import { KEEPALIVE_IDLE_MS, Keepalive } from './keepalive.ts';
import { formatIdentity, PermissionViolations } from './permission-violations.ts';
import type { TlsFiles } from './servers.ts';
import { formatServiceError, toServiceErrorCode } from './service-error.ts';
import { ServiceRegistry } from './services.ts';

const DIAL_TIMEOUT_MS = 1500;
const RECONNECT_WAIT_MS = 50;
const RECONNECT_JITTER_MS = 100;
const DRAIN_TIMEOUT_MS = 1000;
const NO_RESPONDERS = 503;

export interface ConnectOptions {
  /** One or more comma-separated URLs, such as `nats://127.0.0.1:4222`. */
  readonly url: string;
  readonly role: Role;
  /** Shown by the server's monitoring, for example `coord-1`. */
  readonly name: string;
  /**
   * Without `user`, `token` and `creds`, the connection is anonymous, if the server allows that.
   */
  readonly user?: string;
  readonly pass?: string;
  /** Called on every connect, and overrides `user` and `pass`. */
  readonly getLogin?: () => Login;
  /** Whether the first connect outlasts rejections. */
  readonly retriesRejections?: boolean;
  readonly token?: string;
  /** Path of a file with a JWT and its seed. It is read on every connect. */
  readonly creds?: string;
  /**
   * For joined hosts: signs the server's nonce with the host's key. Rejections are retried, because
   * each server learns of a new host independently. Any server with a certificate from the
   * cluster's CA is accepted, whatever its host name.
   */
  readonly signNonce?: (nonce?: string) => { nkey: string; sig: string };
  /** If set, even to an empty object, TLS is required. */
  readonly tls?: TlsFiles;
  /** Overrides the inbox prefix of the role. */
  readonly inboxPrefix?: string;
  /** For clients: the user that this login belongs to. Each user has a separate inbox prefix. */
  readonly owner?: string;
  /** For clients: the host name to record in the audit log. */
  readonly origin?: string;
  /**
   * Called when the server rejects the login on reconnect, with the number of consecutive
   * rejections. Reconnecting continues until the connection is closed.
   */
  onAuthRejected?(error: MesozooError, count: number): void;
  /** Never fails over to other servers that this server advertises. */
  readonly ignoreClusterUpdates?: boolean;
  /** The connection does not receive its own messages. */
  readonly noEcho?: boolean;
  /**
   * Idle time before a keepalive ping (keepalive.ts). By default, an unresponsive server is
   * dropped after three seconds.
   */
  readonly keepaliveIdleMs?: number;
  readonly log: Logger;
  /** Timeout of the initial connect. Unlimited by default. */
  readonly firstConnectTimeoutMs?: number;
  readonly version?: string;
  /**
   * Called when the connection closes permanently without a call to `close` or `drain`. By default
   * the error is thrown, which ends the process.
   */
  onClosed?(error: MesozooError): void;
}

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

function chooseInboxPrefix({ inboxPrefix, owner, role }: ConnectOptions): string {
  return inboxPrefix ?? (owner === undefined ? inboxPrefixes[role] : getInboxPrefix(owner));
}

function toAuthOptions({
  user,
  pass = '',
  getLogin,
  token,
  creds,
  signNonce,
  tls,
}: ConnectOptions): ConnectionOptions {
  return {
    ...(user !== undefined && {
      authenticator: () => {
        const login = getLogin?.() ?? { user, password: pass };
        return { user: login.user, pass: login.password };
      },
    }),
    ...(token !== undefined && { token }),
    ...(creds !== undefined && { authenticator: credsAuthenticator(() => readFileSync(creds)) }),
    ...(signNonce !== undefined && { authenticator: signNonce }),
    ...(tls !== undefined && {
      tls: {
        ...(signNonce !== undefined && { servername: 'localhost' }),
        ...(tls.ca !== undefined && { caFile: tls.ca }),
        ...(tls.caPem !== undefined && { ca: tls.caPem }),
        ...(tls.cert !== undefined && { certFile: tls.cert }),
        ...(tls.key !== undefined && { keyFile: tls.key }),
      },
    }),
  };
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

async function ignoreNatsErrors(operation: () => Promise<void>): Promise<void> {
  try {
    await operation();
  } catch (error) {
    // The connection is already closed or the server is gone, so there is nothing left to do.
    if (!(error instanceof NatsError)) throw error;
  }
}

class NatsTransport implements Transport {
  readonly inbox: string;
  readonly owner: string | undefined;
  readonly maxPayloadBytes: number;
  private readonly connection: NatsConnection;
  private readonly log: Logger;
  private readonly services: ServiceRegistry;
  private readonly connectionHandlers: ((connected: boolean) => void)[] = [];
  private readonly options: ConnectOptions;
  private readonly violations: PermissionViolations | undefined;
  /** The package forgets these, but the next login may be allowed to have them. */
  private readonly rejectedSubscriptions = new Set<() => void>();
  private authRejectionCount = 0;
  private connected = true;
  private isCloseExpected = false;

  constructor(connection: NatsConnection, options: ConnectOptions) {
    this.connection = connection;
    this.log = options.log;
    this.options = options;
    const origin = options.origin === undefined ? '' : originToken(options.origin);
    this.inbox = `${chooseInboxPrefix(options)}.${Buffer.from(readRandomBytes(12)).toString('hex')}${origin}`;
    this.owner = options.owner;
    this.violations =
      options.role === 'client' ? new PermissionViolations(formatIdentity(options)) : undefined;
    this.maxPayloadBytes = connection.info?.max_payload ?? limits.natsPayloadBytes;
    this.services = new ServiceRegistry({
      subscribe: (subject, handler) => this.subscribe(subject, handler),
      publish: (subject, payload) => this.publish(subject, payload),
      nowMs: () => performance.now(),
      newId: () => randomBytes(11).toString('hex').toUpperCase(),
      version: options.version ?? '0.1.0',
      metadata: { instance: options.name },
    });
    void this.watchStatus();
    void this.watchClose();
  }

  publish(subject: string, payload: Uint8Array, options?: PublishOptions): void {
    if (payload.length > this.maxPayloadBytes)
      throw new MesozooError(
        'PAYLOAD_TOO_LARGE',
        `the message for ${subject} has ${payload.length} bytes; the server's limit is ${this.maxPayloadBytes}`,
      );
    this.services.onPublish(subject, options?.error?.code);
    // Drop messages while disconnected, as the network could. The package would buffer them without
    // limit.
    if (!this.connected || this.connection.isClosed() || this.connection.isDraining()) return;
    if (options?.reply !== undefined) this.violations?.recordRequest(subject, options.reply);
    if (options === undefined) this.connection.publish(subject, payload);
    else this.publishWith(subject, payload, options);
  }

  subscribe(
    subject: string,
    handler: (delivery: Delivery) => void,
    options?: { queue?: string },
  ): Subscription {
    const open = () =>
      this.connection.subscribe(subject, {
        ...(options?.queue !== undefined && { queue: options.queue }),
        callback: (error, message) => {
          if (error === null) return deliver(message, handler);
          this.log.error('subscription rejected', { subject, error });
          this.rejectedSubscriptions.add(reopen);
        },
      });
    let subscription = open();
    const reopen = () => {
      subscription = open();
    };
    const stopListening =
      subject.startsWith(this.inbox) && this.violations?.listen(subject, handler);
    let unsubscribed = false;
    return {
      unsubscribe: () => {
        unsubscribed = true;
        this.rejectedSubscriptions.delete(reopen);
        if (stopListening) stopListening();
        if (!subscription.isClosed()) subscription.unsubscribe();
      },
      drain: (drained) => {
        this.rejectedSubscriptions.delete(reopen);
        void this.drain(subscription).then(() => {
          if (!unsubscribed) drained();
        });
      },
    };
  }

  serve(endpoint: Endpoint, handler: (delivery: Delivery) => void): Subscription {
    const registered = this.services.add(endpoint);
    const subscription = this.subscribe(
      endpoint.subject,
      (delivery) => {
        registered.received(delivery.reply);
        handler(delivery);
      },
      { queue: endpoint.queue },
    );
    return {
      unsubscribe: () => {
        subscription.unsubscribe();
        registered.remove();
      },
      drain: (drained) => {
        subscription.drain(drained);
        registered.remove();
      },
    };
  }

  /**
   * The package unsubscribes and pings the server. All messages sent earlier arrive before the
   * pong.
   */
  private async drain(subscription: NatsSubscription): Promise<void> {
    // While disconnected, no message is in flight, and the ping would wait for the reconnect.
    if (!this.connected && !subscription.isClosed()) subscription.unsubscribe();
    if (!subscription.isClosed()) await ignoreNatsErrors(() => subscription.drain());
  }

  isConnected(): boolean {
    return this.connected;
  }

  onConnection(handler: (connected: boolean) => void): void {
    this.connectionHandlers.push(handler);
  }

  private publishWith(subject: string, payload: Uint8Array, options: PublishOptions): void {
    const { reply, error } = options;
    if (error === undefined) {
      this.connection.publish(subject, payload, { ...(reply !== undefined && { reply }) });
      return;
    }
    const headers = createHeaders();
    headers.set('Nats-Service-Error', formatServiceError(error));
    headers.set('Nats-Service-Error-Code', String(toServiceErrorCode(error.code)));
    this.connection.publish(subject, payload, { headers, ...(reply !== undefined && { reply }) });
  }

  private async watchStatus(): Promise<void> {
    for await (const status of this.connection.status()) {
      if (status.type === Events.Disconnect) this.setConnected(false);
      else if (status.type === Events.Reconnect) this.setConnected(true);
      else if (status.type === Events.Error) this.handleServerError(status);
    }
  }

  private handleServerError({ data: code, permissionContext: context }: Status): void {
    const { options } = this;
    if (code === ErrorCode.AuthorizationViolation && options.onAuthRejected !== undefined) {
      const reason = `${options.url} no longer accepts ${formatIdentity(options)}`;
      options.onAuthRejected(new MesozooError('AUTH_FAILED', reason), ++this.authRejectionCount);
      return;
    }
    this.log.warn('NATS error', { code, context });
    if (context?.operation === 'publish') this.violations?.rejectRequests(context.subject);
  }

  expectClose(): void {
    this.isCloseExpected = true;
  }

  private async watchClose(): Promise<void> {
    const cause = await this.connection.closed();
    this.setConnected(false);
    if (this.isCloseExpected) return;
    const reason = cause instanceof Error ? `: ${cause.message}` : '';
    const error = new MesozooError(
      'UNAVAILABLE',
      `the connection to ${this.options.url} has closed permanently${reason}`,
      { cause },
    );
    if (this.options.onClosed === undefined) throw error;
    this.options.onClosed(error);
  }

  private setConnected(connected: boolean): void {
    if (this.connected === connected) return;
    this.connected = connected;
    if (connected && !this.isCloseExpected) {
      this.authRejectionCount = 0;
      for (const reopen of this.rejectedSubscriptions) reopen();
      this.rejectedSubscriptions.clear();
    }
    this.log.info(connected ? 'NATS connected' : 'NATS disconnected');
    for (const handler of this.connectionHandlers) handler(connected);
  }
}

function deliver(message: Msg, handler: (delivery: Delivery) => void): void {
  const payload = message.data;
  const { subject, reply } = message;
  const delivery: Delivery = reply ? { subject, payload, reply } : { subject, payload };
  if (payload.length === 0 && message.headers?.code === NO_RESPONDERS)
    Object.assign(delivery, { status: NO_RESPONDERS });
  try {
    handler(delivery);
  } catch (error) {
    // An exception here would silently stop the package's read loop. Rethrow it outside, so that
    // the process crashes.
    queueMicrotask(() => {
      throw error;
    });
  }
}
