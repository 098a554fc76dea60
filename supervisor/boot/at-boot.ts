/** `mesozoo up --at-boot` gives a data directory to systemd; `mesozoo down --not-at-boot` takes it back. */
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { stopSupervisor } from '../../cli/up/down.ts';
import type { Terminal } from '../../cli/up/terminal.ts';
import { MesozooError } from '../../protocol/core/errors.ts';
import { makePassable } from '../../runtime/agent/host/passable.ts';
import { isAlive } from '../children/process-identity.ts';
import { KEEP_TASKS_SIGNAL } from '../cluster.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { which } from '../nats/nats-server.ts';
import { Systemd } from './systemd.ts';
import { environmentText, targetOf, unitText } from './unit.ts';

const program = fileURLToPath(new URL('../../cli/mesozoo', import.meta.url));
const ENVIRONMENT_FILE = 'at-boot.env';
/** Holds when the supervisor that became ready last was started. */
const READY_FILE = 'ready';
const READY_MS = 120_000;
const LOOK_MS = 200;

/** Of `up`, as commander gives them. */
type Given = Readonly<Record<string, unknown>>;

/**
 * Writes and enables the unit, and has systemd start it; a supervisor that runs there makes way, and its tasks go on.
 * Resolves with true when the cluster is ready; with false where systemd does not run, and nothing was started. Rejects
 * with MISSING_PROGRAM without systemd, WRONG_DATA_DIRECTORY for another account's data, UNAVAILABLE if it does not start.
 */
export async function startAtBoot(
  data: DataDirectory,
  given: Given,
  terminal: Terminal,
): Promise<boolean> {
  const systemd = new Systemd();
  const unit = writeUnit(systemd, data, given);
  terminal.done('at boot', join(systemd.directory, unit));
  const { username } = userInfo();
  if (systemd.scope === 'user' && !systemd.linger(username))
    terminal.problem(
      `it runs only while ${username} is logged in, until root has said: loginctl enable-linger ${username}`,
    );
  if (!systemd.isRunning()) {
    terminal.problem('systemd does not answer here now: the unit is for the next boot');
    return false;
  }
  systemd.systemctl('daemon-reload');
  systemd.systemctl('stop', unit);
  await stopSupervisor(data, KEEP_TASKS_SIGNAL, terminal);
  systemd.systemctl('start', unit);
  await untilReady(systemd, unit, data);
  terminal.done('running', data.processes().natsUrl);
  terminal.line();
  terminal.line('Its page        mesozoo page');
  terminal.line(`Its words       ${systemd.command('journalctl', '-u', unit)}`);
  terminal.line(`Upgrade         ${systemd.command('systemctl', 'restart', unit)}   (tasks go on)`);
  terminal.line(`Take it back    mesozoo down --not-at-boot --data ${JSON.stringify(data.path)}`);
  return true;
}

/** For the supervisor, when all has come up. */
export function noteReady(data: DataDirectory): void {
  if (!existsSync(data.of(ENVIRONMENT_FILE))) return;
  try {
    writeFileSync(data.of(READY_FILE), data.processes().supervisor?.startedAt ?? '');
  } catch {
    // The disk is full, which the supervisor tells; who waits for this file gives up in time.
  }
}

/** After the cluster was stopped: systemd is not to start it again now, and with `forGood` at no boot either. */
export function stopAtBoot(data: DataDirectory, forGood: boolean, terminal: Terminal): void {
  const systemd = new Systemd();
  const unit = systemd.unitOf(data.path);
  if (unit === undefined) return;
  // It may be waiting to try again.
  if (systemd.isRunning()) systemd.systemctl('stop', unit);
  if (forGood) {
    removeUnit(data);
    terminal.done('removed', join(systemd.directory, unit));
  } else {
    const start = systemd.command('systemctl', 'start', unit);
    terminal.line(`It starts again at boot, or with "${start}"; --not-at-boot ends that.`);
  }
}

/** Where there is one; stops nothing. Throws MISSING_PROGRAM where systemctl fails. */
export function removeUnit(data: DataDirectory): void {
  const systemd = new Systemd();
  const unit = systemd.unitOf(data.path);
  if (unit === undefined) return;
  // A supervisor whose machine has left does this too, perhaps at the same time.
  rmSync(join(systemd.directory, `${targetOf(systemd.scope)}.wants`, unit), { force: true });
  rmSync(join(systemd.directory, unit), { force: true });
  for (const name of [ENVIRONMENT_FILE, READY_FILE]) rmSync(data.of(name), { force: true });
  if (systemd.isRunning()) systemd.systemctl('daemon-reload');
}

/** The words of `up` for a start from any directory with nobody looking on. */
export function upArguments(data: DataDirectory, given: Given): string[] {
  // The number of coords holds for the first start only, and would be refused after `mesozoo coord add`.
  const { atBoot, detach, example, link, data: _, coords, ...passed } = given;
  const options = Object.entries(passed).flatMap(([name, value]) => {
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

/** Gives its name. */
function writeUnit(systemd: Systemd, data: DataDirectory, given: Given): string {
  if (which('systemctl') === undefined)
    throw new MesozooError(
      'MISSING_PROGRAM',
      `--at-boot needs systemd, which this machine has not: let its own init run "${program} up --data ${data.path}"`,
    );
  const owner = statSync(data.path, { throwIfNoEntry: false })?.uid;
  if (owner !== undefined && owner !== process.getuid?.())
    throw new MesozooError(
      'WRONG_DATA_DIRECTORY',
      `${data.path} belongs to another account (${owner}): give --at-boot as that one`,
    );
  const environmentFile = data.of(ENVIRONMENT_FILE);
  const command = [program, ...upArguments(data, given)] as const;
  const text = unitText({ scope: systemd.scope, data: data.path, environmentFile, command });
  const unit = systemd.unitOf(data.path) ?? freeName(systemd.directory);
  if (given.coords === undefined) makePassable(data.path);
  else data.openCluster(Number(given.coords));
  writeFileSync(environmentFile, environmentText(process.env), { mode: 0o600 });
  mkdirSync(systemd.directory, { recursive: true });
  writeFileSync(join(systemd.directory, unit), text, { mode: 0o644 });
  systemd.systemctl('enable', '--no-reload', unit);
  return unit;
}

function freeName(directory: string): string {
  for (let number = 1; ; number += 1) {
    const name = number === 1 ? 'mesozoo.service' : `mesozoo-${number}.service`;
    if (!existsSync(join(directory, name))) return name;
  }
}

async function untilReady(systemd: Systemd, unit: string, data: DataDirectory): Promise<void> {
  const words = systemd.command('journalctl', '-u', unit);
  const deadlineMs = performance.now() + READY_MS;
  while (!isReady(data)) {
    if (systemd.systemctl('show', '--property=ActiveState', '--value', unit) !== 'active') {
      systemd.systemctl('stop', unit);
      throw new MesozooError('UNAVAILABLE', `${unit} has ended at once: "${words}" says why`);
    }
    if (performance.now() > deadlineMs)
      throw new MesozooError(
        'UNAVAILABLE',
        `${unit} runs, but is not ready yet: "${words}" says what it waits for`,
      );
    await pause(LOOK_MS);
  }
}

function isReady(data: DataDirectory): boolean {
  const { supervisor } = data.processes();
  if (supervisor === undefined || !isAlive(supervisor)) return false;
  const file = data.of(READY_FILE);
  return existsSync(file) && readFileSync(file, 'utf8') === supervisor.startedAt;
}
