/** A submitted request with its encrypted payload: the environment, files and webhook URL. */

import type { AgentId } from '#protocol/core/ids.ts';
import type { HoldCause } from '#protocol/tasks/hold-causes.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { PayloadView } from '#protocol/tasks/task-views.ts';
import type { TraceContext } from '#protocol/tasks/trace-context.ts';
import type { ArrayArtifacts } from './array-progress.ts';

export interface SealedPayload extends PayloadView {
  /**
   * The encrypted environment and files, in base64. Dropped from memory when the task ends; its
   * znode keeps them.
   */
  readonly sealed?: string;
  /**
   * The encrypted webhook URL. It is sealed separately, because only the sender task may read it.
   */
  readonly notify?: string;
  /** Identifies the task's secret values, which the masters store. */
  readonly secretsId?: string;
}

/**
 * A request split into its public part, which is stored, shown and compared, and its encrypted
 * payload.
 */
export interface SealedRequest {
  readonly request: TaskRequest;
  readonly payload?: SealedPayload;
}

export interface Submission extends SealedRequest {
  /**
   * The servers make the task for something that exists, so it may exceed its owner's share of the
   * live tasks.
   */
  readonly usesReserve?: boolean;
  readonly owner: string;
  readonly trace?: TraceContext | undefined;
  /** The task starts held, because its work may have been done already. */
  readonly holdCause?: HoldCause | undefined;
  /** For a retry: see `Task.priorityMax`. */
  readonly priorityMax?: number | undefined;
  /** For the retry of an array: the inherited artifact locations. */
  readonly artifacts?: ArrayArtifacts | undefined;
  /** The agents that found the marker file; undefined if the task can run on any agent. */
  readonly directoryAgents?: readonly AgentId[] | undefined;
  readonly directoryMarker?: string | undefined;
}

export function toPayloadView({ variables, files, secrets }: SealedPayload): PayloadView {
  return { variables, files, ...(secrets && { secrets }) };
}

/** Whether the encrypted content has been dropped from memory and must be read from the znode. */
export function lacksContent({ sealed, variables, files }: SealedPayload): boolean {
  return sealed === undefined && variables.length + files.length > 0;
}

export function withoutContent({ sealed, ...rest }: SealedPayload): SealedPayload {
  return rest;
}
