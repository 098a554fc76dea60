/** Implements `searchCompacted` of the HistoryStore port. */
import type { Columns, SearchHints, SearchPage } from '#actors/ports/history-store.ts';
import type { Connection } from './connection.ts';

const FROM = 'compacted INDEXED BY compacted_by_end WHERE (endedAtMs, slot) < (?1, ?2)';
const ORDER = 'ORDER BY endedAtMs DESC, slot DESC';
const FIND_LAST = `SELECT endedAtMs, slot FROM ${FROM} AND endedAtMs >= ?3 ${ORDER} LIMIT 1 OFFSET ?4`;
const SELECT = `SELECT id, number, position, array, name, queue, owner, state, agentId, endedAtMs
  FROM ${FROM} AND (endedAtMs, slot) >= (?3, ?4)
    AND (name LIKE ?5 OR instr(id, ?6) IN (1, 5) OR number = ?6)
    AND instr(queue, ?7) AND instr(agentId, ?8)
    AND (?9 = 'null' OR owner IN (SELECT value FROM json_each(?9)))
    AND (?10 = 'null' OR state IN (SELECT value FROM json_each(?10))) ${ORDER}`;
/** SQLite refuses a very long pattern. A shortened one only matches more. */
const PATTERN_LENGTH_MAX = 64;

export function searchCompacted(
  connection: Connection,
  hints: SearchHints,
  after: SearchPage['next'],
  count: number,
): SearchPage {
  const { sinceMs = 0, beforeMs = Infinity, text = '', queuePart = '', agentPart = '' } = hints;
  const from = after ? [after.endedAtMs, after.slot] : [beforeMs, 0];
  const [next] = connection.rows<SearchPage['next']>(FIND_LAST, ...from, sinceMs, count - 1);
  const to = next ? [next.endedAtMs, next.slot] : [sinceMs, 0];
  const pattern = `%${text.slice(0, PATTERN_LENGTH_MAX).replaceAll('*', '%').replaceAll('?', '_')}%`;
  const lists = [hints.owners, hints.states].map((list) => JSON.stringify(list ?? null));
  const values = [...from, ...to, pattern, text, queuePart, agentPart, ...lists];
  return { rows: connection.rows<Columns>(SELECT, ...values), next };
}
