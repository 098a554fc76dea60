/**
 * Parses a zoo.cfg into gateway settings, and lists the keys that have no effect, with the reason.
 */
import { limits } from '#protocol/core/limits.ts';
import { TTL_MS_MAX } from '#protocol/znodes/operations.ts';
import { fourLetterWords, isFourLetterWord } from '../four-letter-words/names.ts';
import { type Property, parseProperties } from './properties.ts';
import {
  type ConnectionThrottleSettings,
  type GatewaySettings,
  zooKeeperDefaults,
} from './settings.ts';
import { parseAdmin, parseMetrics } from './zoo-cfg-http.ts';
import { explainUnsupported, unsupportedKeys } from './zoo-cfg-keys.ts';
import { findQuorumRestriction, refuseRestrictions } from './zoo-cfg-restrictions.ts';
import { parseAuthentication } from './zoo-cfg-security.ts';
import { parseServer, type ZooCfgServer } from './zoo-cfg-server.ts';
import { parseTls } from './zoo-cfg-tls.ts';
import {
  INT_MAX,
  PORT_MAX,
  type SupportedKey,
  supportedKeys,
  ZooCfgValues,
} from './zoo-cfg-values.ts';

export interface IgnoredKey {
  readonly key: string;
  readonly line: number;
  /**
   * `unsupported` keys exist in ZooKeeper. `unknown` keys may be typos; `zooCfgKeys` lists the
   * candidates.
   */
  readonly kind: 'unsupported' | 'unknown';
  readonly reason: string;
}

export interface ZooCfg {
  readonly settings: GatewaySettings;
  readonly ignored: readonly IgnoredKey[];
  readonly servers: readonly ZooCfgServer[];
  /** A line that requires TLS or a login between the members, which is up to NATS here. */
  readonly quorumRestriction: Property | undefined;
}

/** All keys in ZooKeeper's admin guide, supported or not. */
export const zooCfgKeys: readonly string[] = [...supportedKeys, ...unsupportedKeys];

const isSupported = (key: string): key is SupportedKey =>
  (supportedKeys as readonly string[]).includes(key);
const serverKey = /^server\.(\d+)$/;
/** Several super users are distinguished by a suffix. */
const superUserKey = /^superUser(\..+)?$/;

/**
 * Throws BAD_ARGUMENT with key and line for an invalid value, or a restriction that cannot be
 * obeyed. Keys may have the `zookeeper.` prefix of Java's system properties.
 */
export function parseZooCfg(text: string): ZooCfg {
  const properties = new Map<SupportedKey, Property>();
  const others = new Map<string, Property>();
  const ignored: IgnoredKey[] = [];
  const servers = new Map<number, ZooCfgServer>();
  const saslSuperUsers: string[] = [];
  for (const property of parseProperties(text)) {
    const key = property.key.replace(/^zookeeper\./, '');
    const number = serverKey.exec(key)?.[1];
    if (number !== undefined) {
      const server = parseServer(Number(number), property);
      servers.set(server.id, server);
      if (server.role === 'observer')
        ignored.push({
          key: `observer in ${key}`,
          line: property.line,
          kind: 'unsupported',
          reason: 'all initial coords are voting members; use reconfig to make one an observer',
        });
    } else if (isSupported(key) || superUserKey.test(key)) {
      if (superUserKey.test(key)) saslSuperUsers.push(property.value);
      else properties.set(key as SupportedKey, property);
    } else {
      const unsupported = explainUnsupported(key);
      const kind = unsupported === undefined ? 'unknown' : 'unsupported';
      const reason = unsupported ?? 'ZooKeeper has no such key';
      ignored.push({ key, line: property.line, kind, reason });
      others.set(key, property);
    }
  }
  const values = new ZooCfgValues(properties);
  const settings = parseSettings(values, saslSuperUsers, ignored);
  refuseRestrictions(others, settings, properties.has('metricsProvider.httpPort'));
  return {
    settings,
    ignored,
    servers: [...servers.values()].sort((a, b) => a.id - b.id),
    quorumRestriction: findQuorumRestriction(others),
  };
}

function parseSettings(
  values: ZooCfgValues,
  saslSuperUsers: readonly string[],
  ignored: IgnoredKey[],
): GatewaySettings {
  const base = zooKeeperDefaults;
  const tickTimeMs = values.integer('tickTime', 1, INT_MAX) ?? base.tickTimeMs;
  const readOnlyModeEnabled = values.flag('readonlymode.enabled') ?? base.readOnlyModeEnabled;
  return {
    ...base,
    tickTimeMs,
    ...parseSessionTimeouts(values, tickTimeMs, ignored),
    clientPort: values.integer('clientPort', 0, PORT_MAX) || undefined,
    clientPortAddress: values.text('clientPortAddress'),
    clientPortListenBacklog: atLeastOne(values.integer('clientPortListenBacklog', -1, INT_MAX)),
    secure: parseTls(values),
    maxClientConnections: parseLimit(values, 'maxClientCnxns') ?? base.maxClientConnections,
    maxConnections: parseLimit(values, 'maxCnxns') ?? base.maxConnections,
    maxFrameBytes:
      values.integer('jute.maxbuffer', 1024, limits.largeRequestBytes) ?? base.maxFrameBytes,
    sessionlessTimeoutMs:
      values.integer('nio.sessionlessCnxnTimeout', 1, INT_MAX) ?? base.sessionlessTimeoutMs,
    globalOutstandingLimit:
      values.integer('globalOutstandingLimit', 1, INT_MAX) ?? base.globalOutstandingLimit,
    requestThrottleMax:
      values.integer('request_throttle_max_requests', 0, INT_MAX) ?? base.requestThrottleMax,
    connectionThrottle: parseConnectionThrottle(values),
    fourLetterWords: parseWhitelist(values, readOnlyModeEnabled, ignored),
    extendedTypesEnabled: values.flag('extendedTypesEnabled') ?? base.extendedTypesEnabled,
    reconfigEnabled: values.flag('reconfigEnabled') ?? base.reconfigEnabled,
    readOnlyModeEnabled,
    linearizableReads: values.flag('linearizableReads') ?? base.linearizableReads,
    enforceQuota: values.flag('enforceQuota') ?? base.enforceQuota,
    skipAcl: values.flag('skipACL') ?? base.skipAcl,
    ...parseAuthentication(values, saslSuperUsers),
    containerCheckIntervalMs:
      values.integer('znode.container.checkIntervalMs', 1, INT_MAX) ??
      base.containerCheckIntervalMs,
    containerUnusedMs:
      values.integer('znode.container.maxNeverUsedIntervalMs', 0, TTL_MS_MAX) || undefined,
    admin: parseAdmin(values),
    metrics: parseMetrics(values),
  };
}

