/**
 * Checks the contract of published task requests (docs/reference/tasks/nats.md):
 *
 * 1. With a key, and repeated until it is answered, a request is exactly one task.
 * 2. Without a key it is at most one, whatever fails.
 * 3. None that a master has heard and retains is lost, except equal ones whose flow began before or
 *    soon after that master's start or reconnection.
 */
import type { Violations } from '../core/violations.ts';

/** The guide's bound for "soon", and for the pause that ends a flow. */
export const FLOW_PAUSE_MS = 15_000;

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
}

export interface Publish {
  readonly record: PublishRecord;
  readonly atMs: number;
}

/** What one process of a master had heard at a time when it must have passed all of it on. */
export interface HeardPublishes {
  readonly master: string;
  /** Its start or latest reconnection. */
  readonly connectedAtMs: number;
  readonly publishes: readonly Publish[];
}

/** Checks the first two sentences. */
export function checkOutcomes(record: PublishRecord, violations: Violations): void {
  const { kind, publishedAtMs, outcomes, answers } = record;
  // Comparing at each outcome keeps a later loss from hiding a repetition.
  const isRepeated =
    kind === 'plain'
      ? outcomes.values().some((atMs, at) => atMs < (publishedAtMs[at] ?? Number.POSITIVE_INFINITY))
      : new Set([...outcomes.keys(), ...answers]).size > 1;
  if (isRepeated) violations.report('publish-not-repeated', describe(record));
  if (kind === 'repeated' && (outcomes.size === 0 || answers.size === 0))
    violations.report('publish-not-lost', describe(record));
}

/** Checks the third sentence. With `mayLoseAnswers`, NATS may have lost replies and error events. */
export function checkHeard(
  { master, connectedAtMs, publishes }: HeardPublishes,
  mayLoseAnswers: boolean,
  violations: Violations,
): void {
  for (const [record, heard] of Map.groupBy(publishes, ({ record }) => record)) {
    const { kind, isInvalid, outcomes, answers } = record;
    if (isInvalid && mayLoseAnswers) continue;
    const lacksOutcomesSince = (sinceMs: number) =>
      [...outcomes.values()].filter((atMs) => atMs >= sinceMs).length <
      heard.filter(({ atMs }) => atMs >= sinceMs).length;
    const coveredFlows = listFlowStarts(record).filter(
      (atMs) => atMs >= connectedAtMs + FLOW_PAUSE_MS,
    );
    // Even in an excepted flow, each dropped request is matched by the outcome of an unheard one.
    // But that outcome may be an error event that a leader has committed and not sent. A successor
    // can send it only if it retains the request, so we cannot count on it.
    const mayLackEvents = isInvalid && heard.length < record.publishedAtMs.length;
    const isLost =
      kind === 'plain'
        ? [...(mayLackEvents ? [] : [0]), ...coveredFlows].some(lacksOutcomesSince)
        : !isInvalid && outcomes.size === 0;
    const isUnanswered = kind === 'asked' && !mayLoseAnswers && answers.size === 0;
    if (isLost || isUnanswered)
      violations.report('publish-not-lost', `${describe(record)}; ${master} heard ${heard.length}`);
  }
}

function listFlowStarts({ publishedAtMs }: PublishRecord): number[] {
  return publishedAtMs.filter(
    (atMs, at) => at === 0 || atMs - publishedAtMs[at - 1]! >= FLOW_PAUSE_MS,
  );
}

function describe({ name, publishedAtMs, outcomes, answers }: PublishRecord): string {
  return `${publishedAtMs.length} × ${name} gave ${outcomes.size} tasks or error events, and the replies [${[...answers]}]`;
}
