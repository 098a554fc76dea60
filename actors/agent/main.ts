/** The process of one agent: `node actors/agent/main.ts --data DIR`. Its options: runtime/config.ts. */

import { join, resolve } from 'node:path';
import { DAY_MS } from '../../protocol/history-api.ts';
import { subjectsOf } from '../../protocol/subjects.ts';
import { Cgroups } from '../../runtime/cgroups/cgroups.ts';
import { systemClock } from '../../runtime/clock.ts';
import { ContainedProcesses } from '../../runtime/containers/contained-processes.ts';
import { lockDirectory } from '../../runtime/directory-lock.ts';
import { makeRoomToStart } from '../../runtime/disk-reserve.ts';
import { openFiles } from '../../runtime/files.ts';
import { openHttp } from '../../runtime/http/http.ts';
import { guardedLikeNats, httpSettingsOf } from '../../runtime/http/settings.ts';
import { AgentStop } from '../../runtime/machine/agent-stop.ts';
import { machineUse } from '../../runtime/machine/machine-use.ts';
import { Nvidia } from '../../runtime/machine/nvidia.ts';
import { ownIp } from '../../runtime/machine/own-ip.ts';
import { removeStopNote, writeStopNote } from '../../runtime/machine/stop-note.ts';
import { uptime } from '../../runtime/machine/uptime.ts';
import { machineResources } from '../../runtime/machine-resources.ts';
import { ownAccount } from '../../runtime/own-account.ts';
import { makePassable } from '../../runtime/passable.ts';
import { processSeries } from '../../runtime/process-facts.ts';
import { systemRandom } from '../../runtime/random.ts';
import { runProcess } from '../../runtime/run.ts';
import { Stranger } from '../../runtime/stranger.ts';
import { LocalTaskFiles, urlOf } from '../../runtime/task-files/task-files.ts';
import { version } from '../../runtime/version.ts';
import { openVolumeFolders } from '../../runtime/volume-folders.ts';
import { Seal } from '../seal.ts';
import { type Ability, attributesOf, lineOf, requireIsolation } from './abilities.ts';
import { AgentActor, type AgentPorts } from './agent.ts';
import { throughLeader } from './presence/of-machine.ts';

void runProcess({
  kind: 'agent',
  name: (config) => config.name ?? config.hostname,
  async prepare(config, log) {
    const wanted = await httpSettingsOf(config);
    makePassable(config.data);
    const unlock = await lockDirectory(config.data);
    const sandboxes = resolve(config.data, 'sandboxes');
    await makeRoomToStart(config.data, sandboxes, log);
    const storage = openFiles(join(config.data, 'state'));
    const cgroups = new Cgroups(config);
    const processes = new ContainedProcesses(sandboxes, log, cgroups, config);
    const abilities: Ability[] = [...cgroups.abilities()];
    abilities.push(...(await processes.containerAbilities()));
    const nvidia = new Nvidia(config);
    const { gpus, ability } = await nvidia.find(process.env.CUDA_VISIBLE_DEVICES);
    abilities.push(ability);
    log.info('isolation', { abilities: lineOf(abilities) });
    const stop = new AgentStop(config);
    if (config.isolation === 'required' && !stop.onlyCleansUp) requireIsolation(abilities);
    const connected = await stop.connect(log);
    const settings = stop.onlyCleansUp
      ? wanted && { ...wanted, anonymous: 'none' as const }
      : await guardedLikeNats(wanted, new Stranger(config.nats, log));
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
          : throughLeader(connected.transport, config.cluster, machine),
    };
    const files = new LocalTaskFiles(common, {
      data: config.data,
      subjects: subjectsOf(config.cluster),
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
        machineUse: machineUse(config.busyGpus === 'skip' ? nvidia : undefined),
        volumes: openVolumeFolders(join(config.data, 'volumes')),
        processes,
        http,
      },
      create(ports: AgentPorts) {
        const given = { ...config, gpus: gpus?.own.length };
        const total = machineResources(config.data, given, config.agentsOnMachine);
        const { outputDays, outputMib = Math.max(1024, total.disk / 4) } = config;
        actor = new AgentActor(ports, {
          cluster: config.cluster,
          hostname: config.hostname,
          ip,
          ...(config.name !== undefined && { name: config.name }),
          ...(machine !== undefined && { machine }),
          account: { name: ownAccount(), uid: process.getuid!() },
          gpus,
          total,
          timing: {
            sandboxRetentionMs: outputDays * DAY_MS,
            sandboxBytesMax: outputMib * 1024 ** 2,
          },
          attributes: { ...attributesOf(abilities), ...config.attributes },
          version,
          dataDirectory: resolve(config.data),
          uptime,
          tasksAtStop: () => stop.tasks,
          onlyCleansUp: stop.onlyCleansUp,
          series: processSeries,
          ...(settings && { http: settings }),
          digest,
        });
        // The actor starts in this very turn, and watches the containers that it knows.
        void processes.removeOrphans();
        return actor;
      },
      isReady: () => connected.transport.isConnected() && actor?.state() === 'registered',
      whenToStop: () => stop.whenAsked(() => actor?.state() === 'registered'),
      async close() {
        http.close();
        files.close();
        await Promise.all([connected.drain(), storage.close()]);
        if (actor?.stopReport) writeStopNote(config.data, actor.stopReport);
        unlock();
      },
    };
  },
});