const atLeastOne = (value: number | undefined) =>
  value === undefined || value < 1 ? undefined : value;

/** ZooKeeper treats 0 and negative values as unlimited. */
function parseLimit(values: ZooCfgValues, key: SupportedKey): number | undefined {
  const value = values.integer(key, -1, INT_MAX);
  return value === undefined ? undefined : Math.max(0, value);
}

/** Uses BlueThrottle's defaults. Weights apply only if they are enabled. */
function parseConnectionThrottle(values: ZooCfgValues): ConnectionThrottleSettings | undefined {
  const integer = (key: SupportedKey, min: number, base: number) =>
    values.integer(key, min, INT_MAX) ?? base;
  const tokens = integer('connection_throttle_tokens', 0, 0);
  const local = integer('connection_throttle_local_session_weight', 1, 1);
  const weights = {
    open: Math.max(local, integer('connection_throttle_global_session_weight', 1, 3)),
    renew: Math.max(local, integer('connection_throttle_renew_session_weight', 1, 2)),
  };
  const isWeighted = values.flag('connection_throttle_weight_enabled') ?? false;
  const { open, renew } = isWeighted ? weights : { open: 1, renew: 1 };
  const freezeMs = integer('connection_throttle_freeze_time', -1, -1);
  const throttle = {
    tokensMax: tokens * open,
    fillTimeMs: integer('connection_throttle_fill_time', 1, 1),
    fillCount: integer('connection_throttle_fill_count', 0, 1) * open,
    freezeMs: freezeMs < 0 ? undefined : freezeMs,
    dropIncrease: values.decimal('connection_throttle_drop_increase', 0, 1) ?? 0.02,
    dropDecrease: values.decimal('connection_throttle_drop_decrease', 0, 1) ?? 0.002,
    decreaseRatio: values.decimal('connection_throttle_decrease_ratio', 0, 1) ?? 0,
    openWeight: open,
    renewWeight: renew,
  };
  return tokens === 0 ? undefined : throttle;
}

function parseSessionTimeouts(values: ZooCfgValues, tickTimeMs: number, ignored: IgnoredKey[]) {
  const requested = {
    minSessionTimeout: values.timeout('minSessionTimeout') ?? tickTimeMs * 2,
    maxSessionTimeout: values.timeout('maxSessionTimeout') ?? tickTimeMs * 20,
  };
  if (requested.minSessionTimeout > requested.maxSessionTimeout)
    throw values.invalid('minSessionTimeout', 'must not be larger than maxSessionTimeout');
  const { sessionTimeoutMinMs, tcpSessionTimeoutMaxMs: sessionTimeoutMaxMs } = limits;
  // A written maximum that we cannot honour stops the start: `integer` throws for it. Other values
  // are clamped with a warning, because they often derive from a short `tickTime`, which is common.
  if (values.timeout('maxSessionTimeout') !== undefined)
    values.integer('maxSessionTimeout', sessionTimeoutMinMs, sessionTimeoutMaxMs);
  const clamp = (key: 'minSessionTimeout' | 'maxSessionTimeout') => {
    const value = Math.min(Math.max(requested[key], sessionTimeoutMinMs), sessionTimeoutMaxMs);
    if (value !== requested[key])
      ignored.push({
        ...values.locate(key, 'tickTime'),
        kind: 'unsupported',
        reason: `session timeouts must be between ${sessionTimeoutMinMs} and ${sessionTimeoutMaxMs} ms; ${key} is set to ${value} ms`,
      });
    return value;
  };
  return {
    sessionTimeoutMinMs: clamp('minSessionTimeout'),
    sessionTimeoutMaxMs: clamp('maxSessionTimeout'),
  };
}

function parseWhitelist(values: ZooCfgValues, readOnlyModeEnabled: boolean, ignored: IgnoredKey[]) {
  const key = '4lw.commands.whitelist';
  const listed = values.list(key);
  if (listed?.includes('*')) return fourLetterWords;
  for (const word of listed ?? [])
    if (!isFourLetterWord(word))
      ignored.push({
        ...values.locate(key, key),
        kind: 'unsupported',
        reason: `the four-letter word ${word} is not supported`,
      });
  const words = new Set(listed?.filter(isFourLetterWord) ?? zooKeeperDefaults.fourLetterWords);
  // As in ZooKeeper: read-only clients use `isro` to find a read-write server.
  if (readOnlyModeEnabled) words.add('isro');
  return fourLetterWords.filter((word) => words.has(word));
}
