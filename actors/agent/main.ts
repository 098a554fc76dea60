/**
 * The agent process: `node actors/agent/main.ts --data DIR`. The options are defined in
 * runtime/process/.
 */

import { join, resolve } from 'node:path';
import { createSubjects } from '../../protocol/nats/subjects.ts';
import { DAY_MS } from '../../protocol/tasks/history-api.ts';
import { Cgroups } from '../../runtime/agent/cgroups/cgroups.ts';
import { ContainedProcesses } from '../../runtime/agent/containers/contained-processes.ts';
import { AgentStop } from '../../runtime/agent/host/agent-stop.ts';
import { makeRoomToStart } from '../../runtime/agent/host/disk-reserve.ts';
import { machineResources } from '../../runtime/agent/host/machine-resources.ts';
import { hostUsage } from '../../runtime/agent/host/machine-use.ts';
import { Nvidia } from '../../runtime/agent/host/nvidia.ts';
import { ownIp } from '../../runtime/agent/host/own-ip.ts';
import { makePassable } from '../../runtime/agent/host/passable.ts';
import { removeStopNote, writeStopNote } from '../../runtime/agent/host/stop-note.ts';
import { uptime } from '../../runtime/agent/host/uptime.ts';
import { openVolumeDirectories } from '../../runtime/agent/host/volume-directories.ts';
import { LocalTaskFiles, urlOf } from '../../runtime/agent/task-files/task-files.ts';
import { getCurrentAccount } from '../../runtime/auth/own-account.ts';
import { systemClock } from '../../runtime/basics/clock.ts';
import { systemRandom } from '../../runtime/basics/random.ts';
import { Stranger } from '../../runtime/nats/stranger.ts';
import { openHttp } from '../../runtime/net/http/http.ts';
import { followNatsAnonymousAccess, readHttpSettings } from '../../runtime/net/http/settings.ts';
import { processSeries } from '../../runtime/process/process-facts.ts';
import { runProcess } from '../../runtime/process/run.ts';
import { version } from '../../runtime/process/version.ts';
import { lockDirectory } from '../../runtime/storage/directory-lock.ts';
import { openFiles } from '../../runtime/storage/files.ts';
import { Seal } from '../shared/auth/seal.ts';
import { AgentActor } from './agent.ts';
import { relayThroughLeader } from './master/presence/joined-host-presence.ts';
import {
  type Capability,
  formatCapabilities,
  requireIsolation,
  toAttributes,
} from './model/capabilities.ts';
import type { AgentPorts } from './model/ports.ts';

void runProcess({
  kind: 'agent',
  name: (config) => config.name ?? config.hostname,
  async prepare(config, log) {
    const requestedHttp = await readHttpSettings(config);
    makePassable(config.data);
    const unlock = await lockDirectory(config.data);
    const sandboxes = resolve(config.data, 'sandboxes');
    await makeRoomToStart(config.data, sandboxes, log);
    const storage = openFiles(join(config.data, 'state'));
    const cgroups = new Cgroups(config);
    const processes = new ContainedProcesses(sandboxes, log, cgroups, config);
    const capabilities: Capability[] = [...cgroups.abilities()];
    capabilities.push(...(await processes.containerAbilities()));
    const nvidia = new Nvidia(config);
    const { gpus, ability } = await nvidia.find(process.env.CUDA_VISIBLE_DEVICES);
    capabilities.push(ability);
    log.info('isolation', { abilities: formatCapabilities(capabilities) });
    const stop = new AgentStop(config);
    if (config.isolation === 'required' && !stop.onlyCleansUp) requireIsolation(capabilities);
    const connected = await stop.connect(log);
    const settings = stop.onlyCleansUp
      ? requestedHttp && { ...requestedHttp, anonymous: 'none' as const }
      : await followNatsAnonymousAccess(requestedHttp, new Stranger(config.nats, log));
    removeStopNote(config.data);
    const http = openHttp();
    const { machine } = config;
    const digest = machine === undefined ? `system:${config.systemSecret}` : config.machineSecret!;
    const url = config.url ?? urlOf(config.httpHost, config.port, config.hostname);
    const ip = config.ip ?? (await ownIp(config.httpHost, config.hostname));
    const common = {
      clock: systemClock,
      random: systemRandom,
      log,
      transport:
        machine === undefined
          ? connected.transport
          : relayThroughLeader(connected.transport, config.cluster, machine),
    };
    const files = new LocalTaskFiles(common, {
      data: config.data,
      subjects: createSubjects(config.cluster),
      seal: new Seal(digest),
      url: config.http === 'on' ? url : undefined,
      sandboxes,
      discard: (directory) => processes.trash.add(directory),
      bounds: config,
    });
    let actor: AgentActor | undefined;
    return {
      ports: {
        ...common,
        files,
        storage,
        hostUsage: hostUsage(config.busyGpus === 'skip' ? nvidia : undefined),
        volumes: openVolumeDirectories(join(config.data, 'volumes')),
        processes,
        http,
      },
      create(ports: AgentPorts) {
        const overrides = { ...config, gpus: gpus?.own.length };
        const total = machineResources(config.data, overrides, config.agentsOnMachine);
        const { outputDays, outputMib = Math.max(1024, total.disk / 4) } = config;
        actor = new AgentActor(ports, {
          cluster: config.cluster,
          hostname: config.hostname,
          ip,
          ...(config.name !== undefined && { name: config.name }),
          ...(machine !== undefined && { machine }),
          account: { name: getCurrentAccount(), uid: process.getuid!() },
          gpus,
          total,
          timing: {
            sandboxRetentionMs: outputDays * DAY_MS,
            sandboxBytesMax: outputMib * 1024 ** 2,
          },
          attributes: { ...toAttributes(capabilities), ...config.attributes },
          version,
          dataDirectory: resolve(config.data),
          uptime,
          tasksAtStop: () => stop.tasks,
          onlyCleansUp: stop.onlyCleansUp,
          series: processSeries,
          ...(settings && { http: settings }),
          digest,
        });
        // The actor starts synchronously after this, and claims its containers before orphans are
        // removed.
        void processes.removeOrphans();
        return actor;
      },
      isReady: () => connected.transport.isConnected() && actor?.state() === 'registered',
      whenToStop: () => stop.whenAsked(() => actor?.state() === 'registered'),
      async close() {
        http.close();
        files.close();
        await Promise.all([connected.drain(), storage.close()]);
        if (actor?.shutdownReport) writeStopNote(config.data, actor.shutdownReport);
        unlock();
      },
    };
  },
});
