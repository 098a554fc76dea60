/**
 * Entry point of a coord: `node actors/coord/main.ts --member 1 --data DIR`. Its options are
 * defined in runtime/process/config.ts.
 */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { toSystemDigest } from '#protocol/auth/keyring.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { openSasl } from '#runtime/auth/sasl.ts';
import { followKeyring } from '#runtime/auth/secrets-file.ts';
import { pauseEventLoop, systemClock } from '#runtime/basics/clock.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { measureCoordCapacity } from '#runtime/coord/capacity.ts';
import { createPeerCheck } from '#runtime/coord/trusted-peers.ts';
import { startServerReports } from '#runtime/host-report/server.ts';
import { AnonymousProbe } from '#runtime/nats/anonymous-probe.ts';
import { connectRole } from '#runtime/nats/role-connection.ts';
import { openHttp } from '#runtime/net/http/http.ts';
import { openHttpTls, readOwnExpiries } from '#runtime/net/http/tls-identity.ts';
import { openTcp } from '#runtime/net/tcp.ts';
import { openClientTls } from '#runtime/net/tls/client-tls.ts';
import { collectProcessMetrics, readProcessInfo } from '#runtime/process/process-info.ts';
import { runProcess } from '#runtime/process/run.ts';
import { reduceMajorGcFrequency, tuneForShortLivedObjects } from '#runtime/process/v8-flags.ts';
import { version } from '#runtime/process/version.ts';
import { lockDirectory } from '#runtime/storage/directory-lock.ts';
import { openFileStorage } from '#runtime/storage/files.ts';
import { ClusterFilter } from '../shared/cluster-filter.ts';
import { PROPERTY_COMMENTS, redactSecrets } from './api/zookeeper/config/properties.ts';
import { developmentDefaults, withPorts } from './api/zookeeper/config/settings.ts';
import { parseZooCfg } from './api/zookeeper/config/zoo-cfg.ts';
import { CoordActor } from './server/coord.ts';
import type { CoordPorts } from './server/options.ts';

/**
 * Default address of the ZooKeeper port. Remote clients need `--zookeeper-host` or
 * `clientPortAddress`.
 */
const LOOPBACK = '127.0.0.1';
/**
 * Keepalive interval of the bulk connection: a second connection to NATS that carries snapshots and
 * catch-up, so that heartbeats never queue behind them. It is nearly always idle, and no election
 * or session depends on it, so a broken one may be noticed late.
 */
const BULK_QUIET_MS = 5_000;

reduceMajorGcFrequency();
tuneForShortLivedObjects();

void runProcess({
  kind: 'coord',
  name: (config) => `coord-${config.member}`,
  async prepare(config, log) {
    const secret = followKeyring(config.keyringFile, config.systemSecret);
    const unlock = await lockDirectory(config.data);
    const storage = openFileStorage(join(config.data, 'state'));
    const name = `coord-${config.member}`;
    // `noEcho`: a member handles its own broadcasts in process and must not receive them from NATS.
    const [main, bulk] = await Promise.all([
      connectRole('coord', name, config, log, { noEcho: true }),
      connectRole('coord', `${name}-bulk`, config, log.child({ connection: 'bulk' }), {
        noEcho: true,
        keepaliveIdleMs: BULK_QUIET_MS,
      }),
    ]);
    const { bootstrapCluster, bootstrapMembers } = config;
    const zooCfg =
      config.zooCfg === undefined
        ? ''
        : decodeText(readFileSync(config.zooCfg), config.zooCfg, PROPERTY_COMMENTS);
    const parsed = config.zooCfg === undefined ? undefined : parseZooCfg(zooCfg);
    const settings = withPorts(parsed?.settings ?? developmentDefaults, {
      admin: config.zookeeperAdminPort,
      metrics: config.zookeeperMetricsPort,
      secure: config.zookeeperSecurePort,
    });
    const port = config.zookeeperPort ?? settings.clientPort;
    // If NATS requires credentials, ZooKeeper's port does too, except from trusted accounts. Even
    // those must log in to reconfigure the quorum or read the system's znodes.
    const anonymousProbe =
      port !== undefined && new AnonymousProbe(config.nats, log, main.transport);
    if (anonymousProbe) await anonymousProbe.start();
    const isLocked = () => anonymousProbe && !anonymousProbe.isAllowed();
    const isTrustedPeer =
      config.zookeeperLogin === 'optional'
        ? undefined
        : createPeerCheck(config.zookeeperAccounts, log);
    const tls = settings.secure && openClientTls(settings.secure, log);
    const sasl = settings.sasl && openSasl(settings.sasl);
    const tcp = openTcp({ tls, log });
    const host = config.zookeeperHost ?? settings.clientPortAddress ?? LOOPBACK;
    const listenHosts = [settings.admin, settings.metrics].flatMap((each) =>
      each ? (each.address ?? host) : [],
    );
    const httpTls = await openHttpTls(
      { ...config, listenHosts, names: config.httpNames },
      () => secret().current,
      log,
    );
    const http = openHttp(httpTls);
    const identity = { name, clusterId: config.clusterId, digest: toSystemDigest(secret) };
    const filtered = new ClusterFilter({ clock: systemClock, log }, identity).wrap(main.transport);
    const readExpiries = () => ({
      ...readOwnExpiries(config.hostCert, httpTls),
      zookeeper: tls?.expiryMs,
    });
    startServerReports('coord', config, filtered, readExpiries);
    let actor: CoordActor | undefined;
    return {
      ports: {
        clock: systemClock,
        random: systemRandom,
        log,
        transport: main.transport,
        bulk: bulk.transport,
        storage,
        tcp,
        http,
        gss: sasl?.gss,
        pauseInput: pauseEventLoop,
      },
      // A copied disk would vote as its original. Before the actor starts, the process asks on this
      // subject whether a coord with its member id already runs, and exits if one answers.
      claim: {
        subject: createSubjects(config.cluster).coordClaim(config.member),
        transport: filtered,
      },
      events: { kind: 'coord', directory: config.data },
      create(ports: CoordPorts) {
        actor = new CoordActor(ports, {
          cluster: config.cluster,
          member: config.member,
          version,
          clusterId: config.clusterId,
          systemDigest: toSystemDigest(secret),
          access: {
            capacityBytes: measureCoordCapacity(config.data, storage.list(), config.coordsPerHost),
            limitBytes: config.znodeDataMib && config.znodeDataMib * 1024 * 1024,
            requiresLogin: config.zookeeperLogin === 'required',
          },
          timing: {
            containerCheckIntervalMs: settings.containerCheckIntervalMs,
            containerUnusedMs: settings.containerUnusedMs,
          },
          ...(port !== undefined && {
            zookeeper: {
              host,
              port,
              settings: { ...settings, isLocked, isTrustedPeer },
              server: parsed?.servers.find(({ id }) => id === config.member),
              process: readProcessInfo(config.data, redactSecrets(zooCfg), () =>
                collectProcessMetrics('coord', config.data, {
                  ...readExpiries(),
                  nats: main.certificateExpiryMs(),
                }),
              ),
              saslUsers: sasl?.users,
            },
          }),
          ...(bootstrapCluster !== undefined &&
            bootstrapMembers !== undefined && {
              bootstrap: { clusterId: bootstrapCluster, members: bootstrapMembers },
            }),
        });
        return actor;
      },
      isReady: () => actor?.isReady() === true,
      async close() {
        tcp.close();
        tls?.close();
        http.close();
        await Promise.all([main.drain(), bulk.drain(), storage.close()]);
        unlock();
      },
    };
  },
});
