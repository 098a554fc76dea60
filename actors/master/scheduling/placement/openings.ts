/**
 * Agents with something free, for those who take anything: each goes through them at his own pace, and meets one again
 * when it has got more. What is full is skipped for all at once: a thousand who want something do not look at ten
 * thousand full agents each.
 */
import type { Resources } from '../../../../protocol/resources/resources.ts';
import type { AgentBooks } from '../ledger/ledger.ts';

/** One of a row. The last one is empty, and has no next: whoever grows next stands there. */
interface Place {
  /** Undefined: the agent is full or gone, or stands further back. */
  books: AgentBooks | undefined;
  next: Place | undefined;
  /** Somebody has looked at it and goes on behind it. */
  wasPassed: boolean;
}

export class Openings {
  private readonly isWorthOffering: (free: Resources) => boolean;
  private first = emptyPlace();
  private last = this.first;
  private readonly placeOf = new Map<AgentBooks, Place>();

  constructor(isWorthOffering: (free: Resources) => boolean) {
    this.isWorthOffering = isWorthOffering;
  }

  get isEmpty(): boolean {
    return this.from().next === undefined;
  }

  /** The agent has more than before. */
  grew(books: AgentBooks): void {
    // All who have not looked at it come by it yet.
    if (this.placeOf.get(books)?.wasPassed === false) return;
    this.forget(books);
    const { last } = this;
    last.books = books;
    last.next = emptyPlace();
    this.last = last.next;
    this.placeOf.set(books, last);
  }

  forget(books: AgentBooks): void {
    const place = this.placeOf.get(books);
    if (place === undefined) return;
    place.books = undefined;
    this.placeOf.delete(books);
  }

  /** The next one with something free, that place itself or behind it; the last one, where there is none. */
  from(start = this.first): Place {
    let found = start;
    for (; found.next !== undefined; found = found.next) {
      const { books } = found;
      if (books === undefined) continue;
      if (this.isWorthOffering(books.free)) break;
      this.forget(books);
    }
    // Whoever comes next takes the short way.
    for (let passed = start; passed !== found; ) {
      const { next } = passed;
      passed.next = found;
      passed = next!;
    }
    if (start === this.first) this.first = found;
    return found;
  }
}

/** The way of one of them. */
export class Walk {
  private readonly openings: Openings;
  private readonly takes: (books: AgentBooks) => boolean;
  /** Undefined: at the beginning. */
  private place: Place | undefined;

  constructor(openings: Openings, takes: (books: AgentBooks) => boolean) {
    this.openings = openings;
    this.takes = takes;
  }

  /** There is nothing that he has not looked at. */
  get isOver(): boolean {
    return this.here().next === undefined;
  }

  /** The next one that he takes; undefined: none, until an agent has grown. */
  next(): AgentBooks | undefined {
    for (let place = this.here(); place.next !== undefined; place = this.here()) {
      if (this.takes(place.books!)) return place.books;
      place.wasPassed = true;
      this.place = place.next;
    }
    return undefined;
  }

  /** He looks at all again: what he takes is another now. */
  anew(): void {
    this.place = undefined;
  }

  private here(): Place {
    this.place = this.openings.from(this.place);
    return this.place;
  }
}

function emptyPlace(): Place {
  return { books: undefined, next: undefined, wasPassed: false };
}
