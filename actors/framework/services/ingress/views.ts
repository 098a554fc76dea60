/** Explains the reports of the ingress hosts, as a view and as problems. */

import type { Caller } from '#actors/shared/auth/caller.ts';
import { formatProblem, type Problem, type ProblemText } from '#protocol/cluster/problems.ts';
import {
  type CertificateStatus,
  type CertificateView,
  INGRESS_SERVICE,
  type IngressFault,
  type IngressHostView,
  type IngressReport,
  type IngressSettings,
  type IngressView,
  OLDEST_CADDY,
} from '#protocol/services/ingress.ts';
import type { DomainRoute } from './routes.ts';

export interface IngressState {
  readonly hosts: readonly HostState[];
  /** No host is chosen, none of them is left, or the ingress is stopped. */
  readonly isAbsent: boolean;
  readonly routes: ReadonlyMap<string, DomainRoute>;
  readonly settings: IngressSettings;
}

interface HostState {
  readonly host: string;
  readonly report: IngressReport | undefined;
}

const COMMAND = 'mesozoo service ingress';
const LOGS = `"mesozoo service logs ${INGRESS_SERVICE}"`;
const RESTART = `"mesozoo service restart ${INGRESS_SERVICE}"`;
const INSTALL = `an operator can install Caddy ${OLDEST_CADDY} or later there (Debian, Ubuntu: "apt install caddy && systemctl disable --now caddy"; others: https://caddyserver.com/docs/install), or name it with "${COMMAND} --caddy PATH"`;
const OTHER_PORTS = `choose others with "${COMMAND} --http-port N --https-port N", and forward 80 and 443 to them`;

export function toIngressView(state: IngressState, caller: Caller): IngressView {
  const { hosts, routes, settings } = state;
  const domains = [...routes.keys()].sort().map((domain) => {
    const { name: service, owner } = routes.get(domain)!.service;
    const certificates = hosts.map((host) => toCertificateView(domain, host));
    return { domain, service, owner, certificates };
  });
  return { hosts: hosts.map(toHostView), domains, ...(caller.may('operate') && { settings }) };
}

function toHostView({ host, report }: HostState): IngressHostView {
  if (report === undefined) return { host, state: 'unknown' };
  const { caddyVersion, fault } = report;
  const message = fault && formatProblem(explainFault(host, fault));
  return { host, state: fault ? 'failing' : 'serving', caddyVersion, message };
}

function toCertificateView(domain: string, { host, report }: HostState): CertificateView {
  const status = report?.certificates[domain];
  if (status === undefined) return { host, state: 'unknown' };
  const { state, expiresAtMs, isOwn } = status;
  const text = needsAttention(status) ? explainCertificate(domain, [host], status) : undefined;
  return { host, state, expiresAtMs, isOwn, message: text && formatProblem(text) };
}

export function* listIngressProblems(state: IngressState): Generator<Problem> {
  const { hosts, isAbsent, routes } = state;
  const [first] = routes.keys();
  if (isAbsent && first !== undefined)
    yield {
      code: 'INGRESS_MISSING',
      severity: 'warning',
      object: 'cluster',
      message: `no host runs the ingress, so nothing serves ${first}${routes.size > 1 ? ' and the other domains' : ''}`,
      remedy: `an operator can choose the hosts with "${COMMAND} HOST..."`,
    };
  for (const { host, report } of hosts)
    if (report?.fault)
      yield {
        code: 'INGRESS_FAILING',
        severity: 'degraded',
        object: `host/${host}`,
        ...explainFault(host, report.fault),
      };
  for (const [domain, { service }] of routes)
    yield* listCertificateProblems(domain, service.owner, hosts);
}

