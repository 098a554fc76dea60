/**
 * `mesozoo up --at-boot` hands a data directory to systemd; `mesozoo down --not-at-boot` removes
 * the unit again.
 */

import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { MesozooError } from '#protocol/core/errors.ts';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import { succeeds, tryReadText } from '#runtime/basics/try-read.ts';
import { makeTraversable } from '#runtime/storage/traversable.ts';
import { stopSupervisor } from '../children/stop-cluster.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { buildUpArguments, type Settings, writeSettingsFile } from '../config/settings.ts';
import { isAlive } from '../core/process-identity.ts';
import { which } from '../core/programs.ts';
import type { Reporter } from '../core/reporter.ts';
import { KEEP_TASKS_SIGNAL } from '../core/stop-policy.ts';
import { waitUntil } from '../core/wait.ts';
import { Systemd } from './systemd.ts';
import {
  getInstallTarget,
  listSavedSettings,
  parseArguments,
  renderEnvironment,
  renderUnit,
} from './unit.ts';

const program = fileURLToPath(new URL('../../cli/mesozoo', import.meta.url));
const ENVIRONMENT_FILE = 'at-boot.env';
/** Contains the start time of the last supervisor that became ready. */
const READY_FILE = 'ready';
const READY_MS = 120_000;
const POLL_MS = 200;

export interface UnitStart {
  readonly settings: Settings;
  /** The settings to return to if the unit does not start. */
  readonly saved: Settings;
  readonly coords: number | undefined;
}

/**
 * Writes, enables and starts the unit. A supervisor that is already running is stopped first; its
 * tasks keep running. Resolves with true when the cluster is ready, and with false if systemd is
 * not running, in which case nothing is started. Rejects with MISSING_PROGRAM without systemd,
 * WRONG_DATA_DIRECTORY if another account owns the data, and UNAVAILABLE if the unit does not
 * start.
 */
export async function startAtBoot(
  data: DataDirectory,
  start: UnitStart,
  reporter: Reporter,
): Promise<boolean> {
  const systemd = new Systemd();
  const isNew = systemd.findUnit(data.path) === undefined;
  const savedEnvironment = tryReadText(data.resolve(ENVIRONMENT_FILE)) ?? '';
  const environment = renderEnvironment(process.env, savedEnvironment);
  const unit = writeUnit(systemd, data, environment, start.coords);
  reporter.success('at boot', join(systemd.directory, unit));
  const variables = listSavedSettings(environment);
  if (variables.length > 0)
    reporter.success(
      'saved',
      `${variables.join(', ')} for the unit, in ${data.resolve(ENVIRONMENT_FILE)}`,
    );
  const username = getCurrentAccount();
  if (systemd.scope === 'user' && !systemd.enableLinger(username))
    reporter.error(
      `the cluster runs only while ${username} is logged in; to change that, run as root: loginctl enable-linger ${username}`,
    );
  if (!systemd.isRunning()) {
    reporter.warn('systemd is not running; the unit will start at the next boot');
    return false;
  }
  systemd.systemctl('daemon-reload');
  systemd.systemctl('stop', unit);
  await stopSupervisor(data, KEEP_TASKS_SIGNAL, reporter);
  // Every start of the unit is alike, so this one cannot bring its settings as options.
  writeSettingsFile(data, start.settings);
  try {
    systemd.systemctl('start', unit);
    await waitUntilReady(systemd, unit, data);
  } catch (error) {
    // A unit that is running but slow may still become ready, so it keeps the new settings. One
    // that has exited would fail again at every boot, so we restore what was there before.
    if (isActive(systemd, unit)) throw error;
    writeSettingsFile(data, start.saved);
    writeFileSync(data.resolve(ENVIRONMENT_FILE), savedEnvironment, { mode: 0o600 });
    if (isNew) removeUnit(data);
    throw error;
  }
  reporter.success('running', data.readProcesses().natsUrl);
  reporter.line();
  reporter.line(`Logs:       ${systemd.formatCommand('journalctl', '-u', unit)}`);
  reporter.line(
    `Upgrade:    ${systemd.formatCommand('systemctl', 'restart', unit)}   (tasks keep running)`,
  );
  reporter.line(`Uninstall:  mesozoo down --not-at-boot --data ${JSON.stringify(data.path)}`);
  return true;
}

/** Signals to a waiting `mesozoo up --at-boot` that this supervisor is ready. */
export function writeReadyFile(data: DataDirectory): void {
  if (!existsSync(data.resolve(ENVIRONMENT_FILE))) return;
  // The supervisor reports a full disk elsewhere. The waiting command will then time out.
  succeeds(() =>
    writeFileSync(data.resolve(READY_FILE), data.readProcesses().supervisor?.startedAt ?? ''),
  );
}

/**
 * Stops the unit after the cluster has been stopped, so that systemd does not restart it.
 * `shouldRemove` also deletes the unit. Returns false if there is none.
 */
