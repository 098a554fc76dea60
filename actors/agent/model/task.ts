/** A task as the master assigned it to this agent, with the volumes and GPUs that the agent added. */

import type { ExecutorName, Membership, Origin } from '#protocol/agents/messages.ts';
import type { Prerequisite } from '#protocol/agents/prerequisites.ts';
import { type AccountId, decodeAccount } from '#protocol/auth/accounts.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { ExecutorProgram } from '#protocol/frameworks/executor-api.ts';
import { isSender } from '#protocol/tasks/notification-senders.ts';
import type { TaskInfo } from '#protocol/tasks/spec/task-info.ts';
import type { AssignedGpus } from './gpus.ts';

/** Checkpointed in the journal until the attempt's terminal update is acknowledged. */
export interface AssignedTask {
  readonly attemptId: AttemptId;
  readonly info: TaskInfo;
  /** Absent for the user `local`. */
  readonly owner?: string;
  /** `info.command.user` looks like a uid, but is a name. Read the two with `getTaskAccount`. */
  readonly hasNumericName?: true;
  readonly executor: ExecutorName | 'custom';
  /** The task was launched as revocable. Its attempt may have been promoted since. */
  readonly revocable?: boolean;
  readonly volumes?: readonly AssignedVolume[];
  readonly origin?: Origin;
  /** Absent for a framework's task, which fails where a submitted one is rejected, as in Mesos. */
  readonly prerequisites?: readonly Prerequisite[];
  /** The `MESOS_*` variables of a framework's task. The task's own variables override them. */
  readonly mesosVariables?: Readonly<Record<string, string>>;
  readonly membership?: Membership;
  /** Set if this attempt is the process of a custom executor. */
  readonly program?: ExecutorProgram;
  /** The full TaskInfo for the task's custom executor; `info` then has only what the agent needs. */
  readonly forExecutor?: TaskInfo;
  /** For a batch attempt, or one in a series: the host's boot id when the launch arrived. */
  readonly bootId?: string | undefined;
  /** Chosen by the agent. Undefined on a host without GPUs. */
  readonly gpus?: AssignedGpus;
}

/** Whether the task is the helper of a notification, in which no user may run a command. */
export function isSenderTask({ origin, info }: AssignedTask): boolean {
  const isSubmitted = origin?.framework === undefined;
  return isSubmitted && isSender({ queue: origin?.role, command: info.command?.value });
}

/**
 * Returns undefined for the agent's own account. A task that release 1.3 has checkpointed never has
 * `hasNumericName`, which is right: that release has started its process under the uid.
 */
export function getTaskAccount({
  info,
  hasNumericName,
}: Pick<AssignedTask, 'info' | 'hasNumericName'>): AccountId | undefined {
  return decodeAccount(info.command!.user, !hasNumericName);
}

export interface AssignedVolume {
  readonly id: string;
  readonly name: string;
  /** The path on the host. */
  readonly directory: string;
  /** The path that the task sees: relative to its sandbox, or absolute. */
  readonly path: string;
  /** Undefined for a directory that the tasks of a default executor share. */
  readonly sizeMiB?: number;
  readonly mustExist?: boolean | undefined;
  readonly isReadOnly?: boolean;
}
