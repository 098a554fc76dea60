/**
 * The ingress is the service that runs Caddy in front of the proxies, and so gives HTTPS to the
 * `domains` of other services (docs/design/services.md#the-ingress). This file has its settings,
 * what the master and its instances tell each other, and its view.
 */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import { portNumber } from '../tasks/spec/container-info.ts';
import { secretName } from '../tasks/spec/named-secrets.ts';

export const INGRESS_SERVICE = 'mesozoo-ingress';
/** The agent replaces this `argv` by the path of runtime/ingress/main.ts on its host. */
export const INGRESS_PROGRAM = 'mesozoo:ingress';
/** The variable of an instance that has the `IngressSettings`, as JSON. */
export const SETTINGS_VARIABLE = 'INGRESS_SETTINGS';
/** With a number appended: the variable that has an own certificate and its key. */
export const CERTIFICATE_VARIABLE = 'INGRESS_CERTIFICATE_';
/** The configuration key that has the `RoutingTable`, and the file in which instances get it. */
export const ROUTES_KEY = `${INGRESS_SERVICE}/routes`;
export const ROUTES_FILE = 'routes.json';
export const DATA_VOLUME = 'data';
export const OLDEST_CADDY = '2.6.2';

export const ingressDefaults = {
  ca: 'https://acme-v02.api.letsencrypt.org/directory',
  caddy: 'caddy',
  httpPort: 80,
  httpsPort: 443,
} as const;

/** Caddy expands `{…}` in some of these values, so none may contain a brace. */
const settingFields = {
  email: z.email().max(254).describe('The contact of the account at the CA'),
  ca: z
    .string()
    .max(512)
    .regex(/^https:\/\/[\w.:[\]-]+(\/[\w.~%/-]*)?$/, 'the https:// URL of an ACME directory')
    .refine(URL.canParse, 'the https:// URL of an ACME directory')
    .describe("The URL of the CA's ACME directory; default: Let's Encrypt"),
  caRoot: z
    .string()
    .max(16_384)
    .regex(
      /^(-----BEGIN CERTIFICATE-----[\sA-Za-z0-9+/=]+-----END CERTIFICATE-----\s*)+$/,
      'certificates in PEM format, and nothing else',
    )
    .describe("The root that has signed the certificate of the CA's own server, in PEM format"),
  caddy: z
    .string()
    .regex(/^\/[ -~]{1,1024}$/, 'an absolute path')
    .describe("The path of Caddy on the ingress hosts; default: `caddy` on the tasks' PATH"),
  httpPort: portNumber.describe('Default: 80'),
  httpsPort: portNumber.describe('Default: 443'),
  certificates: z
    .array(secretName)
    .max(limits.namedSecretsPerTask)
    .describe('Own certificates: secrets of `local`, each with a chain and its key in PEM format'),
};
export const ingressSettings = z.object(settingFields).partial();
export type IngressSettings = z.output<typeof ingressSettings>;

/** A field that is absent keeps its value, and null restores its default. */
export const ingressChange = z.strictObject({
  hosts: z
    .array(z.string().min(1).max(256))
    .min(1)
    .max(limits.ingressHosts)
    .optional()
    .describe('The names of all ingress hosts; for a host with several agents, the id of one'),
  email: settingFields.email.nullish(),
  ca: settingFields.ca.nullish(),
  caRoot: settingFields.caRoot.nullish(),
  caddy: settingFields.caddy.nullish(),
  httpPort: settingFields.httpPort.nullish(),
  httpsPort: settingFields.httpsPort.nullish(),
  certificates: settingFields.certificates.nullish(),
});
export type IngressChange = z.output<typeof ingressChange>;

/** An instance outlives upgrades, so fields may only be added. */
export interface RoutingTable {
  /** By domain, the port of the proxy; null while the domain's service is stopped. */
  readonly domains: Readonly<Record<string, number | null>>;
  /** The addresses of all ingress hosts. */
  readonly peers: readonly string[];
}

const detail = z.string().max(limits.ingressDetailLength);

const certificateStatus = z.object({
  /** `pending`: the first order is under way, and nothing has gone wrong. */
  state: z.enum(['valid', 'pending', 'missing', 'expiring', 'expired']),
  expiresAtMs: z.number().optional(),
  /** An operator has supplied the certificate, so nobody renews it. */
  isOwn: z.literal(true).optional(),
  /** What is in the way of an order: the CA does not answer, the name leads elsewhere, or else. */
  obstacle: z.enum(['ca', 'name', 'order']).optional(),
  detail: detail.optional(),
  /** A rate limit of the CA has refused the last order, and this is the time of the next. */
  limitedUntilMs: z.number().min(0).max(8.64e15).optional(),
  /** The CA's page for a name that it has paused. */
  resumeUrl: z.string().max(limits.ingressLinkLength).optional(),
});
export type CertificateStatus = z.output<typeof certificateStatus>;

const ingressFault = z.object({
  kind: z.enum(['missing', 'tooOld', 'portTaken', 'portForbidden', 'exited', 'badCertificate']),
  /** The program, its version, the port, Caddy's last words, or the certificate's secret. */
  detail,
});
export type IngressFault = z.output<typeof ingressFault>;

/** What an instance keeps in the file `report` of its sandbox. The leading master polls it. */
export const ingressReport = z.object({
  caddyVersion: z.string().max(32).optional(),
  fault: ingressFault.optional(),
  /** By domain. Empty while Caddy does not run. */
  certificates: z.record(z.string(), certificateStatus),
});
export type IngressReport = z.output<typeof ingressReport>;

export interface IngressHostView {
  readonly host: string;
  /** `unknown`: the host has no running instance, or that has not reported yet. */
  readonly state: 'serving' | 'failing' | 'unknown';
  readonly caddyVersion?: string | undefined;
  /** With `failing`: the cause and the remedy. */
  readonly message?: string | undefined;
}

export interface DomainView {
  readonly domain: string;
  readonly service: string;
  readonly owner: string;
  /** One for each ingress host, in the order of `hosts`. */
  readonly certificates: readonly CertificateView[];
}

export interface CertificateView extends Pick<CertificateStatus, 'expiresAtMs' | 'isOwn'> {
  readonly host: string;
  readonly state: CertificateStatus['state'] | 'unknown';
  /** If the certificate needs attention: the cause and the remedy. */
  readonly message?: string | undefined;
}

export interface IngressView {
  /** Empty if no operator has chosen any. */
  readonly hosts: readonly IngressHostView[];
  /** By name. */
  readonly domains: readonly DomainView[];
  /** Only operators get the settings. */
  readonly settings?: IngressSettings | undefined;
}
