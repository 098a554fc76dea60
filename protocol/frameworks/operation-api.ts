/**
 * The offer operations of an ACCEPT call, and the status that is reported for an operation with an
 * `id`.
 */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import { type MesosResource, mesosResources } from '../resources/mesos-resources.ts';
import { id } from '../tasks/spec/task-info.ts';

const resources = z.object({ resources: mesosResources });
const volumes = z.object({ volumes: mesosResources });

export const operation = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('LAUNCH'),
    launch: z.object({ task_infos: z.array(z.unknown()).max(limits.launchesPerAccept) }),
  }),
  /** Launches all tasks or none. Validation errors are reported by an update for each task. */
  z.object({
    type: z.literal('LAUNCH_GROUP'),
    launch_group: z.object({
      executor: z.unknown(),
      task_group: z.object({ tasks: z.array(z.unknown()).min(1).max(limits.tasksPerGroup) }),
    }),
  }),
  /** Each entry is reserved disk with a `disk` field. */
  z.object({ type: z.literal('CREATE'), id: id.optional(), create: volumes }),
  z.object({ type: z.literal('DESTROY'), id: id.optional(), destroy: volumes }),
  /** Each resource names its role in `reservations`. */
  z.object({ type: z.literal('RESERVE'), id: id.optional(), reserve: resources }),
  z.object({ type: z.literal('UNRESERVE'), id: id.optional(), unreserve: resources }),
]);
export type Operation = z.output<typeof operation>;

type Id = z.output<typeof id>;

export interface OperationStatus {
  readonly operation_id: Id;
  readonly state: 'OPERATION_FINISHED' | 'OPERATION_ERROR' | 'OPERATION_UNKNOWN';
  readonly message?: string;
  /** The resources that the operation produced. */
  readonly converted_resources?: readonly MesosResource[];
  /** The role to which the resources were offered. */
  readonly role?: string;
  /** 16 bytes in base64. A status with a uuid is resent until it is acknowledged. */
  readonly uuid?: Id;
  readonly agent_id?: Id;
}
