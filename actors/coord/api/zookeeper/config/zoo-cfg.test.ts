import { describe, expect, it } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { fourLetterWords } from '../four-letter-words/names.ts';
import { defaultRules } from './kerberos-name.ts';
import { parseProperties, redactSecrets } from './properties.ts';
import { zooKeeperDefaults } from './settings.ts';
import { parseZooCfg, zooCfgKeys } from './zoo-cfg.ts';

describe('the syntax of properties', () => {
  it.each([
    ['a=1', [{ key: 'a', value: '1', line: 1 }]],
    ['  a : b c  ', [{ key: 'a', value: 'b c', line: 1 }]],
    ['a b', [{ key: 'a', value: 'b', line: 1 }]],
    ['# a=1\n! b=2\n\n c = 3', [{ key: 'c', value: '3', line: 4 }]],
    [
      'a=1,\\\n   2\r\nb=3',
      [
        { key: 'a', value: '1,2', line: 1 },
        { key: 'b', value: '3', line: 3 },
      ],
    ],
    ['a\\=b=\\u0041\\\\', [{ key: 'a=b', value: 'A\\', line: 1 }]],
    ['lonely', [{ key: 'lonely', value: '', line: 1 }]],
  ])('%j', (text, expected) => {
    expect(parseProperties(text)).toEqual(expected);
  });
});

it.each([
  ['ssl.keyStore.password=s3', 'ssl.keyStore.password=***'],
  ['a=1\nx.superPassword : s3 \r\nb=2', 'a=1\nx.superPassword : ***\r\nb=2'],
  [' zookeeper.D.superDigest=super:\\\n   s3\nb=2', ' zookeeper.D.superDigest=***\nb=2'],
  ['ssl.keyStore.passwordPath=/p', 'ssl.keyStore.passwordPath=/p'],
  ['# password=', '# password='],
])('secrets are redacted: %j', (text, shown) => {
  expect(redactSecrets(text)).toBe(shown);
});

