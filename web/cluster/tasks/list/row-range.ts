/** Finds the rows of a Shift-click. Rows move when the list is sorted or an array is expanded. */
import { limits } from '../../../../protocol/core/limits.ts';

/** Each few hundred selected rows cost a search of their own. */
export const RANGE_ROWS_MAX = 5_000;

export interface LoadedRows<Row> {
  /** The index of the first of `rows`. */
  readonly offset: number;
  readonly rows: readonly Row[];
  /** The number of rows in the whole list. */
  readonly rowCount: number;
}

/**
 * Returns the rows from that of the task `fromId` to the loaded one at the index `to`, or undefined
 * if the task is not within `RANGE_ROWS_MAX` rows. `read` fetches further rows of the same list.
 */
export async function findRange<Row extends { readonly taskId: string }>(
  { offset, rows, rowCount }: LoadedRows<Row>,
  fromId: string,
  to: number,
  read: (offset: number, limit: number) => Promise<readonly Row[]>,
): Promise<readonly Row[] | undefined> {
  const lowest = Math.max(0, to + 1 - RANGE_ROWS_MAX);
  const highest = Math.min(rowCount, to + RANGE_ROWS_MAX);
  for (let end = offset + rows.length; ;) {
    const from = rows.findIndex(({ taskId }) => taskId === fromId);
    if (from >= 0) return rows.slice(Math.min(from, to - offset), Math.max(from, to - offset) + 1);
    const above = Math.min(limits.listPage, offset - lowest);
    const below = Math.min(limits.listPage, highest - end);
    if (above <= 0 && below <= 0) return undefined;
    if (above > 0) {
      offset -= above;
      rows = [...(await read(offset, above)), ...rows];
    }
    if (below > 0) {
      rows = [...rows, ...(await read(end, below))];
      end += below;
    }
  }
}
