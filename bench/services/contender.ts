/** What the scenarios need from a cluster of three agents that runs one service behind a proxy. */
import { pause } from '#tests/cluster/harness.ts';

export interface Release {
  /** `bad` never passes its check. */
  readonly version: string;
  readonly count: number;
  /** How many instances are replaced at a time. */
  readonly parallelism: number;
  /** How long a new instance may take to become ready. */
  readonly deadlineSeconds: number;
}

export interface Contender {
  readonly proxyUrl: string;
  /** Waits for the deployment and any rollback. Returns why it has failed, if it has. */
  deploy(release: Release): Promise<string | undefined>;
  /** Sets the key behind $GREETING, and waits for the deployment, if the system starts one. */
  setGreeting(value: string): Promise<void>;
  /** Returns the number of instances in the system's service discovery. */
  countDiscovered(): Promise<number>;
  /** Returns the agent's id for each instance that has not ended, except on unreachable agents. */
  listPlacements(): Promise<string[]>;
  setDraining(agentId: string, isDraining: boolean): Promise<void>;
  /** Sends SIGKILL to the agent alone. The returned function restarts it, and waits for it. */
  killAgent(agentId: string): Promise<() => Promise<void>>;
  /** Sends SIGKILL to the leader and restarts it at once, as a supervisor would. */
  killLeader(): Promise<void>;
  stop(): Promise<void>;
}

/** For each agent. Below the ephemeral ports, where a connection could take an instance's port. */
export const TASK_PORTS = [30_000, 30_300, 30_600].map((first) => [first, first + 299] as const);

const TIMEOUT_MS = 180_000;

/** Polls until `read` returns a truthy value, also after a rejection. Throws after 180 s. */
export async function waitFor<Value>(
  what: string,
  read: () => Value | false | undefined | Promise<Value | false | undefined>,
  intervalMs = 100,
): Promise<Value> {
  const deadlineMs = performance.now() + TIMEOUT_MS;
  let cause: unknown;
  while (performance.now() < deadlineMs) {
    try {
      const value = await read();
      if (value) return value;
    } catch (error) {
      cause = error;
    }
    await pause(intervalMs);
  }
  throw new Error(`timed out after ${TIMEOUT_MS / 1000} s waiting for ${what}`, { cause });
}