describe('a zoo.cfg', () => {
  it('that is empty gives ZooKeeper’s defaults', () => {
    expect(parseZooCfg('')).toEqual({ settings: zooKeeperDefaults, ignored: [], servers: [] });
  });

  it('is read, with and without the prefix of system properties', () => {
    const { settings, ignored } = parseZooCfg(`
      tickTime=1500
      clientPort=2191
      clientPortAddress=127.0.0.1
      maxClientCnxns=0
      4lw.commands.whitelist=ruok, stat
      zookeeper.extendedTypesEnabled=true
      reconfigEnabled=true
      skipACL=yes
      jute.maxbuffer=0x200000
      zookeeper.DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=
      znode.container.checkIntervalMs=500
      znode.container.maxNeverUsedIntervalMs=2592000000
      enforce.auth.enabled=true
      enforce.auth.schemes=digest,x509
      admin.serverPort=9090
      metricsProvider.httpPort=7000
    `);
    expect(ignored).toEqual([]);
    expect(settings).toEqual({
      ...zooKeeperDefaults,
      tickTimeMs: 1500,
      sessionTimeoutMinMs: 3000,
      sessionTimeoutMaxMs: 30_000,
      clientPort: 2191,
      clientPortAddress: '127.0.0.1',
      maxClientConnections: 0,
      fourLetterWords: ['ruok', 'stat'],
      extendedTypesEnabled: true,
      reconfigEnabled: true,
      skipAcl: true,
      maxFrameBytes: 0x200000,
      superDigest: 'super:D/InIHSb7yEEbrWz8b9l71RjZJU=',
      containerCheckIntervalMs: 500,
      containerUnusedMs: 2_592_000_000,
      enforcedAuthSchemes: ['digest', 'x509'],
      admin: { port: 9090, address: undefined, path: '/commands' },
      metrics: { port: 7000, address: undefined, path: '/metrics' },
    });
  });

  it('may whitelist all words; read-only mode adds isro', () => {
    const words = (text: string) => parseZooCfg(text).settings.fourLetterWords;
    expect(words('4lw.commands.whitelist=*')).toEqual(fourLetterWords);
    expect(words('readonlymode.enabled=true')).toEqual(['isro', 'srvr']);
  });

  it('configures the HTTP endpoints, with ZooKeeper’s defaults', () => {
    const pages = (text: string) => {
      const { admin, metrics } = parseZooCfg(text).settings;
      return [admin?.port, metrics?.port];
    };
    const prometheus = 'org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider';
    expect(pages('')).toEqual([8080, undefined]);
    expect(pages('admin.enableServer=false\nadmin.serverPort=1')).toEqual([undefined, undefined]);
    expect(pages(`metricsProvider.className=${prometheus}`)).toEqual([8080, 7000]);
    expect(
      pages('metricsProvider.className=a.NullMetricsProvider\nmetricsProvider.httpPort=1'),
    ).toEqual([8080, undefined]);
    expect(parseZooCfg('admin.commandURL=/a/b\nadmin.serverAddress=::1').settings.admin).toEqual({
      port: 8080,
      address: '::1',
      path: '/a/b',
    });
  });

  it('configures the throttles, whose weights apply only when enabled', () => {
    const throttle = (text: string) => parseZooCfg(text).settings.connectionThrottle;
    expect(throttle('connection_throttle_fill_time=9')).toBeUndefined();
    expect(throttle('connection_throttle_tokens=5\nconnection_throttle_fill_count=2')).toEqual({
      tokensMax: 5,
      fillTimeMs: 1,
      fillCount: 2,
      freezeMs: undefined,
      dropIncrease: 0.02,
      dropDecrease: 0.002,
      decreaseRatio: 0,
      openWeight: 1,
      renewWeight: 1,
    });
    expect(
      throttle('connection_throttle_tokens=5\nconnection_throttle_weight_enabled=true'),
    ).toMatchObject({ tokensMax: 15, fillCount: 3, openWeight: 3, renewWeight: 2 });
    expect(parseZooCfg('request_throttle_max_requests=7').settings.requestThrottleMax).toBe(7);
  });

  it('may enforce authentication and configure its schemes', () => {
    const { settings } = parseZooCfg(
      `sessionRequireClientSASLAuth=true\njava.security.auth.login.config=/jaas.conf
       superUser=bob\nzookeeper.superUser.1=eve\nDigestAuthenticationProvider.digestAlg=SHA-256
       ensembleAuthName=zoo, park\nallowSaslFailedClients=true`,
    );
    expect(settings).toMatchObject({
      enforcedAuthSchemes: ['sasl'],
      digestAlgorithm: 'SHA256',
      ensembleNames: ['zoo', 'park'],
      sasl: {
        configPath: '/jaas.conf',
        section: 'Server',
        superUsers: ['bob', 'eve'],
        allowsFailed: true,
      },
    });
  });

  it('may map Kerberos principals to names', () => {
    const kerberos = (text: string) =>
      parseZooCfg(`java.security.auth.login.config=/jaas.conf\n${text}`).settings.sasl?.kerberos;
    expect(kerberos('')).toEqual({
      configPath: undefined,
      needsDefaultRealm: false,
      rules: defaultRules,
      removesHost: false,
      removesRealm: false,
    });
    expect(
      kerberos(
        `java.security.krb5.conf=/krb5.conf\nrequireKerberosConfig=true
         zookeeper.kerberos.removeHostFromPrincipal=true\nkerberos.removeRealmFromPrincipal=true
         security.auth_to_local=RULE:[1:$1] \\\n DEFAULT`,
      ),
    ).toMatchObject({
      configPath: '/krb5.conf',
      needsDefaultRealm: true,
      removesHost: true,
      removesRealm: true,
      rules: { length: 2 },
    });
  });

  it('reports which keys have no effect, and why', () => {
    const { ignored } = parseZooCfg(
      'dataDir=/d\ninitLimit=5\nclientPrt=1\nautopurge.purgeInterval=1\nssl.quorum.keyStore.location=/k\n' +
        'ssl.x509.clientCertIdType=SAN',
    );
    expect(ignored.map(({ key, line, kind }) => [key, line, kind])).toEqual([
      ['dataDir', 1, 'unsupported'],
      ['initLimit', 2, 'unsupported'],
      ['clientPrt', 3, 'unknown'],
      ['autopurge.purgeInterval', 4, 'unsupported'],
      ['ssl.quorum.keyStore.location', 5, 'unsupported'],
      ['ssl.x509.clientCertIdType', 6, 'unsupported'],
    ]);
    expect(ignored.every(({ reason }) => reason.length > 10)).toBe(true);
  });

  it('has a long maxSessionTimeout kept, and a short minimum raised and reported', () => {
    const { settings, ignored } = parseZooCfg('tickTime=100\nmaxSessionTimeout=900000');
    expect(settings.sessionTimeoutMinMs).toBe(limits.sessionTimeoutMinMs);
    expect(settings.sessionTimeoutMaxMs).toBe(900_000);
    expect(ignored.map(({ key, line }) => [key, line])).toEqual([['tickTime', 1]]);
  });

  it('names the servers', () => {
    const { servers, ignored } = parseZooCfg(
      'server.2=[::1]:2889:3889:observer;[::1]:2182\nserver.1=zoo1:2888:3888;2181\nserver.3=a:1:2|b:3:4',
    );
    expect(servers.map(({ id, host, role, clientPort }) => [id, host, role, clientPort])).toEqual([
      [1, 'zoo1', 'participant', 2181],
      [2, '::1', 'observer', 2182],
      [3, 'a', 'participant', undefined],
    ]);
    expect(ignored).toMatchObject([{ key: 'observer in server.2', line: 1, kind: 'unsupported' }]);
  });

  it.each([
    ['\ntickTime=soon', 'line 2: tickTime: expected an integer from 1'],
    ['clientPort=70000', 'line 1: clientPort'],
    ['reconfigEnabled=maybe', 'line 1: reconfigEnabled: expected true or false (given: "maybe")'],
    ['minSessionTimeout=9000\nmaxSessionTimeout=8000', 'line 1: minSessionTimeout: must not'],
    ['server.1=nowhere', 'line 1: server.1: expected'],
    ['server.999=a:1:2', 'line 1: server.999: expected'],
    ['enforce.auth.enabled=true', 'line 1: enforce.auth.enabled: enforce.auth.schemes'],
    ['maxSessionTimeout=86400001', 'maxSessionTimeout: expected an integer from 2000 to 86400000'],
    ['tickTime=100\nmaxSessionTimeout=1500', 'line 2: maxSessionTimeout: expected'],
    ['jute.maxbuffer=0x1000001', 'jute.maxbuffer: expected an integer from 1024 to 16777216'],
    ['jute.maxbuffer=', 'line 1: jute.maxbuffer'],
    ['enforce.auth.schemes=kerberos', 'line 1: enforce.auth.schemes: unknown scheme kerberos'],
    ['sessionRequireClientSASLAuth=true', 'java.security.auth.login.config must name a JAAS file'],
    [
      'java.security.auth.login.config=/j\nsecurity.auth_to_local=RULE:[1:$2]',
      'line 2: security.auth_to_local: $2 in [1:$2] does not refer to a component',
    ],
    ['DigestAuthenticationProvider.digestAlg=ROT13', 'digestAlg: expected one of SHA1, SHA256'],
    ['connection_throttle_tokens=-1', 'line 1: connection_throttle_tokens: expected an integer'],
    [
      'connection_throttle_drop_increase=2',
      'connection_throttle_drop_increase: expected a number from 0 to 1',
    ],
    ['request_throttle_max_requests=x', 'line 1: request_throttle_max_requests'],
    ['maxCnxns=x', 'line 1: maxCnxns'],
    ['nio.sessionlessCnxnTimeout=0', 'line 1: nio.sessionlessCnxnTimeout: expected an integer'],
    ['secureClientPort=one', 'line 1: secureClientPort: expected an integer from 0'],
    ['admin.serverPort=0', 'line 1: admin.serverPort: expected an integer from 1 to 65535'],
    ['admin.enableServer=on', 'line 1: admin.enableServer: expected true or false'],
    ['admin.commandURL=commands', 'line 1: admin.commandURL: expected a path'],
    ['metricsProvider.httpPort=many', 'line 1: metricsProvider.httpPort'],
    ['metricsProvider.className=Mine', 'line 1: metricsProvider.className: expected one of'],
  ])('with an invalid value is rejected with key and line: %j', (text, message) => {
    expect(() => parseZooCfg(text)).toThrow(
      expect.objectContaining({
        code: 'BAD_ARGUMENT',
        message: expect.stringContaining(message) as string,
      }) as Error,
    );
  });

  const TLS = 'client.portUnification=true\nssl.keyStore.location=/k.pem';
  const METRICS = 'metricsProvider.className=PrometheusMetricsProvider';

  it.each([
    ['admin.needClientAuth=true', ''],
    ['admin.forceHttps=TRUE', ''],
    ['metricsProvider.httpsPort=7443', METRICS],
    ['ssl.authProvider=mine', TLS],
    ['ssl.context.supplier.class=a.Supplier', TLS],
    ['ssl.trustManager=a.Manager', TLS],
    ['authProvider.1=com.example.DigestAuthenticationProvider', ''],
  ])('with the restriction %s, which cannot be obeyed, is rejected', (line, rest) => {
    for (const prefix of ['', 'zookeeper.'])
      expect(() => parseZooCfg(`${prefix}${line}\n${rest}`)).toThrow(
        `zoo.cfg: line 1: ${line.split('=')[0]}: `,
      );
  });

  it.each([
    'admin.needClientAuth=false',
    'admin.forceHttps=true\nadmin.forceHttps=false',
    'admin.needClientAuth=true\nadmin.forceHttps=true\nadmin.enableServer=false',
    'admin.portUnification=true',
    'metricsProvider.httpsPort=7443',
    `metricsProvider.httpsPort=7443\nmetricsProvider.httpPort=7000\n${METRICS}`,
    'ssl.authProvider=mine',
    `ssl.authProvider=x509\nssl.context.supplier.class=\n${TLS}`,
    'authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider',
  ])('that keeps no client out is accepted: %j', (text) => {
    expect(parseZooCfg(text).ignored[0]).toMatchObject({ line: 1, kind: 'unsupported' });
  });

  it('reveals no secret when it is rejected', () => {
    const text = 'DigestAuthenticationProvider.superDigest=admin:secret';
    expect(() => parseZooCfg(text)).toThrow(/superDigest/);
    expect(() => parseZooCfg(text)).not.toThrow(/secret/);
  });

  it('has no key that is listed twice', () => {
    expect(new Set(zooCfgKeys).size).toBe(zooCfgKeys.length);
  });
});
