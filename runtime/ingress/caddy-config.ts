/** Caddy's configuration, which does not change while it runs, and the directory of its routes. */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatHostPort } from '#protocol/services/catalog.ts';
import type { IngressSettings, RoutingTable } from '#protocol/services/ingress.ts';
import { STORAGE_PATH } from './account.ts';

export interface Settings extends IngressSettings {
  readonly ca: string;
  readonly caddy: string;
  readonly httpPort: number;
  readonly httpsPort: number;
  /** The address on which this host's proxy listens. */
  readonly proxyHost: string;
  /** The port of responder.ts, on loopback. */
  readonly responderPort: number;
  /** The directory of Caddy's certificates and accounts. */
  readonly storage: string;
  /** Each has a chain and its key, in PEM format. */
  readonly ownCertificates: readonly string[];
}

/** Caddy's working directory. It has nothing secret, and Caddy only reads it. */
export const CADDY_DIRECTORY = 'caddy';
export const CA_ROOT_FILE = 'ca-root.pem';
/** Has a directory for each domain, with one empty file whose name is the proxy's port. */
const ROUTES_DIRECTORY = 'routes';
export const ASK_PATH = '/ask';

/** Compares versions such as 2.6.2 and 2.11.0. */
export function isOlder(version: string, other: string): boolean {
  return version.localeCompare(other, 'en', { numeric: true }) < 0;
}

export function buildCaddyConfig(settings: Settings, version: string): object {
  const { httpPort, httpsPort, responderPort } = settings;
  const toResponder = {
    handle: [{ handler: 'reverse_proxy', upstreams: [{ dial: `127.0.0.1:${responderPort}` }] }],
  };
  const common = { automatic_https: { disable: true }, read_header_timeout: '60s' };
  return {
    // Any account on the host could use the admin endpoint.
    admin: { disabled: true, config: { persist: false } },
    storage: { module: 'file_system', root: STORAGE_PATH },
    apps: {
      tls: buildTlsApp(settings, version),
      http: {
        http_port: httpPort,
        https_port: httpsPort,
        grace_period: '5s',
        servers: {
          // Caddy answers the challenges of its own orders before it looks at the routes.
          http: { ...common, listen: [`:${httpPort}`], protocols: ['h1'], routes: [toResponder] },
          https: {
            ...common,
            listen: [`:${httpsPort}`],
            protocols: ['h1', 'h2'],
            tls_connection_policies: [{}],
            routes: [buildProxyRoute(settings.proxyHost), toResponder],
          },
        },
      },
    },
  };
}

function buildTlsApp(settings: Settings, version: string): object {
  const { ca, caRoot, email, httpPort, responderPort, ownCertificates } = settings;
  const endpoint = `http://127.0.0.1:${responderPort}${ASK_PATH}`;
  const issuer = {
    module: 'acme',
    ca,
    email,
    trusted_roots_pem_files: caRoot && [CA_ROOT_FILE],
    // The CA may connect to any ingress host, and only an HTTP challenge can be passed on.
    challenges: { http: { alternate_port: httpPort }, 'tls-alpn': { disabled: true } },
  };
  return {
    certificates: { load_pem: ownCertificates.map((pem) => ({ certificate: pem, key: pem })) },
    automation: {
      on_demand: isOlder(version, '2.8.0')
        ? { ask: endpoint }
        : { permission: { module: 'http', endpoint } },
      policies: [{ on_demand: true, issuers: [issuer] }],
    },
  };
}

function buildProxyRoute(proxyHost: string): object {
  const host = proxyHost === '0.0.0.0' || proxyHost === '::' ? '127.0.0.1' : proxyHost;
  return {
    match: [{ file: { root: ROUTES_DIRECTORY, try_files: ['/{http.request.host}/*'] } }],
    handle: [
      {
        handler: 'map',
        source: '{http.matchers.file.relative}',
        destinations: ['{port}'],
        mappings: [{ input_regexp: '/(\\d+)$', outputs: ['${1}'] }],
      },
      {
        handler: 'reverse_proxy',
        upstreams: [{ dial: formatHostPort(host, 0).replace(/0$/, '{port}') }],
        // Caddy replaces X-Forwarded-For, -Host and -Proto. Frameworks believe these others too,
        // and to CGI and WSGI, `_` in a name is the same as `-`.
        headers: {
          request: {
            set: { 'X-Real-Ip': ['{http.request.remote.host}'] },
            delete: [
              ...['Forwarded', 'X-Forwarded-Port', 'X-Forwarded-Prefix', 'X-Forwarded-Protocol'],
              ...['X-Forwarded-Scheme', 'X-Forwarded-Ssl', 'X_*', 'X-Forwarded_*', 'X-Real_*'],
            ],
          },
        },
      },
    ],
    terminal: true,
  };
}

/** A domain that stays has a route at every moment. */
export function writeRoutes({ domains }: RoutingTable): void {
  const routes = join(CADDY_DIRECTORY, ROUTES_DIRECTORY);
  mkdirSync(routes, { recursive: true });
  for (const domain of readdirSync(routes))
    if (!domains[domain]) rmSync(join(routes, domain), { recursive: true });
  for (const [domain, port] of Object.entries(domains)) {
    if (port === null) continue;
    const directory = join(routes, domain);
    mkdirSync(directory, { recursive: true });
    const outdated = readdirSync(directory).filter((name) => name !== String(port));
    writeFileSync(join(directory, String(port)), '');
    for (const name of outdated) rmSync(join(directory, name));
  }
}
