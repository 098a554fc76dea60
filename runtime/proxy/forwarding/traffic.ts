/** The metrics and the log of one service, shared by all of its ports. */
import type { Logger } from '#actors/ports/actor.ts';
import type { Endpoint, ProxyMetrics } from '#protocol/services/catalog.ts';

/** Each warning is logged at most this often, with the number of its occurrences. */
const WARNING_INTERVAL_MS = 10_000;

export const rejections = {
  unavailable: 'no instance is ready',
  timeout: 'no instance has become ready in time',
  overflow: 'too many connections or requests are waiting',
} as const;
export type Rejection = keyof typeof rejections;

export class Traffic {
  readonly service: string;
  private readonly log: Logger;
  connectionCount = 0;
  heldCount = 0;
  /** The HTTP requests whose response has not begun. */
  waitingCount = 0;
  private readonly responses: Record<string, number> = { '2xx': 0, '3xx': 0, '4xx': 0, '5xx': 0 };
  private readonly rejected = { unavailable: 0, timeout: 0, overflow: 0 };
  private connectionsTotal = 0;
  private errorsTotal = 0;
  private endpointIds = new Set<string>();
  /** By message. */
  private readonly warnings = new Map<string, { nextMs: number; count: number }>();

  constructor(service: string, log: Logger) {
    this.service = service;
    this.log = log.child({ service });
  }

  countConnection(socket: NodeJS.EventEmitter): void {
    this.connectionsTotal += 1;
    this.connectionCount += 1;
    socket.once('close', () => {
      this.connectionCount -= 1;
    });
  }

  countResponse(status: number): void {
    const codeClass = `${Math.floor(status / 100)}xx`;
    this.responses[codeClass] = (this.responses[codeClass] ?? 0) + 1;
  }

  /** Counts an attempt that an instance did not accept or answer, even if a retry succeeds. */
  countError(index: number, reason: string): void {
    this.errorsTotal += 1;
    this.warn('an instance has failed', { index, reason });
  }

  countRejection(rejection: Rejection): void {
    this.rejected[rejection] += 1;
    this.warn(`rejecting clients: ${rejections[rejection]}`);
  }

  getMetrics(): ProxyMetrics {
    const { service, responses, rejected, connectionsTotal, errorsTotal } = this;
    const gauges = { connections: this.connectionCount, held: this.heldCount };
    return { service, responses, rejected, connectionsTotal, errorsTotal, ...gauges };
  }

  logEndpoints(endpoints: readonly Endpoint[]): void {
    const [before, now] = [this.endpointIds, new Set(endpoints.map(({ id }) => id))];
    const added = [...now].filter((id) => !before.has(id));
    const removed = [...before].filter((id) => !now.has(id));
    if (added.length + removed.length > 0)
      this.log.info('the ready instances have changed', { added, removed, count: now.size });
    this.endpointIds = now;
  }

  warn(message: string, fields?: object): void {
    const { nextMs = 0, count = 0 } = this.warnings.get(message) ?? {};
    const nowMs = performance.now();
    if (nowMs < nextMs) this.warnings.set(message, { nextMs, count: count + 1 });
    else {
      this.log.warn(message, { ...fields, count: count + 1 });
      this.warnings.set(message, { nextMs: nowMs + WARNING_INTERVAL_MS, count: 0 });
    }
  }
}
