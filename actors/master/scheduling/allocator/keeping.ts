/**
 * Agents that are kept for a request which waits for nothing but room: nobody else gets anything of them, until it runs.
 * There is one such request at a time; a gang needs several agents.
 */
import type { AgentBooks } from '../ledger/ledger.ts';
import type { Places } from '../placement/search.ts';
import type { RequestTurn } from './request-line.ts';
import { roomOf } from './shape.ts';

/** Agents that are compared. */
const COMPARED_MAX = 256;
/** What runs on a kept agent may stay for ever: when so many others were served meanwhile, another one is kept. */
const PASSED_MAX = 100;

interface Kept {
  readonly turn: RequestTurn;
  readonly agents: ReadonlySet<AgentBooks>;
  /** Agents that were kept for it in vain. */
  readonly tried: Set<AgentBooks>;
  /** Others that were served since one of the agents last got more room. */
  passed: number;
}

const NONE: ReadonlySet<AgentBooks> = new Set();

export class Keeping {
  private readonly places: Places;
  private kept: Kept | undefined;

  constructor(places: Places) {
    this.places = places;
  }

  /** For whom. */
  get turn(): RequestTurn | undefined {
    return this.kept?.turn;
  }

  get agents(): ReadonlySet<AgentBooks> {
    return this.kept?.agents ?? NONE;
  }

  has(books: AgentBooks): boolean {
    return this.kept?.agents.has(books) === true;
  }

  grew(books: AgentBooks): void {
    if (this.kept?.agents.has(books) === true) this.kept.passed = 0;
  }

  passed(): void {
    if (this.kept !== undefined) this.kept.passed += 1;
  }

  /** Of those on which it could run, the ones with the most room. False: it could not. */
  begin(turn: RequestTurn): boolean {
    return this.keep(turn, new Set());
  }

  /** When others have passed for long enough. The agents that are not kept any more. */
  tryOthers(): Iterable<AgentBooks> {
    const { kept } = this;
    if (kept === undefined || kept.passed < PASSED_MAX) return [];
    kept.passed = 0;
    const { turn, agents, tried } = kept;
    // Of a gang some may have got room, and wait for the others.
    for (const books of agents) if (!turn.group.shape.fitsOn(books)) tried.add(books);
    // All were tried: from the beginning.
    if (!this.keep(turn, tried)) tried.clear();
    return [...agents].filter((books) => !this.has(books));
  }

  /** The agents that are free for others again. */
  end(): Iterable<AgentBooks> {
    const { agents } = this;
    this.kept = undefined;
    return agents;
  }

  private keep(turn: RequestTurn, tried: Set<AgentBooks>): boolean {
    const { shape } = turn.group;
    const found: AgentBooks[] = [];
    for (const books of this.places) {
      if (!tried.has(books) && shape.couldWithRoom(books)) found.push(books);
      if (found.length === COMPARED_MAX + shape.gang.parts) break;
    }
    const rooms = new Map(found.map((books) => [books, roomOf(books)]));
    found.sort((a, b) => rooms.get(b)! - rooms.get(a)!);
    const seats = shape.seatsWithRoom(found);
    if (seats === undefined) return false;
    this.kept = { turn, agents: new Set(seats), tried, passed: 0 };
    return true;
  }
}
