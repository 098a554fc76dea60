/** Derives the HTTP listen address and access rules of a master or agent from its options. */

import type { HttpSettings } from '#actors/shared/http/server.ts';
import { readCredentials } from '../../auth/credentials.ts';
import type { AnonymousProbe } from '../../nats/anonymous-probe.ts';
import type { ProcessConfig } from '../../process/config.ts';
import { resolveAddresses } from '../local-address.ts';
import type { HttpTlsOptions } from './tls-identity.ts';

type Config = ProcessConfig<'master' | 'agent'>;

const LOOPBACK = '127.0.0.1';

/** Returns undefined for `--http off`. Throws BAD_ARGUMENT for an invalid credentials file. */
export async function readHttpSettings(config: Config): Promise<HttpSettings | undefined> {
  if (config.http === 'off') return undefined;
  const { httpHost: host, port, httpNames, httpAnonymous: anonymous, httpSecret: secret } = config;
  const credentials = [
    ...(config.credentials === undefined ? [] : readCredentials(config.credentials)),
    ...(secret === undefined ? [] : [{ principal: 'client', secret }]),
  ];
  const url = 'url' in config && config.url;
  return {
    host,
    port,
    anonymous,
    names: url ? [...httpNames, new URL(url).hostname] : httpNames,
    credentials: credentials.length > 0 ? credentials : undefined,
    hostnameAddress: host === LOOPBACK ? await findLoopbackAddress(config.hostname) : undefined,
  };
}

export function getTlsOptions(config: Config): HttpTlsOptions {
  const { hostname, ip, httpNames, httpHost } = config;
  const urlHost = 'url' in config && config.url ? new URL(config.url).hostname : undefined;
  const names = [hostname, ip, urlHost?.replace(/[[\]]/g, ''), ...httpNames];
  return {
    ...config,
    ...(config.http === 'off' && { httpTls: 'off' }),
    listenHosts: [httpHost],
    names: names.filter((name) => name !== undefined),
  };
}

/**
 * Unless access is configured explicitly, allows anonymous loopback clients only while NATS allows
 * them too: the HTTP API can run commands, so it must not open up a cluster that requires
 * credentials. Waits for the first NATS probe.
 */
export async function followNatsAnonymousAccess(
  settings: HttpSettings | undefined,
  probe: AnonymousProbe,
): Promise<HttpSettings | undefined> {
  if (settings === undefined || settings.credentials || settings.anonymous) return settings;
  await probe.start();
  const getAnonymous = () => (probe.isAllowed() ? 'loopback' : 'none');
  return { ...settings, anonymous: getAnonymous(), getAnonymous };
}

/** Debian maps the host's name to 127.0.1.1. */
async function findLoopbackAddress(hostname: string): Promise<string | undefined> {
  return (await resolveAddresses(hostname)).find((address) => address.startsWith('127.'));
}

/** Whether the server listens only on an address that the host's name does not resolve to. */
export function isOnlyAtLocalhost(settings: HttpSettings | undefined): boolean {
  return settings?.host === LOOPBACK && settings.hostnameAddress === undefined;
}
