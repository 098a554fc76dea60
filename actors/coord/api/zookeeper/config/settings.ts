/**
 * Settings of the ZooKeeper gateway. Each field names the zoo.cfg key that sets it (see
 * zoo-cfg.ts). As in ZooKeeper, a limit of 0 means unlimited.
 */
import type { TcpEnds } from '#actors/ports/actor.ts';
import { limits } from '#protocol/core/limits.ts';
import { type FourLetterWord, fourLetterWords } from '../four-letter-words/names.ts';
import type { NameRules } from './kerberos-name.ts';

/** The supported subset of Java's digest algorithms, under their OpenSSL names. */
export const digestAlgorithms = [
  'SHA1',
  'SHA256',
  'SHA384',
  'SHA512',
  'SHA3-256',
  'SHA3-384',
  'SHA3-512',
] as const;

export interface GatewaySettings {
  /**
   * `tickTime`: the unit of ZooKeeper's timers. Here it only sets the defaults of the session
   * timeouts.
   */
  readonly tickTimeMs: number;
  /**
   * `minSessionTimeout`: the lower limit of the negotiated timeout. ZooKeeper's default is 2 ticks.
   */
  readonly sessionTimeoutMinMs: number;
  /**
   * `maxSessionTimeout`: the upper limit of the negotiated timeout. ZooKeeper's default is 20
   * ticks.
   */
  readonly sessionTimeoutMaxMs: number;

  /** `clientPort`. If undefined, the command-line options decide. */
  readonly clientPort: number | undefined;
  /** `clientPortAddress`. If undefined, the command-line options decide. */
  readonly clientPortAddress: string | undefined;
  /** `clientPortListenBacklog`. If undefined, the system default applies. */
  readonly clientPortListenBacklog: number | undefined;
  /** TLS for clients. Undefined without `secureClientPort` or `client.portUnification`. */
  readonly secure: SecureClientSettings | undefined;

  /** `maxClientCnxns`: the limit on connections from one address. */
  readonly maxClientConnections: number;
  /** `maxCnxns`: the limit on all connections. */
  readonly maxConnections: number;
  /**
   * `nio.sessionlessCnxnTimeout`: a connection that has not requested a session by then is closed.
   */
  readonly sessionlessTimeoutMs: number;
  /** `jute.maxbuffer`: a longer frame closes its connection. */
  readonly maxFrameBytes: number;
  /**
   * `globalOutstandingLimit`: the limit on unanswered requests, divided among the members. At its
   * share a coord stops reading.
   */
  readonly globalOutstandingLimit: number;
  /** `request_throttle_max_requests`: the same limit for this coord alone. */
  readonly requestThrottleMax: number;
  /** `connection_throttle_tokens` and related keys. Undefined disables throttling. */
  readonly connectionThrottle: ConnectionThrottleSettings | undefined;

  /** `4lw.commands.whitelist`. */
  readonly fourLetterWords: readonly FourLetterWord[];
  /** `extendedTypesEnabled`: allows TTL znodes. */
  readonly extendedTypesEnabled: boolean;
  /** `reconfigEnabled`. */
  readonly reconfigEnabled: boolean;
  /** Any client may change the membership, regardless of the ACL of `/zookeeper/config`. */
  readonly reconfigByAnyone: boolean;
  /**
   * Returns true while NATS requires credentials. `reconfigByAnyone` then applies only to NATS,
   * which has its own per-user permissions, and the system's znodes are withheld
   * (api/access/system-paths.ts).
   */
  readonly isLocked?: () => boolean;
  /**
   * Whether a peer belongs to a local account that needs no login while `isLocked`. Absent if the
   * operator has opened the port to everybody.
   */
  readonly isTrustedPeer?: ((ends: TcpEnds) => boolean) | undefined;
  /**
   * `readonlymode.enabled`: without a quorum, the coord serves reads to clients that accept
   * read-only mode.
   */
  readonly readOnlyModeEnabled: boolean;
  /**
   * `linearizableReads`, a mesozoo extension: every read waits for a read index from the leader.
   */
  readonly linearizableReads: boolean;
  /** `enforceQuota`: writes that exceed a hard quota are rejected instead of only logged. */
  readonly enforceQuota: boolean;
  /** `skipACL`: disables all ACL checks. */
  readonly skipAcl: boolean;
  /** `DigestAuthenticationProvider.superDigest`, as `super:<hash>`. */
  readonly superDigest: string | undefined;
  /** `DigestAuthenticationProvider.enabled`. */
  readonly digestEnabled: boolean;
  /** `X509AuthenticationProvider.superUser`: the certificate subject that bypasses all ACLs. */
  readonly x509SuperUser: string | undefined;
  /** `DigestAuthenticationProvider.digestAlg`: the hash algorithm of digest ids in ACLs. */
  readonly digestAlgorithm: (typeof digestAlgorithms)[number];
  /**
   * `ensembleAuthName`: a client that expects another ensemble is disconnected. Empty disables the
   * check.
   */
  readonly ensembleNames: readonly string[];
  /** SASL settings. Undefined unless `java.security.auth.login.config` names a JAAS file. */
  readonly sasl: SaslSettings | undefined;
  /**
   * `enforce.auth.enabled` with `enforce.auth.schemes`, or `sessionRequireClientSASLAuth`: a client
   * that has not authenticated with one of these schemes is disconnected at its first request.
   * Empty enforces nothing.
   */
  readonly enforcedAuthSchemes: readonly string[];

