/** Combines the saved settings, the options of a command, and what a multi-host cluster has fixed. */
import { MesozooError } from '#protocol/core/errors.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import {
  parseUpOptions,
  type RawOptions,
  toOptionName,
  type UpOptions,
} from '../config/options.ts';
import { readSettingsFile, type Settings } from '../config/settings.ts';
import { findSetting, readFallbackVariables } from '../config/settings-table.ts';
import { readEnrollment } from './model/enrollment.ts';

/** Throws WRONG_DATA_DIRECTORY. */
export function readSettings(data: DataDirectory): Settings {
  return readSettingsFile(data) ?? {};
}

export function readSavedAddress(data: DataDirectory): string | undefined {
  return readSettings(data).address as string | undefined;
}

/**
 * Returns the options of a start with `settings`. Throws WRONG_DATA_DIRECTORY if the host has left,
 * and BAD_ARGUMENT for an invalid option or a change that other hosts depend on.
 */
export function resolveUpOptions(
  data: DataDirectory,
  settings: Settings,
  rawOptions: RawOptions,
): UpOptions {
  const enrollment = readEnrollment(data);
  if (enrollment?.hasLeft) throw createLeftError(data);
  const forOneStart = Object.entries(rawOptions).filter(([key]) => !findSetting(key));
  const options = parseUpOptions({
    ...Object.fromEntries(forOneStart),
    ...readFallbackVariables(process.env),
    ...settings,
  });
  if (enrollment === undefined || enrollment.servers.length === 0) return options;
  const { portOffset, joined, hostSecret } = enrollment;
  const fixed = {
    ...(hostSecret === undefined && { portOffset }),
    ...(joined && { agents: 1, masters: joined.masters }),
  };
  for (const [key, value] of Object.entries({ ...fixed, nats: undefined }))
    if (settings[key] !== undefined && settings[key] !== value)
      throw new MesozooError(
        'BAD_ARGUMENT',
        `--${toOptionName(key)}: cannot be changed on a host of a multi-host cluster${key in rawOptions ? '' : `: start with --unset ${toOptionName(key)}`}`,
      );
  return { ...options, ...fixed, example: options.example && joined === undefined };
}

export function createLeftError(data: DataDirectory): MesozooError {
  return new MesozooError(
    'WRONG_DATA_DIRECTORY',
    `the host in ${data.path} has left its cluster: join with a new join token, or use another directory with --data DIR`,
  );
}
