/** Work that brings something up to date: never twice at once, and again after a while until it has succeeded. */
import { MesozooError } from '../../protocol/core/errors.ts';

const AGAIN_MS = 500;
/** What passes by itself, as an election does, is not worth a line. */
const FAILURES_UNTOLD = 10;

export class Repeated {
  private readonly work: () => Promise<unknown>;
  private readonly tell: (problem: string) => void;
  private last: Promise<void> = Promise.resolve();
  /** Has not begun: whoever asks now is served by it. */
  private next: Promise<void> | undefined;
  private timer: NodeJS.Timeout | undefined;
  private failures = 0;
  private isStopped = false;

  /** `work` resolves with `again` where it is not done. */
  constructor(work: () => Promise<unknown>, tell: (problem: string) => void) {
    this.work = work;
    this.tell = tell;
  }

  /** Resolves after a try that has begun since, whatever came of it. */
  run(): Promise<void> {
    this.next ??= this.last.then(() => this.tryOnce());
    this.last = this.next;
    return this.next;
  }

  stop(): void {
    this.isStopped = true;
    clearTimeout(this.timer);
  }

  private async tryOnce(): Promise<void> {
    this.next = undefined;
    clearTimeout(this.timer);
    if (this.isStopped) return;
    try {
      const outcome = await this.work();
      this.failures = 0;
      if (outcome !== 'again') return;
    } catch (error) {
      // A full disk has a code too.
      if (!(error instanceof MesozooError) && !Object.hasOwn(error as Error, 'errno')) throw error;
      if (this.failures++ === FAILURES_UNTOLD) this.tell((error as Error).message);
    }
    if (!this.isStopped) this.timer = setTimeout(() => this.run(), AGAIN_MS);
  }
}
