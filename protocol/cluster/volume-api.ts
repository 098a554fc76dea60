/**
 * The public API for persistent volumes: directories on one agent that outlive their tasks. Users
 * create them with `mz.volume.create` and name them in task requests. Frameworks create them from
 * reserved disk (`disk.persistence` in mesos-resources.ts).
 */

import { z } from 'zod';
import {
  auditName,
  defineEndpoint,
  type EndpointReplies,
  replyType,
  requestSchemas,
} from '../core/endpoint.ts';
import { limits } from '../core/limits.ts';
import { volumeName } from '../resources/volumes.ts';
import { applicationName } from '../services/spec/names.ts';
import type { MoveState } from './move-states.ts';

const agentId = z.string().min(1).max(128);

const sizeMiB = z.number().min(1).max(limits.memMiBMax).overwrite(Math.ceil);
const nameOrId = z
  .string()
  .min(1)
  .max(200)
  .describe("The volume's name or `id`; NAME@OWNER for another user's volume");
const change = {
  reply: replyType<VolumeView>(),
  permission: 'object',
  audit: auditName,
  webUi: false,
} as const;

export const volumeEndpoints = {
  'volume.create': defineEndpoint({
    description: 'Creates a volume: a directory on one agent that outlives its tasks.',
    request: z.strictObject({
      name: volumeName.describe('Unique per owner; repeating the same request changes nothing'),
      owner: z
        .string()
        .max(64)
        .optional()
        .describe('Default: the caller. Only operators may name another'),
      sizeMiB: z
        .number()
        .min(0)
        .max(limits.memMiBMax)
        .overwrite(Math.ceil)
        .default(1024)
        .describe(
          "Allocated from the agent's disk; a task that grows the volume beyond it is killed. 0: no limit",
        ),
      agentId: agentId
        .optional()
        .describe(
          'Default: the agent with the most free disk on which the services that name the volume may run',
        ),
      application: applicationName
        .optional()
        .describe(
          'The application that may use it as its own; default: that of a service that waits for it',
        ),
    }),
    ...change,
  }),
  'volume.list': defineEndpoint({
    description: 'Lists volumes in pages, including those of frameworks.',
    request: z.strictObject({
      after: z.string().optional().describe('The `id` of the last volume of the previous page'),
      limit: z
        .int()
        .min(1)
        .max(limits.listPage)
        .default(100)
        .describe('Maximum number of volumes per page'),
    }),
    reply: replyType<{ readonly volumes: readonly VolumeView[]; readonly more: boolean }>(),
    permission: 'user',
    audit: 'none',
    webUi: true,
  }),
  'volume.grow': defineEndpoint({
    description: 'Increases the size of a volume, also while tasks use it.',
    request: z.strictObject({ name: nameOrId, sizeMiB: sizeMiB.describe('The new size') }),
    ...change,
  }),
  /** The reply's `move` is the move that has begun. `volume.list` shows its progress. */
  'volume.move': defineEndpoint({
    description:
      'Begins to move a volume to another agent, with the volumes and instances that must stay beside it.',
    request: z.strictObject({
      name: nameOrId,
      agentId: agentId.describe('The target; repeating the same request changes nothing'),
    }),
    ...change,
  }),
  'volume.cancelMove': defineEndpoint({
    description: "Ends a volume's move, unless the target's copy counts already.",
    request: z.strictObject({ name: nameOrId }),
    ...change,
  }),
  'volume.accept': defineEndpoint({
    description:
      'Lets a service continue after the loss of a volume, with the volume that has this name now.',
    request: z.strictObject({
      name: nameOrId,
      empty: z
        .boolean()
        .optional()
        .describe(
          'Start without data if the volume is missing or empty; without this, that is refused',
        ),
    }),
    ...change,
  }),
  /** The reply is the volume before its removal. */
  'volume.remove': defineEndpoint({
    description: 'Destroys a volume that no task needs, with all its data.',
    request: z.strictObject({ name: nameOrId }),
    ...change,
  }),
};

export const volumeRequests = requestSchemas(volumeEndpoints);
export type VolumeReplies = EndpointReplies<typeof volumeEndpoints>;

export interface VolumeView {
  /**
   * Never reused, and a move gives the volume a new one. The volume's directory is `volumes/<id>` in
   * the agent's data directory.
   */
  readonly id: string;
  /** For a framework's volume, `disk.persistence.id`. */
  readonly name: string;
  readonly owner: string;
  /** Names the volume for its owner and for operators alike. A framework's volume has only its `id`. */
  readonly qualifiedName?: string;
  /** The services that mount the volume, if any. Only lists have this field and the next. */
  readonly services?: readonly string[];
  /** The volume of a `per-agent` instance. It cannot move. */
  readonly isPerAgent?: true;
  /** The volume of the ingress. It is removed with its host, and does not delay that. */
  readonly isCache?: true;
  /** Remains when the application's services are removed. */
  readonly application?: string | undefined;
  /** Set only for a framework's volume. */
  readonly role?: string;
  readonly agentId: string;
  readonly hostname: string;
  /** 0: no limit. */
  readonly sizeMiB: number;
  readonly createdAtMs: number;
  /** Absent until the agent has measured the volume. */
  readonly usedMiB?: number;
  /**
   * `away`: the volume's agent is unreachable. `lost`: a service's data is missing, and the service
   * waits for `volume.accept`.
   */
  readonly state: 'free' | 'used' | 'away' | 'lost';
  /** The move that is under way, or that has ended in the last hour. */
  readonly move?: VolumeMoveView;
}

export interface VolumeMoveView {
  /** The same for all volumes that move together. */
  readonly id: string;
  readonly state: MoveState;
  readonly fromAgentId: string;
  readonly toAgentId: string;
  /** The wall time at which the move has entered its state. */
  readonly sinceMs: number;
  /** Both count all volumes of the move, and are absent until the target has reported them. */
  readonly copiedBytes?: number | undefined;
  readonly totalBytes?: number | undefined;
  /** What the move waits for, or why it has ended without success. */
  readonly message?: string | undefined;
  /** Set if the move has made no progress for five minutes. */
  readonly isStuck?: boolean | undefined;
}
