/**
 * Opens a data directory that an earlier release has left. One that is older than the previous
 * release gets that release's version, like its tree (actors/master/leadership/migration.ts).
 */
import { statSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import {
  collectOptions,
  type RememberedOptions,
  SETTINGS_FILE_SINCE,
  upgradeUnitArguments,
} from '#formats/host.ts';
import { upgradeSettings } from '#formats/settings.ts';
import { isOlderMinorRelease, OLDEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { withFileErrors } from '../backup/file-errors.ts';
import { readUnitArguments } from '../boot/at-boot.ts';
import { DataDirectory } from '../config/data-directory.ts';
import { readSavedNats } from '../config/external-nats.ts';
import {
  pickSettings,
  readSettingsFile,
  type Settings,
  writeSettingsFile,
} from '../config/settings.ts';
import { copyState } from '../config/state-copy.ts';
import { EXTERNAL_NATS_FILE } from '../core/paths.ts';
import type { Reporter } from '../core/reporter.ts';

/** All but volumes, output, logs and releases, which no migration changes. */
const STATE_FILES = [
  '*.{json,env}',
  '{tls,nats}/*',
  '{coord,agent}-*/state/*',
  'master-*/{*,secrets/**}',
];

/** Returns the saved settings, wherever the directory's release kept them. Throws WRONG_DATA_DIRECTORY. */
export function readSavedSettings(data: DataDirectory): Settings {
  const saved = readSettingsFile(data);
  if (saved !== undefined || !isOlderThan(data, SETTINGS_FILE_SINCE)) return saved ?? {};
  const getWrittenMs = (name: string) =>
    statSync(data.resolve(name), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  // Release 1.2 kept the login after a start with its own server, which writes to `nats/`.
  const isExternal = getWrittenMs(EXTERNAL_NATS_FILE) > getWrittenMs('nats');
  const options = collectOptions({
    enrollment: data.read('host.json') as RememberedOptions['enrollment'],
    natsUrl: isExternal ? readSavedNats(data)?.client.url : undefined,
    unitArguments: readUnitArguments(data),
  });
  return pickSettings(upgradeSettings(options));
}

/** Returns the arguments of `mesozoo up`, in today's spellings if they are those of a unit. */
export function readUpArguments(args: readonly string[]): readonly string[] {
  const [, option, path] = args;
  if (option !== '--data' || path === undefined) return args;
  const isUnit = isDeepStrictEqual(args, readUnitArguments(new DataDirectory(path)));
  return isUnit ? upgradeUnitArguments(args) : args;
}

export function needsMigration(data: DataDirectory): boolean {
  return isOlderThan(data, OLDEST_CLUSTER_VERSION);
}

/**
 * The caller holds the directory's lock, and no server runs. The version is stamped last, so the
 * next start repeats an interrupted migration. Throws DISK_FULL or DISK_FAILED.
 */
export function migrateDirectory(data: DataDirectory, saved: Settings, reporter: Reporter): void {
  const { version } = data.readCluster()!;
  const copy = copyState(data.path, STATE_FILES, (text) => reporter.progress(text));
  reporter.success('copied', `the state of mesozoo ${version} to ${copy}, as the way back`);
  withFileErrors(`migrate ${data.path}`, () => {
    writeSettingsFile(data, saved);
    data.raiseVersion(`${OLDEST_CLUSTER_VERSION}.0`);
  });
  reporter.success(
    'migrated',
    'once every host runs this release, run "mesozoo upgrade finalize", which deletes that copy',
  );
}

function isOlderThan(data: DataDirectory, release: string): boolean {
  const cluster = data.readCluster();
  return cluster !== undefined && isOlderMinorRelease(cluster.version, release);
}