export function stopAtBoot(
  data: DataDirectory,
  shouldRemove: boolean,
  reporter: Reporter,
): boolean {
  const systemd = new Systemd();
  const unit = systemd.findUnit(data.path);
  if (unit === undefined) return false;
  // The unit may be waiting to restart.
  if (systemd.isRunning()) systemd.systemctl('stop', unit);
  if (shouldRemove) {
    removeUnit(data);
    reporter.success('removed', join(systemd.directory, unit));
  } else {
    const start = systemd.formatCommand('systemctl', 'start', unit);
    reporter.line(
      `mesozoo starts again at boot, or with "${start}". Use --not-at-boot to remove the unit.`,
    );
  }
  return true;
}

/**
 * Deletes the unit, if there is one, without stopping it. Throws MISSING_PROGRAM if systemctl
 * fails.
 */
export function removeUnit(data: DataDirectory): void {
  const systemd = new Systemd();
  const unit = systemd.findUnit(data.path);
  if (unit === undefined) return;
  // The supervisor of a host that has left may be deleting the same files concurrently.
  rmSync(join(systemd.directory, `${getInstallTarget(systemd.scope)}.wants`, unit), {
    force: true,
  });
  rmSync(join(systemd.directory, unit), { force: true });
  for (const name of [ENVIRONMENT_FILE, READY_FILE]) rmSync(data.resolve(name), { force: true });
  if (systemd.isRunning()) systemd.systemctl('daemon-reload');
}

/** Returns the arguments of the `mesozoo` command in the directory's unit, or none without a unit. */
export function readUnitArguments(data: DataDirectory): string[] {
  // Avoids a look into a home that may not answer.
  if (!existsSync(data.resolve(ENVIRONMENT_FILE))) return [];
  const systemd = new Systemd();
  const unit = systemd.findUnit(data.path);
  return unit ? parseArguments(readFileSync(join(systemd.directory, unit), 'utf8')) : [];
}

/** Returns the name of the unit. */
function writeUnit(
  systemd: Systemd,
  data: DataDirectory,
  environment: string,
  coords?: number,
): string {
  if (which('systemctl') === undefined)
    throw new MesozooError(
      'MISSING_PROGRAM',
      `--at-boot requires systemd, which this host does not have: configure its init system to run "${program} up --data ${data.path}"`,
    );
  const owner = statSync(data.path, { throwIfNoEntry: false })?.uid;
  if (owner !== undefined && owner !== process.getuid?.())
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${data.path} belongs to another account (uid ${owner}): run --at-boot as that account`,
    );
  // Refuses the data of another release before that release's unit is replaced.
  data.readCluster();
  const environmentFile = data.resolve(ENVIRONMENT_FILE);
  const command = [program, ...buildUpArguments(data)] as const;
  const unit = systemd.findUnit(data.path) ?? findFreeUnitName(systemd.directory);
  const text = renderUnit({
    name: unit,
    scope: systemd.scope,
    data: data.path,
    environmentFile,
    command,
  });
  if (coords === undefined) makeTraversable(data.path);
  else data.openCluster(coords);
  writeFileSync(environmentFile, environment, { mode: 0o600 });
  mkdirSync(systemd.directory, { recursive: true });
  writeFileSync(join(systemd.directory, unit), text, { mode: 0o644 });
  systemd.systemctl('enable', '--no-reload', unit);
  return unit;
}

function findFreeUnitName(directory: string): string {
  for (let number = 1; ; number += 1) {
    const name = number === 1 ? 'mesozoo.service' : `mesozoo-${number}.service`;
    if (!existsSync(join(directory, name))) return name;
  }
}

async function waitUntilReady(systemd: Systemd, unit: string, data: DataDirectory): Promise<void> {
  const logCommand = systemd.formatCommand('journalctl', '-u', unit);
  const isUp = () => {
    if (isReady(data)) return true;
    if (isActive(systemd, unit)) return false;
    systemd.systemctl('stop', unit);
    throw new MesozooError('UNAVAILABLE', `${unit} exited immediately: see "${logCommand}"`);
  };
  if (await waitUntil(isUp, { timeoutMs: READY_MS, pollMs: POLL_MS })) return;
  throw new MesozooError(
    'UNAVAILABLE',
    `${unit} is running but not ready yet: see "${logCommand}"`,
  );
}

function isActive(systemd: Systemd, unit: string): boolean {
  return systemd.systemctl('show', '--property=ActiveState', '--value', unit) === 'active';
}

function isReady(data: DataDirectory): boolean {
  const { supervisor } = data.readProcesses();
  if (supervisor === undefined || !isAlive(supervisor)) return false;
  const file = data.resolve(READY_FILE);
  return existsSync(file) && readFileSync(file, 'utf8') === supervisor.startedAt;
}
