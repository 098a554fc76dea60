/** What the benchmark of calls needs from a system. */

/** Each function of project/functions.ts, and each job name of bullmq-worker.ts. */
export type FunctionName = 'noop' | 'flaky' | 'throttled';

export interface CallInput {
  readonly n: number;
  readonly customer?: string;
  readonly text?: string;
}

/** Resolves with the result, once that is stored. */
export type RunCall = (name: FunctionName, input: CallInput, key?: string) => Promise<unknown>;

export interface Contender {
  /** The processes besides this one, which is the client. */
  listPids(): number[];
  /** One separate call, through the system's library. */
  readonly run: RunCall;
  stop(): Promise<void>;
}

/** The calls that one worker of either system runs at once. */
export const CONCURRENCY = 256;
