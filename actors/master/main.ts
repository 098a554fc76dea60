/**
 * Entry point of a master process: `node actors/master/main.ts --history DIR`. Options are in
 * runtime/process/config.ts.
 */

import { hostname } from 'node:os';
import { join } from 'node:path';
import { isRoot } from '#protocol/auth/accounts.ts';
import { toSystemDigest } from '#protocol/auth/keyring.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import { followKeyring } from '#runtime/auth/secrets-file.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { silentLog } from '#runtime/basics/silent-log.ts';
import { followNatsExpiry } from '#runtime/host-report/nats-expiry.ts';
import { startServerReports } from '#runtime/host-report/server.ts';
import { AnonymousProbe } from '#runtime/nats/anonymous-probe.ts';
import { connectRole } from '#runtime/nats/role-connection.ts';
import { createHttpClient } from '#runtime/net/http/client.ts';
import { openHttp } from '#runtime/net/http/http.ts';
import {
  followNatsAnonymousAccess,
  getTlsOptions,
  isOnlyAtLocalhost,
  readHttpSettings,
} from '#runtime/net/http/settings.ts';
import { openHttpTls, readOwnExpiries } from '#runtime/net/http/tls-identity.ts';
import { findLocalIp } from '#runtime/net/local-address.ts';
import { collectProcessMetrics } from '#runtime/process/process-info.ts';
import { runProcess } from '#runtime/process/run.ts';
import { writeSessionFile } from '#runtime/process/session-file.ts';
import { countBuffersWithHeap, reduceMajorGcFrequency } from '#runtime/process/v8-flags.ts';
import { version } from '#runtime/process/version.ts';
import { openTrustedClock } from '#runtime/storage/clock-file.ts';
import { lockDirectory } from '#runtime/storage/directory-lock.ts';
import { openFileStorage } from '#runtime/storage/files.ts';
import { SqliteHistory } from '#runtime/storage/history/store.ts';
import { SOURCES_DIRECTORY } from '#runtime/storage/sources/pack-directory.ts';
import { DiskSourceStore } from '#runtime/storage/sources/store.ts';
import { withWebUi } from '#web/server/middleware.ts';
import { bundledTasks } from '../framework/tasks/bundled-tasks.ts';
import { ClusterFilter } from '../shared/cluster-filter.ts';
import { MasterActor } from './master.ts';

reduceMajorGcFrequency();
countBuffersWithHeap();

