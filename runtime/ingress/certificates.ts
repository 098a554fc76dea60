/**
 * Knows the state of each domain's certificate, and decides when Caddy orders or renews it. Caddy
 * does either when a client asks for the domain, so we connect to it as such a client.
 *
 * A CA limits failed orders, and Caddy waits for minutes after one. So we first check that the CA
 * answers and that the name leads to the ingress, and order as soon as both hold.
 */
import { X509Certificate } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { globSync } from 'node:fs';
import { get } from 'node:https';
import { connect, createSecureContext } from 'node:tls';
import { limits } from '#protocol/core/limits.ts';
import {
  CERTIFICATE_VARIABLE,
  type CertificateStatus,
  type IngressFault,
} from '#protocol/services/ingress.ts';
import { tryReadText } from '../basics/try-read.ts';
import type { Settings } from './caddy-config.ts';
import { fetchText, PROBE_ANSWER, PROBE_PATH } from './responder.ts';

const READ_INTERVAL_MS = 2000;
const PROBE_INTERVAL_MS = 5000;
const CA_TIMEOUT_MS = 10_000;
/** Caddy gives up an order for a client after three minutes. */
const ORDER_TIMEOUT_MS = 200_000;
const ORDER_DELAY_MIN_MS = 10_000;
/** Let's Encrypt allows five failed orders of a name in an hour. */
const ORDER_DELAY_MAX_MS = 900_000;
/**
 * Our checks may be wrong: behind NAT, a host often cannot reach its own public address. So an
 * obstacle only postpones the first order, by this time. A first order may also take this long.
 */
const PATIENCE_MS = 60_000;
/** Caddy renews in the last third of a certificate's lifetime. */
const RENEWAL_PART = 1 / 3;
const WARNING_PART = 1 / 4;
const WARNING_MS_MAX = 30 * 86_400_000;
/** The report must fit into one read. */
const DETAILS_MAX = 40;

type Obstacle = Required<Pick<CertificateStatus, 'obstacle' | 'detail'>>;

/** The work on a certificate that is missing or due for renewal. Times are monotonic. */
interface Order {
  readonly sinceMs: number;
  probeAtMs: number;
  attempts: number;
  attemptedAtMs: number;
  isConnected: boolean;
  obstacle?: Obstacle | undefined;
  failure?: Obstacle;
}

interface OwnCertificate {
  readonly pem: string;
  readonly leaf: X509Certificate;
}

/** Caddy would not start with an unusable certificate, so that is left out, and is a fault. */
export function readOwnCertificates(secrets: readonly string[]) {
  const usable: OwnCertificate[] = [];
  let fault: IngressFault | undefined;
  for (const [index, secret] of secrets.entries()) {
    const pem = process.env[CERTIFICATE_VARIABLE + index]!;
    try {
      createSecureContext({ cert: pem, key: pem });
      usable.push({ pem, leaf: new X509Certificate(pem) });
    } catch (error) {
      fault = {
        kind: 'badCertificate',
        detail: toDetail(`${secret}: ${(error as Error).message}`),
      };
    }
  }
  return { usable, fault };
}

export class Certificates {
  private readonly settings: Settings;
  private readonly own: readonly X509Certificate[];
  private readonly orders = new Map<string, Order>();
  private statuses: Record<string, CertificateStatus> = {};
  private readAtMs = 0;
  /** All domains share one request to the CA. */
  private caProbe: { readonly atMs: number; readonly result: Promise<unknown> } | undefined;

  constructor(settings: Settings, own: readonly OwnCertificate[]) {
    this.settings = settings;
    this.own = own.map(({ leaf }) => leaf).sort((a, b) => +b.validToDate - +a.validToDate);
  }

  /** Starts the work that is due, and returns the state of each domain's certificate. */
  update(domains: readonly string[]): Record<string, CertificateStatus> {
    const isKnown = domains.every((domain) => domain in this.statuses);
    if (isKnown && performance.now() - this.readAtMs < READ_INTERVAL_MS) return this.statuses;
    this.readAtMs = performance.now();
    for (const domain of this.orders.keys())
      if (!domains.includes(domain)) this.orders.delete(domain);
    this.statuses = Object.fromEntries(domains.map((domain) => [domain, this.examine(domain)]));
    const detailed = Object.values(this.statuses).filter(({ detail }) => detail !== undefined);
    for (const status of detailed.slice(DETAILS_MAX)) status.detail = '…';
    return this.statuses;
  }

  recordFailure(domain: string, error: string): void {
    const order = this.orders.get(domain);
    if (order !== undefined) order.failure = { obstacle: 'order', detail: toDetail(error) };
  }

  private examine(domain: string): CertificateStatus {
    const options = { subject: 'never', partialWildcards: false } as const;
    const own = this.own.find((one) => one.checkHost(domain, options));
    if (own !== undefined) return { ...assess(own), isOwn: true };
    const stored = this.readStored(domain);
    if (stored !== undefined && !hasOnlyLeft(stored, RENEWAL_PART)) {
      this.orders.delete(domain);
      return assess(stored);
    }
    const order = this.pursue(domain);
    const cause = order.obstacle ?? order.failure;
    if (stored !== undefined) return { ...assess(stored), ...cause };
    const isPending = cause === undefined && performance.now() - order.sinceMs < PATIENCE_MS;
    return { state: isPending ? 'pending' : 'missing', ...cause };
  }

