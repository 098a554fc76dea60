/** Why the master says something, as data beside its own words: a door that has other words makes them of this. */
import type { AgentId } from '../../../protocol/core/ids.ts';
import type { MesosResource } from '../../../protocol/resources/entries.ts';
import type { TaskState } from '../../../protocol/tasks/task-states.ts';

export type OfferProblem =
  | { readonly kind: 'noOffers' }
  | { readonly kind: 'offerTwice' | 'offerVoid'; readonly offerId: string }
  | {
      readonly kind: 'twoRoles' | 'twoAgents';
      readonly offerId: string;
      readonly its: string;
      readonly first: string;
    };

/** Of the agent that a question names. */
export type NamedAgent = 'none' | 'known' | 'unknown' | 'gone';

export type Cause =
  | OfferProblem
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
  /** The answers to a reconciliation. */
  | { readonly kind: 'unknown'; readonly agent: NamedAgent }
  | { readonly kind: 'latest'; readonly unacknowledged?: TaskState | undefined };
