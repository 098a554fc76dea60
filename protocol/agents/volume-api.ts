/**
 * Volumes (public): directories on one agent that outlive their tasks. People make them with `mz.volume.create` and name them
 * in task requests; frameworks make theirs of reserved disk (`disk.persistence` in resources/entries.ts).
 */
import { z } from 'zod';
import { limits } from '../core/limits.ts';

export const volumeName = z
  .string()
  .regex(
    /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/,
    'the name of a volume: letters, digits, ".", "_" and "-", at most 63',
  );

/** Where a task sees a volume: below its sandbox, or from "/" on in a container. */
export const volumePath = z
  .string()
  .max(256)
  .regex(/^\/?[^/\p{C}]+(\/[^/\p{C}]+)*$/u, 'the path of a directory, without "/" at its end')
  .refine((path) => !/(^|\/)\.\.?(\/|$)/.test(path), 'a path without "." and ".."')
  .refine((path) => !/^std(out|err)(\/|$)/.test(path), 'another path: the output is called so');

/** Of a task. Without `path` a volume is seen under its name. */
export const namedVolumes = z
  .array(z.strictObject({ name: volumeName, path: volumePath.optional() }))
  .max(limits.volumesPerTask)
  .refine(
    (all) => arePathsApart(all.map(({ name, path = name }) => path)),
    'a path of its own for each, none inside another',
  );
export type NamedVolumes = z.output<typeof namedVolumes>;

export function arePathsApart(paths: readonly string[]): boolean {
  return paths.every((one, at) =>
    paths.every((other, index) => index === at || !`${other}/`.startsWith(`${one}/`)),
  );
}

const agentId = z.string().min(1).max(128);

/** By the last token of the subject. Unknown fields are refused by name. */
export const volumeRequests = {
  create: z.strictObject({
    name: volumeName.describe(
      'Unique among those of its owner; the same request again changes nothing',
    ),
    sizeMiB: z
      .number()
      .min(1)
      .max(limits.memMiBMax)
      .overwrite(Math.ceil)
      .default(1024)
      .describe('Taken from the disk of its agent; a task that fills it further is ended'),
    agentId: agentId.optional().describe('Without it the agent with the most disk free'),
  }),
  list: z.strictObject({
    after: z.string().optional().describe('The `id` of the last volume of the page before'),
    limit: z.int().min(1).max(limits.listPage).default(100).describe('Volumes in a page, at most'),
  }),
  remove: z.strictObject({
    name: z.string().min(1).max(200).describe("Its name, NAME@OWNER for another's, or its `id`"),
  }),
} as const;
export type VolumeRequestName = keyof typeof volumeRequests;

export interface VolumeView {
  /** Never used again: its directory is `volumes/<id>` in the data of its agent. */
  readonly id: string;
  /** Of a framework's volume: `disk.persistence.id`. */
  readonly name: string;
  readonly owner: string;
  /** Only of a framework's volume. */
  readonly role?: string;
  readonly agentId: string;
  readonly hostname: string;
  readonly sizeMiB: number;
  readonly createdAtMs: number;
  /** `away`: its agent is not there. */
  readonly state: 'free' | 'used' | 'away';
}

export interface VolumeReplies {
  create: VolumeView;
  list: { readonly volumes: readonly VolumeView[]; readonly more: boolean };
  /** As it was. */
  remove: VolumeView;
}
