/**
 * The agent process: `node actors/agent/main.ts --data DIR`. The options are defined in
 * runtime/process/.
 *
 * Two kinds of start differ from the usual one. A *cleanup* (`--recover cleanup`, `onlyCleansUp`)
 * only kills the tasks that an earlier agent process has left running, reports them for requeueing,
 * and exits. It must work on a host where an ordinary start would fail. An agent on a *joined host*
 * (`joinedHost`) has that host's own secret instead of the cluster's, and the leading master relays
 * its events.
 */

import { totalmem } from 'node:os';
import { join, resolve } from 'node:path';
import { toSystemDigest } from '#protocol/auth/keyring.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { addResources } from '#protocol/resources/resources.ts';
import {
  DEFAULT_PROXY_HOST,
  PROXY_ATTRIBUTE,
  PROXY_HOST_ATTRIBUTE,
} from '#protocol/services/catalog.ts';
import { CgroupManager } from '#runtime/agent/cgroups/cgroup-manager.ts';
import { writeMissingLimits } from '#runtime/agent/cgroups/missing-limits.ts';
import { placeTasks } from '#runtime/agent/cgroups/task-scope.ts';
import { probeSandbox } from '#runtime/agent/containers/bubblewrap.ts';
import { ContainerProcesses } from '#runtime/agent/containers/container-processes.ts';
import { findContainerAddresses } from '#runtime/agent/containers/docker/bridge.ts';
import { chooseEngineSocket } from '#runtime/agent/containers/docker/socket.ts';
import { EngineMonitor } from '#runtime/agent/containers/engine-monitor.ts';
import { detectHostResources } from '#runtime/agent/host/host-resources.ts';
import { LocalHostShutdown } from '#runtime/agent/host/host-shutdown.ts';
import { chooseNodeName } from '#runtime/agent/host/node-name.ts';
import { GpuInventory } from '#runtime/agent/host/readings/gpu-inventory.ts';
import { createHostUsage } from '#runtime/agent/host/readings/host-usage.ts';
import { Nvidia } from '#runtime/agent/host/readings/nvidia.ts';
import { removeShutdownReport, writeShutdownReport } from '#runtime/agent/host/shutdown-report.ts';
import { ShutdownTrigger } from '#runtime/agent/host/shutdown-trigger.ts';
import { openUptimeRecord, readUptime } from '#runtime/agent/host/uptime.ts';
import { openVolumeDirectories } from '#runtime/agent/host/volume-directories.ts';
import {
  awaitDiskSpace,
  checkDisk,
  checkHeadroom,
  freeDisk,
} from '#runtime/agent/sandbox/disk-reserve.ts';
import { buildAgentUrl, LocalTaskFiles } from '#runtime/agent/task-files/task-files.ts';
import { createVolumeImporter } from '#runtime/agent/task-files/volume-importer.ts';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import { followKeyring, loadLocalSecret } from '#runtime/auth/secrets-file.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { startServerReports } from '#runtime/host-report/server.ts';
import { AnonymousProbe } from '#runtime/nats/anonymous-probe.ts';
import { openHttp } from '#runtime/net/http/http.ts';
import {
  followNatsAnonymousAccess,
  getTlsOptions,
  readHttpSettings,
} from '#runtime/net/http/settings.ts';
import { openHttpTls, readOwnExpiries } from '#runtime/net/http/tls-identity.ts';
import { findLocalIp, isLocalIp } from '#runtime/net/local-address.ts';
import { collectProcessMetrics } from '#runtime/process/process-info.ts';
import { getProgramArgs } from '#runtime/process/programs.ts';
import { runProcess } from '#runtime/process/run.ts';
import { tuneForBulkData } from '#runtime/process/v8-flags.ts';
import { version } from '#runtime/process/version.ts';
import { stopProxy } from '#runtime/proxy/control.ts';
import { ProxyClient } from '#runtime/proxy/proxy-client.ts';
import { openTrustedClock } from '#runtime/storage/clock-file.ts';
import { lockDataDirectory, readIncarnation } from '#runtime/storage/directory-lock.ts';
import { openFileStorage } from '#runtime/storage/files.ts';
import { makeTraversable } from '#runtime/storage/traversable.ts';
import { Seal } from '../shared/auth/seal.ts';
import { ClusterFilter } from '../shared/cluster-filter.ts';
import { isLoopback } from '../shared/http/server.ts';
import { AgentActor } from './agent.ts';
import { relayThroughLeader } from './master/presence.ts';
import {
  formatCapabilities,
  formatMissingLending,
  formatMissingLimits,
  requireIsolation,
  toAttributes,
} from './model/capabilities.ts';
import { requireDeviceNodes, toGpuAttributes, toGpuResources } from './model/gpus.ts';
import { computeSandboxesKept } from './model/options.ts';
import type { AgentPorts } from './model/ports.ts';

