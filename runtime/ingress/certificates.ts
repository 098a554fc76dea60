/**
 * Knows the state of each domain's certificate, and decides when Caddy orders or renews it. Caddy
 * does either when a client asks for the domain, so we connect to it as such a client.
 *
 * A CA limits failed orders, and Caddy waits for minutes after one. So we first check that the CA
 * answers and that the name leads to the ingress, and order as soon as both hold. Between our
 * orders, no other client can start one.
 */
import { hash, X509Certificate } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { globSync, rmSync } from 'node:fs';
import { get } from 'node:https';
import { connect, createSecureContext } from 'node:tls';
import { limits } from '#protocol/core/limits.ts';
import { MINUTE_MS } from '#protocol/core/units.ts';
import {
  CERTIFICATE_VARIABLE,
  type CertificateStatus,
  type IngressFault,
} from '#protocol/services/ingress.ts';
import { tryRead, tryReadText } from '../basics/try-read.ts';
import { replaceFileSync } from '../storage/blocking-files.ts';
import type { Settings } from './caddy-config.ts';
import { OrderSchedule, PATIENCE_MS } from './order-schedule.ts';
import { findRateLimit, type RateLimit } from './rate-limit.ts';
import { setRenewalLock } from './renewal-lock.ts';
import { fetchText, PROBE_ANSWER, PROBE_PATH } from './responder.ts';

const READ_INTERVAL_MS = 2000;
const PROBE_INTERVAL_MS = 5000;
const CA_TIMEOUT_MS = 10_000;
/** Caddy gives up an order for a client after three minutes. */
const ORDER_TIMEOUT_MS = 200_000;
/** The time in which Caddy gets the permission for an order that is due. */
const PERMISSION_MS = 30_000;
/** Caddy renews in the last third of a certificate's lifetime. */
const RENEWAL_PART = 1 / 3;
const WARNING_PART = 1 / 4;
const WARNING_MS_MAX = 30 * 86_400_000;
/** The report must fit into one read. */
const DETAILS_MAX = 30;
const LINKS_MAX = 5;

type Obstacle = Required<Pick<CertificateStatus, 'obstacle' | 'detail'>>;

