/**
 * Records the running processes in `processes.json`, so that `mesozoo down` and the next start can
 * find them.
 */

import type { ChildRecord, DataDirectory, ProcessesRecord } from '../config/data-directory.ts';
import { claimForThisHost } from '../config/settings.ts';
import { readStartTime } from '../core/process-identity.ts';
import type { Reporter } from '../core/reporter.ts';

const RETRY_DELAY_MS = 1_000;

export class ProcessRecorder {
  private readonly data: DataDirectory;
  private readonly reporter: Reporter;
  private readonly portOffset: number;
  private retryTimer: NodeJS.Timeout | undefined;
  private hasReportedFailure = false;

  constructor(data: DataDirectory, reporter: Reporter, portOffset: number) {
    this.data = data;
    this.reporter = reporter;
    this.portOffset = portOffset;
  }

  /**
   * Records the supervisor, its children and, once the cluster has started, the cluster's address.
   */
  record(
    children: readonly ChildRecord[],
    cluster?: { readonly natsUrl: string },
    zooCfg?: string,
  ): void {
    const startedAt = readStartTime(process.pid);
    this.write({
      ...(startedAt !== undefined && { supervisor: { pid: process.pid, startedAt } }),
      ...(cluster !== undefined && {
        natsUrl: cluster.natsUrl,
        portOffset: this.portOffset,
        ...(zooCfg !== undefined && { zooCfg }),
      }),
      children: [...children],
    });
  }

  /** Records that nothing is running. */
  clear(): void {
    this.write({ children: [] });
  }

  /**
   * A full disk must not stop the supervisor, so a failed write is reported and retried until it
   * succeeds.
   */
  private write(record: ProcessesRecord): void {
    clearTimeout(this.retryTimer);
    try {
      this.data.recordProcesses(record);
      claimForThisHost(this.data);
    } catch (error) {
      this.reportFailure(error);
      this.retryTimer = setTimeout(() => this.write(record), RETRY_DELAY_MS);
    }
  }

  /** Reports only the first failure. */
  reportFailure(error: unknown): void {
    if (this.hasReportedFailure) return;
    this.hasReportedFailure = true;
    this.reporter.warn(
      `cannot record the running processes in ${this.data.path} (${(error as Error).message}): ` +
        'the cluster keeps running, and the write will be retried',
    );
  }
}
