/**
 * The interface of a fault. Every fault is injected under load, healed after a while, and checked
 * in the same way.
 */
import type { SeededRandom } from '#simulation/core/random.ts';
import type { ContainerCluster, ContainerExit } from '../compose/cluster.ts';

export interface Fault {
  /** The name for `--faults`, in kebab case. */
  readonly name: string;
  /** Completes the test title "loses nothing … when …". */
  readonly description: string;
  /** For faults of an agent: the state other than finished in which its tasks may end. */
  readonly agentTaskEndState?: 'TASK_LOST';
  /**
   * The kind of leader that the fault must depose. If the leader stays, the injection has failed.
   */
  readonly deposes?: 'coord' | 'master';
  /** Returns what the fault needs besides access to Docker, if this process lacks that. */
  explainMissing?(): string | undefined;
  inject(cluster: ContainerCluster, random: SeededRandom): Promise<InjectedFault>;
}

export interface InjectedFault {
  /** The containers that the fault affects. */
  readonly victims: readonly string[];
  /** How long the fault lasts before it is healed. */
  readonly durationMs: number;
  /** Delays healing until this returns true, for a fault whose onset depends on the load. */
  hasTakenEffect?(): boolean | Promise<boolean>;
  heal(): Promise<void>;
  /** Whether the fault explains this exit. Called only for victims. */
  explainsExit?(exit: ContainerExit): boolean;
  /** Runs before healing. Returns the violations in the victims' reaction to the fault. */
  check?(): Promise<string[]>;
}

/**
 * Exit codes: success, nats-server after SIGTERM (2.9.10 sometimes exits with 0 instead), and
 * SIGKILL.
 */
export const exitCodes = { well: 0, natsStopped: 1, killed: 137 } as const;

export function exitsWith(...codes: readonly number[]): (exit: ContainerExit) => boolean {
  return ({ exitCode }) => codes.includes(exitCode);
}
