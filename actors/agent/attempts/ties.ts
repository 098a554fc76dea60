/**
 * What ties an attempt to something beyond itself: its volumes, its group, its custom executor. The attempts tell here
 * what happens to each; most have no tie, and cost a look into an empty set.
 */

import type { MasterOrders } from '../../../protocol/agents/orders.ts';
import type { AgentId, AttemptId } from '../../../protocol/core/ids.ts';
import { toMesos, toMesosAttributes } from '../../../protocol/resources/entries.ts';
import type { Ports } from '../../ports/actor.ts';
import type { VolumeDirectories } from '../../ports/volume-directories.ts';
import type { HttpSettings } from '../../shared/http/server.ts';
import { CustomExecutors } from '../executors/custom/custom.ts';
import { asCustomTask, asProgram, mesosVariablesOf } from '../executors/custom/translation.ts';
import { Groups } from '../executors/group.ts';
import type { OrderedTask } from '../launch/task-process.ts';
import { type AgentOptions, defaultAgentTiming } from '../options.ts';
import { withVolumes } from '../resources/volumes/given.ts';
import { Volumes } from '../resources/volumes/volumes.ts';
import type { Attempt } from './attempt.ts';
import type { Attempts } from './attempts.ts';
import type { Journal } from './checkpoint/journal.ts';
import type { Status, StatusUpdates } from './status-updates.ts';

export interface TiesDeps {
  readonly ports: Ports & { readonly volumes?: VolumeDirectories };
  readonly options: AgentOptions;
  readonly agentId: AgentId;
  readonly journal: Journal;
  readonly updates: StatusUpdates;
  /** Of an executor, for its framework. */
  readonly message: (attemptId: AttemptId, data: string) => void;
}

export class Ties {
  readonly volumes: Volumes;
  readonly groups: Groups;
  readonly custom: CustomExecutors;
  private readonly http: HttpSettings | undefined;

  constructor(
    { ports, options, agentId, journal, updates, message }: TiesDeps,
    attempts: Attempts,
  ) {
    const { clock, log, inspection, volumes: directories } = ports;
    const timing = { ...defaultAgentTiming, ...options.timing };
    this.http = options.http;
    this.volumes = new Volumes({
      clock,
      log,
      directories,
      stop: (...why) => attempts.execution.stop(...why),
    });
    this.custom = new CustomExecutors({
      clock,
      inspection,
      journal,
      updates,
      attempts,
      message,
      secret: options.digest,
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
    this.groups = new Groups({ attempts, updates, custom: this.custom });
  }

  refusalOf({ program }: MasterOrders['launch']): Status | undefined {
    if (program === undefined || this.http !== undefined) return undefined;
    const message =
      'It never ran: executors reach their agent over HTTP, and this one has --http off';
    return { state: 'TASK_FAILED', reason: 'REASON_LAUNCH_FAILED', message };
  }

  /** The task with what its order says beside the TaskInfo. */
  tie(task: OrderedTask, { volumes, membership, program }: MasterOrders['launch']): OrderedTask {
    if (membership?.isCustom) return asCustomTask({ ...task, membership });
    let tied = membership === undefined ? task : { ...task, membership };
    const frameworkId = task.origin?.framework?.id?.value;
    if (program !== undefined && this.http !== undefined) {
      const token = this.custom.tokenOf(task.attemptId);
      tied = asProgram(task, program, { endpoint: endpointOf(this.http), token });
    } else if (frameworkId !== undefined) {
      const endpoint = this.http && endpointOf(this.http);
      tied = { ...tied, mesosVariables: mesosVariablesOf(tied, frameworkId, endpoint) };
    }
    return volumes === undefined ? tied : withVolumes(tied, volumes, this.volumes.pathOf);
  }

  /** New, refused, or found after a restart. */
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

function endpointOf({ host, port }: HttpSettings): string {
  const own = host === '0.0.0.0' || host === '::' ? '127.0.0.1' : host;
  return `${own.includes(':') ? `[${own}]` : own}:${port}`;
}
