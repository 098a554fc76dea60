/** The steps for a coord's files. */

/** Format 2 is that of release 1.0, and of a disk that 1.1 or 1.2 has created and not yet used. */
export function upgradeIdentity(stored: { readonly format: number }): unknown {
  return stored.format === 2 ? { ...stored, format: 3, clusterVersion: '1.0' } : stored;
}

/** Releases 1.0 and 1.1 wrote log entries and snapshots in format 1, which has no ballot. */
export function hasBallot(format: number): boolean {
  return format > 1;
}
