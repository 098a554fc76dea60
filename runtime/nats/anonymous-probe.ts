/**
 * Tracks whether NATS accepts anonymous clients, so that the HTTP and ZooKeeper ports can apply the
 * same policy. The probe keeps an anonymous connection open, and the server drops it when
 * credentials become required. No polling or notification is needed.
 */
import type { Logger } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { version } from '../process/version.ts';
import { connectTransport } from './nats.ts';

/** Nothing depends on the latency of this connection, so it is rarely pinged. */
const KEEPALIVE_IDLE_MS = 120_000;
/** Limits the retry rate, because the server logs every rejection. */
const RETRY_DELAY_MS = 2_000;

export class AnonymousProbe {
  private readonly url: string;
  private readonly log: Logger;
  private firstAttempt: Promise<void> | undefined;
  private isConnected = false;
  private nextAttemptAtMs = Number.POSITIVE_INFINITY;

  constructor(url: string, log: Logger) {
    this.url = url;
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
    const isFirst = this.nextAttemptAtMs === Number.POSITIVE_INFINITY;
    this.nextAttemptAtMs = Number.POSITIVE_INFINITY;
    try {
      const connected = await connectTransport({
        url: this.url,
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
      this.isConnected = true;
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.handleRejection(isFirst);
    }
  }

  private handleRejection(shouldLog: boolean): void {
    this.isConnected = false;
    this.nextAttemptAtMs = performance.now() + RETRY_DELAY_MS;
    if (shouldLog) this.log.info('NATS requires credentials, so the other ports require them too');
  }
}
