/**
 * Reads, changes and writes `settings.json`, which keeps a host's settings
 * (docs/design/hosts.md#settings).
 */

import { existsSync, rmSync } from 'node:fs';
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { z } from 'zod';
import { upgradeSettings } from '#formats/settings.ts';
import { isOlderMinorRelease, LATEST_CLUSTER_VERSION } from '#protocol/core/cluster-version.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { didYouMean } from '#protocol/core/suggest.ts';
import { HOSTNAME_FILE, readOwner } from '../core/default-data.ts';
import type { DataDirectory } from './data-directory.ts';
import { parseUpOptions, type RawOptions, toOptionName } from './options.ts';
import { findSetting, settingRows } from './settings-table.ts';

export const SETTINGS_FILE = 'settings.json';
/** Has the settings that this release has added, for as long as a rollback is possible. */
const NEWER_SETTINGS_FILE = `settings-${LATEST_CLUSTER_VERSION}.json`;
/** Earlier releases leave their own such files behind, until a setting changes. */
const SPLIT_SETTINGS_FILES = [...new Set(settingRows.flatMap(({ since }) => since ?? []))].map(
  (since) => `settings-${since}.json`,
);

/** Only the settings that somebody has written, validated, and with the keys of `UpOptions`. */
export type Settings = RawOptions;

const settingsFile = z.record(z.string(), z.union([z.string(), z.number()]));
const settingKeys = settingRows.map(({ key }) => key);

/** Returns undefined if there is no file. Throws WRONG_DATA_DIRECTORY. */
export function readSettingsFile(data: DataDirectory): Settings | undefined {
  const path = data.resolve(SETTINGS_FILE);
  if (!existsSync(path)) return undefined;
  try {
    const files = [
      ...SPLIT_SETTINGS_FILES.map((name) => data.read(name) ?? {}),
      data.read(SETTINGS_FILE),
    ];
    const entries = files.flatMap((file) =>
      Object.entries(upgradeSettings(settingsFile.parse(file))),
    );
    const options = entries.map(([name, value]) => [toSettingKey(name), value]);
    return pickSettings(Object.fromEntries(options), data.path);
  } catch (error) {
    const isMalformed = !(error instanceof MesozooError) || error.cause instanceof SyntaxError;
    if (!isMalformed && error.code !== 'BAD_ARGUMENT') throw error;
    const reason = isMalformed ? 'expected a JSON object of strings and numbers' : error.message;
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${path} is invalid (${reason}): correct it, or delete it and give "mesozoo up" all options again`,
    );
  }
}

/** Throws WRONG_DATA_DIRECTORY. */
export function readSettings(data: DataDirectory): Settings {
  return readSettingsFile(data) ?? {};
}

export function readSavedAddress(data: DataDirectory): string | undefined {
  return readSettings(data).address as string | undefined;
}

export function writeSettingsFile(data: DataDirectory, settings: Settings): void {
  const write = (name: string, some: Settings) =>
    data.write(
      name,
      Object.fromEntries(Object.entries(some).map(([key, value]) => [toOptionName(key), value])),
    );
  const { known, newer } = splitSettings(settings);
  // A new directory has no cluster yet, and so no release to roll back to.
  const mayRollBack = isOlderMinorRelease(
    data.readCluster()?.version ?? '',
    LATEST_CLUSTER_VERSION,
  );
  const isSplit = mayRollBack && Object.keys(newer).length > 0;
  write(SETTINGS_FILE, isSplit ? known : settings);
  if (isSplit) write(NEWER_SETTINGS_FILE, newer);
  for (const name of SPLIT_SETTINGS_FILES)
    if (!isSplit || name !== NEWER_SETTINGS_FILE) rmSync(data.resolve(name), { force: true });
}

/** Separates the settings that `release` or a later one has added from those known before it. */
export function splitSettings(
  settings: Settings,
  release = LATEST_CLUSTER_VERSION,
): { known: Settings; newer: Settings } {
  const pick = (isNewer: boolean) =>
    Object.fromEntries(
      Object.entries(settings).filter(
        ([key]) => isOlderMinorRelease(findSetting(key)?.since ?? '1.0', release) !== isNewer,
      ),
    );
  return { known: pick(false), newer: pick(true) };
}

/** Keeps the commands of other hosts away from the directory, if it is shared. */
export function claimForThisHost(data: DataDirectory): void {
  if (readOwner(data.path) !== hostname()) data.writeText(HOSTNAME_FILE, `${hostname()}\n`);
}

/** Returns the settings among the options, with paths resolved in `directory`. Throws BAD_ARGUMENT. */
export function pickSettings(options: RawOptions, directory = '.'): Settings {
  const keys = settingKeys.filter((key) => options[key] !== undefined);
  // `off` is no path, but the value with which `--docker-socket` disables Docker. An empty value
  // would become `directory` itself, instead of being refused.
  const toAbsolute = (key: string, value: unknown) =>
    findSetting(key)?.isPath && typeof value === 'string' && !['', 'off'].includes(value)
      ? resolve(directory, value.replace(/^file:\/\//, ''))
      : value;
  const parsed = parseUpOptions(
    Object.fromEntries(keys.map((key) => [key, toAbsolute(key, options[key])])),
  );
  return Object.fromEntries(keys.map((key) => [key, parsed[key]]));
}

/** Applies the options of a command, including `--unset`. Throws BAD_ARGUMENT. */
export function changeSettings(saved: Settings, options: RawOptions): Settings {
  const settings = { ...saved, ...pickSettings(options) };
  for (const name of (options.unset as string | undefined)?.split(',') ?? []) {
    const key = toSettingKey(name);
    if (options[key] !== undefined)
      throw new MesozooError('BAD_ARGUMENT', `use either --${name} or --unset ${name}, not both`);
    delete settings[key];
  }
  return settings;
}

function toSettingKey(name: string): string {
  const key = settingKeys.find((each) => toOptionName(each) === name);
  if (key !== undefined) return key;
  const names = settingKeys.map(toOptionName);
  const hint = didYouMean(name, names) || ` The settings are ${names.join(', ')}.`;
  throw new MesozooError('BAD_ARGUMENT', `${JSON.stringify(name)} is not a setting.${hint}`);
}

/** Formats options that have values as a command line. */
export function formatArguments(options: RawOptions): string[] {
  return Object.entries(options).flatMap(([key, value]) =>
    value === undefined ? [] : [`--${toOptionName(key)}`, String(value)],
  );
}

/** Builds the arguments of an unattended `mesozoo up`, which takes its settings from the file. */
export function buildUpArguments(data: DataDirectory): string[] {
  return ['up', '--data', data.path, '--no-example', '--no-link'];
}