/** A domain has one problem of each code, which names all hosts in the same state. */
function* listCertificateProblems(
  domain: string,
  owner: string,
  hosts: readonly HostState[],
): Generator<Problem> {
  const listHosts = (state: CertificateStatus['state']) =>
    hosts.filter(({ report }) => report?.certificates[domain]?.state === state);
  const expired = listHosts('expired');
  const groups = [
    ['CERTIFICATE_MISSING', listHosts('missing')],
    ['CERTIFICATE_EXPIRING', expired.length > 0 ? expired : listHosts('expiring')],
  ] as const;
  for (const [code, group] of groups) {
    const status = group[0]?.report?.certificates[domain];
    if (status === undefined) continue;
    const names = group.map(({ host }) => host);
    const severity = status.state === 'expired' ? 'degraded' : 'warning';
    const text = explainCertificate(domain, names, status);
    yield { code, severity, object: `domain/${domain}`, owner, ...text };
  }
}

function needsAttention({ state }: CertificateStatus): boolean {
  return state !== 'valid' && state !== 'pending';
}

function explainFault(host: string, { kind, detail }: IngressFault): ProblemText {
  switch (kind) {
    case 'missing':
      return { message: `the ingress on ${host} cannot run Caddy (${detail})`, remedy: INSTALL };
    case 'tooOld':
      return { message: `Caddy ${detail} on ${host} is too old for the ingress`, remedy: INSTALL };
    case 'portTaken':
      return {
        message: `another program on ${host} listens on port ${detail}, which the ingress needs`,
        remedy: `an operator can stop it ("ss -ltnp" there names it; for Caddy's own unit: "systemctl disable --now caddy"), or ${OTHER_PORTS}`,
      };
    case 'portForbidden':
      return {
        message: `the account of the ingress on ${host} may not listen on port ${detail}`,
        remedy: `root there can run "sysctl -w net.ipv4.ip_unprivileged_port_start=${detail}" and keep that in /etc/sysctl.d; or an operator can ${OTHER_PORTS}`,
      };
    case 'exited':
      return {
        message: `the ingress on ${host} is failing (${detail})`,
        remedy: `an operator can see ${LOGS}`,
      };
    case 'badCertificate':
      return {
        message: `the ingress on ${host} ignores an own certificate (${detail})`,
        remedy: 'an operator can set its secret to the chain and the key, both in PEM format',
      };
  }
}

function explainCertificate(
  domain: string,
  hosts: readonly string[],
  status: CertificateStatus,
): ProblemText {
  const { state, expiresAtMs = 0, isOwn, obstacle, detail } = status;
  const where = `${domain} on ${hosts.join(', ')}`;
  const fact =
    state === 'missing'
      ? `there is no certificate for ${where}`
      : `the certificate for ${where} ${state === 'expired' ? 'has expired' : 'expires'} at ${formatTime(expiresAtMs)}`;
  if (isOwn) return { message: fact, remedy: 'an operator can set its secret to a newer one' };
  const limit = explainRateLimit(status);
  switch (obstacle) {
    case 'ca':
      return {
        message: `${fact}, and the CA does not answer (${detail})`,
        remedy: `wait for it to return; an operator can check the host's way to it, and "${COMMAND} --ca"`,
      };
    case 'name':
      return {
        message: `${fact}, and the name does not lead to the ingress (${detail})`,
        remedy: `point its DNS records at the ingress hosts, and open ports 80 and 443 to them; ${limit ?? 'the order follows by itself'}`,
      };
    default:
      if (limit !== undefined)
        return { message: `${fact}, and the CA limits its orders (${detail})`, remedy: limit };
      return {
        message: detail ? `${fact}, and its order has failed (${detail})` : fact,
        remedy: `check that the CA reaches port 80 under this name; the order is repeated after a growing delay, or within ten minutes of ${RESTART}, and an operator can see ${LOGS}`,
      };
  }
}

function explainRateLimit({ limitedUntilMs, resumeUrl }: CertificateStatus): string | undefined {
  if (limitedUntilMs === undefined) return undefined;
  const next = `the next order follows at ${formatTime(limitedUntilMs)}`;
  if (resumeUrl === undefined) return `wait for the end of the CA's rate limit; ${next}`;
  return `if the CA has paused the name, resume it at ${resumeUrl} ; ${next}, or within ten minutes of ${RESTART}`;
}

function formatTime(atMs: number): string {
  return `${new Date(atMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}
