/**
 * One run of a simulated OS process, from its start to its crash or exit. All its inputs (messages,
 * timers, completed writes) pass through `input`, which queues them while the process is paused and
 * drops them once it is dead. `dieAfterCalls` crashes it in the middle of handling an input.
 */
export class Lifetime {
  readonly name: string;
  private state: 'running' | 'paused' | 'dead' = 'running';
  private readonly queuedInputs: (() => void)[] = [];
  private callsLeft: number | undefined;
  private readonly deathHandlers: ((death: CrashKind) => void)[] = [];
  private die: (() => void) | undefined;

  constructor(name: string) {
    this.name = name;
  }

  get isAlive(): boolean {
    return this.state !== 'dead';
  }

  get isPaused(): boolean {
    return this.state === 'paused';
  }

  input(run: () => void): void {
    if (this.state === 'running') run();
    else if (this.state === 'paused') this.queuedInputs.push(run);
  }

  /**
   * Ports call this before each side effect. False means that the process is dead and the effect
   * must not happen.
   */
  mayCall(): boolean {
    if (this.callsLeft !== undefined && this.state === 'running') {
      this.callsLeft--;
      if (this.callsLeft <= 0) {
        this.callsLeft = undefined;
        this.die?.();
      }
    }
    return this.state !== 'dead';
  }

  /** Calls `die` during the `calls`-th port call from now; `die` must end this lifetime. */
  dieAfterCalls(calls: number, die: () => void): void {
    this.callsLeft = calls;
    this.die = die;
  }

  cancelDeath(): void {
    this.callsLeft = undefined;
    this.die = undefined;
  }

  pause(): void {
    if (this.state === 'running') this.state = 'paused';
  }

  resume(): void {
    if (this.state !== 'paused') return;
    this.state = 'running';
    while (this.queuedInputs.length > 0 && this.isAlive && !this.isPaused)
      this.queuedInputs.shift()!();
  }

  end(death: CrashKind = 'process'): void {
    if (this.state === 'dead') return;
    this.state = 'dead';
    this.queuedInputs.length = 0;
    for (const handler of this.deathHandlers) handler(death);
  }

  onDeath(handler: (death: CrashKind) => void): void {
    this.deathHandlers.push(handler);
  }
}

/**
 * `process`: the host survives and closes the process's connections. `host`: a power cut, so peers
 * are not notified.
 */
export type CrashKind = 'process' | 'host';
