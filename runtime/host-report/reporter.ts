/** Sends a process's reports to whichever master leads (actors/master/problems/host-reports.ts). */
import { hostname } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import {
  FINDING_LENGTH_MAX,
  FINDINGS_MAX,
  type HostFinding,
  type HostReport,
  REPORT_INTERVAL_MS,
} from '#protocol/cluster/host-report.ts';
import { pack } from '#protocol/core/codec.ts';

export interface HostReporterOptions {
  /** Undefined without a supervisor. */
  readonly supervisedHost: string | undefined;
  readonly source: string;
  /**
   * Gets its last result. Resolves with undefined while it cannot tell, so that the leader keeps
   * what it has. Must not reject.
   */
  inspect(previous: readonly HostFinding[]): Promise<HostFinding[] | undefined>;
  publish(payload: Uint8Array): void;
}

/** Runs as long as the process. Inspections do not overlap, so a hanging disk takes one thread. */
export async function runHostReporter(options: HostReporterOptions): Promise<never> {
  const { supervisedHost, source } = options;
  const host = supervisedHost ?? hostname().replace(/[^\w.-]/g, '_');
  const sender = { host, source, isSupervised: supervisedHost !== undefined };
  let found: HostFinding[] | undefined;
  for (;;) {
    await pause(REPORT_INTERVAL_MS, undefined, { ref: false });
    found = await options.inspect(found ?? []);
    if (found === undefined) continue;
    const findings = found
      .slice(0, FINDINGS_MAX)
      .map((finding) => ({ ...finding, message: finding.message.slice(0, FINDING_LENGTH_MAX) }));
    options.publish(pack({ ...sender, wallMs: Date.now(), findings } satisfies HostReport));
  }
}
