/**
 * The directories of one sandbox. `work` is the command's own: its working directory, with stdout and stderr. Beside
 * it each launch has a `run.<n>`, out of the command's reach, where the wrapper notes what it does (wrapper.pl).
 * There is a second run only where the first was stopped before it started anything.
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
import type { ProcessEnd, ProcessIdentity } from '../../../../actors/ports/processes.ts';
import { makePassable } from '../../host/passable.ts';
import { limitationOf } from '../limitation.ts';
import { parseStat } from '../linux/proc.ts';
import { signalName } from '../linux/signals.ts';

export interface Started {
  readonly runDirectory: string;
  readonly identity: ProcessIdentity;
  readonly startTime: number;
  readonly bootId: string;
  readonly wrapperPid: number;
}

export interface EndNote {
  readonly end: ProcessEnd;
  /** The wrapper has seen to it that nothing of the command is left. */
  readonly isClean: boolean;
}

/** Paths that each launch needs are put together by hand: `join` reads them letter by letter. */
export function workDirectory(sandbox: string): string {
  return `${sandbox}/work`;
}

/** What an earlier launch started, whether it still runs or not. */
export function findStarted(sandbox: string): Started | undefined {
  for (const number of runNumbers(sandbox)) {
    const started = readStarted(runDirectory(sandbox, number));
    if (started !== undefined) return started;
  }
  return undefined;
}

/**
 * The same, and where nothing was started, makes sure that no wrapper which is still on its way will start anything.
 * Both sides claim the name `started`, the wrapper as a link and we as a directory: only one can have it.
 */
export function findOrPrevent(sandbox: string): Started | undefined {
  const [last] = runNumbers(sandbox);
  if (last === undefined) return undefined;
  try {
    mkdirSync(join(runDirectory(sandbox, last), 'started'));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
  return findStarted(sandbox);
}

/** A directory for one more launch; makes the sandbox where it is missing. */
export function newRun(sandbox: string): string {
  const [last = 0] = runNumbers(sandbox);
  const directory = runDirectory(sandbox, last + 1);
  makePassable(sandbox);
  mkdirSync(directory, { mode: 0o700 });
  mkdirSync(workDirectory(sandbox), { recursive: true, mode: 0o700 });
  return directory;
}

/** Undefined while the command runs, and when its wrapper was killed. */
export function readEnd(run: string): EndNote | undefined {
  const path = join(run, 'exit');
  const note = lstatSync(path, { throwIfNoEntry: false });
  if (note === undefined) return undefined;
  if (note.isSymbolicLink()) return parseEnd(readlinkSync(path), Math.floor(note.mtimeMs));
  // Earlier versions wrote a file, with the status alone.
  const content = readIfThere(path);
  return content?.endsWith('\n') ? parseEnd(content) : undefined;
}

/** The pid of the process that carries a terminal's output to its file (terminal.sh); undefined without a terminal. */
export function readCarrier(run: string): number | undefined {
  return Number(readIfThere(join(run, 'carrier'))) || undefined;
}

/** While a run has a grace, what its command leaves behind is waited for instead of killed. */
export function setGrace(run: string, isGiven: boolean): void {
  try {
    if (isGiven) symlinkSync('given', join(run, 'grace'));
    else unlinkSync(join(run, 'grace'));
  } catch {
    // It is so already, or the disk is full: the signal is sent all the same.
  }
}

export function hasGrace(run: string): boolean {
  return lstatSync(join(run, 'grace'), { throwIfNoEntry: false }) !== undefined;
}

/** For names of what a run makes: the wrapper of an earlier run may still be on its way, and clears its own away. */
export function suffixOf(run: string): string {
  return run.endsWith('/run.1') ? '' : `@${run.slice(run.lastIndexOf('.') + 1)}`;
}

/** Of its cgroups. No file of a controller begins so. */
export function groupNameOf(run: string): string {
  return `task-${basename(dirname(run))}${suffixOf(run)}`;
}

export function runOfGroup(root: string, name: string): string {
  const [sandbox, number = 1] = name.slice('task-'.length).split('@');
  return runDirectory(join(root, sandbox!), Number(number));
}

/** What follows `ended` in wrapper.pl. */
export function parseEnd(note: string, atMs?: number): EndNote {
  return { end: { ...endOf(note), ...(atMs && { atMs }) }, isClean: note.includes(' clean') };
}

function endOf(note: string): ProcessEnd {
  const limitation = limitationOf(note);
  const [status = 0, microseconds = 0, memKiB] = note.split(' ').map(Number);
  const signal = signalName(status - 128);
  const used = memKiB !== undefined && {
    cpuSeconds: Math.round(microseconds / 1000) / 1000,
    memBytesMax: memKiB * 1024,
    ...(limitation && { limitation }),
  };
  return signal === undefined
    ? { kind: 'exited', exitCode: status, ...used }
    : { kind: 'signalled', signal, ...used };
}

/** `PID TIME PARENT BOOT` */
export function parseStarted(run: string, note: string): Started {
  const [pid, startTime, parent, bootId = 'unknown'] = note.split(' ');
  return {
    runDirectory: run,
    identity: { pid: Number(pid), startedAt: `${startTime}@${bootId}` },
    startTime: Number(startTime),
    bootId,
    wrapperPid: Number(parent),
  };
}

export function readStarted(run: string): Started | undefined {
  const path = join(run, 'started');
  const claim = lstatSync(path, { throwIfNoEntry: false });
  if (claim === undefined || claim.isDirectory()) return undefined;
  return parseStarted(run, claim.isSymbolicLink() ? readlinkSync(path) : formerNote(run));
}

/** Earlier versions claimed with an empty file, and wrote the boot id and /proc/self/stat beside it. */
function formerNote(run: string): string {
  const candidate = readIfThere(join(run, 'candidate')) ?? '';
  const space = candidate.indexOf(' ');
  const stat = parseStat(candidate.slice(space + 1));
  // Only a crash of the machine can lose one of the two: what ran is gone then, and this says so.
  if (stat === undefined) return '0 0 0';
  return `${stat.pid} ${stat.startTime} ${stat.parent} ${candidate.slice(0, space)}`;
}

/** The last one first. */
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

function readIfThere(path: string): string | undefined {
  try {
    return readFileSync(path, 'latin1');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}
