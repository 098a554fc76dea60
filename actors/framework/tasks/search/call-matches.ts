/**
 * Searches the archived calls, of which there may be tens of millions. It reads the blocks whose
 * headers allow a match, the latest ends first, until there are enough matches. The unsuccessful
 * calls are searched separately, so that the finished ones do not hide them.
 */

import type { Columns } from '#actors/ports/history-store.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { ArchivedCalls } from '../blocks/archived-calls.ts';
import type { Block } from '../blocks/block-index.ts';
import { selectKeyed } from '../blocks/candidates.ts';
import { listNumbers } from '../blocks/number-set.ts';
import { compileNamePattern, toColumns } from '../store/filter.ts';
import type { TaskStore } from '../store/task-store.ts';
import type { CompactedRows } from './compacted-matches.ts';
import type { Query } from './query.ts';
import { isIdPrefix } from './references.ts';

/** A search that is shown stops after this many calls. It reads them in about 0.2 s. */
const EXAMINED_MAX = 20_000;
/** An open page repeats its searches every few seconds. */
const CACHED_ROWS_MAX = 100_000;

type Part = 'finished' | 'unsuccessful';

export class CallMatches {
  private readonly taskStore: TaskStore;
  private readonly cache = new Map<string, readonly Columns[]>();
  private cachedRows = 0;

  constructor(taskStore: TaskStore) {
    this.taskStore = taskStore;
  }

  /** For a retry, it reads on until more match than can be retried. Throws NO_HISTORY. */
  *find(query: Query, isRetry: boolean): Steps<CompactedRows> {
    const calls = this.taskStore.archivedCalls;
    if (!calls?.index.calls || query.hints?.kind === 'command') return { rows: [] };
    const blocks = selectBlocks(calls, query).sort((a, b) => b.lastEndedAtMs - a.lastEndedAtMs);
    const rows: Columns[] = [];
    let omittedBeforeMs = 0;
    for (const part of ['unsuccessful', 'finished'] as const) {
      if (isRetry && part === 'finished' && !query.states?.has('TASK_FINISHED')) continue;
      const found = yield* this.findInPart(calls, blocks, part, query, isRetry);
      rows.push(...found.rows);
      omittedBeforeMs = Math.max(omittedBeforeMs, found.omittedBeforeMs ?? 0);
    }
    return { rows, omittedBeforeMs: omittedBeforeMs || undefined };
  }

  clear(): void {
    this.cache.clear();
    this.cachedRows = 0;
  }

  private *findInPart(
    calls: ArchivedCalls,
    blocks: readonly Block[],
    part: Part,
    { matches, states }: Query,
    isRetry: boolean,
  ): Steps<CompactedRows> {
    const countMax = isRetry ? limits.retriesPerRequest : limits.compactedSearchMatches;
    const isInPart = (state: TaskState) => (state === 'TASK_FINISHED') === (part === 'finished');
    const isSelected = (state: TaskState) => states?.has(state) !== false;
    const rows: Columns[] = [];
    let [count, examined] = [0, 0];
    for (const block of blocks) {
      const has = block.values.states.filter(isInPart);
      // Matches in other states only add to the counts beside the list, which are not worth reading on.
      const countsOthers = !isRetry && rows.length < countMax && examined < EXAMINED_MAX / 2;
      if (!has.some((state) => countsOthers || isSelected(state))) continue;
      if (count > countMax || (!isRetry && examined >= EXAMINED_MAX))
        return { rows, omittedBeforeMs: block.lastEndedAtMs + 1 };
      const read = this.read(calls, block, part, isRetry);
      examined += read.length;
      for (const row of read) {
        if (!(countsOthers || isSelected(row.state)) || !matches(row)) continue;
        if (!calls.isLatest(block, row.number)) continue;
        rows.push(row);
        if (isSelected(row.state)) count += 1;
      }
      yield;
    }
    return { rows };
  }

  private read(calls: ArchivedCalls, block: Block, part: Part, isStrict: boolean) {
    const key = `${block.id} ${part}`;
    const cached = this.cache.get(key);
    if (cached !== undefined) return cached;
    const unsuccessful = new Set(block.unsuccessful && listNumbers(block.unsuccessful));
    const numbers =
      part === 'finished'
        ? listNumbers(block.numbers).filter((number) => !unsuccessful.has(number))
        : [...unsuccessful];
    try {
      const rows = numbers.flatMap((number) => calls.read(block, number) ?? []).map(toColumns);
      if (this.cachedRows >= CACHED_ROWS_MAX) this.clear();
      this.cache.set(key, rows);
      this.cachedRows += rows.length + 1;
      return rows;
    } catch (error) {
      // A damaged block, of which the reply warns, must not hide the other tasks.
      if (isStrict || !(error instanceof MesozooError)) throw error;
      return [];
    }
  }
}

function selectBlocks(calls: ArchivedCalls, { hints = {}, ids }: Query): Block[] {
  const { owners, functions, text, queuePart = '', agentPart = '', numbers } = hints;
  const { sinceMs = 0, beforeMs = Number.POSITIVE_INFINITY } = hints;
  const named = new Set((ids ?? (text ? [text] : [])).flatMap((word) => findNamed(calls, word)));
  const isNamed = compileNamePattern(`*${text?.slice(0, 64).toLowerCase() ?? ''}*`);
  const byName = new Map<Block['values'], boolean>();
  const hasName = ({ names }: Block['values']) =>
    names?.some((name) => isNamed(name.toLowerCase())) !== false;
  const mayMatch = (block: Block) =>
    block.lastEndedAtMs >= sinceMs &&
    block.firstEndedAtMs < beforeMs &&
    owners?.includes(block.owner) !== false &&
    (!numbers || (block.numbers.last >= numbers.first && block.numbers.first <= numbers.last)) &&
    (!functions || block.values.functions?.some((one) => functions.includes(one)) !== false) &&
    block.values.queues?.some((one) => one.includes(queuePart)) !== false &&
    block.values.agentIds?.some((one) => one.includes(agentPart)) !== false &&
    (named.has(block) || byName.getOrInsertComputed(block.values, hasName));
  return (ids ? [...named] : calls.index.listAll()).filter(mayMatch);
}

/** Returns the blocks that may have a call with this number, id or beginning of an id. */
function findNamed({ index }: ArchivedCalls, word: string): Block[] {
  const digits = /^(?:call-)?(\d{1,15})(?:-|$)/.exec(word)?.[1];
  const byNumber = digits === undefined ? [] : index.findByNumber(Number(digits));
  if (!isIdPrefix(word)) return byNumber;
  const idPrefix = word.startsWith('key-') ? word : `key-${word}`;
  const { all } = selectKeyed(index, { idPrefix, order: 'id', limit: 0 }, ({ numbers }) => numbers);
  return [...byNumber, ...all.map(({ block }) => block)];
}
