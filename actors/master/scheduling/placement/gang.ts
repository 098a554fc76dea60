/** Finds room for all parts of a request at the same time. */
import { EVERYWHERE } from '../../../../protocol/frameworks/constraints.ts';
import type { Gang } from '../../../../protocol/tasks/task-request.ts';
import type { AgentBooks } from '../ledger/ledger.ts';
import { type Constraints, countNear } from './constraints.ts';

export const ALONE: Gang = { parts: 1, perAgent: 1 };

export interface Seating {
  readonly gang: Gang;
  /** Looked at in this order, until all parts have a place. */
  readonly agents: Iterable<AgentBooks>;
  /** How many parts have room there. */
  readonly room: (books: AgentBooks) => number;
  readonly constraints: Constraints;
  /** Where others of the kind run, and how many, if that matters. */
  readonly near: ReadonlyMap<AgentBooks, number> | undefined;
}

/** The agent of each part, by rank: parts on one agent are neighbours. Fewer than there are parts: not all have room. */
export function seatsOf({ gang, agents, room, constraints, near }: Seating): readonly AgentBooks[] {
  const seats: AgentBooks[] = [];
  const own = new Map<AgentBooks, number>();
  for (const books of agents) {
    let count = Math.min(gang.perAgent, gang.parts - seats.length, room(books));
    for (const rule of constraints.spread) {
      const others = near === undefined ? 0 : countNear(books.agent!, near, rule);
      // Of a task that is to be the only one of its name, all parts are that one.
      const ours = rule.attribute === EVERYWHERE ? 0 : countNear(books.agent!, own, rule);
      const most = rule.attribute === EVERYWHERE && others === 0 ? gang.parts : rule.atMost;
      count = Math.min(count, most - others - ours);
    }
    if (count <= 0) continue;
    own.set(books, count);
    for (; count > 0; count--) seats.push(books);
    if (seats.length === gang.parts) break;
  }
  return seats;
}
