/**
 * Backfill reservation, as in Slurm: agents are held for a request that lacks only free resources,
 * and nothing on them is allocated to others until it is placed. There is one reservation at a
 * time; that of a gang covers several agents.
 */
import type { ResourcePool } from '../ledger/ledger.ts';
import type { Candidates } from '../placement/search.ts';
import { getFreeFraction } from './equivalence-class.ts';
import type { QueueEntry } from './request-queue.ts';

/** Maximum number of agents that are compared. */
const COMPARED_MAX = 256;
/**
 * Tasks on a reserved agent may never end. After this many other placements without progress,
 * another agent is reserved.
 */
const OVERTAKES_MAX = 100;

interface Reservation {
  readonly entry: QueueEntry;
  readonly agents: ReadonlySet<ResourcePool>;
  /** Agents that were reserved for the request without success. */
  readonly tried: Set<ResourcePool>;
  /** Other placements since one of the agents last gained free resources. */
  overtakes: number;
}

const NONE: ReadonlySet<ResourcePool> = new Set();

export class BackfillReservation {
  private readonly candidates: Candidates;
  private current: Reservation | undefined;

  constructor(candidates: Candidates) {
    this.candidates = candidates;
  }

  /** The request that holds the reservation. */
  get entry(): QueueEntry | undefined {
    return this.current?.entry;
  }

  get agents(): ReadonlySet<ResourcePool> {
    return this.current?.agents ?? NONE;
  }

  has(pool: ResourcePool): boolean {
    return this.current?.agents.has(pool) === true;
  }

  grew(pool: ResourcePool): void {
    if (this.current?.agents.has(pool) === true) this.current.overtakes = 0;
  }

  countOvertake(): void {
    if (this.current !== undefined) this.current.overtakes += 1;
  }

  /**
   * Reserves the emptiest agents that could run the request. Returns false if there are not enough.
   */
  begin(entry: QueueEntry): boolean {
    return this.reserve(entry, new Set());
  }

  /**
   * Moves the reservation to other agents if it has stalled. Returns the agents that are released.
   */
  moveIfStalled(): Iterable<ResourcePool> {
    const { current } = this;
    if (current === undefined || current.overtakes < OVERTAKES_MAX) return [];
    current.overtakes = 0;
    const { entry, agents, tried } = current;
    // Of a gang's agents, keep those on which a rank already fits.
    for (const pool of agents) if (!entry.group.requestClass.fitsOn(pool)) tried.add(pool);
    // All agents have been tried: start over.
    if (!this.reserve(entry, tried)) tried.clear();
    return [...agents].filter((pool) => !this.has(pool));
  }

  /** Ends the reservation and returns the released agents. */
  end(): Iterable<ResourcePool> {
    const { agents } = this;
    this.current = undefined;
    return agents;
  }

  private reserve(entry: QueueEntry, tried: Set<ResourcePool>): boolean {
    const { requestClass } = entry.group;
    const found: ResourcePool[] = [];
    for (const pool of this.candidates) {
      if (!tried.has(pool) && requestClass.fitsWhenFree(pool)) found.push(pool);
      if (found.length === COMPARED_MAX + requestClass.gang.ranks) break;
    }
    const freeFractions = new Map(found.map((pool) => [pool, getFreeFraction(pool)]));
    found.sort((a, b) => freeFractions.get(b)! - freeFractions.get(a)!);
    const ranks = requestClass.placeWhenFree(found);
    if (ranks === undefined) return false;
    this.current = { entry, agents: new Set(ranks), tried, overtakes: 0 };
    return true;
  }
}
