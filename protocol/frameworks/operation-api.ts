/** What a framework does with its offers in an ACCEPT, and what it is told of an operation that it has given an `id`. */
import { z } from 'zod';
import { limits } from '../core/limits.ts';
import { type MesosResource, mesosResources } from '../resources/entries.ts';
import { id } from '../tasks/spec/task-info.ts';

const resources = z.object({ resources: mesosResources });
const volumes = z.object({ volumes: mesosResources });

export const operation = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('LAUNCH'),
    launch: z.object({ task_infos: z.array(z.unknown()).max(limits.launchesPerAccept) }),
  }),
  /** All or none. What is wrong with the executor or a task is told by an update of each. */
  z.object({
    type: z.literal('LAUNCH_GROUP'),
    launch_group: z.object({
      executor: z.unknown(),
      task_group: z.object({ tasks: z.array(z.unknown()).min(1).max(limits.tasksPerGroup) }),
    }),
  }),
  /** Reserved disk, each entry with `disk`. */
  z.object({ type: z.literal('CREATE'), id: id.optional(), create: volumes }),
  z.object({ type: z.literal('DESTROY'), id: id.optional(), destroy: volumes }),
  /** Each resource says in `reservations` for which role. */
  z.object({ type: z.literal('RESERVE'), id: id.optional(), reserve: resources }),
  z.object({ type: z.literal('UNRESERVE'), id: id.optional(), unreserve: resources }),
]);
export type Operation = z.output<typeof operation>;

type Id = z.output<typeof id>;

export interface OperationStatus {
  readonly operation_id: Id;
  readonly state: 'OPERATION_FINISHED' | 'OPERATION_ERROR' | 'OPERATION_UNKNOWN';
  readonly message?: string;
  /** What it has made. */
  readonly converted_resources?: readonly MesosResource[];
  /** The role in which that was offered. */
  readonly role?: string;
  /** To be acknowledged; without one the master does not repeat it. 16 bytes in base64. */
  readonly uuid?: Id;
  readonly agent_id?: Id;
}
