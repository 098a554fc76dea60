/** Checks and prints the settings of a start, and saves them once it is ready. */
import { accessSync, constants, existsSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { MesozooError } from '#protocol/core/errors.ts';
import { findIntendedName } from '#protocol/resources/names.ts';
import { readCredentials } from '#runtime/auth/credentials.ts';
import { readUnitArguments } from '#supervisor/boot/at-boot.ts';
import type { DataDirectory } from '#supervisor/config/data-directory.ts';
import type { UpOptions } from '#supervisor/config/options.ts';
import { SETTINGS_FILE, type Settings, writeSettingsFile } from '#supervisor/config/settings.ts';
import { readZooCfgFile } from '#supervisor/config/zoo-cfg-file.ts';
import {
  findDefaultData,
  findOtherHost,
  listJoinedData,
  suggestRoot,
} from '#supervisor/core/default-data.ts';
import type { Reporter } from '#supervisor/core/reporter.ts';
import { describeOpenAccess, describeSettings } from '#supervisor/diagnostics/settings-checks.ts';
import { readEnrollment } from '#supervisor/hosts/model/enrollment.ts';
import type { StartPlan } from '#supervisor/start/plan.ts';
import { handover } from '#supervisor/upgrade/handover.ts';

/** Whether this process has the command line of the unit that `--at-boot` wrote. */
export function isUnitStart(data: DataDirectory): boolean {
  return (
    handover === undefined && isDeepStrictEqual(process.argv.slice(2), readUnitArguments(data))
  );
}

/**
 * Throws BAD_ARGUMENT. What is saved already must still start: a missing health check only makes the
 * agent unhealthy, and a misspelled key of zoo.cfg gets a warning.
 */
export function assertUsableFiles(
  { zooCfg, credentials, healthCheck, resources }: UpOptions,
  saved: Settings,
): void {
  const typo = zooCfg === undefined ? undefined : readZooCfgFile(zooCfg).typo;
  if (typo !== undefined && zooCfg !== saved.zooCfg) throw new MesozooError('BAD_ARGUMENT', typo);
  const names = resources === saved.resources ? [] : resources?.match(/[^;:\s]+(?=\s*:)/g);
  const standard = names?.map(findIntendedName).find(Boolean);
  if (standard !== undefined)
    throw new MesozooError(
      'BAD_ARGUMENT',
      `--resources is for custom resources, and no task could ask for one that is named like "${standard}": choose another name`,
    );
  if (credentials !== undefined) readCredentials(credentials);
  if (healthCheck === undefined || healthCheck === saved.healthCheck) return;
  try {
    accessSync(healthCheck, constants.X_OK);
  } catch (cause) {
    throw new MesozooError(
      'BAD_ARGUMENT',
      `--health-check: ${healthCheck} cannot be run: name an executable file`,
      { cause },
    );
  }
}

export function printSettings(data: DataDirectory, plan: StartPlan, reporter: Reporter): void {
  // A multi-host cluster keeps its port offset even without the setting.
  const text = describeSettings(data, { ...plan.settings, portOffset: plan.options.portOffset });
  if (text !== undefined) reporter.line(`Settings: ${text}`);
  for (const access of describeOpenAccess(data, plan.options)) reporter.line(`Open: ${access}`);
  if (plan.isUnitOutdated)
    reporter.line(
      `warning: ${SETTINGS_FILE} overrides the options in the systemd unit: update the unit with "mesozoo up --at-boot"`,
    );
  if (data.exists() || readEnrollment(data) || data.path !== findDefaultData()) return;
  const advice = suggestRoot();
  if (advice !== undefined) reporter.line(`warning: this starts a new cluster. ${advice}`);
  for (const path of listJoinedData().filter(findOtherHost))
    reporter.line(
      `warning: this starts a new cluster. If this host was called ${findOtherHost(path)}, stop it, and start with --data ${path}`,
    );
}

/** Reports a failure, because a full disk must not stop a cluster that is ready. */
export function saveSettings(data: DataDirectory, plan: StartPlan, reporter: Reporter): void {
  try {
    if (plan.hasChanges || !existsSync(data.resolve(SETTINGS_FILE)))
      writeSettingsFile(data, plan.settings);
  } catch (error) {
    reporter.warn(
      `cannot save the settings in ${data.path} (${(error as Error).message}): repeat this start's options at the next one`,
    );
  }
}
