/** Implements the Transport port over a NATS connection. */
import { randomBytes } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import type { Msg, NatsConnection, Subscription as NatsSubscription, Status } from 'nats';

import type {
  Delivery,
  Endpoint,
  Logger,
  PublishOptions,
  ServerPool,
  Subscription,
  Transport,
} from '#actors/ports/actor.ts';
import { originToken } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { PAYLOAD_BYTES_MIN, refuseMessage } from '#protocol/nats/payload-sizes.ts';
import { readRandomBytes } from '../basics/entropy.ts';
import { countMovedBytes } from '../process/v8-flags.ts';
import { type ConnectOptions, chooseInboxPrefix } from './connect-options.ts';
import { reserveHeaderBytes, toDelivery, toHeaders } from './headers.ts';
import { ErrorCode, Events, NatsError } from './internals.ts';
import { formatIdentity } from './login/address.ts';
import { PermissionViolations } from './permission-violations.ts';
import { createServerPool } from './server-pool.ts';
import { ServiceRegistry } from './services.ts';

/** Such as `{"stream":"A","seq":1}`. A stream's error has a numeric code, unlike mesozoo's. */
const STREAM_ACKNOWLEDGEMENT =
  /^\{("error":\{"code":\d|"stream":"[^"]*", ?("domain":"[^"]*", ?)?"seq":\d)/;
const ACKNOWLEDGEMENT_BYTES_MAX = 1024;
const OPENING_BRACE = 0x7b;

export async function ignoreNatsErrors(operation: () => Promise<void>): Promise<void> {
  try {
    await operation();
  } catch (error) {
    // The connection is already closed or the server is gone, so there is nothing left to do.
    if (!(error instanceof NatsError)) throw error;
  }
}

/** The longest time that a message waits for a switch of servers. */
const HOLD_MS_MAX = 2000;

export class NatsTransport implements Transport {
  readonly inbox: string;
  readonly replyPrefixes: readonly string[] | undefined;
  readonly owner: string | undefined;
  readonly servers: ServerPool | undefined;
  private readonly connection: NatsConnection;
  private readonly log: Logger;
  private readonly services: ServiceRegistry;
  private readonly connectionHandlers: ((connected: boolean) => void)[] = [];
  private readonly options: ConnectOptions;
  private readonly violations: PermissionViolations | undefined;
  /**
   * Reopens each subscription that the server has denied. The `nats` package forgets those, but
   * after a reconnect our login may have the permission, so we then try them again.
   */
  private readonly rejectedSubscriptions = new Set<() => void>();
  /** What was published during a switch of servers. */
  private held: { readonly sends: (() => void)[]; readonly timer: NodeJS.Timeout } | undefined;
  /** Consecutive rejections of the login. */
  authRejectionCount = 0;
  private announcedBytes = PAYLOAD_BYTES_MIN;
  /** False once the server has denied `$SRV.PING`, because it logs every violation. */
  private mayPing = true;
  private connected = true;
  private isCloseExpected = false;

  constructor(connection: NatsConnection, options: ConnectOptions) {
    this.connection = connection;
    this.log = options.log;
    this.options = options;
    const origin = options.origin === undefined ? '' : originToken(options.origin);
    this.inbox = `${chooseInboxPrefix(options)}.${Buffer.from(readRandomBytes(12)).toString('hex')}${origin}`;
    this.owner = options.owner;
    this.replyPrefixes = options.replyPrefixes;
    const identity = options.isShared ? "the application's connection" : formatIdentity(options);
    this.violations = options.role === 'client' ? new PermissionViolations(identity) : undefined;
    // Coords and masters stay: their elections find a leader that has the routes it needs.
    const mayMove = !options.isShared && (options.role === 'client' || options.role === 'agent');
    this.servers = mayMove
      ? createServerPool(
          connection,
          options.log,
          () => this.holdMessages(),
          () => this.mayPing,
        )
      : undefined;
    this.services = new ServiceRegistry({
      subscribe: (subject, handler) => this.subscribe(subject, handler),
      publish: (subject, payload) => this.publish(subject, payload),
      nowMs: () => performance.now(),
      newId: () => randomBytes(11).toString('hex').toUpperCase(),
      version: options.version ?? '0.1.0',
      replyPrefixes: options.replyPrefixes,
      metadata: { instance: options.name },
    });
    void this.watchStatus();
    void this.watchClose();
  }

  get maxPayloadBytes(): number {
    // The package forgets the server's limit while it reconnects.
    this.announcedBytes = this.connection.info?.max_payload ?? this.announcedBytes;
    return this.announcedBytes;
  }

  publish(subject: string, payload: Uint8Array, options?: PublishOptions): void {
    const bytes = payload.length + reserveHeaderBytes(options);
    if (bytes > this.maxPayloadBytes)
      throw refuseMessage(`the message for ${subject}`, bytes, this.maxPayloadBytes);
    if (this.held !== undefined) {
      const copy = Uint8Array.from(payload);
      this.held.sends.push(() => {
        // The next server may have a lower limit. The message is then lost, as in any reconnect.
        if (bytes <= this.maxPayloadBytes) this.publish(subject, copy, options);
      });
      return;
    }
    this.services.onPublish(subject, options?.error?.code);
    // Drop messages while disconnected, as the network could. The package would buffer them without
    // limit.
    if (!this.connected || this.connection.isClosed() || this.connection.isDraining()) return;
    if (options?.reply !== undefined) this.violations?.recordRequest(subject, options.reply);
    countMovedBytes(payload.length);
    if (options === undefined) this.connection.publish(subject, payload);
    else
      this.connection.publish(subject, payload, {
        reply: options.reply,
        headers: toHeaders(options),
      });
  }

  subscribe(
    subject: string,
    handler: (delivery: Delivery) => void,
    options?: { queue?: string },
  ): Subscription {
    const isInbox = subject.startsWith(this.inbox);
    const open = () =>
      this.connection.subscribe(subject, {
        ...(options?.queue !== undefined && { queue: options.queue }),
        callback: (error, message) => {
          if (error === null) countMovedBytes(message.data.length);
          if (error === null && isInbox && isStreamAcknowledgement(message.data)) return;
          if (error === null) return deliver(message, handler);
          this.log.error('subscription rejected', { subject, error });
          this.rejectedSubscriptions.add(reopen);
        },
      });
    let subscription = open();
    const reopen = () => {
      subscription = open();
    };
    const stopListening = isInbox && this.violations?.listen(subject, handler);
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

  /**
   * Call before we move to another NATS server by our own choice. A request that is published
   * during the move would be dropped and time out, and its sender could not tell whether it is safe
   * to repeat. So we hold messages until the new connection is up.
   */
  holdMessages(): void {
    this.held ??= { sends: [], timer: setTimeout(() => this.releaseMessages(), HOLD_MS_MAX) };
  }

  private releaseMessages(): void {
    const { held } = this;
    this.held = undefined;
    clearTimeout(held?.timer);
    for (const send of held?.sends ?? []) send();
  }

  private async watchStatus(): Promise<void> {
    for await (const status of this.connection.status()) {
      if (status.type === Events.Disconnect) this.setConnected(false);
      else if (status.type === Events.Reconnect) this.setConnected(true);
      else if (status.type === Events.Error) this.handleServerError(status);
    }
  }

  private handleServerError(status: Status & { error?: Status['permissionContext'] }): void {
    // A shared connection may be of nats.js 3, which has the operation and subject in `error`.
    const { data: code, permissionContext: context = status.error } = status;
    const { options } = this;
    if (code === ErrorCode.AuthorizationViolation) this.authRejectionCount += 1;
    if (code === ErrorCode.AuthorizationViolation && options.onAuthRejected !== undefined) {
      const reason = `${options.url} no longer accepts ${formatIdentity(options)}`;
      options.onAuthRejected(new MesozooError('AUTH_FAILED', reason), this.authRejectionCount);
      return;
    }
    this.log.warn('NATS error', { code, context });
    if (context?.operation === 'publish' && context.subject.startsWith('$SRV.PING.'))
      this.mayPing = false;
    if (context?.operation === 'publish') this.violations?.rejectRequest(context.subject);
  }

  expectClose(): void {
    this.isCloseExpected = true;
    this.releaseMessages();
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
      this.mayPing = true;
      for (const reopen of this.rejectedSubscriptions) reopen();
      this.rejectedSubscriptions.clear();
      this.releaseMessages();
    }
    this.log.info(connected ? 'NATS connected' : 'NATS disconnected');
    for (const handler of this.connectionHandlers) handler(connected);
  }
}

/**
 * On a shared NATS server, somebody's JetStream stream may cover our subjects. It then answers each
 * request that it captures, which would pass for a successful reply. We drop such answers.
 */
function isStreamAcknowledgement(payload: Uint8Array): boolean {
  if (payload[0] !== OPENING_BRACE || payload.length > ACKNOWLEDGEMENT_BYTES_MAX) return false;
  return STREAM_ACKNOWLEDGEMENT.test(Buffer.from(payload).toString());
}

function deliver(message: Msg, handler: (delivery: Delivery) => void): void {
  const delivery = toDelivery(message);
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
