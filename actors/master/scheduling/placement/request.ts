/** The allocator's input (requests and offer-based frameworks) and output (placements). */

import type { AccountId } from '#protocol/auth/accounts.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { AgentId, FrameworkId, RequestId } from '#protocol/core/ids.ts';
import type { PlacementConstraint } from '#protocol/resources/constraints.ts';
import type { RequestedResources } from '#protocol/resources/defaults.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import type { Gang } from '#protocol/tasks/task-request.ts';
import type { Allocation } from '../ledger/ledger.ts';
import type { Loan } from '../ledger/loans.ts';

export interface PendingRequest extends RequestedResources {
  readonly requestId: RequestId;
  readonly frameworkId: FrameworkId;
  readonly role: string;
  /** The submitting user. */
  readonly user: string;
  /** Within a role, a higher priority goes first. */
  readonly priority: number;
  /** Within a priority, a lower value goes first. For a task it is the submission order. */
  readonly order: number;
  readonly constraints: readonly PlacementConstraint[];
  /** The Unix account that the task runs as. */
  readonly account?: AccountId | undefined;
  /** Requests of the same kind count against each other in `unique` and `atMost` constraints. */
  readonly kind?: string | undefined;
  /** Prefers the fullest or the emptiest agent. preference.ts has the default. */
  readonly placement?: 'pack' | 'spread' | undefined;
  /** Needs an empty agent, and gets all its cpus and memory. */
  readonly exclusive?: boolean | undefined;
  /** Gang scheduling: all ranks, each with these resources, are placed together or not at all. */
  readonly gang?: Gang | undefined;
  /** The task ends after this time at the latest, which lets it backfill. */
  readonly timeLimitMs?: number | undefined;
  /** The master launches the task itself, so its time limit is certain. */
  readonly isBundled?: boolean | undefined;
  /** The task may be part of a series (series/planner.ts). */
  readonly mayPrefetch?: boolean | undefined;
  /** The task may run on lent cpus: in any role, or if its role has opted in. */
  readonly revocable?: 'always' | 'byRole' | undefined;
  /** The wall time before which it gets no loan. */
  readonly borrowsAfterMs?: number | undefined;
  /** Not every agent that lends cpus can run an image on them. */
  readonly hasImage?: boolean | undefined;
  /** For a promotion: the loan of the running attempt, whose id the request has. */
  readonly promotes?: Loan | undefined;
  /** Set by the master alone, for the requests of services. They go before all others. */
  readonly instance?: InstanceRequest | undefined;
}

/**
 * A task's kind is its name, qualified by its owner so that a user cannot block another's tasks by
 * using the same name.
 */
export function toKind(owner: string, name: string): string {
  return owner === LOCAL_USER ? name : `${owner}/${name}`;
}

export interface InstanceRequest {
  /** The place (places.ts) whose allocations the request may use. */
  readonly placeId: string;
  /** Otherwise nothing is launched, and the place keeps the allocation. */
  readonly isTask: boolean;
  /** Where the place's last task ran, if it has no task now. */
  readonly lastAgentId?: AgentId | undefined;
  /** The part of the requested disk that will become volumes, which count against no quota. */
  readonly newVolumesMiB?: number | undefined;
}

/** A framework that is offered any free resources, as in Mesos, instead of making requests. */
export interface OfferConsumer {
  /** Whether an offer filter or offer constraint excludes these resources. */
  excludes(agentId: AgentId, resources: Resources): boolean;
  /** Whether the framework has reached its limit of outstanding offers. */
  isFull(): boolean;
}

/** A gang has one for each rank. They are consecutive, and in rank order. */
export interface Placement {
  readonly frameworkId: FrameworkId;
  /** Undefined for an offer-based framework. */
  readonly request: PendingRequest | undefined;
  readonly allocation: Allocation;
  /** The requests that follow `request` in the same allocation, as a series. */
  prefetched?: PendingRequest[];
  /** For an offer: its revocable cpus, and the part of the allocation that it must not list. */
  revocable?: { readonly cpus: number; readonly withheld: Resources } | undefined;
}
