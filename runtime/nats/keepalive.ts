/**
 * Keepalive: detects an unresponsive NATS server. Any received data counts as a sign of life, so
 * only an idle connection is pinged.
 */
import { LocalHealth } from '#actors/core/local-health.ts';

/** Slightly longer than the interval at which the master pings its agents. */
export const KEEPALIVE_IDLE_MS = 1100;
/** Regular data may be this late before the server is pinged. */
const DATA_LATENESS_MS = 100;
/**
 * The timeout is counted in timer steps, so that a process that was paused reads pending data
 * before its next step.
 */
const STEP_MS = 900;
const STEPS = 2;
/** A reconnect loses messages, and a host that delays this process may delay the server too. */
const ALLOWANCE = { factor: 20, allowanceMaxMs: 6 * STEP_MS };

export interface KeepaliveOptions {
  /**
   * The server is pinged after this long without data. The connection is considered stale 1.8 s
   * later, and up to 5.4 s after that on a busy host.
   */
  readonly idleMs: number;
  /** Returns how often data is expected anyway, if that is known. The ping then waits longer. */
  readonly getDataIntervalMs?: (() => number | undefined) | undefined;
  readonly ping: () => void;
  readonly onStale: () => void;
}

export class Keepalive {
  private readonly options: KeepaliveOptions;
  private readonly health = new LocalHealth(ALLOWANCE);
  private idleTimer: NodeJS.Timeout | undefined;
  private staleTimer: NodeJS.Timeout | undefined;

  constructor(options: KeepaliveOptions) {
    this.options = options;
  }

  /** Call after each connect and reconnect. */
  start(): void {
    this.stop();
    this.idleTimer = setTimeout(() => this.onIdle(), this.options.idleMs);
  }

  stop(): void {
    clearTimeout(this.idleTimer);
    clearTimeout(this.staleTimer);
    this.idleTimer = undefined;
    this.staleTimer = undefined;
  }

  onData(): void {
    this.idleTimer?.refresh();
    if (this.staleTimer === undefined) return;
    clearTimeout(this.staleTimer);
    this.staleTimer = undefined;
  }

  private onIdle(): void {
    const { idleMs, getDataIntervalMs, ping } = this.options;
    const probe = () => {
      ping();
      this.wait(1);
    };
    const intervalMs = getDataIntervalMs?.() ?? 0;
    if (intervalMs <= idleMs) probe();
    else this.staleTimer = setTimeout(probe, intervalMs + DATA_LATENESS_MS - idleMs);
  }

  private wait(step: number): void {
    const dueMs = performance.now() + STEP_MS;
    this.staleTimer = setTimeout(() => {
      const nowMs = performance.now();
      this.health.record(nowMs - dueMs, nowMs);
      if (step + 1 <= STEPS + this.health.getAllowanceMs(nowMs) / STEP_MS) this.wait(step + 1);
      else this.options.onStale();
    }, STEP_MS);
  }
}
