/**
 * Merges the options of `mesozoo up` with those that were fixed when this host joined a cluster.
 */
import { MesozooError } from '#protocol/core/errors.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { parseUpOptions, type UpOptions } from '../config/options.ts';
import { readEnrollment } from './model/enrollment.ts';

type RawOptions = Readonly<Record<string, unknown>>;

/**
 * Throws WRONG_DATA_DIRECTORY if the host has left, and BAD_ARGUMENT for an invalid option or a
 * change that other hosts depend on.
 */
export function resolveUpOptions(data: DataDirectory, rawOptions: RawOptions): UpOptions {
  const enrollment = readEnrollment(data);
  if (enrollment?.hasLeft) throw createLeftError(data);
  if (enrollment === undefined || enrollment.servers.length === 0)
    return parseUpOptions(rawOptions);
  const { portOffset, joined, hostSecret } = enrollment;
  const fixed = {
    ...(hostSecret === undefined && { portOffset }),
    ...(joined && { agents: 1, masters: joined.masters }),
  };
  for (const [name, value] of Object.entries({ ...fixed, nats: undefined }))
    if (rawOptions[name] !== undefined && String(rawOptions[name]) !== String(value))
      throw new MesozooError(
        'BAD_ARGUMENT',
        `--${name.replace('O', '-o')}: cannot be changed on a host of a multi-host cluster`,
      );
  const options = parseUpOptions({ ...joined?.options, ...rawOptions });
  return { ...options, ...fixed, example: options.example && joined === undefined };
}

export function createLeftError(data: DataDirectory): MesozooError {
  return new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `the host in ${data.path} has left its cluster: join with a new join token, or use another directory with --data DIR`,
  );
}
