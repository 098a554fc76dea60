/**
 * Finds agents for one kind of wish, again and again: each agent is looked at once, and once more whenever it has got
 * more room. So a thousand wishes that fit nowhere cost nothing while nothing changes.
 */
import type { AgentBooks } from '../ledger/ledger.ts';
import { Rotation } from './rotation.ts';

/** What `takes` says can turn from false to true only by a growth that is told, or is followed by `anew`. */
export interface Wish {
  takes(books: AgentBooks): boolean;
  /** The greater the better; without it, agents take turns. */
  readonly rank?: ((books: AgentBooks) => number) | undefined;
}

/** So many that fit are compared. */
const COMPARED_MAX = 64;

export class Search {
  private readonly wish: Wish;
  private readonly places: Places;
  /** How many of the places have been looked at. */
  private seen = 0;
  /** Of those, the ones that took it when they were looked at. The next in turn is the first. */
  private readonly found = new Rotation<AgentBooks>();

  constructor(places: Places, wish: Wish) {
    this.places = places;
    this.wish = wish;
  }

  /** Whoever takes it now; undefined: nobody, until somebody has grown. */
  next(): AgentBooks | undefined {
    return this.wish.rank === undefined ? this.inTurn() : this.best(this.wish.rank);
  }

  /** All that take it now, each looked at when it is asked for; the next in turn first, or the best by rank. */
  *each(): Generator<AgentBooks> {
    const { rank } = this.wish;
    if (rank !== undefined) {
      while (this.look() !== undefined);
      const ranked = [...this.found].map((books) => ({ books, itsRank: rank(books) }));
      ranked.sort((a, b) => b.itsRank - a.itsRank);
      for (const { books } of ranked) if (this.wish.takes(books)) yield books;
      return;
    }
    // One that has grown may be among them before it was looked at.
    const known = new Set(this.found);
    for (const books of known)
      if (this.wish.takes(books)) yield books;
      else this.found.delete(books);
    for (let books = this.look(); books !== undefined; books = this.look())
      if (!known.has(books)) yield books;
  }

  /** It had its turn. */
  used(books: AgentBooks): void {
    this.found.moveToEnd(books);
  }

  /** Told by the places. True: it takes the wish. */
  grew(books: AgentBooks): boolean {
    if (!this.wish.takes(books)) return false;
    this.found.add(books);
    return true;
  }

  forget(books: AgentBooks): void {
    this.found.delete(books);
  }

  /** All are looked at again. */
  anew(): void {
    this.seen = 0;
    this.found.clear();
  }

  private inTurn(): AgentBooks | undefined {
    const fresh = this.look();
    if (fresh !== undefined) return fresh;
    for (let books = this.found.first; books !== undefined; books = this.found.first) {
      if (this.wish.takes(books)) return books;
      this.found.delete(books);
    }
    return undefined;
  }

  private best(rank: (books: AgentBooks) => number): AgentBooks | undefined {
    while (this.found.size < COMPARED_MAX && this.look() !== undefined);
    let best: AgentBooks | undefined;
    let bestRank = 0;
    let compared = 0;
    for (const books of this.found) {
      if (!this.wish.takes(books)) {
        this.found.delete(books);
        continue;
      }
      const itsRank = rank(books);
      if (best === undefined || itsRank > bestRank) [best, bestRank] = [books, itsRank];
      if (++compared === COMPARED_MAX) break;
    }
    return best;
  }

  /** The next one that was not looked at and takes it. */
  private look(): AgentBooks | undefined {
    const { all } = this.places;
    const { wish } = this;
    for (let index = this.seen; index < all.length; index++) {
      const books = all[index];
      if (books === undefined || !wish.takes(books)) continue;
      this.seen = index + 1;
      this.found.add(books);
      return books;
    }
    this.seen = all.length;
    return undefined;
  }
}

/** The agents that something can be given on. */
export class Places {
  /** In the order in which they came; undefined where one has gone. */
  all: (AgentBooks | undefined)[] = [];
  /** Grows when an agent comes or goes. */
  version = 0;
  private readonly indexOf = new Map<AgentBooks, number>();
  private readonly searches = new Set<Search>();

  get size(): number {
    return this.indexOf.size;
  }

  search(wish: Wish): Search {
    const search = new Search(this, wish);
    this.searches.add(search);
    return search;
  }

  end(search: Search): void {
    this.searches.delete(search);
  }

  add(books: AgentBooks): void {
    this.indexOf.set(books, this.all.length);
    this.all.push(books);
    this.version += 1;
  }

  remove(books: AgentBooks): void {
    const index = this.indexOf.get(books);
    if (index === undefined) return;
    this.indexOf.delete(books);
    this.all[index] = undefined;
    this.version += 1;
    for (const search of this.searches) search.forget(books);
    if (this.all.length > 64 && this.all.length > 2 * this.size) this.close();
  }

  has(books: AgentBooks): boolean {
    return this.indexOf.has(books);
  }

  *[Symbol.iterator](): Generator<AgentBooks> {
    for (const books of this.all) if (books !== undefined) yield books;
  }

  /** Gaps would outgrow what is there. */
  private close(): void {
    const left = [...this];
    this.all = left;
    this.indexOf.clear();
    for (const [index, books] of left.entries()) this.indexOf.set(books, index);
    for (const search of this.searches) search.anew();
  }
}
