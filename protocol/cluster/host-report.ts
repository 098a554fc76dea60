/**
 * What each server and supervisor tells the leading master about its host. A report is complete, and
 * replaces its sender's last one, so it may be lost or repeated.
 */
import { z } from 'zod';
import type { ProblemCode } from './problems.ts';

export const REPORT_INTERVAL_MS = 10_000;
export const FINDINGS_MAX = 16;
export const FINDING_LENGTH_MAX = 400;
/** The source that reports on a host's scheduled backups. */
export const BACKUP_SOURCE = 'backups';

const BACKUP_REMEDY =
  'repair the directory, the passphrase file or the task history, or run "mesozoo backup schedule" again on that host';

/** The codes that a host may report. The remedies are the leader's, since a host may be hostile. */
export const hostRemedies = {
  DISK_FILLING: 'delete files on that disk, or enlarge it',
  CLOCK_SKEW: 'synchronize the clocks, for example with "timedatectl set-ntp true"',
  CERTIFICATE_EXPIRING:
    "replace the certificate; if the cluster has issued it, see that host's clock and its supervisor's log",
  BACKUP_FAILING: BACKUP_REMEDY,
  BACKUP_OVERDUE: BACKUP_REMEDY,
  INSTALLATION_MISSING:
    'restore the file, or run "mesozoo down" and "mesozoo up" on that host from a complete installation',
  SERVER_FAILING: 'run "mesozoo doctor" on that host',
} as const satisfies Partial<Record<ProblemCode, string>>;

const hostFinding = z.object({
  code: z.enum(Object.keys(hostRemedies) as (keyof typeof hostRemedies)[]),
  severity: z.enum(['degraded', 'warning']),
  /** Such as a device number. All processes of a host use the same key for the same thing. */
  key: z.string().max(64),
  /** Continues "on host NAME, ". */
  message: z
    .string()
    .max(FINDING_LENGTH_MAX)
    .transform((text) => text.replace(/\p{C}+/gu, ' ')),
});
export type HostFinding = z.output<typeof hostFinding>;

const name = z.string().regex(/^[\w.-]{1,255}$/);

export const hostReport = z.object({
  /** Under a supervisor, the name in `host ls` or `FIRST_HOST`. Otherwise the machine's name. */
  host: name,
  isSupervised: z.boolean(),
  /** Tells the senders on one host apart, and outlasts a restart. */
  source: name,
  /** The sender's clock when it sent the report. */
  wallMs: z.number().min(0).max(Number.MAX_SAFE_INTEGER),
  /** The leader adds one about the clock before it stores a report. */
  findings: z.array(hostFinding).max(FINDINGS_MAX + 1),
});
export type HostReport = z.output<typeof hostReport>;
