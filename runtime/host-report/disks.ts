/** Decides whether a disk is a problem, for the hosts' reports and for `mesozoo doctor`. */
import type { StatsFs } from 'node:fs';
import { stat, statfs } from 'node:fs/promises';
import type { HostFinding } from '#protocol/cluster/host-report.ts';
import { formatMebibytes } from '#protocol/core/format.ts';
import { MIB } from '#protocol/core/units.ts';

/**
 * A disk is at a level if at most this share of it is free, and at most this size: a tenth of a
 * large disk is plenty. Below 10 % and 5 GiB, an agent begins to delete output early, so a person
 * must hear of the disk before that.
 */
const LOW = { share: 0.15, freeMib: 8 * 1024 };
const CRITICAL = { share: 0.03, freeMib: 32 * 1024 };
/** A level ends only with this many times its free space, so that a disk at the limit does not flap. */
const HYSTERESIS = 1.2;

export interface DiskUse {
  readonly path: string;
  /** A coord stops on a full disk, so a critical one degrades the cluster. */
  readonly hasCoord: boolean;
}

/** `previous` is the severity that the disk had at its last assessment. */
export function assessDisk(
  { path, hasCoord }: DiskUse,
  { blocks, bfree, bavail, bsize, files, ffree }: StatsFs,
  previous?: HostFinding['severity'],
): Pick<HostFinding, 'severity' | 'message'> | undefined {
  const freeMib = (bavail * bsize) / MIB;
  // As in `df`, the blocks that are reserved for root count as neither used nor free.
  const freeShare = bavail / (blocks - bfree + bavail);
  // Some file systems, such as btrfs, have no fixed number of inodes, and report 0.
  const freeInodeShare = files > 0 ? ffree / files : 1;
  const describe = (level: typeof LOW, wasReached: boolean) => {
    const factor = wasReached ? HYSTERESIS : 1;
    if (freeShare <= level.share * factor && freeMib <= level.freeMib * factor)
      return `the disk of ${path} is ${Math.round(100 - 100 * freeShare)} % full (${formatMebibytes(freeMib)} free)`;
    if (freeInodeShare > level.share * factor) return undefined;
    return `the disk of ${path} has only ${ffree} of ${files} inodes free`;
  };
  const criticalSeverity = hasCoord ? 'degraded' : 'warning';
  const critical = describe(CRITICAL, previous === criticalSeverity);
  if (critical !== undefined) return { severity: criticalSeverity, message: critical };
  const low = describe(LOW, previous !== undefined);
  return low === undefined ? undefined : { severity: 'warning', message: low };
}

/** Resolves with at most one finding, whose key is the device. Never rejects. */
export async function inspectDisk(
  use: DiskUse,
  previous: readonly HostFinding[],
): Promise<HostFinding[]> {
  try {
    const key = String((await stat(use.path)).dev);
    const severity = previous.find((finding) => finding.key === key)?.severity;
    const found = assessDisk(use, await statfs(use.path), severity);
    return found === undefined ? [] : [{ code: 'DISK_FILLING', key, ...found }];
  } catch (error) {
    const message = `a data directory cannot be read (${(error as Error).message})`;
    return [{ code: 'SERVER_FAILING', severity: 'warning', key: 'data', message }];
  }
}
