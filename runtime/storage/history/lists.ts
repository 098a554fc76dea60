/** Implements `list` and `seek` of the HistoryStore port. The caller provides the transaction. */
import type { SQLInputValue } from 'node:sqlite';
import type { TableName } from '#actors/framework/tasks/history/record-rules.ts';
import { comparisons, type HistoryQuery, type ListPosition } from '#actors/ports/history-store.ts';
import type { Connection } from './connection.ts';
import { hasSpans, isInSpanSql, SPAN_NUMBERS, submittedSql } from './spans.ts';

const ORDERS = {
  id: 'id, number DESC',
  oldest: 'number, position',
  newest: 'number DESC, position DESC',
};
/** An index in another order is used for at most this many tasks, because each step sorts them all. */
const SORTED_MAX = 40 * SPAN_NUMBERS;
const IN_LIST = 'IN (SELECT value FROM json_each(?))';

/** A term of a WHERE clause. It is left out if its first value is undefined. */
type Condition = readonly [sql: string, ...values: (SQLInputValue | undefined)[]];

/** The tasks that a query examines in one table, whether they match or not. */
interface Scan {
  readonly from: string;
  readonly range: readonly Condition[];
  readonly order: string;
}

export function listMatches(connection: Connection, query: HistoryQuery): ListPosition[] {
  const { numbers, idPrefix, states, owners, untilMs, limit } = query;
  // "+" keeps SQLite from using a condition for the range of the index, which `planScan` decides.
  const listFilters = (table: TableName): Condition[] => [
    [`state ${IN_LIST}`, states && JSON.stringify(states)],
    [`${isByNumbers(query) ? '' : '+'}number ${IN_LIST}`, numbers && JSON.stringify(numbers)],
    ['+name GLOB ?', query.name?.replaceAll('[', '[[]')],
    ['queue = ?', query.queue],
    ['+owner = ?', query.owner],
    [`+owner ${IN_LIST}`, owners && JSON.stringify(owners)],
    ['agentId = ?', query.agentId],
    ['endedAtMs >= ?', query.sinceMs],
    ['+id BETWEEN ? AND ?', idPrefix, `${idPrefix}~`],
    [`(endedAtMs <= ? OR ${submittedSql(table, table)} <= ?)`, untilMs, untilMs],
  ];
  return select(connection, query, 0, listFilters).slice(0, limit);
}

/** A step that ends there examines at most `count` tasks in each of the two tables. */
export function seek(
  connection: Connection,
  query: HistoryQuery,
  count: number,
): ListPosition | undefined {
  if (isByNumbers(query)) return undefined;
  return select(connection, { ...query, limit: 1 }, count - 1, () => [])[0];
}

function select(
  connection: Connection,
  query: HistoryQuery,
  offset: number,
  listFilters: (table: TableName) => Condition[],
): ListPosition[] {
  const tables: TableName[] = query.onlyFull ? ['tasks'] : ['tasks', 'compacted'];
  const found = tables.flatMap((table) => {
    const { from, range, order } = planScan(connection, table, query);
    const conditions = [...range, ...listFilters(table)].filter(([, value]) => value !== undefined);
    return connection.rows<ListPosition>(
      `SELECT id, number, position FROM ${from}
       WHERE ${conditions.map(([condition]) => condition).join(' AND ')}
       ORDER BY ${order} LIMIT ? OFFSET ?`,
      ...conditions.flatMap(([, ...values]) => values as SQLInputValue[]),
      query.limit,
      offset,
    );
  });
  return found.sort(comparisons[query.order]);
}

/** Chooses the index. SQLite cannot, because it has no statistics. */
function planScan(connection: Connection, table: TableName, query: HistoryQuery): Scan {
  const { order, array = '', after, until, sinceMs, untilMs, idPrefix } = query;
  const use = (key: string) => `${table} INDEXED BY ${table}_by_${key}`;
  const scan = (from: string, ...more: Condition[]): Scan => ({
    from,
    range: [...listRange(query, 'number'), ...more],
    order: ORDERS[order],
  });
  const hasFew = (from: string, [sql, ...values]: Condition, count = SORTED_MAX) => {
    const beyond = `SELECT 1 FROM ${from} WHERE ${sql} LIMIT 1 OFFSET ${count}`;
    return connection.readNumber(beyond, ...(values as SQLInputValue[])) === 0;
  };
  if (isByNumbers(query)) return scan(use('number'));
  const prefixed: Condition = ['id BETWEEN ? AND ? AND array = ?', idPrefix, `${idPrefix}~`, array];
  if (idPrefix && hasFew(use('id'), prefixed)) return scan(use('id'), prefixed);
  const [key, value] = table === 'compacted' && !array ? selectKey(query) : ['number'];
  const equal: Condition = [`${key} = ? AND array = ''`, value];
  const hasWindow = !array && (sinceMs ?? untilMs) !== undefined && hasSpans(connection);
  const overlaps: Condition = ['toMs >= ? AND fromMs <= ?', sinceMs ?? 0, untilMs ?? Infinity];
  const bySpans = `${table}_spans CROSS JOIN ${use(key)} ON ${isInSpanSql('span')}`;
  if (order === 'id') {
    if (hasWindow && hasFew(`${table}_spans`, overlaps, SORTED_MAX / SPAN_NUMBERS))
      return scan(bySpans, equal, overlaps);
    return value !== undefined && hasFew(use(key), equal) ? scan(use(key), equal) : scan(use('id'));
  }
  if (!hasWindow) return scan(use(key), equal);
  const [low, high] = order === 'oldest' ? [after, until] : [until, after];
  return {
    from: bySpans,
    range: [
      ...listRange(query, '+number'),
      equal,
      overlaps,
      ['span >= ?', low && Math.floor(low.number / SPAN_NUMBERS)],
      ['span <= ?', high && Math.floor(high.number / SPAN_NUMBERS)],
    ],
    order: `span ${order === 'oldest' ? 'ASC' : 'DESC'}, ${ORDERS[order]}`,
  };
}

/** Returns the narrowest index of `compacted` that is ordered by number, and the value to look up. */
function selectKey({ name, owners, owner }: HistoryQuery): [key: string, value?: string] {
  if (name !== undefined && !/[*?]/.test(name)) return ['name', name];
  const only = owners?.length === 1 ? owners[0] : owner;
  return only === undefined ? ['number'] : ['owner', only];
}

/** Whether each of the query's numbers is one task, which the index finds directly. */
function isByNumbers({ numbers, array }: HistoryQuery): boolean {
  return numbers !== undefined && !array;
}

/** Returns the part of the index that a query examines: at most one bound on each side. */
function listRange(
  { order, array = '', after, until, idPrefix = '' }: HistoryQuery,
  number: 'number' | '+number',
): Condition[] {
  if (order !== 'id') {
    const [from, to] = order === 'oldest' ? ['>', '<='] : ['<', '>='];
    return [
      ['array = ?', array],
      [`(${number}, position) ${from} (?, ?)`, after?.number, after?.position],
      [`(${number}, position) ${to} (?, ?)`, until?.number, until?.position],
    ];
  }
  return [
    ['array = ?', array],
    ['id >= ?', after !== undefined && after.id > idPrefix ? after.id : idPrefix],
    // "~" sorts after every character of an id.
    ['id <= ?', until?.id ?? `${idPrefix}~`],
    ['(id <> ? OR number < ?)', after?.id, after?.number],
    ['(id <> ? OR number >= ?)', until?.id, until?.number],
  ];
}
