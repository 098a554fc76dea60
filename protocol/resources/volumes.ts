/** Volume names and mount paths, as task requests and Mesos resources specify them. */
import { z } from 'zod';
import { limits } from '../core/limits.ts';

export const volumeName = z
  .string()
  .regex(
    /^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$/,
    'expected a volume name: at most 128 letters, digits, ".", "_" and "-"',
  );

/** The mount path of a volume: relative to the sandbox, or absolute in a container. */
export const volumePath = z
  .string()
  .max(256)
  .regex(/^\/?[^/\p{C}]+(\/[^/\p{C}]+)*$/u, 'expected a directory path without a trailing "/"')
  .refine((path) => !/(^|\/)\.\.?(\/|$)/.test(path), 'expected a path without "." and ".."')
  .refine(
    (path) => !/^std(out|err)(\/|$)/.test(path),
    'the paths "stdout" and "stderr" are reserved for the task output',
  );

export const volumeMount = z.strictObject({
  name: volumeName,
  path: volumePath.optional(),
  readOnly: z.boolean().optional().describe('Without an image, the task then runs in bubblewrap'),
});

/** The volumes of a task. Without `path`, a volume is mounted under its name. */
export const namedVolumes = z
  .array(volumeMount)
  .max(limits.volumesPerTask)
  .refine(
    (all) => areVolumePathsValid(all.map(({ name, path = name }) => path)),
    'volume paths must be distinct, and relative ones must not be nested',
  );
export type NamedVolumes = z.output<typeof namedVolumes>;

/** Returns the name of the variable in which a task finds the volume's directory. */
export function toVolumeVariable(name: string): string {
  return `MESOZOO_VOLUME_${name.replace(/[^A-Za-z0-9]/g, '_').toUpperCase()}`;
}

/** A relative path may be a link, which would be left behind in the outer volume. */
export function areVolumePathsValid(paths: readonly string[]): boolean {
  const relative = paths.filter((path) => !path.startsWith('/'));
  return new Set(paths).size === paths.length && arePathsDisjoint(relative);
}

export function arePathsDisjoint(paths: readonly string[]): boolean {
  return paths.every((one, at) =>
    paths.every((other, index) => index === at || !`${other}/`.startsWith(`${one}/`)),
  );
}
