/**
 * Reads a list in descending order of number, with two requests in flight
 * (docs/design/actors.md#lists-with-fields).
 */

interface Page {
  readonly tasks: readonly { readonly number: number }[];
  readonly more: boolean;
}

/** A page that begins too early repeats a few tasks. One that begins too late needs another request. */
const EXPECTED_SPAN_SHARE = 0.9;

/**
 * Yields each task once; a page may be empty. `read` returns the page that begins at or below
 * `fromNumber`, or else the first page.
 *
 * A page's cursor is known only when the previous page is parsed, during which the master would be
 * idle. So the cursor is estimated, and its page is used only if it leaves no gap.
 */
export async function* readPagesAhead<Result extends Page>(
  read: (fromNumber?: number) => Promise<Result>,
): AsyncGenerator<Result> {
  const request = (fromNumber: number) => {
    const page = read(fromNumber);
    // A page that is needed throws where it is awaited. The error of any other does not matter.
    return { fromNumber, page, settled: page.catch(() => undefined) };
  };
  let ahead: ReturnType<typeof request> | undefined;
  let cursor = Number.POSITIVE_INFINITY;
  let page = await read();
  try {
    for (;;) {
      yield { ...page, tasks: page.tasks.filter(({ number }) => number <= cursor) };
      if (!page.more) return;
      cursor = Math.min(cursor, page.tasks.at(-1)!.number - 1);
      const next = ahead !== undefined && ahead.fromNumber >= cursor ? ahead : request(cursor);
      if (next === ahead) ahead = undefined;
      const estimate = next.fromNumber - estimateSpan(page);
      if (estimate > 0 && estimate < cursor) ahead ??= request(estimate);
      page = await next.page;
    }
  } finally {
    await ahead?.settled;
  }
}

/** Estimates how many numbers the next page covers. */
function estimateSpan({ tasks }: Page): number {
  const span = tasks[0]!.number - tasks.at(-1)!.number;
  return Math.max(tasks.length, Math.floor(span * EXPECTED_SPAN_SHARE));
}
