/**
 * The directory layout of one sandbox. `work` belongs to the command: it is the working directory,
 * and holds stdout and stderr. Beside it, each launch has a `run.<n>` directory that the command
 * cannot access, where the wrapper records the start and the exit (wrapper.pl). A second run exists
 * only if the first was interrupted before it started anything.
 */

import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { ProcessEnd, ProcessIdentity } from '../../../actors/ports/processes.ts';
import { makeTraversable } from '../../storage/traversable.ts';
import { getSignalName } from '../linux/signals.ts';
import { parseLimitation } from './limitation.ts';

export interface StartRecord {
  readonly runDirectory: string;
  readonly identity: ProcessIdentity;
  readonly startTime: number;
  readonly bootId: string;
  readonly wrapperPid: number;
}

export interface ExitRecord {
  readonly end: ProcessEnd;
  /** The wrapper has ensured that no process of the command remains. */
  readonly isClean: boolean;
}

/**
 * Paths on the launch path are concatenated, because `join` normalizes them character by character.
 */
export function getWorkDirectory(sandbox: string): string {
  return `${sandbox}/work`;
}

/** Returns the start record of an earlier launch, whether or not its command still runs. */
export function findStarted(sandbox: string): StartRecord | undefined {
  for (const number of runNumbers(sandbox)) {
    const started = readStarted(runDirectory(sandbox, number));
    if (started !== undefined) return started;
  }
  return undefined;
}

/**
 * Like `findStarted`, but if nothing was started, fences off any wrapper that is still starting.
 * Both sides create the name `started`, the wrapper as a link and the agent as a directory, and
 * only one can succeed.
 */
export function findOrFence(sandbox: string): StartRecord | undefined {
  const [last] = runNumbers(sandbox);
  if (last === undefined) return undefined;
  try {
    mkdirSync(join(runDirectory(sandbox, last), 'started'));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
  return findStarted(sandbox);
}

/** Creates the next run directory, and the sandbox if it is missing. */
export function createRun(sandbox: string): string {
  const [last = 0] = runNumbers(sandbox);
  const directory = runDirectory(sandbox, last + 1);
  makeTraversable(sandbox);
  mkdirSync(directory, { mode: 0o700 });
  mkdirSync(getWorkDirectory(sandbox), { recursive: true, mode: 0o700 });
  return directory;
}

/** Returns undefined while the command runs, or if its wrapper was killed. */
export function readEnd(run: string, isRebooted = false): ExitRecord | undefined {
  const path = join(run, 'exit');
  const record = lstatSync(path, { throwIfNoEntry: false });
  return record && parseEnd(readlinkSync(path), Math.floor(record.mtimeMs), isRebooted);
}

/**
 * Returns the pid of the process that copies a terminal's output to its file (terminal.sh);
 * undefined without a terminal.
 */
export function readRelayPid(run: string): number | undefined {
  return Number(readIfExists(join(run, 'relay-pid'))) || undefined;
}

/**
 * During a grace period, the wrapper waits for the command's remaining processes instead of killing
 * them.
 */
export function setGrace(run: string, isActive: boolean): void {
  try {
    if (isActive) symlinkSync('given', join(run, 'grace'));
    else unlinkSync(join(run, 'grace'));
  } catch {
    // The marker is already in that state, or the disk is full. The signal is sent regardless.
  }
}

export function hasGrace(run: string): boolean {
  return lstatSync(join(run, 'grace'), { throwIfNoEntry: false }) !== undefined;
}

/**
 * Makes a run's names unique: the wrapper of an earlier run may still be active, and removes its
 * own.
 */
export function getRunSuffix(run: string): string {
  return run.endsWith('/run.1') ? '' : `@${run.slice(run.lastIndexOf('.') + 1)}`;
}

/** Returns the name of a run's cgroups. The prefix avoids collisions with control files. */
export function getCgroupName(run: string): string {
  return `task-${basename(dirname(run))}${getRunSuffix(run)}`;
}

export function getRunOfCgroup(root: string, name: string): string {
  const [sandbox, number = 1] = name.slice('task-'.length).split('@');
  return runDirectory(join(root, sandbox!), Number(number));
}

/**
 * Parses the text after `ended` in wrapper.pl's reply. `isRebooted` says that the record is from an
 * earlier boot.
 */
export function parseEnd(record: string, atMs?: number, isRebooted = false): ExitRecord {
  const end = parseProcessEnd(record);
  // A host without systemd gives no answer, and a wrapper of 1.0.0 does not ask.
  const seemsShutDown =
    isRebooted &&
    !record.endsWith(' up') &&
    end.kind === 'signalled' &&
    ['SIGTERM', 'SIGHUP'].includes(end.signal);
  const duringShutdown = record.endsWith(' stopping') || seemsShutDown;
  return {
    end: { ...end, ...(atMs && { atMs }), ...(duringShutdown && { duringShutdown }) },
    isClean: record.includes(' clean'),
  };
}

function parseProcessEnd(record: string): ProcessEnd {
  const limitation = parseLimitation(record);
  const [status = 0, microseconds = 0, memKiB] = record.split(' ').map(Number);
  const signal = getSignalName(status - 128);
  const used = memKiB !== undefined && {
    cpuSeconds: Math.round(microseconds / 1000) / 1000,
    memBytesMax: memKiB * 1024,
    ...(limitation && { limitation }),
  };
  return signal === undefined
    ? { kind: 'exited', exitCode: status, ...used }
    : { kind: 'signalled', signal, ...used };
}

/** Parses `PID TIME PARENT BOOT`. */
export function parseStarted(run: string, record: string): StartRecord {
  const [pid, startTime, parent, bootId = 'unknown'] = record.split(' ');
  return {
    runDirectory: run,
    identity: { pid: Number(pid), startedAt: `${startTime}@${bootId}` },
    startTime: Number(startTime),
    bootId,
    wrapperPid: Number(parent),
  };
}

export function readStarted(run: string): StartRecord | undefined {
  const path = join(run, 'started');
  const claim = lstatSync(path, { throwIfNoEntry: false });
  return claim?.isSymbolicLink() ? parseStarted(run, readlinkSync(path)) : undefined;
}

/** Returns the run numbers, latest first. */
function runNumbers(sandbox: string): number[] {
  if (lstatSync(sandbox, { throwIfNoEntry: false }) === undefined) return [];
  return readdirSync(sandbox)
    .filter((name) => name.startsWith('run.'))
    .map((name) => Number(name.slice('run.'.length)))
    .sort((a, b) => b - a);
}

function runDirectory(sandbox: string, number: number): string {
  return `${sandbox}/run.${number}`;
}

function readIfExists(path: string): string | undefined {
  try {
    return readFileSync(path, 'latin1');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}
