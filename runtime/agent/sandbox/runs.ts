/** The records of a run (layout.ts), in which the wrapper stores the start and the exit (wrapper.pl). */

import { lstatSync, mkdirSync, readFileSync, readlinkSync, symlinkSync, unlinkSync } from 'node:fs';
import type { ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { succeeds, tryRead } from '../../basics/try-read.ts';
import { getSignalName } from '../linux/signals.ts';
import { getRecordPath, getWorkDirectory, listRuns } from './layout.ts';
import { parseLimitation } from './limitation.ts';

export interface StartRecord {
  readonly run: string;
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

/** Returns the start record of an earlier launch, whether or not its command still runs. */
export function findStarted(sandbox: string): StartRecord | undefined {
  for (const run of listRuns(sandbox)) {
    const started = readStarted(run);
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
  const [last] = listRuns(sandbox);
  if (last === undefined) return undefined;
  try {
    mkdirSync(getRecordPath(last, 'started'));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
  return findStarted(sandbox);
}

/** Returns undefined while the command runs, or if its wrapper was killed. */
export function readEnd(run: string, isRebooted = false): ExitRecord | undefined {
  return readEndRecord(getRecordPath(run, 'exit'), isRebooted);
}

/**
 * For a run whose wrapper has died without an exit record. Returns how a long command had ended,
 * if the wrapper was cleaning up after it or syncing its files.
 */
export function readResult(run: string, isRebooted: boolean): ExitRecord | undefined {
  const record = readEndRecord(getRecordPath(run, 'result'), isRebooted);
  if (!isRebooted || record?.end.kind !== 'exited' || record.end.exitCode !== 0) return record;
  return { ...record, end: { ...record.end, mayLackFiles: true } };
}

function readEndRecord(path: string, isRebooted: boolean): ExitRecord | undefined {
  const record = lstatSync(path, { throwIfNoEntry: false });
  return record && parseEnd(readlinkSync(path), Math.floor(record.mtimeMs), isRebooted);
}

/** Returns when the exit was recorded or, as after a power cut, the output was last written. */
export function readSandboxEndMs(sandbox: string): number | undefined {
  try {
    const work = getWorkDirectory(sandbox);
    const exits = listRuns(sandbox).map((run) => getRecordPath(run, 'exit'));
    const times = [...exits, work, `${work}/stdout`, `${work}/stderr`].map(
      (path) => lstatSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0,
    );
    return Math.max(...times) || undefined;
  } catch {
    // The task has made its directory unreadable. Its age then counts from the agent's start.
    return undefined;
  }
}

/**
 * Returns the pid of the process that copies a terminal's output to its file (terminal.sh);
 * undefined without a terminal.
 */
export function readRelayPid(run: string): number | undefined {
  return Number(readIfExists(getRecordPath(run, 'relay-pid'))) || undefined;
}

/**
 * During a grace period, the wrapper waits for the command's remaining processes instead of killing
 * them.
 */
export function setGrace(run: string, isActive: boolean): void {
  try {
    if (isActive) symlinkSync('given', getRecordPath(run, 'grace'));
    else unlinkSync(getRecordPath(run, 'grace'));
  } catch {
    // The marker is already in that state, or the disk is full. The signal is sent regardless.
  }
}

/** See `Processes.stopNotes`. The target of a short link is stored in its inode. */
export function writeStopNote(sandbox: string, cause: string): void {
  // The first cause stays. Where no note can be written, the wrapper records no exit either.
  succeeds(() => symlinkSync(cause, getRecordPath(findStarted(sandbox)!.run, 'stop')));
}

export function readStopNote(sandbox: string): string | undefined {
  return tryRead(() => readlinkSync(getRecordPath(findStarted(sandbox)!.run, 'stop')));
}

export function hasGrace(run: string): boolean {
  return lstatSync(getRecordPath(run, 'grace'), { throwIfNoEntry: false }) !== undefined;
}

/**
 * Parses the text after `ended` in wrapper.pl's reply. `isRebooted` says that the record is from an
 * earlier boot.
 */
export function parseEnd(record: string, atMs?: number, isRebooted = false): ExitRecord {
  const end = parseProcessEnd(record);
  // The wrapper appends systemd's state of the host, `up` or `stopping`. A host without systemd
  // gives no answer. There we assume a shutdown if the command died of the signals that init sends,
  // and the host has rebooted since.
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
    run,
    identity: { pid: Number(pid), startedAt: `${startTime}@${bootId}` },
    startTime: Number(startTime),
    bootId,
    wrapperPid: Number(parent),
  };
}

export function readStarted(run: string): StartRecord | undefined {
  const path = getRecordPath(run, 'started');
  const claim = lstatSync(path, { throwIfNoEntry: false });
  return claim?.isSymbolicLink() ? parseStarted(run, readlinkSync(path)) : undefined;
}

function readIfExists(path: string): string | undefined {
  try {
    return readFileSync(path, 'latin1');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}
