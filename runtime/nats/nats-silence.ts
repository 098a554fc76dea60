/** Finds out that a NATS server has fallen silent. Whatever it sends shows that it lives: only a quiet one is pinged. */

/** A little more than between the pings that agents get from their master. */
export const QUIET_MS = 1100;
/** Counted in steps, not measured: a process that has stood still reads what has come before it takes the next one. */
const STEP_MS = 900;
const STEPS = 2;

export interface SilenceOptions {
  /** Without a byte for this long the server is pinged; it is given up 1.8 s later. */
  readonly quietMs: number;
  readonly ping: () => void;
  readonly giveUp: () => void;
}

export class SilenceWatch {
  private readonly options: SilenceOptions;
  private quiet: NodeJS.Timeout | undefined;
  private overdue: NodeJS.Timeout | undefined;

  constructor(options: SilenceOptions) {
    this.options = options;
  }

  /** At each connection. */
  start(): void {
    this.stop();
    this.quiet = setTimeout(() => {
      this.options.ping();
      this.wait(STEPS);
    }, this.options.quietMs);
  }

  stop(): void {
    clearTimeout(this.quiet);
    clearTimeout(this.overdue);
    this.quiet = undefined;
    this.overdue = undefined;
  }

  heard(): void {
    this.quiet?.refresh();
    if (this.overdue === undefined) return;
    clearTimeout(this.overdue);
    this.overdue = undefined;
  }

  private wait(steps: number): void {
    this.overdue = setTimeout(() => {
      if (steps > 1) this.wait(steps - 1);
      else this.options.giveUp();
    }, STEP_MS);
  }
}
