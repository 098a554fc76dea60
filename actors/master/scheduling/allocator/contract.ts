/** What waits for resources, and what it gets. */

import type { AgentId, FrameworkId, RequestId } from '../../../../protocol/core/ids.ts';
import type { Constraint } from '../../../../protocol/frameworks/constraints.ts';
import type { Resources } from '../../../../protocol/resources/resources.ts';
import type { Asked } from '../../../../protocol/resources/unnamed.ts';
import type { Gang } from '../../../../protocol/tasks/task-request.ts';
import type { Holding } from '../ledger/ledger.ts';

export interface WaitingRequest extends Asked {
  readonly requestId: RequestId;
  readonly frameworkId: FrameworkId;
  readonly role: string;
  /** Who has submitted it. */
  readonly user: string;
  /** Greater goes first within a role. */
  readonly priority: number;
  /** Smaller goes first within a priority: of a task, its place among all submissions. */
  readonly order: number;
  readonly constraints: readonly Constraint[];
  /** Of the machine, that it runs as. */
  readonly account?: string | undefined;
  /** For `unique` and `atMost`: what counts as the same. */
  readonly kind?: string | undefined;
  /** Onto the fullest agent, or the emptiest; agents take turns where nothing is said. */
  readonly placement?: 'pack' | 'spread' | undefined;
  /** On an empty agent, with all its cpus and memory. */
  readonly exclusive?: boolean | undefined;
  /** It runs in several parts, each with these resources, at the same time or not at all. */
  readonly gang?: Gang | undefined;
}

/** A framework that takes whatever there is. */
export interface Taker {
  /** Whether it has refused this, a moment ago. */
  refuses(agentId: AgentId, resources: Resources): boolean;
  /** It has as many offers as it may have. */
  isFull(): boolean;
}

export interface Placement {
  readonly frameworkId: FrameworkId;
  /** Undefined: for a framework that takes anything. */
  readonly request: WaitingRequest | undefined;
  readonly holding: Holding;
  /** Of a gang, which of its parts it is for; they come together, in this order. */
  readonly rank: number;
}
