/**
 * Runs a reconciliation function on demand, never concurrently with itself, and retries it until it
 * succeeds.
 */
import { MesozooError } from '#protocol/core/errors.ts';

const RETRY_DELAY_MS = 500;
/**
 * This many consecutive failures go unreported, since transient ones (an election, for example) are
 * normal.
 */
const SILENT_FAILURES = 10;

export class Reconciler {
  private readonly reconcile: () => Promise<unknown>;
  private readonly reportError: (message: string) => void;
  private last: Promise<void> = Promise.resolve();
  /** The queued run, which has not started yet. All callers until then share it. */
  private next: Promise<void> | undefined;
  private timer: NodeJS.Timeout | undefined;
  private failures = 0;
  private isStopped = false;

  /** `reconcile` resolves with `again` to be run again after a delay. */
  constructor(reconcile: () => Promise<unknown>, reportError: (message: string) => void) {
    this.reconcile = reconcile;
    this.reportError = reportError;
  }

  /** Resolves after a run that started after this call, whether or not it succeeded. */
  run(): Promise<void> {
    this.next ??= this.last.then(() => this.runOnce());
    this.last = this.next;
    return this.next;
  }

  /** Whether the last run has failed. */
  get hasFailed(): boolean {
    return this.failures > 0;
  }

  stop(): void {
    this.isStopped = true;
    clearTimeout(this.timer);
  }

  private async runOnce(): Promise<void> {
    this.next = undefined;
    clearTimeout(this.timer);
    if (this.isStopped) return;
    try {
      const outcome = await this.reconcile();
      this.failures = 0;
      if (outcome !== 'again') return;
    } catch (error) {
      // System errors, such as a full disk, are retried too. Anything else is a bug.
      if (!(error instanceof MesozooError) && !Object.hasOwn(error as Error, 'errno')) throw error;
      if (this.failures++ === SILENT_FAILURES) this.reportError((error as Error).message);
    }
    if (!this.isStopped) this.timer = setTimeout(() => this.run(), RETRY_DELAY_MS);
  }
}
