/** What the simulated clients need from a session of either API. */
import { digestId } from '#actors/client/system-acl.ts';
import type { Ports } from '#actors/ports/actor.ts';
import type { Identity } from '#protocol/znodes/operations.ts';
import type { LeaseChecker } from '../../checkers/znodes/leases.ts';
import type { Lifetime } from '../../core/lifetime.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { TreeOracle } from '../../oracles/tree-oracle.ts';
import type {
  History,
  Reply,
  Request,
  SessionHistory,
  WatchEvent,
} from '../../records/znode-history.ts';
import type { World } from '../../world/world.ts';
import type { Absences } from './absences.ts';

/** Shared by all clients of a run. */
export interface ClientContext {
  readonly world: World;
  readonly history: History;
  readonly tree: TreeOracle;
  readonly leases: LeaseChecker;
  readonly absences: Absences;
  /** Names of the coords. */
  readonly servers: readonly string[];
}

export interface SessionOptions extends ClientContext {
  readonly name: string;
  readonly ports: Ports;
  readonly lifetime: Lifetime;
  readonly random: SeededRandom;
  readonly timeoutMs: number;
  /** `user:password`. */
  readonly digest?: string | undefined;
}

/** Records all that it sends and receives, and opens a new session when one has ended. */
export interface ApiSession {
  readonly history: SessionHistory;
  /** Whether a request can be sent now. Our client also takes them while it is disconnected. */
  readonly isReady: boolean;
  /** Like ZooKeeper's default watcher, which also gets the states of the connection. */
  watcher: ((event: WatchEvent | 'connected' | 'disconnected') => void) | undefined;
  start(): void;
  /** Breaks the connection, so that the session moves. */
  disconnect(): void;
  send(request: Request, done?: (reply: Reply) => void): void;
  close(): void;
}

export function toIdentities(digest: string | undefined): Identity[] {
  return digest === undefined ? [] : [{ scheme: 'digest', id: digestId(digest) }];
}
