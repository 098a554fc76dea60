/**
 * Scheduled backups. `mesozoo backup schedule` writes `backup.json`, and the supervisor runs
 * `mesozoo backup save` whenever the newest file is too old.
 */
import { execFile } from 'node:child_process';
import { statSync } from 'node:fs';
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { z } from 'zod';
import { FINDING_LENGTH_MAX, type HostFinding } from '#protocol/cluster/host-report.ts';
import { formatDuration } from '#protocol/core/format.ts';
import { lowerPriority } from '#runtime/basics/cpu-priority.ts';
import { succeeds, tryRead, tryReadText } from '#runtime/basics/try-read.ts';
import { applySecretOverrides, type DataDirectory } from '../config/data-directory.ts';
import { getKeyring } from '../config/keyring.ts';
import { formatFileTime } from '../config/replacement.ts';
import type { Reporter } from '../core/reporter.ts';
import { hashSecret, INCOMPLETE_SUFFIX } from './backup-file.ts';
import { findRestoreObstacle } from './restorability.ts';

export const SCHEDULE_FILE = 'backup.json';
/** Has the Unix milliseconds of the newest backup, for the time when its directory is away. */
const LAST_SUCCESS_FILE = 'last-backup.json';
const CHECK_INTERVAL_MS = 10_000;
/** A failed attempt is followed by a pause of this many times its duration. */
const RETRY_FACTOR = 10;
const RETRY_MS_MAX = 60_000;
const FAILURES_PER_LOG_LINE = 30;
/** A suspend makes the last backup old. It is overdue only once the next was tried for this long. */
const OVERDUE_GRACE_MS = 20_000;
const SAVE_TIMEOUT_MS = 3_600_000;
const SUFFIX = '.backup';