  /**
   * `znode.container.checkIntervalMs`: how often empty containers and expired TTL znodes are
   * deleted.
   */
  readonly containerCheckIntervalMs: number;
  /**
   * `znode.container.maxNeverUsedIntervalMs`: when a container that never had a child is deleted.
   * Undefined means never.
   */
  readonly containerUnusedMs: number | undefined;

  /**
   * The admin HTTP server, which also serves `/metrics`. Undefined if `admin.enableServer` is
   * false.
   */
  readonly admin: HttpSettings | undefined;
  /** An optional separate port for `/metrics` (`metricsProvider.className`, `.httpPort`). */
  readonly metrics: HttpSettings | undefined;
}

export interface SecureClientSettings {
  /** `secureClientPort`. Undefined if only `client.portUnification` is set. */
  readonly port: number | undefined;
  /** `client.portUnification`: the client port accepts both TLS and plaintext. */
  readonly isUnified: boolean;
  /** `secureClientPortAddress`. Defaults to the address of the plaintext port. */
  readonly address: string | undefined;
  /** `ssl.keyStore.location` and `.password`: PEM or PKCS12. */
  readonly keyStore: StoreSettings;
  /** `ssl.trustStore.location` and `.password`: PEM or PKCS12. Defaults to Node's trusted CAs. */
  readonly trustStore: StoreSettings | undefined;
  /** `ssl.clientAuth`: whether a client certificate is ignored, optional or required. */
  readonly clientAuth: 'none' | 'want' | 'need';
  /** `ssl.enabledProtocols`. Empty means Node's defaults. */
  readonly protocols: readonly string[];
  /** `ssl.ciphersuites`. Empty means Node's defaults. */
  readonly cipherSuites: readonly string[];
  /** `client.certReload`: reloads the stores when their files change. */
  readonly reloadsFiles: boolean;
  /**
   * `ssl.crl` with `ssl.crl.location`: a PEM file of certificate revocation lists. Undefined
   * disables the check.
   */
  readonly revocationsPath: string | undefined;
  /**
   * `ssl.clientHostnameVerification`: a client certificate must name the address that the client
   * connects from.
   */
  readonly verifiesClientAddress: boolean;
  /** `ssl.handshakeDetectionTimeoutMillis`: how long a unified port waits for the first byte. */
  readonly detectionTimeoutMs: number;
}

export interface SaslSettings {
  /**
   * `java.security.auth.login.config`: the JAAS file, with users for DIGEST-MD5 or a keytab for
   * Kerberos.
   */
  readonly configPath: string;
  /** `sasl.serverconfig`: the section of the JAAS file to use. */
  readonly section: string;
  /**
   * `SASLAuthenticationProvider.superPassword`: the password of the user `super`. Overrides the
   * JAAS file.
   */
  readonly superPassword: string | undefined;
  /** `superUser`, `superUser.1` and so on: users who bypass all ACLs. */
  readonly superUsers: readonly string[];
  /**
   * `allowSaslFailedClients`: a client whose authentication fails stays connected, unauthenticated.
   */
  readonly allowsFailed: boolean;
  readonly kerberos: KerberosSettings;
}