  private readStored(domain: string): X509Certificate | undefined {
    const [path] = globSync(`${this.settings.storage}/certificates/*/${domain}/${domain}.crt`);
    try {
      return new X509Certificate(tryReadText(path!)!);
    } catch {
      // There is none, or Caddy is just writing it.
      return undefined;
    }
  }

  private pursue(domain: string): Order {
    const nowMs = performance.now();
    const order = this.orders.get(domain) ?? {
      sinceMs: nowMs,
      probeAtMs: nowMs,
      attempts: 0,
      attemptedAtMs: nowMs,
      isConnected: false,
    };
    this.orders.set(domain, order);
    if (nowMs >= order.probeAtMs) void this.advance(domain, order);
    return order;
  }

  private async advance(domain: string, order: Order): Promise<void> {
    order.probeAtMs = Number.POSITIVE_INFINITY;
    const obstacle = await this.findObstacle(domain);
    const nowMs = performance.now();
    order.probeAtMs = nowMs + PROBE_INTERVAL_MS;
    // The earlier failures had a cause that is gone now.
    if (order.obstacle !== undefined && obstacle === undefined) order.attempts = 0;
    order.obstacle = obstacle;
    if (order.isConnected || nowMs - order.attemptedAtMs < getOrderDelayMs(order)) return;
    order.attempts += 1;
    order.attemptedAtMs = nowMs;
    order.isConnected = true;
    const { httpsPort: port } = this.settings;
    const socket = connect({
      host: '127.0.0.1',
      port,
      servername: domain,
      rejectUnauthorized: false,
    });
    const close = () => socket.destroy();
    socket.setTimeout(ORDER_TIMEOUT_MS, close).on('secureConnect', close).on('error', close);
    socket.on('close', () => {
      order.isConnected = false;
    });
  }

  private async findObstacle(domain: string): Promise<Obstacle | undefined> {
    const { ca, httpPort } = this.settings;
    if (this.caProbe === undefined || performance.now() - this.caProbe.atMs >= PROBE_INTERVAL_MS)
      this.caProbe = { atMs: performance.now(), result: probeCa(ca) };
    let obstacle: Obstacle['obstacle'] = 'ca';
    try {
      await this.caProbe.result;
      obstacle = 'name';
      await probeName(domain, httpPort);
      return undefined;
    } catch (error) {
      const { message } = error instanceof AggregateError ? error.errors[0] : error;
      return { obstacle, detail: toDetail(message) };
    }
  }
}

function getOrderDelayMs({ obstacle, attempts }: Order): number {
  if (obstacle !== undefined) return attempts === 0 ? PATIENCE_MS : ORDER_DELAY_MAX_MS;
  if (attempts === 0) return 0;
  return Math.min(ORDER_DELAY_MIN_MS * 2 ** (attempts - 1), ORDER_DELAY_MAX_MS);
}

function assess(certificate: X509Certificate): CertificateStatus {
  const expiresAtMs = certificate.validToDate.getTime();
  const leftMs = expiresAtMs - Date.now();
  if (leftMs <= 0) return { state: 'expired', expiresAtMs };
  const isExpiring = leftMs < WARNING_MS_MAX && hasOnlyLeft(certificate, WARNING_PART);
  return { state: isExpiring ? 'expiring' : 'valid', expiresAtMs };
}

function hasOnlyLeft({ validFromDate, validToDate }: X509Certificate, part: number): boolean {
  return +validToDate - Date.now() < (+validToDate - +validFromDate) * part;
}

/** Rejects unless the CA answers. Whether to trust it is left to Caddy. */
function probeCa(url: string): Promise<void> {
  const signal = AbortSignal.timeout(CA_TIMEOUT_MS);
  return new Promise((resolve, reject) =>
    get(url, { signal, agent: false, rejectUnauthorized: false }, (response) => {
      response.destroy();
      if (response.statusCode === 200) resolve();
      else reject(new Error(`${url} has the status ${response.statusCode}`));
    }).on('error', reject),
  );
}

/** Rejects unless an ingress host answers at one of the domain's addresses. */
async function probeName(domain: string, httpPort: number): Promise<void> {
  const addresses = await lookup(domain, { all: true });
  const probe = async (address: string, port: number) => {
    const answer = await fetchText(address, port, PROBE_PATH, domain).catch((error: Error) => {
      throw new Error(`it is at ${address}: ${error.message}`);
    });
    if (answer !== PROBE_ANSWER)
      throw new Error(`it is at ${address}: another server answers there`);
  };
  const ports = [...new Set([80, httpPort])];
  await Promise.any(
    addresses.slice(0, 10).flatMap(({ address }) => ports.map((port) => probe(address, port))),
  );
}

/** Only plain characters remain, so that the length bounds the size in the report. */
function toDetail(text: string): string {
  return text
    .replace(/["\\]/g, "'")
    .replace(/[^ -~]/g, ' ')
    .slice(0, limits.ingressDetailLength);
}