/** The supervisor kills a cleanup that takes long, and a cleanup needs no GPU. */
const CLEANUP_GPU_TIMEOUT_SECONDS = 5;

tuneForBulkData();
void runProcess({
  kind: 'agent',
  name: (config) => config.name ?? config.hostname,
  async prepare(config, log) {
    const secret = followKeyring(
      config.keyringFile,
      config.joinedHost === undefined ? config.systemSecret! : config.hostSecret!,
    );
    const requestedHttp = await readHttpSettings(config);
    const getSecret = () => secret().current;
    // A missing certificate must not prevent the cleanup of tasks.
    const httpTls =
      config.recover === 'cleanup'
        ? undefined
        : await openHttpTls(getTlsOptions(config), getSecret, log);
    makeTraversable(config.data);
    const unlock = await lockDataDirectory(config.data);
    const sandboxes = resolve(config.data, 'sandboxes');
    // A task of the previous run may have filled the disk, and we cannot start without writing the
    // journal. So we first free space, if necessary by deleting finished tasks' files.
    // If that fails, as on a read-only disk, the agent still starts, and reports the fault.
    await freeDisk(config.data, sandboxes, log).catch((error: unknown) =>
      log.warn('cannot free space in the data directory', { error: String(error) }),
    );
    const storage = openFileStorage(join(config.data, 'state'), () =>
      awaitDiskSpace(config.data, sandboxes, log),
    );
    // A cleanup starts no task, and finds the cgroups of earlier runs in any mode.
    const isolation = config.recover === 'cleanup' ? 'none' : config.isolation;
    // Under systemd, tasks need a cgroup that is delegated to us, and `placeTasks` finds or creates
    // one. We skip that if no limits are enforced, or the operator has named the cgroup.
    const isPlaced = isolation === 'none' || config.cgroupRoot !== undefined;
    const placement = isPlaced ? undefined : await placeTasks(config, log);
    const cgroups = new CgroupManager({ ...config, isolation, placement });
    const dockerSocket = chooseEngineSocket(config.data, config.dockerSocket, process.env);
    const processes = new ContainerProcesses(sandboxes, log, cgroups, {
      dockerSocket,
      acceptsAnyEngine: config.attributes.docker === 'yes',
    });
    const [ofEngine, noSandbox] = await Promise.all([processes.probeEngine(), probeSandbox()]);
    const lending = processes.probeLending(
      config.lendableCpus === 0 ? '--lendable-cpus 0' : undefined,
    );
    // With device limits, a task cannot open the device nodes of other tasks' GPUs. That changes
    // the numbers that CUDA gives to its own.
    const closesNodes = toAttributes(cgroups.getCapabilities())['limits.devices'] === 'yes';
    const inventory = new GpuInventory(join(config.data, 'gpus.json'), log);
    const healthTimeoutSeconds =
      config.recover === 'cleanup' ? CLEANUP_GPU_TIMEOUT_SECONDS : config.healthTimeoutSeconds;
    const nvidia = new Nvidia({ ...config, healthTimeoutSeconds, closesNodes, inventory });
    // The host readings replace `current` if they find GPUs later, as when the driver loads late.
    const detection = { current: await nvidia.find(process.env.CUDA_VISIBLE_DEVICES) };
    const { gpus, capability } = detection.current;
    const capabilities = [
      ...cgroups.getCapabilities().map((each) => requireDeviceNodes(each, gpus)),
      { name: 'sandbox', missing: noSandbox },
      capability,
      ...lending,
    ];
    log.info('isolation', { capabilities: formatCapabilities([...capabilities, ...ofEngine]) });
    const stop = new ShutdownTrigger(config);
    if (!stop.onlyCleansUp) {
      // A cleanup has turned isolation off, so it would record every limit as missing.
      writeMissingLimits(config.data, formatMissingLimits(capabilities));
      writeMissingLimits(config.data, formatMissingLending(lending), 'lending');
    }
    if (config.isolation === 'required' && !stop.onlyCleansUp) requireIsolation(capabilities);
    const proxyDirectory = config.proxyDirectory ?? join(config.data, 'proxy');
    const { proxyHost, dnsPort } = config;
    // A container with its own network cannot reach a proxy that listens on loopback. Such a proxy
    // also listens at an address that containers do reach, such as that of Docker's bridge. The
    // engine may start after us, so `onStarted` below looks for that address again.
    let addresses = await findContainerAddresses(processes, proxyHost);
    // The proxy starts first, because it can serve its stored catalog without NATS.
    const proxy = stop.onlyCleansUp
      ? undefined
      : new ProxyClient(
          proxyDirectory,
          { host: proxyHost, dnsPort, ...(isLoopback(proxyHost) && addresses) },
          log,
        );
    const engine = new EngineMonitor(
      {
        processes,
        log,
        data: config.data,
        async onStarted() {
          addresses = await findContainerAddresses(processes, proxyHost);
          if (isLoopback(proxyHost)) proxy?.setContainerAddresses(addresses);
        },
      },
      ofEngine,
    );
    const hostShutdown = new LocalHostShutdown(proxyDirectory, config);
    let actor: AgentActor | undefined;
    const connected = await stop.connect(log, () => actor?.pingIntervalMs);
    // The HTTP API can run commands, so by default it admits anonymous clients only if NATS does. A
    // cleanup may have no NATS to ask, and has no certificate. It therefore listens only on
    // loopback, and admits no anonymous client.
    const settings = stop.onlyCleansUp
      ? requestedHttp && { ...requestedHttp, host: '127.0.0.1', anonymous: 'none' as const }
      : await followNatsAnonymousAccess(
          requestedHttp,
          new AnonymousProbe(config.nats, log, connected.transport),
        );
    // The report of an earlier shutdown must not be taken for that of this process. A cleanup starts
    // no task, so that report stays true, and must work on a read-only disk.
    if (!stop.onlyCleansUp) removeShutdownReport(config.data);
    const http = openHttp(httpTls);
    const { joinedHost } = config;
    const digest = joinedHost === undefined ? toSystemDigest(secret) : secret;
    const url = config.url ?? buildAgentUrl(config.httpHost, config.port, config.hostname);
    // On a host with several networks, the name in `--url` is the one that other hosts can reach.
    const advertisedName = config.url ? new URL(config.url).hostname : config.hostname;
    const ip = config.ip ?? (await findLocalIp(config.httpHost, advertisedName));
    // Behind NAT, `--ip` is not an address of this host, and Docker could not bind ports to it.
    const bindAddress = isLocalIp(ip) ? ip : await findLocalIp(config.httpHost, advertisedName);
    const nodeName = await chooseNodeName({ ...config, ip });
    const identity = { name: config.name ?? config.hostname, clusterId: config.clusterId, digest };
    const trusted = openTrustedClock(config.data, log);
    const common = {
      trustedClock: trusted.clock,
      clock: systemClock,
      random: systemRandom,
      log,
      // Another cluster may use the same NATS servers and subjects, so we drop its messages. A
      // joined host needs no such filter: its key opens only its own cluster's NATS, also after a
      // recovery.
      transport:
        joinedHost === undefined
          ? new ClusterFilter({ clock: systemClock, log }, identity).wrap(connected.transport)
          : relayThroughLeader(connected.transport, config.cluster, joinedHost),
    };
    const readExpiries = () => readOwnExpiries(config.hostCert, httpTls);
    if (!stop.onlyCleansUp) startServerReports('agent', config, common.transport, readExpiries);
    const files = new LocalTaskFiles(common, {
      data: config.data,
      subjects: createSubjects(config.cluster),
      seal: new Seal(digest),
      url: config.http === 'on' ? url : undefined,
      tls: httpTls,
      sandboxes,
      discard: (directory) => processes.trash.add(directory),
      runAsRoot: processes.runAsRoot,
      processes,
      images: processes.pulledImages,
      limits: config,
    });
    const transfer = { root: resolve(config.data, 'volumes'), runAsRoot: processes.runAsRoot, log };
    return {
      ports: {
        ...common,
        files,
        storage,
        hostUsage: {
          ...createHostUsage(config, nvidia, detection),
          checkDisk: () => checkDisk(sandboxes) ?? storage.describeRefusal(),
          checkHeadroom: () => checkHeadroom(sandboxes),
        },
        volumes: {
          ...openVolumeDirectories(transfer.root, processes.runAsRoot),
          copy: createVolumeImporter({ ...transfer, connect: files.connect }),
        },
        processes,
        http,
        proxy,
      },
      create(ports: AgentPorts) {
        const detectAndLimit = (disk = config.disk) => {
          const { data, agentsPerHost } = config;
          const overrides = { ...config, disk, gpus: 0 };
          const found = detectHostResources(
            data,
            overrides,
            agentsPerHost,
            cgroups.readAllowance(),
          );
          cgroups.limitAllTasks(found.mem, agentsPerHost);
          return found;
        };
        let total = detectAndLimit();
        const { outputDays, outputMib } = config;
        const listOwnGpus = () => detection.current.gpus?.own ?? [];
        const getBridgeAddress = () => addresses.bridgeAddress ?? addresses.hostAddress;
        const describeHost = () => ({
          gpus: detection.current.gpus,
          bridgeAddress: getBridgeAddress(),
          total: addResources(total, toGpuResources(listOwnGpus(), listOwnGpus())),
          attributes: {
            ...toAttributes([
              ...capabilities.map((each) => requireDeviceNodes(each, detection.current.gpus)),
              detection.current.capability,
              ...engine.capabilities,
            ]),
            ...toGpuAttributes(listOwnGpus(), config.attributes),
            // `nodeName` is set only if the hostname cannot name this agent in a job on several
            // hosts: several agents share the host, or the name does not resolve to our address.
            ...(nodeName && { nodeName }),
            ...((getBridgeAddress() || !isLoopback(proxyHost)) && { [PROXY_ATTRIBUTE]: 'yes' }),
            ...(proxyHost !== DEFAULT_PROXY_HOST && { [PROXY_HOST_ATTRIBUTE]: proxyHost }),
            ...config.attributes,
          },
        });
        actor = new AgentActor(ports, {
          cluster: config.cluster,
          hostname: config.hostname,
          ip,
          bindAddress,
          proxyHost,
          ingressArgv: [process.execPath, ...getProgramArgs('ingress'), proxyHost],
          workerArgv: [process.execPath, ...getProgramArgs('worker')],
          ...(config.name !== undefined && { name: config.name }),
          ...(joinedHost !== undefined && { joinedHost }),
          account: { name: getCurrentAccount(), uid: process.getuid!() },
          ...describeHost(),
          describeHost,
          rereadResources() {
            // The agent reads its resources again at each registration. The disk keeps its first
            // value: the free space now lacks what tasks have written within their allocations, and
            // the master would subtract that a second time.
            total = detectAndLimit(total.disk);
          },
          whyNotLending: lending[0].missing,
          lendableCpus: config.lendableCpus,
          timing: {
            healthIntervalMs: config.healthIntervalSeconds * 1000,
            warningMsMax: config.warningSecondsMax * 1000,
            starvationMs: config.starvationSeconds * 1000,
            sandboxRetentionMs: outputDays * DAY_MS,
            sandboxesKept: computeSandboxesKept(totalmem()),
            sandboxBytesMax: (outputMib ?? Number.POSITIVE_INFINITY) * 1024 ** 2,
          },
          version,
          dataDirectory: resolve(config.data),
          incarnation: readIncarnation(config.data),
          uptime: readUptime,
          uptimeRecord: openUptimeRecord(config.data),
          tasksAtStop: () => stop.chooseTasks(),
          hostShutdown,
          onlyCleansUp: stop.onlyCleansUp,
          series: () =>
            collectProcessMetrics('agent', config.data, {
              ...readExpiries(),
              // A connection outlasts the certificate that it began with, which the server's host renews.
              nats: joinedHost === undefined ? connected.certificateExpiryMs() : undefined,
            }),
          proxyMetrics: () => proxy?.metrics ?? [],
          ...(settings && { http: settings }),
          digest,
          executorSecret: loadLocalSecret(join(config.data, 'executor-secret')),
        });
        // An orphan is a container of this agent that no recovered attempt watches. The removal
        // first waits for the engine's list of containers. The actor starts synchronously after we
        // return, so it has claimed its own containers by the time that list arrives.
        void processes.removeOrphans();
        engine.start();
        return actor;
      },
      isReady: () => connected.transport.isConnected() && actor?.state() === 'registered',
      waitForStop: () => stop.waitForTrigger(() => actor?.state() === 'registered'),
      async close() {
        engine.close();
        http.close();
        files.close();
        hostShutdown.close();
        cgroups.listAndPrune();
        proxy?.close();
        // Tasks that keep running for the next agent process still need their private networks and
        // the proxy. Otherwise we remove both.
        if (stop.tasks !== 'keep') await processes.networks.retain([]);
        // A shared proxy is stopped by the supervisor, after all of its agents.
        if (stop.tasks !== 'keep' && !config.proxyDirectory) await stopProxy(proxyDirectory);
        // Closing the storage ends the process if the disk still refuses the journal.
        if (actor?.shutdownReport) writeShutdownReport(config.data, actor.shutdownReport);
        await Promise.all([connected.drain(), storage.close(), trusted.close()]);
        unlock();
      },
    };
  },
});
