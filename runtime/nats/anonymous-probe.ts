/**
 * Tracks whether NATS accepts anonymous clients, so that the HTTP and ZooKeeper ports can apply the
 * same policy. The probe keeps an anonymous connection open, and the server drops it when
 * credentials become required. No polling or notification is needed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Logger, Transport } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { version } from '../process/version.ts';
import { type NatsAddress, readAddress } from './login/address.ts';
import { connectTransport } from './nats.ts';

/** Nothing depends on the latency of this connection, so it is rarely pinged. */
const KEEPALIVE_IDLE_MS = 120_000;
/** Limits the retry rate, because the server logs every rejection. */
const RETRY_DELAY_MS = 2_000;
/** The subscription may have to reach another NATS server first. */
const ECHO_ATTEMPTS = 100;
const ECHO_INTERVAL_MS = 20;

export class AnonymousProbe {
  private readonly address: NatsAddress;
  private readonly server: Transport | undefined;
  private readonly log: Logger;
  private firstAttempt: Promise<void> | undefined;
  private isConnected = false;
  /** Infinity before the first attempt, during an attempt, and while the probe is connected. */
  private nextAttemptAtMs = Number.POSITIVE_INFINITY;

  /** `server` is the process's own connection, which an anonymous client must be able to hear. */
  constructor(url: string, log: Logger, server?: Transport) {
    this.address = readAddress(url, 'MESOZOO_NATS', {}, process.env);
    this.server = server;
    this.log = log;
  }

  /**
   * Returns the last known result. If that is negative, starts another attempt in the background
   * for later callers.
   */
  isAllowed(): boolean {
    if (performance.now() >= this.nextAttemptAtMs) void this.tryConnect();
    return this.isConnected;
  }

  /** Resolves when NATS is reachable and the first attempt has a result. */
  start(): Promise<void> {
    this.firstAttempt ??= this.tryConnect();
    return this.firstAttempt;
  }

  private async tryConnect(): Promise<void> {
    const { url, tls } = this.address;
    // This process logs in with a client certificate. With it, the probe would not be anonymous,
    // and without it, the connect may never end. So we assume that anonymous clients are refused.
    if (tls?.cert !== undefined) return;
    const isFirst = this.nextAttemptAtMs === Number.POSITIVE_INFINITY;
    this.nextAttemptAtMs = Number.POSITIVE_INFINITY;
    try {
      const connected = await connectTransport({
        url,
        tls,
        role: 'client',
        name: 'anonymous-probe',
        version,
        log: this.log,
        keepaliveIdleMs: KEEPALIVE_IDLE_MS,
        onAuthRejected: () => {
          void connected.close();
          this.handleRejection(true);
        },
        onClosed: () => this.handleRejection(true),
      });
      const hears = await this.hearsServer(connected.transport);
      // The server may have dropped the connection meanwhile.
      this.isConnected = hears && connected.transport.isConnected();
      if (this.isConnected) return;
      await connected.close();
      this.handleRejection(isFirst);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.handleRejection(isFirst);
    }
  }

  /** NATS may put anonymous clients into another account, where they have no access to the cluster. */
  private async hearsServer(anonymous: Transport): Promise<boolean> {
    if (this.server === undefined) return true;
    let hasHeard = false;
    const subscription = anonymous.subscribe(anonymous.inbox, () => {
      hasHeard = true;
    });
    for (let attempts = 0; !hasHeard && attempts < ECHO_ATTEMPTS; attempts += 1) {
      this.server.publish(anonymous.inbox, new Uint8Array());
      await sleep(ECHO_INTERVAL_MS);
    }
    subscription.unsubscribe();
    return hasHeard;
  }

  private handleRejection(shouldLog: boolean): void {
    this.isConnected = false;
    this.nextAttemptAtMs = performance.now() + RETRY_DELAY_MS;
    if (shouldLog) this.log.info('NATS requires credentials, so the other ports require them too');
  }
}
