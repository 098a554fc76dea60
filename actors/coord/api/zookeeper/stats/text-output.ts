/** Produces the answers to four-letter words and admin commands, some of which are very long. */
import type { WorkScheduler } from '#actors/coord/timing/work-scheduler.ts';
import type { Steps } from '#actors/coord/znodes/model/steps.ts';

/** Lazily computed pieces of a text. An empty piece stands for work without output. */
export type TextPieces = Iterable<string> & object;

const PIECES_PER_CHUNK = 256;
/** A piece is at most a line, or one connection as JSON. */
const CHUNK_COST_US = 3 * PIECES_PER_CHUNK;

/**
 * Calls `done` with the encoded text. A short one, such as that of a health check, is done at once.
 * A long one continues in the background, and may mix states of different moments.
 */
export function encodeText(
  pieces: TextPieces,
  scheduler: WorkScheduler,
  done: (chunks: Uint8Array[]) => void,
): void {
  const steps = encodeInSteps(pieces, done);
  if (steps.next().done !== true) scheduler.runInBackground(steps);
}

function* encodeInSteps(pieces: TextPieces, done: (chunks: Uint8Array[]) => void): Steps {
  const chunks: Uint8Array[] = [];
  let text = '';
  let count = 0;
  for (const piece of pieces) {
    text += piece;
    if (++count % PIECES_PER_CHUNK !== 0) continue;
    if (text !== '') chunks.push(Buffer.from(text));
    text = '';
    yield CHUNK_COST_US;
  }
  done([...chunks, Buffer.from(text)]);
}

/** Yields an empty piece for each item, and returns their number. */
export function* countItems(items: Iterable<unknown>): Generator<string, number> {
  let count = 0;
  for (const _ of items) {
    count += 1;
    yield '';
  }
  return count;
}

/** Like `Array.map`, but computes each item only when it is needed. It can be iterated again. */
export function mapLazily<Item, Result>(
  items: Iterable<Item>,
  convert: (item: Item) => Result,
): Iterable<Result> {
  return {
    *[Symbol.iterator]() {
      for (const item of items) yield convert(item);
    },
  };
}

export function* filterLazily<Item>(
  items: Iterable<Item>,
  isWanted: (item: Item) => boolean,
): Generator<Item> {
  for (const item of items) if (isWanted(item)) yield item;
}