const scheduleSchema = z.object({
  directory: z.string(),
  everySeconds: z.number().positive(),
  keep: z.int().min(1),
  passphraseFile: z.string().optional(),
  /** Set if the operator keeps the secrets elsewhere: `hashNewestSecret` at that time. */
  keptSecretSha256: z.string().optional(),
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

/** Identifies the newest generation of the secrets, which a copy must have to serve in a restore. */
export function hashNewestSecret(data: DataDirectory): string {
  return hashSecret(getKeyring(applySecretOverrides(data.loadSecrets())).known.at(-1)!);
}

/** Returns why the schedule's backups could not be restored after the loss of this disk. */
export function explainUnrestorable(data: DataDirectory): string | undefined {
  const schedule = readSchedule(data);
  if (schedule === undefined) return undefined;
  const { passphraseFile, keptSecretSha256 } = schedule;
  const isOutdated = passphraseFile === undefined && keptSecretSha256 !== hashNewestSecret(data);
  if (keptSecretSha256 !== undefined && !isOutdated) return undefined;
  const obstacle =
    keptSecretSha256 === undefined
      ? findRestoreObstacle(data, passphraseFile)
      : `the secrets were rotated: copy ${data.secretsPath} to the other machine, and schedule them again`;
  return (
    obstacle &&
    `the scheduled backups could not be restored after the loss of this disk, because ${obstacle}`
  );
}

/** The attempts under one schedule. Times are monotonic. */
interface Progress {
  /** The text of the schedule's file. */
  readonly schedule: string;
  /** Infinite during an attempt. */
  nextAttemptAtMs: number;
  /** When the first attempt after the last success began. */
  tryingSinceMs?: number | undefined;
  hasSucceeded?: true;
  /** Why the last attempt failed, and how many have in a row. */
  failure?: { readonly reason: string; readonly count: number } | undefined;
}

export class BackupScheduler {
  private readonly data: DataDirectory;
  private readonly reporter: Pick<Reporter, 'warn'>;
  private readonly signal: AbortSignal;
  private progress: Progress | undefined;

  constructor(data: DataDirectory, reporter: Pick<Reporter, 'warn'>, signal: AbortSignal) {
    this.data = data;
    this.reporter = reporter;
    this.signal = signal;
  }

  /** Runs until the signal aborts. */
  start(): void {
    void this.check();
    setInterval(() => this.check(), CHECK_INTERVAL_MS).unref();
  }

  /** Saves a backup if one is due, and no attempt is under way. Never rejects. */
  async check(save = this.save): Promise<void> {
    const { data, signal } = this;
    const [schedule, startMs] = [tryReadText(data.resolve(SCHEDULE_FILE)) ?? '', performance.now()];
    // A new schedule does not wait for the last attempt, which may hang on a dead file server.
    if (this.progress?.schedule !== schedule) this.progress = { schedule, nextAttemptAtMs: 0 };
    const { progress } = this;
    if (signal.aborted || startMs < progress.nextAttemptAtMs) return;
    progress.nextAttemptAtMs = Infinity;
    progress.tryingSinceMs ??= startMs;
    try {
      const savedAtMs = await saveIfDue(data, save);
      // A full data disk is a problem of its own, and no failure of the backup.
      if (savedAtMs !== undefined && savedAtMs !== this.readLastSuccessMs())
        succeeds(() => data.write(LAST_SUCCESS_FILE, savedAtMs));
      if (this.progress === progress)
        this.progress = { schedule, nextAttemptAtMs: 0, hasSucceeded: true };
    } catch (error) {
      const { stderr, message } = error as Error & { stderr?: string };
      const reason = stderr?.trim().replace(/^mesozoo: /, '') || message;
      const count = (progress.failure?.count ?? 0) + 1;
      if (!signal.aborted && count % FAILURES_PER_LOG_LINE === 1)
        this.reporter.warn(`the scheduled backup failed: ${reason}`);
      progress.failure = { reason, count };
      const endMs = performance.now();
      progress.nextAttemptAtMs = endMs + Math.min(RETRY_FACTOR * (endMs - startMs), RETRY_MS_MAX);
    }
  }

  /**
   * Returns undefined until the first attempts have an outcome. The leader then keeps the last
   * report, so that a restart does not look like a repair.
   */
  inspect(): HostFinding[] | undefined {
    const findings = this.inspectAttempts();
    const message = tryRead(() => explainUnrestorable(this.data))?.slice(0, FINDING_LENGTH_MAX);
    if (findings === undefined || message === undefined) return findings;
    return [...findings, { code: 'BACKUP_FAILING', severity: 'warning', key: 'secrets', message }];
  }

  private inspectAttempts(): HostFinding[] | undefined {
    if (this.progress === undefined) return undefined;
    const { tryingSinceMs, failure, hasSucceeded } = this.progress;
    const otherwise = hasSucceeded ? [] : undefined;
    if (tryingSinceMs === undefined) return [];
    // A single failure may be due to an election.
    const isFailing = failure !== undefined && failure.count > 1;
    if (!isFailing && performance.now() - tryingSinceMs < OVERDUE_GRACE_MS) return otherwise;
    // An invalid schedule has no timetable. It is reported as a failure.
    const findings = tryRead(() => this.findOverdue()) ?? [];
    if (isFailing) {
      const message = `the scheduled backup fails (${failure.reason})`;
      findings.push({ code: 'BACKUP_FAILING', severity: 'warning', key: '', message });
    }
    return findings.length > 0 ? findings : otherwise;
  }

  private findOverdue(): HostFinding[] {
    const { everySeconds, directory } = readSchedule(this.data)!;
    const sinceMs = this.readLastSuccessMs() ?? statSync(this.data.resolve(SCHEDULE_FILE)).mtimeMs;
    const [ageMs, everyMs] = [getAgeMs(sinceMs), everySeconds * 1000];
    if (ageMs < everyMs + Math.min(everyMs, SAVE_TIMEOUT_MS)) return [];
    const message = `no backup has succeeded for ${formatDuration(ageMs)}, although one is due every ${formatDuration(everyMs)} in ${directory}`;
    return [{ code: 'BACKUP_OVERDUE', severity: 'degraded', key: '', message }];
  }

  private readLastSuccessMs(): number | undefined {
    return tryRead(() => z.number().parse(this.data.read(LAST_SUCCESS_FILE)));
  }

  private readonly save = (path: string, { passphraseFile }: BackupSchedule): Promise<unknown> => {
    const program = fileURLToPath(new URL('../../cli/launcher/mesozoo.mjs', import.meta.url));
    const args = [program, 'backup', 'save', path, '--data', this.data.path];
    // A backup that lacks secrets is better than none, and `inspect` reports the lack.
    args.push('--secrets-kept-elsewhere');
    if (passphraseFile !== undefined) args.push('--passphrase-file', passphraseFile);
    // A process of its own, because it loads the whole tree.
    const running = promisify(execFile)(process.execPath, args, {
      signal: this.signal,
      timeout: SAVE_TIMEOUT_MS,
    });
    lowerPriority(running.child);
    return running;
  };
}

/** A time in the future, from a clock that was ahead, must not count as recent until then. */
function getAgeMs(atMs: number): number {
  return Math.abs(Date.now() - atMs);
}

/**
 * Returns the time in a backup's name, or NaN. The file's own time may be a file server's. If that
 * clock differed from ours, we would save at every check, and soon have deleted all older backups.
 */
function parseSavedAtMs(path: string): number {
  const [, year, month, day, hour, minute, second] =
    /-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)([\d.]+)Z[^/]*$/.exec(path) ?? [];
  return Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
}

/**
 * Deletes old backups only after a new one is complete, and only those of this cluster. Nothing
 * here blocks on the directory: it may be on an unreachable file server. Resolves with the Unix
 * milliseconds of the current backup, or undefined without a schedule.
 */
export async function saveIfDue(
  data: DataDirectory,
  save: (path: string, schedule: BackupSchedule) => Promise<unknown>,
): Promise<number | undefined> {
  const schedule = readSchedule(data);
  if (schedule === undefined) return undefined;
  const { directory, everySeconds, keep } = schedule;
  const prefix = `${data.readCluster()!.clusterId}-`;
  const files = (await readdir(directory))
    .filter((name) => name.startsWith(prefix))
    .map((name) => join(directory, name))
    .sort()
    .reverse();
  const backups = files.filter((path) => path.endsWith(SUFFIX));
  for (const atMs of backups.map(parseSavedAtMs))
    if (getAgeMs(atMs) < everySeconds * 1000) return atMs;
  // A save that was killed leaves its partial directory. None can still be running after this time.
  for (const path of files)
    if (path.includes(`${SUFFIX}.partial-`) && getAgeMs(parseSavedAtMs(path)) > SAVE_TIMEOUT_MS)
      await rm(path, { recursive: true });
  const saved = join(directory, prefix + formatFileTime(Date.now()) + SUFFIX);
  const incomplete = files.filter((path) => path.endsWith(INCOMPLETE_SUFFIX));
  try {
    await save(saved, schedule);
  } catch (error) {
    await pruneIncomplete(saved + INCOMPLETE_SUFFIX, incomplete, schedule);
    throw error;
  }
  // A file that was saved while the clock was ahead would otherwise stay the newest, and displace
  // every later backup. It is older than those, so it is deleted first.
  const newestFirst = [
    ...backups.filter((path) => path < saved),
    ...backups.filter((path) => path > saved),
  ];
  const expired = newestFirst.slice(keep - 1);
  // An incomplete backup goes once `keep` whole ones are newer.
  const oldestKept = [saved, ...newestFirst][keep - 1] ?? '';
  for (const path of [...expired, ...incomplete.filter((one) => one < oldestKept)])
    await rm(path, { force: true });
  return parseSavedAtMs(saved);
}

/**
 * A failed attempt may leave an incomplete backup, and is repeated every minute. These files follow
 * the schedule's interval and count on their own, so that they displace no whole backup.
 */
async function pruneIncomplete(
  added: string,
  earlier: readonly string[],
  { everySeconds, keep }: BackupSchedule,
): Promise<void> {
  if (!(await stat(added).catch(() => undefined))) return;
  const isDue = earlier.every((path) => getAgeMs(parseSavedAtMs(path)) >= everySeconds * 1000);
  for (const path of isDue ? earlier.slice(keep - 1) : [added]) await rm(path, { force: true });
}