export interface KerberosSettings {
  /** `java.security.krb5.conf`. Defaults to KRB5_CONFIG or the host's configuration. */
  readonly configPath: string | undefined;
  /** `requireKerberosConfig`: the Kerberos configuration must name a default realm. */
  readonly needsDefaultRealm: boolean;
  /** `security.auth_to_local`: the rules that map a principal to a short name. */
  readonly rules: NameRules;
  /**
   * `kerberos.removeHostFromPrincipal` and `kerberos.removeRealmFromPrincipal`: do not append host
   * or realm to the short name.
   */
  readonly removesHost: boolean;
  readonly removesRealm: boolean;
}

/**
 * `connection_throttle_…`: a token bucket for new and resumed sessions
 * (connection/connection-throttle.ts).
 */
export interface ConnectionThrottleSettings {
  readonly tokensMax: number;
  readonly fillTimeMs: number;
  readonly fillCount: number;
  /** If undefined, no connection is dropped while there are enough tokens. */
  readonly freezeMs: number | undefined;
  readonly dropIncrease: number;
  readonly dropDecrease: number;
  readonly decreaseRatio: number;
  readonly openWeight: number;
  readonly renewWeight: number;
}

export interface StoreSettings {
  readonly path: string;
  readonly password: string | undefined;
  /**
   * `ssl.keyStore.passwordPath`: a file that contains the password, as an alternative to
   * `password`.
   */
  readonly passwordPath: string | undefined;
}

export interface HttpSettings {
  readonly port: number;
  /** Defaults to the gateway's address. */
  readonly address: string | undefined;
  /** `admin.commandURL`, or `/metrics`. */
  readonly path: string;
}

/**
 * The defaults without a zoo.cfg, meant for a trial cluster on loopback: all features are on, and
 * limits are off or high. With a zoo.cfg, ZooKeeper's defaults apply (`zooKeeperDefaults`).
 */
export const developmentDefaults: GatewaySettings = {
  tickTimeMs: 2_000,
  // ZooKeeper's two ticks would be 4 s. The coords support shorter timeouts, and client test suites
  // request them.
  sessionTimeoutMinMs: limits.sessionTimeoutMinMs,
  sessionTimeoutMaxMs: 40_000,
  clientPort: undefined,
  clientPortAddress: undefined,
  clientPortListenBacklog: undefined,
  secure: undefined,
  maxClientConnections: 0,
  maxConnections: 0,
  maxFrameBytes: 0xfffff,
  sessionlessTimeoutMs: 10_000,
  globalOutstandingLimit: 50_000,
  requestThrottleMax: 0,
  connectionThrottle: undefined,
  fourLetterWords,
  extendedTypesEnabled: true,
  reconfigEnabled: true,
  // Clients are on loopback only, and without a super password no client could reconfigure
  // otherwise.
  reconfigByAnyone: true,
  readOnlyModeEnabled: true,
  linearizableReads: false,
  enforceQuota: true,
  skipAcl: false,
  superDigest: undefined,
  digestEnabled: true,
  digestAlgorithm: 'SHA1',
  x509SuperUser: undefined,
  ensembleNames: [],
  sasl: undefined,
  enforcedAuthSchemes: [],
  containerCheckIntervalMs: 10_000,
  containerUnusedMs: undefined,
  admin: undefined,
  metrics: undefined,
};

/** The defaults with a zoo.cfg, from ZooKeeper's admin guide. */
export const zooKeeperDefaults: GatewaySettings = {
  ...developmentDefaults,
  sessionTimeoutMinMs: 4_000,
  maxClientConnections: 60,
  globalOutstandingLimit: 1_000,
  fourLetterWords: ['srvr'],
  extendedTypesEnabled: false,
  reconfigEnabled: false,
  reconfigByAnyone: false,
  readOnlyModeEnabled: false,
  enforceQuota: false,
  containerCheckIntervalMs: 60_000,
  admin: { port: 8080, address: undefined, path: '/commands' },
};

/**
 * Ports from the command line. They override those in zoo.cfg, because coords on one host cannot
 * share a port.
 */
export interface PortOverrides {
  readonly admin: number | undefined;
  readonly metrics: number | undefined;
  readonly secure: number | undefined;
}

export function withPorts(settings: GatewaySettings, overrides: PortOverrides): GatewaySettings {
  const { admin, metrics, secure } = settings;
  return {
    ...settings,
    admin:
      overrides.admin === undefined
        ? admin
        : { address: undefined, path: '/commands', ...admin, port: overrides.admin },
    metrics: metrics && { ...metrics, port: overrides.metrics ?? metrics.port },
    secure: secure && { ...secure, port: overrides.secure ?? secure.port },
  };
}
