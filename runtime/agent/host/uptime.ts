import { readlinkSync } from 'node:fs';
import { rename, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Uptime, UptimeRecord } from '#actors/agent/model/run-time.ts';
import { tryRead } from '../../basics/try-read.ts';
import { readBootId } from '../linux/proc.ts';

const SAVE_INTERVAL_MS = 5000;

const thisBoot = readBootId();

/** `hrtime` is CLOCK_MONOTONIC, which all processes of a host share. */
export function readUptime(): Uptime {
  return { bootId: thisBoot, ms: Number(process.hrtime.bigint() / 1_000_000n) };
}

/**
 * The record is a symbolic link in the agent's data directory. A file system writes a link with its
 * journal, within seconds, whereas a file's content would need a sync.
 */
export function openUptimeRecord(data: string): UptimeRecord {
  const path = join(data, 'uptime');
  let savedMs = Number.NEGATIVE_INFINITY;
  const replace = async ({ bootId, ms }: Uptime) => {
    await rm(`${path}.new`, { force: true });
    await symlink(`${ms}@${bootId}`, `${path}.new`);
    await rename(`${path}.new`, path);
  };
  return {
    previous: readRecord(path),
    save() {
      const uptime = readUptime();
      if (uptime.ms - savedMs < SAVE_INTERVAL_MS) return;
      savedMs = uptime.ms;
      // On a full disk, a lost attempt only reports too short a run time.
      replace(uptime).catch(() => undefined);
    },
  };
}

function readRecord(path: string): Uptime | undefined {
  // The link is missing until an attempt has run.
  const [, ms, bootId] = /^(\d+)@(.+)$/.exec(tryRead(() => readlinkSync(path)) ?? '') ?? [];
  return bootId === undefined ? undefined : { bootId, ms: Number(ms) };
}
