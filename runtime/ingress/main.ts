/**
 * An instance of the ingress (docs/design/services.md#the-ingress): `main.ts PROXY_HOST`, as a task
 * in its sandbox. It keeps Caddy running, tells it the routes, has it order certificates, and
 * reports their state.
 *
 * Caddy is never reloaded, because a reload resets connections
 * (docs/findings/caddy-reload-resets-keep-alive-requests.sh). Its configuration names no domain.
 * It finds each request's route in a directory, and asks us before it orders a certificate.
 */
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  DATA_VOLUME,
  type IngressReport,
  type IngressSettings,
  ingressDefaults,
  ROUTES_FILE,
  type RoutingTable,
  SETTINGS_VARIABLE,
} from '#protocol/services/ingress.ts';
import { raiseAddressTimeout } from '../basics/address-timeout.ts';
import { disableFastApiCalls } from '../process/v8-flags.ts';
import { Caddy } from './caddy.ts';
import {
  buildCaddyConfig,
  CA_ROOT_FILE,
  CADDY_DIRECTORY,
  type Settings,
  writeRoutes,
} from './caddy-config.ts';
import { Certificates, readOwnCertificates } from './certificates.ts';
import { createResponder } from './responder.ts';

const INTERVAL_MS = 500;

async function main(): Promise<void> {
  disableFastApiCalls();
  raiseAddressTimeout();
  // Caddy must read the routes. It keeps its own files private.
  process.umask(0o022);
  mkdirSync(CADDY_DIRECTORY, { recursive: true });
  const written: IngressSettings = JSON.parse(process.env[SETTINGS_VARIABLE]!);
  const { ca = ingressDefaults.ca } = written;
  const own = readOwnCertificates(written.certificates ?? []);
  const settings: Settings = {
    ...ingressDefaults,
    ...written,
    proxyHost: process.argv[2]!,
    responderPort: Number(process.env.PORT0),
    // After a change of the CA, the certificates of the old one do not count.
    storage: join(DATA_VOLUME, hash('sha256', ca).slice(0, 16)),
    ownCertificates: own.usable.map(({ pem }) => pem),
  };
  const certificates = new Certificates(settings, own.usable);
  const caddy = new Caddy(
    settings,
    (version) => buildCaddyConfig(settings, version),
    (domain, error) => certificates.recordFailure(domain, error),
  );
  let table: RoutingTable = { domains: {}, peers: [] };
  const responder = createResponder(settings.httpPort, {
    getTable: () => table,
    // An unusable certificate must not be deployed to the next host.
    isReady: () => caddy.isServing && own.fault === undefined,
    permit: (domain) => certificates.permit(domain),
  });
  await once(responder.listen(settings.responderPort, '127.0.0.1'), 'listening');
  if (settings.caRoot !== undefined)
    writeFileSync(join(CADDY_DIRECTORY, CA_ROOT_FILE), settings.caRoot);
  for (const signal of ['SIGTERM', 'SIGINT'])
    process.on(signal, () => caddy.stop().then(() => process.exit(0)));

  let [routes, reported] = ['', ''];
  for (; ; await sleep(INTERVAL_MS)) {
    // On a full disk, Caddy must keep serving the routes that it has.
    try {
      const text = readFileSync(ROUTES_FILE, 'utf8');
      table = JSON.parse(text);
      if (text !== routes) writeRoutes(table);
      routes = text;
    } catch (error) {
      console.error(`cannot update the routes: ${(error as Error).message}`);
    }
    await caddy.supervise();
    const fault = caddy.fault ?? own.fault;
    // Caddy is starting, and we know nothing yet.
    if (!caddy.isServing && fault === undefined) continue;
    const report = JSON.stringify({
      caddyVersion: caddy.version,
      fault,
      certificates: caddy.isServing ? certificates.update(Object.keys(table.domains)) : {},
    } satisfies IngressReport);
    if (report !== reported && saveReport(report)) reported = report;
  }
}

function saveReport(text: string): boolean {
  try {
    writeFileSync('report.new', text);
    renameSync('report.new', 'report');
    return true;
  } catch (error) {
    console.error(`cannot save the report: ${(error as Error).message}`);
    return false;
  }
}

// The log may be on a full disk, which must not stop the ingress.
process.stderr.on('error', () => undefined);
void main();
