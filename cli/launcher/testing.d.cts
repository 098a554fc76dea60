export interface TestClusterOptions {
  /** The numbers of processes. Each defaults to 1. */
  readonly coords?: number | undefined;
  readonly masters?: number | undefined;
  readonly agents?: number | undefined;
  /** Further options of `mesozoo up`, such as `['--resources', 'licence:2']`. */
  readonly args?: readonly string[] | undefined;
  /** Settings of the servers. They inherit no `MESOZOO_…` variable from this process. */
  readonly env?: Readonly<Record<string, string>> | undefined;
  /** Aborts the start. */
  readonly signal?: AbortSignal | undefined;
}

/** The first four fields are options of the client, so `connect(cluster)` works. */
export interface TestCluster {
  /** Such as `nats://127.0.0.1:7342`. */
  readonly nats: string;
  readonly cluster: string;
  readonly user: string;
  readonly password: string;
  /** The variables with which a program or the command line finds this cluster and logs in. */
  readonly env: { readonly MESOZOO_NATS: string; readonly MESOZOO_CLUSTER: string };
  /** The servers' logs are in its subdirectory `logs`. */
  readonly dataDirectory: string;
  /**
   * Deploys a worker with these fields of a service file, by default in the current directory.
   * Resolves when its functions can be called, and rejects with the reason if they cannot.
   */
  deploy(service: {
    readonly functions: readonly string[];
    readonly [field: string]: unknown;
  }): Promise<void>;
  /** Kills the tasks, stops the servers and deletes the data. It may be called again. */
  stop(): Promise<void>;
}

/**
 * Starts a cluster on free loopback ports, and resolves when it can run tasks. The cluster also
 * stops when this process ends, in whatever way. Rejects with the output of a start that fails.
 */
export function startCluster(options?: TestClusterOptions): Promise<TestCluster>;

/** The part of a run that `skipTime` reads, or that a test asks for. `client.getRun` has all of it. */
export interface SkippedRun {
  readonly status: string;
  readonly states: readonly string[];
  readonly context?: unknown;
  readonly output?: unknown;
  readonly steps: readonly unknown[];
  readonly timers: readonly { readonly name: string; readonly dueAtMs: number }[];
  readonly pending: number;
  readonly nowMs: number;
}

export interface SkipOptions {
  readonly seconds: number;
  /** By default, no time passes while a step runs. Set it to false to test a step's timeout. */
  readonly waitsForSteps?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Lets time pass for one run of a workflow, as `client.start` has returned it. Its timers fire in
 * order, also those that they lead to. Resolves with the run when it waits, has stopped or has ended.
 */
export function skipTime(
  client: { request(name: never, request: never, options: never): Promise<unknown> },
  run: { readonly taskId: string },
  options: SkipOptions,
): Promise<SkippedRun>;
