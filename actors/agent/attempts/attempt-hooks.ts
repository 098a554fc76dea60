/**
 * Attempt hooks, like Nomad's task runner hooks: connect an attempt's lifecycle to its volumes, its
 * task group and its custom executor. Most attempts have none of these, and cost only a lookup in
 * an empty set.
 */

import type { MasterMessages } from '#protocol/agents/messages.ts';
import { readKeyring } from '#protocol/auth/keyring.ts';
import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import { toMesos, toMesosAttributes } from '#protocol/resources/mesos-resources.ts';
import type { Ports } from '../../ports/actor.ts';
import type { VolumeDirectories } from '../../ports/volume-directories.ts';
import type { HttpSettings } from '../../shared/http/server.ts';
import type { Journal } from '../checkpoint/journal.ts';
import { CustomExecutors } from '../executors/custom/custom-executors.ts';
import {
  buildMesosVariables,
  toCustomTask,
  toExecutorProcess,
} from '../executors/custom/translation.ts';
import { formatEndpoint } from '../launch/attempt-variables.ts';
import type { Attempt } from '../model/attempt.ts';
import { type AgentOptions, defaultAgentTiming } from '../model/options.ts';
import type { Status } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';
import type { StatusUpdateManager } from '../status-updates/status-update-manager.ts';
import { withVolumes } from '../volumes/task-volumes.ts';
import { VolumeManager } from '../volumes/volume-manager.ts';
import type { AttemptManager } from './attempt-manager.ts';
import { TaskGroups } from './task-groups.ts';

export interface AttemptHooksDeps {
  readonly ports: Ports & { readonly volumes?: VolumeDirectories };
  readonly options: AgentOptions;
  readonly agentId: AgentId;
  readonly journal: Journal;
  readonly updates: StatusUpdateManager;
  /** Forwards a message from an executor to its framework. */
  readonly message: (attemptId: AttemptId, data: string) => void;
}

export class AttemptHooks {
  readonly volumes: VolumeManager;
  readonly groups: TaskGroups;
  readonly custom: CustomExecutors;
  /** Undefined if the agent runs with `--http off`. */
  private readonly http: HttpSettings | undefined;

  constructor(
    { ports, options, agentId, journal, updates, message }: AttemptHooksDeps,
    attempts: AttemptManager,
  ) {
    const { clock, log, inspection, volumes: directories } = ports;
    const timing = { ...defaultAgentTiming, ...options.timing };
    this.http = options.http;
    this.volumes = new VolumeManager({
      clock,
      log,
      directories,
      stop: (...args) => attempts.runner.stop(...args),
    });
    this.custom = new CustomExecutors({
      clock,
      inspection,
      journal,
      updates,
      attempts,
      message,
      secret: options.executorSecret ?? readKeyring(options.digest).current,
      registrationTimeoutMs: timing.executorRegistrationTimeoutMs,
      agentInfo: {
        id: { value: agentId },
        hostname: options.hostname,
        port: options.http?.port,
        resources: toMesos(options.total),
        attributes: toMesosAttributes(options.attributes),
      },
      subscribed: () => this.groups.changed(),
    });
    this.groups = new TaskGroups({ attempts, updates, custom: this.custom });
  }

  checkLaunch({ program }: MasterMessages['launch']): Status | undefined {
    if (program === undefined || this.http !== undefined) return undefined;
    const message =
      'It never ran: executors reach their agent over HTTP, and this one has --http off';
    return { state: 'TASK_FAILED', reason: 'REASON_LAUNCH_FAILED', message };
  }

  /** Adds the volumes, group membership and executor of the launch message to the task. */
  decorate(
    task: AssignedTask,
    { volumes, membership, program }: MasterMessages['launch'],
  ): AssignedTask {
    // `membership` is set for a task that runs under an executor of its framework, and `program`
    // for the launch of a custom executor itself. A submitted task has neither, and no framework
    // id.
    if (membership?.isCustom) return toCustomTask({ ...task, membership });
    let decorated = membership === undefined ? task : { ...task, membership };
    const frameworkId = task.origin?.framework?.id?.value;
    if (program !== undefined && this.http !== undefined) {
      const token = this.custom.deriveToken(task.attemptId);
      decorated = toExecutorProcess(task, program, { endpoint: formatEndpoint(this.http), token });
    } else if (frameworkId !== undefined) {
      const endpoint = this.http && formatEndpoint(this.http);
      decorated = {
        ...decorated,
        mesosVariables: buildMesosVariables(decorated, frameworkId, endpoint),
      };
    }
    return volumes === undefined
      ? decorated
      : withVolumes(decorated, volumes, this.volumes.getPath);
  }

  /** Called for every attempt: new, rejected or recovered. */
  admitted(attempt: Attempt): void {
    this.volumes.admitted(attempt);
    this.custom.admitted(attempt);
    this.groups.admitted(attempt);
    this.groups.changed();
  }

  ended(attempt: Attempt, status: Status): void {
    this.custom.ended(attempt, status);
    this.groups.changed();
  }
}
