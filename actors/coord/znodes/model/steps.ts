/**
 * Work that grows with the data is written as steps, between which a coord can pause
 * (docs/design/storage.md#work-in-slices).
 */

/** Each step yields its estimated cost in microseconds, which is at most a few thousand. */
export type Steps<Result = void> = Generator<number, Result, void>;

/**
 * Estimated cpu time of one item, in microseconds. The clock is too expensive to read for each
 * item, and stands still in simulation.
 */
export const costsUs = {
  request: 1,
  natsRequest: 10,
  operation: 2,
  /** A znode that is counted, or whose name is copied. */
  visit: 0.1,
  /** A name or path that is decoded or encoded. */
  text: 0.3,
  sortedName: 2,
  watch: 1,
  notification: 3,
  /** An exception, with its stack trace. */
  failure: 10,
  byte: 0.002,
} as const;

/** How many cheap items a step handles. */
export const STEP_ITEMS = 512;

/** Runs all steps at once, for callers that have nothing else to do. */
export function runAtOnce<Result>(steps: Generator<unknown, Result, void>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Calls `visit` for each item, which costs `costUs`. */
export function* forEachInSteps<Item>(
  items: Iterable<Item>,
  costUs: number,
  visit: (item: Item) => void,
): Steps {
  let count = 0;
  for (const item of items) {
    visit(item);
    if (++count % STEP_ITEMS === 0) yield STEP_ITEMS * costUs;
  }
  yield (count % STEP_ITEMS) * costUs;
}
