/** What `mesozoo up` need not be told again on one of several machines. */
import { MesozooError } from '../../protocol/core/errors.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { readUpOptions, type UpOptions } from '../config/options.ts';
import { readEnrolment } from './join/enrolment.ts';

type Given = Readonly<Record<string, unknown>>;

/** Throws WRONG_DATA_DIRECTORY where the machine has left, BAD_ARGUMENT for what is wrong, or what the others rely on. */
export function upOptionsFor(data: DataDirectory, given: Given): UpOptions {
  const enrolment = readEnrolment(data);
  if (enrolment?.hasLeft)
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `the machine of ${data.path} has left its cluster: join with a new invitation, or give another directory with --data DIR`,
    );
  if (enrolment === undefined || enrolment.servers.length === 0) return readUpOptions(given);
  const { portOffset, joined, machineSecret } = enrolment;
  const fixed = {
    ...(machineSecret === undefined && { portOffset }),
    ...(joined && { agents: 1, masters: joined.masters }),
  };
  for (const [name, value] of Object.entries({ ...fixed, nats: undefined }))
    if (given[name] !== undefined && String(given[name]) !== String(value))
      throw new MesozooError(
        'BAD_ARGUMENT',
        `--${name.replace('O', '-o')}: cannot be changed on one of several machines`,
      );
  const options = readUpOptions({ ...joined?.options, ...given });
  return { ...options, ...fixed, example: options.example && joined === undefined };
}
