/** Records of one run: the history of each round, the violations, and counters for the summary. */
import type { Operation } from './history.ts';

/** Initial value of every register. */
export const INITIAL = { data: 'initial', version: 0 } as const;

/**
 * A few seconds of operations on fresh registers. Rounds keep histories short and bound the effect
 * of unknown writes.
 */
export class Round {
  readonly number: number;
  readonly paths: readonly string[];
  readonly operations: Operation[] = [];
  private activeCount = 0;
  private isOver = false;
  private readonly finished: Promise<void>;
  private resolveFinished: () => void = () => undefined;

  constructor(number: number, paths: readonly string[]) {
    this.number = number;
    this.paths = paths;
    this.finished = new Promise((resolve) => {
      this.resolveFinished = resolve;
    });
  }

  /** Keeps the round open until `work` has recorded its operations. */
  async during(work: () => Promise<void>): Promise<void> {
    this.activeCount += 1;
    try {
      await work();
    } finally {
      this.activeCount -= 1;
      this.close();
    }
  }

  /** Ends the round; resolves when all work in progress has finished. */
  end(): Promise<void> {
    this.isOver = true;
    this.close();
    return this.finished;
  }

  private close(): void {
    if (this.isOver && this.activeCount === 0) this.resolveFinished();
  }
}

export interface Abandoned {
  readonly path: string;
  readonly leftMs: number;
  readonly timeoutMs: number;
}

export class RunRecord {
  readonly violations: string[] = [];
  /** Ephemeral znodes of sessions that were abandoned without a close. */
  readonly abandoned: Abandoned[] = [];
  private readonly counts = new Map<string, number>();
  private readonly sequentialPaths = new Set<string>();

  violation(text: string): void {
    this.violations.push(text);
  }

  count(name: string, by = 1): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + by);
  }

  counted(name: string): number {
    return this.counts.get(name) ?? 0;
  }

  get allCounts(): ReadonlyMap<string, number> {
    return this.counts;
  }

  /**
   * Records an acknowledged sequential create and checks that its path is unique across all
   * clients.
   */
  sequentialCreated(client: string, path: string): void {
    this.count('sequential creates');
    if (this.sequentialPaths.has(path)) this.violation(`${client} was given ${path} a second time`);
    this.sequentialPaths.add(path);
  }
}
