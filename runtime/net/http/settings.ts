/** Where a master or an agent listens for HTTP, and who gets in, from the options of its process. */
import type { HttpSettings } from '../../../actors/shared/http/server.ts';
import { addressesOf } from '../../agent/host/own-ip.ts';
import { readCredentials } from '../../auth/credentials.ts';
import type { Stranger } from '../../nats/stranger.ts';
import type { ProcessConfig } from '../../process/config.ts';

type Config = ProcessConfig<'master' | 'agent'>;

const LOOPBACK = '127.0.0.1';

/** Undefined with `--http off`. Throws BAD_ARGUMENT for a credentials file that is none. */
export async function httpSettingsOf(config: Config): Promise<HttpSettings | undefined> {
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
    hostOfName: host === LOOPBACK ? await loopbackOf(config.hostname) : undefined,
  };
}

/**
 * Where nothing says who gets in, this machine does only while NATS too lets it in without credentials: HTTP runs commands,
 * and must not open a cluster that has been locked. Waits for NATS.
 */
export async function guardedLikeNats(
  settings: HttpSettings | undefined,
  stranger: Stranger,
): Promise<HttpSettings | undefined> {
  if (settings === undefined || settings.credentials || settings.anonymous) return settings;
  await stranger.begin();
  const anonymousNow = () => (stranger.isLetIn() ? 'loopback' : 'none');
  return { ...settings, anonymous: anonymousNow(), anonymousNow };
}

/** Debian calls 127.0.1.1 by the machine's name. */
async function loopbackOf(hostname: string): Promise<string | undefined> {
  return (await addressesOf(hostname)).find((address) => address.startsWith('127.'));
}

/** Whether it listens where the name of its machine does not lead. */
export function isOnlyAtLocalhost(settings: HttpSettings | undefined): boolean {
  return settings?.host === LOOPBACK && settings.hostOfName === undefined;
}
