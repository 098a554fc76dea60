/** Stores the state of a process's trusted clock in `clock.json`. */
import { globSync, readFileSync, statSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { type ClockState, RetentionClock } from '#actors/core/retention-clock.ts';
import type { Logger } from '#actors/ports/actor.ts';
import { readBootId } from '../agent/linux/proc.ts';
import { systemClock } from '../basics/clock.ts';

const storedClock = z.object({
  bootId: z.string(),
  wallMs: z.number(),
  uptimeMs: z.number(),
  watchedMs: z.number(),
  steps: z.array(z.object({ sizeMs: z.number(), leftMs: z.number() })),
});

/**
 * The caller must hold the lock of `directory`, and await `close` before it releases that. A master
 * must call this before it opens its history, which changes the times of files.
 */
export function openTrustedClock(directory: string, log: Logger) {
  const path = join(directory, 'clock.json');
  const bootId = readBootId();
  let writing = Promise.resolve();
  const save = (state: ClockState) => {
    const text = JSON.stringify({ ...state, bootId });
    writing = writing
      .then(() => writeFile(`${path}.new`, text, { flush: true, mode: 0o600 }))
      .then(() => rename(`${path}.new`, path))
      .catch((error) => log.warn('cannot store the trusted time', { path, error }));
  };
  const stored = readState(path, bootId) ?? estimateState(directory);
  const clock = new RetentionClock(systemClock, { stored, save });
  const close = () => {
    clock.save();
    return writing;
  };
  return { clock, close };
}

function readState(path: string, bootId: string): ClockState | undefined {
  try {
    const stored = storedClock.parse(JSON.parse(readFileSync(path, 'utf8')));
    return stored.bootId === bootId ? stored : { ...stored, uptimeMs: undefined };
  } catch {
    // This is the first start, or the file is damaged.
    return undefined;
  }
}

/**
 * Takes the last write for the last reading, as after an upgrade from release 1.3. An idle history is
 * not written, but closing it changes the directory.
 */
function estimateState(directory: string): ClockState | undefined {
  const names = globSync(['clock.json', 'history.sqlite*'], { cwd: directory });
  if (names.length === 0) return undefined;
  const times = ['.', ...names].map((name) => statSync(join(directory, name)).mtimeMs);
  return { wallMs: Math.max(...times), watchedMs: 0, steps: [] };
}
