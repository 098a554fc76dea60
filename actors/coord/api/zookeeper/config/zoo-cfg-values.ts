/** The supported zoo.cfg keys, and typed access to their values. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { Property } from './properties.ts';

export const supportedKeys = [
  'tickTime',
  'minSessionTimeout',
  'maxSessionTimeout',
  'clientPort',
  'clientPortAddress',
  'clientPortListenBacklog',
  'secureClientPort',
  'secureClientPortAddress',
  'client.portUnification',
  'ssl.keyStore.location',
  'ssl.keyStore.type',
  'ssl.keyStore.password',
  'ssl.keyStore.passwordPath',
  'ssl.trustStore.location',
  'ssl.trustStore.type',
  'ssl.trustStore.password',
  'ssl.trustStore.passwordPath',
  'ssl.clientAuth',
  'ssl.enabledProtocols',
  'ssl.ciphersuites',
  'ssl.protocol',
  'ssl.crl',
  'ssl.crl.location',
  'ssl.ocsp',
  'ssl.hostnameVerification',
  'ssl.clientHostnameVerification',
  'ssl.handshakeDetectionTimeoutMillis',
  'client.certReload',
  'maxClientCnxns',
  'maxCnxns',
  'connection_throttle_tokens',
  'connection_throttle_fill_time',
  'connection_throttle_fill_count',
  'connection_throttle_freeze_time',
  'connection_throttle_drop_increase',
  'connection_throttle_drop_decrease',
  'connection_throttle_decrease_ratio',
  'connection_throttle_weight_enabled',
  'connection_throttle_global_session_weight',
  'connection_throttle_local_session_weight',
  'connection_throttle_renew_session_weight',
  'request_throttle_max_requests',
  'nio.sessionlessCnxnTimeout',
  'jute.maxbuffer',
  'globalOutstandingLimit',
  '4lw.commands.whitelist',
  'extendedTypesEnabled',
  'reconfigEnabled',
  'readonlymode.enabled',
  'linearizableReads',
  'enforceQuota',
  'skipACL',
  'DigestAuthenticationProvider.superDigest',
  'DigestAuthenticationProvider.enabled',
  'X509AuthenticationProvider.superUser',
  'DigestAuthenticationProvider.digestAlg',
  'ensembleAuthName',
  'sessionRequireClientSASLAuth',
  'allowSaslFailedClients',
  'java.security.auth.login.config',
  'sasl.serverconfig',
  'java.security.krb5.conf',
  'requireKerberosConfig',
  'security.auth_to_local',
  'kerberos.removeHostFromPrincipal',
  'kerberos.removeRealmFromPrincipal',
  'SASLAuthenticationProvider.superPassword',
  'superUser',
  'enforce.auth.enabled',
  'enforce.auth.schemes',
  'znode.container.checkIntervalMs',
  'znode.container.maxNeverUsedIntervalMs',
  'admin.enableServer',
  'admin.serverPort',
  'admin.serverAddress',
  'admin.commandURL',
  'metricsProvider.className',
  'metricsProvider.httpPort',
  'metricsProvider.httpHost',
] as const;
export type SupportedKey = (typeof supportedKeys)[number];

export const INT_MAX = 2 ** 31 - 1;
export const PORT_MAX = 65_535;

/**
 * Typed getters for zoo.cfg values. Each returns undefined for a missing key and throws for an
 * invalid value.
 */
export class ZooCfgValues {
  private readonly properties: ReadonlyMap<SupportedKey, Property>;

  constructor(properties: ReadonlyMap<SupportedKey, Property>) {
    this.properties = properties;
  }

  text(key: SupportedKey): string | undefined {
    return this.properties.get(key)?.value || undefined;
  }

  /** Accepts hexadecimal too, as Java does for system properties. */
  integer(key: SupportedKey, min: number, max: number): number | undefined {
    const text = this.properties.get(key)?.value;
    if (text === undefined) return undefined;
    const value = /^(-?\d{1,15}|0x[0-9a-f]{1,8})$/i.test(text) ? Number(text) : Number.NaN;
    if (value >= min && value <= max) return value;
    throw this.invalid(key, `expected an integer from ${min} to ${max}`);
  }

  /** A decimal number. */
  decimal(key: SupportedKey, min: number, max: number): number | undefined {
    const text = this.properties.get(key)?.value;
    if (text === undefined) return undefined;
    const value = /^\d+(\.\d+)?$/.test(text) ? Number(text) : Number.NaN;
    if (value >= min && value <= max) return value;
    throw this.invalid(key, `expected a number from ${min} to ${max}`);
  }

  /** -1 selects the default. */
  timeout(key: SupportedKey): number | undefined {
    const value = this.integer(key, -1, INT_MAX);
    return value === -1 ? undefined : value;
  }

  flag(key: SupportedKey): boolean | undefined {
    const text = this.properties.get(key)?.value.toLowerCase();
    if (text === undefined) return undefined;
    if (text === 'true' || text === 'yes') return true;
    if (text === 'false' || text === 'no') return false;
    throw this.invalid(key, 'expected true or false');
  }

  list(key: SupportedKey): readonly string[] | undefined {
    return this.properties
      .get(key)
      ?.value.split(',')
      .map((word) => word.trim())
      .filter((word) => word !== '');
  }

  matching(key: SupportedKey, pattern: RegExp, expected: string): string | undefined {
    const value = this.properties.get(key)?.value;
    if (value === undefined || pattern.test(value)) return value;
    throw this.invalid(key, `expected ${expected}`);
  }

  /**
   * Returns the location of `key`, or of the key `otherwise` if it is absent. The line is 0 if
   * neither is in the file.
   */
  locate(
    key: SupportedKey,
    otherwise: SupportedKey,
  ): { readonly key: string; readonly line: number } {
    const [name, property] = this.properties.has(key)
      ? [key, this.properties.get(key)]
      : [otherwise, this.properties.get(otherwise)];
    return { key: name, line: property?.line ?? 0 };
  }

  invalid(key: SupportedKey, reason: string): MesozooError {
    // The key may be absent from the file, if its default conflicts with the value of another key.
    const property = this.properties.get(key);
    // Keep passwords and hashes out of the log, even invalid ones.
    const isSecret = /password|digest/i.test(key);
    const suffix =
      property === undefined || isSecret ? '' : ` (given: ${JSON.stringify(property.value)})`;
    const location = property === undefined ? '' : `line ${property.line}: `;
    return new MesozooError('BAD_ARGUMENT', `zoo.cfg: ${location}${key}: ${reason}${suffix}`);
  }
}
