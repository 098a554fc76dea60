/** Parses the authentication settings in zoo.cfg. */
import { MesozooError } from '#protocol/core/errors.ts';
import { defaultRules, type NameRules, parseNameRules } from './kerberos-name.ts';
import {
  digestAlgorithms,
  type GatewaySettings,
  type KerberosSettings,
  type SaslSettings,
  zooKeeperDefaults,
} from './settings.ts';
import type { ZooCfgValues } from './zoo-cfg-values.ts';

type Authentication = Pick<
  GatewaySettings,
  | 'superDigest'
  | 'digestEnabled'
  | 'digestAlgorithm'
  | 'x509SuperUser'
  | 'ensembleNames'
  | 'enforcedAuthSchemes'
  | 'sasl'
>;

export function parseAuthentication(
  values: ZooCfgValues,
  saslSuperUsers: readonly string[],
): Authentication {
  const base = zooKeeperDefaults;
  const sasl = parseSasl(values, saslSuperUsers);
  return {
    superDigest: values.matching(
      'DigestAuthenticationProvider.superDigest',
      /^super:\S+$/,
      '"super:" and a hash',
    ),
    digestEnabled: values.flag('DigestAuthenticationProvider.enabled') ?? base.digestEnabled,
    digestAlgorithm: parseDigestAlgorithm(values),
    x509SuperUser: values.text('X509AuthenticationProvider.superUser'),
    ensembleNames: values.list('ensembleAuthName') ?? [],
    enforcedAuthSchemes: parseEnforcedSchemes(values, sasl),
    sasl,
  };
}

/** Accepts Java's names, with or without the dash. */
function parseDigestAlgorithm(values: ZooCfgValues): GatewaySettings['digestAlgorithm'] {
  const key = 'DigestAuthenticationProvider.digestAlg';
  const name = values.text(key);
  if (name === undefined) return zooKeeperDefaults.digestAlgorithm;
  const normalize = (text: string) => text.toLowerCase().replaceAll('-', '');
  const found = digestAlgorithms.find((each) => normalize(each) === normalize(name));
  if (found === undefined)
    throw values.invalid(key, `expected one of ${digestAlgorithms.join(', ')}`);
  return found;
}

const knownSchemes = ['ip', 'digest', 'x509', 'sasl', 'ensemble'];

function parseEnforcedSchemes(
  values: ZooCfgValues,
  sasl: SaslSettings | undefined,
): readonly string[] {
  const schemes = values.list('enforce.auth.schemes') ?? [];
  const unknown = schemes.find((scheme) => !knownSchemes.includes(scheme));
  if (unknown !== undefined)
    throw values.invalid('enforce.auth.schemes', `unknown scheme ${unknown}`);
  const key = 'sessionRequireClientSASLAuth';
  if (values.flag(key) === true) {
    if (sasl === undefined) throw values.invalid(key, needsJaas);
    return ['sasl'];
  }
  if (values.flag('enforce.auth.enabled') !== true) return [];
  if (schemes.length === 0)
    throw values.invalid('enforce.auth.enabled', 'enforce.auth.schemes must name a scheme');
  return schemes;
}

const needsJaas = 'java.security.auth.login.config must name a JAAS file';

function parseSasl(values: ZooCfgValues, superUsers: readonly string[]): SaslSettings | undefined {
  const allowsFailed = values.flag('allowSaslFailedClients') ?? false;
  const configPath = values.text('java.security.auth.login.config');
  if (configPath === undefined) return undefined;
  return {
    configPath,
    section: values.text('sasl.serverconfig') ?? 'Server',
    superPassword: values.text('SASLAuthenticationProvider.superPassword'),
    superUsers,
    allowsFailed,
    kerberos: parseKerberos(values),
  };
}

function parseKerberos(values: ZooCfgValues): KerberosSettings {
  return {
    configPath: values.text('java.security.krb5.conf'),
    needsDefaultRealm: values.flag('requireKerberosConfig') ?? false,
    rules: parseAuthToLocal(values),
    removesHost: values.flag('kerberos.removeHostFromPrincipal') ?? false,
    removesRealm: values.flag('kerberos.removeRealmFromPrincipal') ?? false,
  };
}

function parseAuthToLocal(values: ZooCfgValues): NameRules {
  const key = 'security.auth_to_local';
  const text = values.text(key);
  try {
    return text === undefined ? defaultRules : parseNameRules(text);
  } catch (error) {
    if (error instanceof MesozooError) throw values.invalid(key, error.message);
    throw error;
  }
}
