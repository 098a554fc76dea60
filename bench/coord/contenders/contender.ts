/** An ensemble under comparison. */
import type { Server } from '../load/connection.ts';

export interface Contender {
  readonly name: string;
  readonly servers: readonly Server[];
  /** The pid of each server, in the order of `servers`. Empty for externally started servers. */
  serverPids(): readonly number[];
  /** Other processes that the servers depend on, such as NATS. */
  helperPids(): readonly number[];
  /** Waits for a leader and returns its index in `servers`. */
  leader(): Promise<number>;
  signal(server: number, signal: NodeJS.Signals): void;
  /** Restarts a killed server, unless a supervisor does so. */
  restart(server: number): void;
  stop(): Promise<void>;
}

/** Name of the ensemble that ratio goals refer to. */
export const ZOOKEEPER = 'ZooKeeper';