void runProcess({
  kind: 'master',
  name: (config) => config.id,
  async prepare(config, log) {
    const secret = followKeyring(config.keyringFile, config.systemSecret);
    const settings = await readHttpSettings(config);
    const httpTls = await openHttpTls(getTlsOptions(config), () => secret().current, log);
    const ip = config.ip ?? (await findLocalIp(config.httpHost, config.hostname));
    // Clients connect to the hostname that the master advertises. If we listen only on loopback and
    // the host's name does not resolve to that, nobody would reach us, so we advertise `localhost`.
    const isNameWrong = config.hostname === hostname() && isOnlyAtLocalhost(settings);
    const { history: directory, historyMib = directory === undefined ? 32 : 1024 } = config;
    const { callHistoryMib = directory === undefined ? 32 : 1024 } = config;
    const unlock = directory === undefined ? undefined : await lockDirectory(directory);
    const trusted = directory === undefined ? undefined : openTrustedClock(directory, log);
    const history = directory === undefined ? undefined : new SqliteHistory(directory, log);
    const storage =
      directory === undefined ? undefined : openFileStorage(join(directory, 'secrets'));
    if (history === undefined) log.warn('history is kept in memory only: give --history DIR');
    const connected = await connectRole('master', config.id, config, log);
    const digest = toSystemDigest(secret);
    const sourceStore =
      directory === undefined
        ? undefined
        : new DiskSourceStore(join(directory, SOURCES_DIRECTORY), digest);
    const identity = { name: config.id, clusterId: config.clusterId, digest };
    const filter = new ClusterFilter({ clock: systemClock, log }, identity);
    const transport = filter.wrap(connected.transport);
    const anonymousProbe = new AnonymousProbe(config.nats, log, connected.transport);
    const guarded = await followNatsAnonymousAccess(settings, anonymousProbe);
    // With the shared secret of docker-compose.yml, all clients are the user `local` and read their
    // tasks from the znodes.
    const isSingleUser = config.httpSecret !== undefined;
    if (!isSingleUser) await anonymousProbe.start();
    const http = withWebUi(openHttp(httpTls), {
      transport,
      clock: systemClock,
      random: systemRandom,
      log,
      cluster: config.cluster,
      version,
      masterId: config.id,
      secret,
    });
    const readNatsExpiry = followNatsExpiry(connected, config.nats, (nats) =>
      connectRole('master', `${config.id}-probe`, { ...config, nats }, silentLog, {
        firstConnectTimeoutMs: 1_000,
      }),
    );
    startServerReports('master', config, transport, async () => ({
      ...readOwnExpiries(config.hostCert, httpTls),
      nats: await readNatsExpiry(),
    }));
    let actor: MasterActor | undefined;
    return {
      ports: {
        clock: systemClock,
        random: systemRandom,
        log,
        transport,
        http,
        httpClient: createHttpClient(process.env),
        trustedClock: trusted?.clock,
        ...(history && { history }),
        ...(storage && { storage }),
        ...(sourceStore && { sourceStore }),
      },
      claim: { subject: createSubjects(config.cluster).masterClaim(config.id), transport },
      events: { kind: 'master', directory, getState: () => actor?.state() },
      create(ports) {
        const { account = getCurrentAccount() } = config;
        actor = new MasterActor(ports, {
          ownerAccount: isRoot(account) ? undefined : account,
          cluster: config.cluster,
          masterId: config.id,
          hostname: isNameWrong ? 'localhost' : config.hostname,
          ip,
          port: config.port,
          requiresTls: httpTls?.isRequired || undefined,
          reservedPorts: config.reservedPorts,
          version,
          processMetrics: () =>
            collectProcessMetrics('master', directory, {
              ...readOwnExpiries(config.hostCert, httpTls),
              nats: connected.certificateExpiryMs(),
            }),
          http: guarded,
          requiresCredentials: () => !isSingleUser && !anonymousProbe.isAllowed(),
          digest,
          describeOtherClusters: () => filter.listProblems(),
          executor: config.executor,
          policy: config.policy,
          electionDelayMs: (config.electionDelaySeconds ?? 0) * 1000,
          onSessionOpened: (session) => {
            if (directory === undefined) return;
            writeSessionFile(directory, config.id, session).catch((error) =>
              log.warn('cannot record the session: a failover will wait for its timeout', {
                error,
              }),
            );
          },
          timing: {
            warningMsMax: config.warningSecondsMax * 1000,
            sessionTimeoutMs: Math.round(config.sessionTimeoutSeconds * 1000),
            agentRestartTimeoutMs: config.agentRestartSeconds * 1000,
            ...(config.agentRemoveSeconds !== undefined && {
              agentRemoveTimeoutMs: config.agentRemoveSeconds * 1000,
              batchUnreachableTimeoutMs: config.agentRemoveSeconds * 1000,
              agentReregisterTimeoutMs: config.agentRemoveSeconds * 1000,
            }),
          },
          offers: {
            timeoutMs: config.offerTimeoutSeconds * 1000,
            contendedTimeoutMs: config.offerTimeoutContendedSeconds * 1000,
            refuseSeconds: config.refuseSeconds,
            refuseSecondsMax: config.refuseSecondsMax,
            minAllocatable: config.minAllocatableResources,
          },
          bundled: bundledTasks(ports, {
            cluster: config.cluster,
            masterId: config.id,
            historyLimits: {
              timeMs: config.historyDays && config.historyDays * DAY_MS,
              fullMs: config.historyRetryDays && config.historyRetryDays * DAY_MS,
              bytesMax: historyMib * 1024 ** 2,
              callBytesMax: callHistoryMib * 1024 ** 2,
            },
            retention: { count: config.endedTasksInTree },
          }),
        });
        return actor;
      },
      /** Ready when it is the serving leader or a candidate in the election. */
      isReady: () =>
        connected.transport.isConnected() &&
        actor?.isStarting === false &&
        /^(contending|elected\.(recovering|leading\.serving))$/.test(actor.state()),
      async close() {
        http.close();
        await Promise.all([
          connected.drain(),
          history?.close(),
          storage?.close(),
          sourceStore?.close(),
          trusted?.close(),
        ]);
        unlock?.();
      },
    };
  },
});
