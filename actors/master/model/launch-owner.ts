/**
 * The owner of a launch: how the kernel reaches the framework that it runs a task for. An external
 * framework has launches/external-owner.ts, and the bundled one bundled/bundled-owner.ts.
 */
import type { Prerequisite } from '#protocol/agents/prerequisites.ts';
import type { BatchTask } from '../../client/system/launch-host.ts';
import type { PlacedLoan } from '../scheduling/lending/lending-pass.ts';
import type { Placement } from '../scheduling/placement/request.ts';
import type { Launch, TransitionDetails } from './launch.ts';

export type LaunchChange = 'created' | 'updated' | 'removed';

export interface LaunchOwner {
  listPrerequisites?(launch: Launch): readonly Prerequisite[];
  /** Whether the launch must not be sent yet. */
  awaitsOtherRanks?(launch: Launch): boolean;
  /** Returns the active launches of the launch's gang. */
  listRanks?(launch: Launch): readonly Launch[];
  /** Whether the end of one rank has ended the launch's gang. Undefined without a gang. */
  hasGangEnded?(launch: Launch): boolean | undefined;
  /**
   * Takes over the allocations of one pass of the allocator. Returns true if another pass could
   * place more.
   */
  onPlaced(placements: readonly Placement[]): boolean;
  /**
   * Reports the launch's current state. An ended launch is kept while it has `pending` statuses.
   * The owner may kill launches meanwhile, also this one.
   */
  onStatus(launch: Launch, details: TransitionDetails): void;
  /** Takes over a loan. Needed only by an owner whose requests can opt in to lending. */
  onLent?(placed: PlacedLoan): void;
  /** A revocable launch with a `requestOrder` has become an ordinary one. */
  onPromoted?(launch: Launch): void;
  /** Only a batch task waits for its agent longer than the removal timeout. */
  findBatchTask?(launch: Launch): BatchTask | undefined;
  /** Makes the change part of the next commit. */
  persist(launch: Launch, change: LaunchChange): void;
}