/** The work on a certificate that is missing or due for renewal. Times are monotonic. */
interface Order {
  readonly schedule: OrderSchedule;
  probeAtMs: number;
  permittedUntilMs: number;
  isConnected: boolean;
  obstacle?: Obstacle | undefined;
  failure?: Obstacle;
  rateLimit?: RateLimit | undefined;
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
    for (const domain of this.orders.keys()) if (!domains.includes(domain)) this.forget(domain);
    this.statuses = Object.fromEntries(domains.map((domain) => [domain, this.examine(domain)]));
    const detailed = Object.values(this.statuses).filter(({ detail }) => detail !== undefined);
    for (const status of detailed.slice(DETAILS_MAX)) status.detail = '…';
    const paused = Object.values(this.statuses).filter(({ resumeUrl }) => resumeUrl !== undefined);
    for (const status of paused.slice(LINKS_MAX)) status.resumeUrl = undefined;
    return this.statuses;
  }

  recordFailure(domain: string, error: string): void {
    const order = this.orders.get(domain);
    if (order === undefined) return;
    order.permittedUntilMs = 0;
    order.rateLimit = findRateLimit(error);
    const { text = error, retryAtMs } = order.rateLimit ?? {};
    order.failure = { obstacle: 'order', detail: toDetail(text) };
    order.schedule.recordFailure(retryAtMs && retryAtMs - getOriginMs());
    this.save(domain, order);
  }

  /** Answers Caddy, which asks before it orders, renews or loads a certificate. */
  permit(domain: string): boolean {
    const { state } = this.examine(domain);
    const order = this.orders.get(domain);
    if (order === undefined || performance.now() < order.permittedUntilMs) return true;
    if (state !== 'valid' && state !== 'expiring') return false;
    setRenewalLock(this.settings.storage, domain, true);
    return true;
  }

  private examine(domain: string): CertificateStatus {
    const options = { subject: 'never', partialWildcards: false } as const;
    const own = this.own.find((one) => one.checkHost(domain, options));
    if (own !== undefined) return { ...assess(own), isOwn: true };
    const stored = this.readStored(domain);
    if (stored !== undefined && !hasOnlyLeft(stored, RENEWAL_PART)) {
      this.forget(domain);
      return assess(stored);
    }
    const order = this.pursue(domain);
    const cause = order.obstacle ?? order.failure;
    const limit = describeRateLimit(order);
    if (stored !== undefined) return { ...assess(stored), ...cause, ...limit };
    const isPending =
      cause === undefined && performance.now() - order.schedule.sinceMs < PATIENCE_MS;
    return { state: isPending ? 'pending' : 'missing', ...cause, ...limit };
  }

  private readStored(domain: string): X509Certificate | undefined {
    const [path] = globSync(`${this.settings.storage}/certificates/*/${domain}/${domain}.crt`);
    // There is none, or Caddy is just writing it.
    return tryRead(() => new X509Certificate(tryReadText(path!)!));
  }

  private pursue(domain: string): Order {
    const nowMs = performance.now();
    const order = this.orders.getOrInsertComputed(domain, () => this.load(domain, nowMs));
    if (nowMs >= order.probeAtMs) void this.advance(domain, order);
    return order;
  }

  private load(domain: string, nowMs: number): Order {
    const { schedule: saved, ...causes } =
      tryRead(() => JSON.parse(tryReadText(this.getOrderPath(domain))!)) ?? {};
    const schedule = new OrderSchedule(nowMs);
    if (saved !== undefined) schedule.restore(saved, getOriginMs());
    return { ...causes, schedule, probeAtMs: nowMs, permittedUntilMs: 0, isConnected: false };
  }

  /** An error is only logged, because a full disk must not stop the ingress. */
  private save(domain: string, { schedule, failure, rateLimit }: Order): void {
    const text = JSON.stringify({ schedule: schedule.save(getOriginMs()), failure, rateLimit });
    try {
      replaceFileSync(this.getOrderPath(domain), text);
    } catch (error) {
      console.error(`cannot save the orders of ${domain}: ${(error as Error).message}`);
    }
  }

  private forget(domain: string): void {
    this.orders.delete(domain);
    tryRead(() => rmSync(this.getOrderPath(domain), { force: true }));
  }

  /** Outside the storage, in which Caddy's account could plant a link. A domain may be too long a name. */
  private getOrderPath(domain: string): string {
    return `${this.settings.storage}-${hash('sha256', domain).slice(0, 16)}.json`;
  }

  private async advance(domain: string, order: Order): Promise<void> {
    order.probeAtMs = Number.POSITIVE_INFINITY;
    const { obstacle, addresses } = await this.check(domain);
    const nowMs = performance.now();
    order.probeAtMs = nowMs + PROBE_INTERVAL_MS;
    order.obstacle = obstacle;
    // Behind NAT, new addresses are the only sign that the name has been pointed at us.
    order.schedule.recordCheck(obstacle && `${obstacle.obstacle} ${addresses.toSorted()}`);
    if (order.isConnected || nowMs < order.schedule.dueAtMs) return;
    order.schedule.recordOrder(nowMs);
    this.save(domain, order);
    order.permittedUntilMs = nowMs + PERMISSION_MS;
    setRenewalLock(this.settings.storage, domain, false);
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

  private async check(domain: string): Promise<{ obstacle?: Obstacle; addresses: string[] }> {
    const { ca, httpPort } = this.settings;
    if (this.caProbe === undefined || performance.now() - this.caProbe.atMs >= PROBE_INTERVAL_MS)
      this.caProbe = { atMs: performance.now(), result: probeCa(ca) };
    let obstacle: Obstacle['obstacle'] = 'ca';
    let addresses: string[] = [];
    try {
      await this.caProbe.result;
      obstacle = 'name';
      addresses = (await lookup(domain, { all: true })).map(({ address }) => address);
      await probeName(domain, addresses, httpPort);
      return { addresses };
    } catch (error) {
      const { message } = error instanceof AggregateError ? error.errors[0] : error;
      return { obstacle: { obstacle, detail: toDetail(message) }, addresses };
    }
  }
}

/** Returns the wall clock's time at the monotonic time 0. */
function getOriginMs(): number {
  return Date.now() - performance.now();
}

function describeRateLimit({ rateLimit, schedule }: Order): Partial<CertificateStatus> {
  if (rateLimit === undefined) return {};
  // Whole minutes keep the report from changing at each reading.
  const dueAtMs = schedule.dueAtMs + getOriginMs();
  const limitedUntilMs = Math.ceil(dueAtMs / MINUTE_MS) * MINUTE_MS;
  return { limitedUntilMs, resumeUrl: rateLimit.resumeUrl };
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
async function probeName(domain: string, addresses: string[], httpPort: number): Promise<void> {
  const probe = async (address: string, port: number) => {
    const answer = await fetchText(address, port, PROBE_PATH, domain).catch((error: Error) => {
      throw new Error(`it is at ${address}: ${error.message}`);
    });
    if (answer !== PROBE_ANSWER)
      throw new Error(`it is at ${address}: another server answers there`);
  };
  const ports = [...new Set([80, httpPort])];
  await Promise.any(
    addresses.slice(0, 10).flatMap((address) => ports.map((port) => probe(address, port))),
  );
}

/** Only plain characters remain, so that the length bounds the size in the report. */
function toDetail(text: string): string {
  return text
    .replace(/["\\]/g, "'")
    .replace(/[^ -~]/g, ' ')
    .slice(0, limits.ingressDetailLength);
}
