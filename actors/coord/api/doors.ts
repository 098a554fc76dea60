/** What the doors of a member have in common: clients come in over NATS (door/), and as those of ZooKeeper over TCP (gateway/). */
import type { Applied } from '../znodes/contract.ts';

export type SessionEnd = NonNullable<Applied['ended']>;

/**
 * Whether a member is of use to clients: `ready` for any, `lagging` for those that it has and for no others, or `useless`,
 * without a leader or far behind.
 */
export type Standing = 'ready' | 'lagging' | 'useless';

export interface Door {
  start(): void;
  /** After each operation that has events, before anything is answered that shows what they tell: watchers hear them. */
  fire(applied: Applied): void;
  /** Then, of an operation that ended a session or took it elsewhere. Its own answer is still to come. */
  ended(end: SessionEnd): void;
  /** Once a turn, when all is applied: what was answered leaves. */
  flush(): void;
  /** Now and then: deadlines, and who may come. */
  sweep(standing: Standing): void;
  /** The tree has jumped to that of another member: nobody can say which watches should have fired. */
  stateReplaced(): void;
  /** Nothing new is taken; what came before is answered. */
  leave(): void;
  /** Since `leave` all is answered. */
  readonly isQuiet: boolean;
  /** Whoever still waits is told so. */
  stop(): void;
}
