/**
 * `mesozoo up --at-boot` hands a data directory to systemd; `mesozoo down --not-at-boot` removes
 * the unit again.
 */

import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { MesozooError } from '#protocol/core/errors.ts';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import { makeTraversable } from '#runtime/storage/traversable.ts';
import { stopSupervisor } from '../children/stop-cluster.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { isAlive } from '../core/process-identity.ts';
import { which } from '../core/programs.ts';
import type { Reporter } from '../core/reporter.ts';
import { KEEP_TASKS_SIGNAL } from '../core/stop-policy.ts';
import { Systemd } from './systemd.ts';
import { getInstallTarget, renderEnvironment, renderUnit } from './unit.ts';

const program = fileURLToPath(new URL('../../cli/mesozoo', import.meta.url));
const ENVIRONMENT_FILE = 'at-boot.env';
/** Contains the start time of the last supervisor that became ready. */
const READY_FILE = 'ready';
const READY_MS = 120_000;
const POLL_MS = 200;

/** The options of `mesozoo up` as commander returns them. */
type RawOptions = Readonly<Record<string, unknown>>;

/**
 * Writes, enables and starts the unit. A supervisor that is already running is stopped first; its
 * tasks keep running. Resolves with true when the cluster is ready, and with false if systemd is
 * not running, in which case nothing is started. Rejects with MISSING_PROGRAM without systemd,
 * WRONG_DATA_DIRECTORY if another account owns the data, and UNAVAILABLE if the unit does not
 * start.
 */
export async function startAtBoot(
  data: DataDirectory,
  rawOptions: RawOptions,
  reporter: Reporter,
): Promise<boolean> {
  const systemd = new Systemd();
  const unit = writeUnit(systemd, data, rawOptions);
  reporter.success('at boot', join(systemd.directory, unit));
  const username = getCurrentAccount();
  if (systemd.scope === 'user' && !systemd.enableLinger(username))
    reporter.error(
      `the cluster runs only while ${username} is logged in; to change that, run as root: loginctl enable-linger ${username}`,
    );
  if (!systemd.isRunning()) {
    reporter.error('systemd is not running; the unit will start at the next boot');
    return false;
  }
  systemd.systemctl('daemon-reload');
  systemd.systemctl('stop', unit);
  await stopSupervisor(data, KEEP_TASKS_SIGNAL, reporter);
  systemd.systemctl('start', unit);
  await waitUntilReady(systemd, unit, data);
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
  try {
    writeFileSync(data.resolve(READY_FILE), data.readProcesses().supervisor?.startedAt ?? '');
  } catch {
    // The disk is full, which the supervisor reports elsewhere. The waiting command will time out.
  }
}

/**
 * Stops the unit after the cluster has been stopped, so that systemd does not restart it.
 * `shouldRemove` also deletes the unit.
 */
export function stopAtBoot(data: DataDirectory, shouldRemove: boolean, reporter: Reporter): void {
  const systemd = new Systemd();
  const unit = systemd.findUnit(data.path);
  if (unit === undefined) return;
  // The unit may be waiting to restart.
  if (systemd.isRunning()) systemd.systemctl('stop', unit);
  if (shouldRemove) {
    removeUnit(data);
    reporter.success('removed', join(systemd.directory, unit));
  } else {
    const start = systemd.formatCommand('systemctl', 'start', unit);
    reporter.line(
      `The cluster starts again at boot, or with "${start}". Use --not-at-boot to remove the unit.`,
    );
  }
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

/** Builds the arguments of an unattended `mesozoo up` that works from any directory. */
export function buildUpArguments(data: DataDirectory, rawOptions: RawOptions): string[] {
  // --coords applies only to the first start, and would be rejected after `mesozoo coord add`.
  const { atBoot, detach, example, link, data: _, coords, ...forwarded } = rawOptions;
  const options = Object.entries(forwarded).flatMap(([name, value]) => {
    const flag = name.replace(/[A-Z]/g, (upper) => `-${upper.toLowerCase()}`);
    if (typeof value === 'boolean') return [value ? `--${flag}` : `--no-${flag}`];
    if (value === undefined) return [];
    return [
      `--${flag}`,
      isPath(name, String(value))
        ? resolve(String(value).replace(/^file:\/\//, ''))
        : String(value),
    ];
  });
  return ['up', '--data', data.path, '--no-example', '--no-link', ...options];
}

const isPath = (name: string, value: string) =>
  ['zooCfg', 'credentials', 'dockerSocket'].includes(name) && value !== 'off';

/** Returns the name of the unit. */
function writeUnit(systemd: Systemd, data: DataDirectory, rawOptions: RawOptions): string {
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
  const command = [program, ...buildUpArguments(data, rawOptions)] as const;
  const unit = systemd.findUnit(data.path) ?? findFreeUnitName(systemd.directory);
  const text = renderUnit({
    name: unit,
    scope: systemd.scope,
    data: data.path,
    environmentFile,
    command,
  });
  if (rawOptions.coords === undefined) makeTraversable(data.path);
  else data.openCluster(Number(rawOptions.coords));
  writeFileSync(environmentFile, renderEnvironment(process.env), { mode: 0o600 });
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
  const deadlineMs = performance.now() + READY_MS;
  while (!isReady(data)) {
    if (systemd.systemctl('show', '--property=ActiveState', '--value', unit) !== 'active') {
      systemd.systemctl('stop', unit);
      throw new MesozooError('UNAVAILABLE', `${unit} exited immediately: see "${logCommand}"`);
    }
    if (performance.now() > deadlineMs)
      throw new MesozooError(
        'UNAVAILABLE',
        `${unit} is running but not ready yet: see "${logCommand}"`,
      );
    await pause(POLL_MS);
  }
}

function isReady(data: DataDirectory): boolean {
  const { supervisor } = data.readProcesses();
  if (supervisor === undefined || !isAlive(supervisor)) return false;
  const file = data.resolve(READY_FILE);
  return existsSync(file) && readFileSync(file, 'utf8') === supervisor.startedAt;
}
