/**
 * Checks the contract of published task requests (docs/tasks/nats.md):
 *
 * 1. With a key, and repeated until it is answered, a request is exactly one task.
 * 2. Without a key it runs at most once, whatever fails. Any further task is held.
 * 3. None that a master has heard and retains is lost.
 */
import type { Violations } from '../core/violations.ts';

/** A standby learns of a commit within this time, and may hear an equal request meanwhile. */
const ANNOUNCEMENT_MS = 50;

/** All requests with one name. They have equal bytes. */
export interface PublishRecord {
  readonly name: string;
  /** `asked` has a reply subject. `repeated` also has a key, and is sent until it is answered. */
  readonly kind: 'plain' | 'asked' | 'keyed' | 'repeated';
  readonly isInvalid: boolean;
  /** Ascending. */
  readonly publishedAtMs: number[];
  /** By id, oldest first: when each task entered the tree, or each error event first arrived. */
  readonly outcomes: Map<string, number>;
  /** The task ids and error codes in replies. */
  readonly answers: Set<string>;
  /** The outcomes and answers that the cluster has marked as possible repeats. */
  readonly inDoubt: Set<string>;
  /**
   * The times around a copy that a route has lost without breaking a connection. No master knows of
   * that loss, so it cannot be told from the delay of an equal request.
   */
  readonly routeLosses: { readonly fromMs: number; readonly toMs: number }[];
}

export interface Publish {
  readonly record: PublishRecord;
  readonly atMs: number;
}

export interface HeardPublish extends Publish {
  /** When it was heard: the time of the master's last announcement of receipts, or connection. */
  readonly informedAtMs: number;
}

/** What one process of a master had heard at a time when it must have passed all of it on. */
export interface HeardPublishes {
  readonly master: string;
  readonly publishes: readonly HeardPublish[];
}

/** Checks the first two sentences. */
export function checkOutcomes(record: PublishRecord, violations: Violations): void {
  const { kind, publishedAtMs, outcomes, answers, inDoubt } = record;
  const certain = [...outcomes].filter(([id]) => !inDoubt.has(id));
  // Comparing at each outcome keeps a later loss from hiding a repetition.
  const isRepeated =
    kind === 'plain'
      ? certain.some(([, atMs], at) => atMs < (publishedAtMs[at] ?? Number.POSITIVE_INFINITY))
      : new Set([...outcomes.keys(), ...answers]).difference(inDoubt).size > 1;
  if (inDoubt.size > 0 && (kind === 'keyed' || kind === 'repeated'))
    violations.report('publish-not-lost', `${describe(record)}; one with a key is held`);
  if (isRepeated) violations.report('publish-not-repeated', describe(record));
  if (kind === 'repeated' && (outcomes.size === 0 || answers.size === 0))
    violations.report('publish-not-lost', describe(record));
}

/** Checks the third sentence. With `isLossy`, NATS may have lost any message unnoticed. */
export function checkHeard(
  { master, publishes }: HeardPublishes,
  isLossy: boolean,
  violations: Violations,
): void {
  for (const [record, heard] of Map.groupBy(publishes, ({ record }) => record)) {
    const { kind, isInvalid, publishedAtMs, outcomes, answers, routeLosses } = record;
    if (isInvalid && isLossy) continue;
    const lacksOutcomesSince = (sinceMs: number) =>
      [...outcomes.values()].filter((atMs) => atMs >= sinceMs - ANNOUNCEMENT_MS).length +
        countMistakable(record, heard, sinceMs) <
      heard.filter(({ atMs }) => atMs >= sinceMs).length;
    const heardAtMs = heard.map(({ atMs }) => atMs).sort((one, other) => one - other);
    // Comparing from each request on keeps the task of an earlier, unheard one from hiding a loss.
    // But if NATS has lost that one unnoticed, its receipt cannot be told from that of a later one.
    const startsMs = heardAtMs
      .filter((atMs) => !isLossy || heardAtMs.indexOf(atMs) === publishedAtMs.indexOf(atMs))
      .filter((atMs) => !routeLosses.some(({ fromMs, toMs }) => fromMs <= atMs && atMs < toMs));
    const isLost =
      kind === 'plain'
        ? [0, ...startsMs].some(lacksOutcomesSince)
        : !isInvalid && outcomes.size === 0;
    const isUnanswered = kind === 'asked' && !isLossy && answers.size === 0;
    if (isLost || isUnanswered)
      violations.report('publish-not-lost', `${describe(record)}; ${master} heard ${heard.length}`);
  }
}

/**
 * Counts the outcomes before `sinceMs` that nobody had announced to the master, as when the leader
 * fails in between. It reads their receipts later. One that has no copy of its own, because the master
 * has missed the request or the task is a held repeat, then removes the next equal request. The
 * contract excepts that, because the only remedy is to hold a duplicate of every request that a failed
 * leader has just committed. The comparison of the totals still requires an outcome for each copy.
 */
function countMistakable(
  { outcomes }: PublishRecord,
  heard: readonly HeardPublish[],
  sinceMs: number,
): number {
  const since = heard.filter(({ atMs }) => atMs >= sinceMs);
  const informedAtMs = Math.min(...since.map(({ informedAtMs }) => informedAtMs));
  const isUnannounced = (atMs: number) => atMs > informedAtMs && atMs < sinceMs - ANNOUNCEMENT_MS;
  return [...outcomes.values()].filter(isUnannounced).length;
}

function describe({ name, publishedAtMs, outcomes, answers, inDoubt }: PublishRecord): string {
  return `${publishedAtMs.length} × ${name} gave ${outcomes.size} tasks or error events (${inDoubt.size} in doubt), and the replies [${[...answers]}]`;
}
