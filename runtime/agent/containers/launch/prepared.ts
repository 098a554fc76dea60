/**
 * The input and output of prepare-image.ts and bubblewrap.ts, which each turn a container launch
 * into the launch of an ordinary process.
 */
import type { ContainerIdentity, Mount } from '#actors/ports/containers.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import type { User } from '../../host/users.ts';

export interface LaunchContext {
  /** Undefined for the agent's own account. */
  readonly user: User | undefined;
  /** The sandbox's working directory, which may not exist yet. */
  readonly work: string;
  readonly checkpointDirectory: string;
  /** Includes the task's working directory. */
  readonly mounts: readonly Mount[];
  /** Includes the lines that create mount sources. */
  readonly prelude: readonly string[];
  /** Aborted when the launch is abandoned. */
  readonly signal: AbortSignal;
}

/** The facts about a created container that are checkpointed before its launch. */
export interface CreatedContainer {
  readonly identity: ContainerIdentity;
  /** Docker's init process is the command's parent. */
  readonly hasInit?: boolean;
  readonly memBytes?: number | undefined;
  /** The image's STOPSIGNAL, as it was written. */
  readonly stopSignal?: string | undefined;
  /** The engine was asked for GPUs. */
  readonly hasGpus?: true | undefined;
  /** Set if the container outlasts the task. `startedAt` is the engine's time of its last start. */
  readonly kept?: { readonly key: string; readonly startedAt: string | undefined } | undefined;
}

export interface PreparedLaunch {
  readonly created: CreatedContainer;
  readonly spec: LaunchSpec;
}
