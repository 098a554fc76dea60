/**
 * Machine-readable causes that accompany the master's messages. The Mesos HTTP API builds Mesos'
 * exact texts from them.
 */
import type { AgentId } from '#protocol/core/ids.ts';
import type { MesosResource } from '#protocol/resources/mesos-resources.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';

export type OfferError =
  | { readonly kind: 'noOffers' }
  | { readonly kind: 'offerTwice' | 'offerVoid'; readonly offerId: string }
  | {
      readonly kind: 'twoRoles' | 'twoAgents';
      readonly offerId: string;
      readonly actual: string;
      readonly first: string;
    };

/** The status of the agent that a reconciliation request names. */
export type NamedAgent = 'none' | 'known' | 'unknown' | 'gone';

export type Cause =
  | OfferError
  | { readonly kind: 'taskTwice'; readonly taskId: string }
  | {
      readonly kind: 'wrongAgent';
      readonly taskId: string;
      readonly named: string;
      readonly expected: AgentId;
    }
  | { readonly kind: 'wrongRole'; readonly named: string; readonly expected: string }
  | { readonly kind: 'executorDiffers' | 'noVolume' }
  | { readonly kind: 'volumeTwice'; readonly name: string }
  | {
      readonly kind: 'tooMuch';
      readonly wanted: readonly MesosResource[];
      readonly offered: readonly MesosResource[];
      readonly role: string;
    }
  /** Replies to reconciliation. */
  | { readonly kind: 'unknown'; readonly agent: NamedAgent }
  | { readonly kind: 'latest'; readonly unacknowledged?: TaskState | undefined };
