/**
 * Scheduled backups. `mesozoo backup schedule` writes `backup.json`, and the supervisor runs
 * `mesozoo backup save` whenever the newest file is too old. The files are the only state.
 */
import { execFile } from 'node:child_process';
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { z } from 'zod';
import { lowerPriority } from '#runtime/basics/cpu-priority.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { formatFileTime } from '../config/replacement.ts';
import type { Reporter } from '../core/reporter.ts';

export const SCHEDULE_FILE = 'backup.json';
const CHECK_INTERVAL_MS = 10_000;
const RETRY_MS = 60_000;
const SAVE_TIMEOUT_MS = 3_600_000;
const SUFFIX = '.backup';

const scheduleSchema = z.object({
  directory: z.string(),
  everySeconds: z.number().positive(),
  keep: z.int().min(1),
  passphraseFile: z.string().optional(),
});
export type BackupSchedule = z.infer<typeof scheduleSchema>;

/** Throws WRONG_DATA_DIRECTORY. */
export function readSchedule(data: DataDirectory): BackupSchedule | undefined {
  return data.readValid(
    SCHEDULE_FILE,
    scheduleSchema,
    'run "mesozoo backup schedule DIRECTORY" again',
  );
}

/** Runs until `signal` aborts. */
export async function runScheduledBackups(
  data: DataDirectory,
  reporter: Reporter,
  signal: AbortSignal,
): Promise<void> {
  const save = (path: string, { passphraseFile }: BackupSchedule) => {
    const program = fileURLToPath(new URL('../../cli/launcher/mesozoo.mjs', import.meta.url));
    const args = [program, 'backup', 'save', path, '--data', data.path];
    if (passphraseFile !== undefined) args.push('--passphrase-file', passphraseFile);
    // A process of its own, because it loads the whole tree.
    const running = promisify(execFile)(process.execPath, args, {
      signal,
      timeout: SAVE_TIMEOUT_MS,
    });
    lowerPriority(running.child);
    return running;
  };
  while (!signal.aborted) {
    try {
      await saveIfDue(data, save);
      await pause(CHECK_INTERVAL_MS, undefined, { ref: false });
    } catch (error) {
      const { stderr, message } = error as Error & { stderr?: string };
      if (!signal.aborted)
        reporter.error(`the scheduled backup failed: ${stderr?.trim() || message}`);
      await pause(RETRY_MS, undefined, { ref: false });
    }
  }
}

/**
 * Deletes old backups only after a new one is complete, and only those of this cluster. Nothing
 * here blocks on the directory: it may be on an unreachable file server.
 */
export async function saveIfDue(
  data: DataDirectory,
  save: (path: string, schedule: BackupSchedule) => Promise<unknown>,
): Promise<void> {
  const schedule = readSchedule(data);
  if (schedule === undefined) return;
  const { directory, everySeconds, keep } = schedule;
  const prefix = `${data.readCluster()!.clusterId}-`;
  const files = (await readdir(directory))
    .filter((name) => name.startsWith(prefix))
    .map((name) => join(directory, name))
    .sort()
    .reverse();
  // A file from the future, saved while the clock was ahead, must not count as recent until then.
  const getAgeMs = async (path: string) => Math.abs(Date.now() - (await stat(path)).mtimeMs);
  const backups = files.filter((path) => path.endsWith(SUFFIX));
  for (const path of backups) if ((await getAgeMs(path)) < everySeconds * 1000) return;
  // A save that was killed leaves its partial directory. None can still be running after this time.
  for (const path of files)
    if (path.includes(`${SUFFIX}.partial-`) && (await getAgeMs(path)) > SAVE_TIMEOUT_MS)
      await rm(path, { recursive: true });
  const saved = join(directory, prefix + formatFileTime(Date.now()) + SUFFIX);
  await save(saved, schedule);
  // A file that was saved while the clock was ahead would otherwise stay the newest, and displace
  // every later backup. It is older than those, so it is deleted first.
  const newestFirst = [
    ...backups.filter((path) => path < saved),
    ...backups.filter((path) => path > saved),
  ];
  for (const path of newestFirst.slice(keep - 1)) await rm(path, { force: true });
}
