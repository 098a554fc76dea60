/**
 * The short form of a call's state, for the usual course: queued at once, launched once, finished.
 * It has a quarter of the JSON, which a leader writes three times for each call.
 */

import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import type { HistoryEntry } from '#protocol/tasks/task-views.ts';
import type { TaskStateNode } from './task-codec.ts';

/** Each stage appends its values to those of the previous one. */
export type ShortState = readonly [...Queued, ...Partial<Launched>, ...Partial<Finished>];
type Queued = [attemptsLeft: number, queuedAtMs: number];
type Launched = [
  attemptId: AttemptId,
  agentId: AgentId,
  hostname: string,
  worker: string,
  sequence: number,
  stagedAtMs: number,
];
type Finished = [
  startedAtMs: number,
  returnedAtMs: number,
  endedAtMs: number,
  term: string,
  previousEnd: number,
  end: number,
  /** Absent if the function has returned undefined, for which JSON has no value. */
  result?: unknown,
];

/**
 * Returns undefined unless `fromShortState` restores the state exactly. Counting the fields of each
 * object keeps that true when a release adds one: each count is that of the fields which
 * `fromShortState` sets at that stage.
 */
export function toShortState(node: TaskStateNode): ShortState | undefined {
  const { chart, attempts, attempt, history, ends, endedAtMs } = node;
  const [queued, staged, finished] = history;
  const { value, attemptsLeft } = chart;
  if (chart.held || chart.killRequested || !isEntry(queued, 'TASK_QUEUED')) return undefined;
  const fields = countFields(node);
  if (value === 'queued' && attempts === 0 && history.length === 1 && fields === 4)
    return [attemptsLeft, queued.atMs];
  if (attempts !== 1 || attempt?.resources !== NOTHING) return undefined;
  const { attemptId, agentId, hostname, worker, sequence, stagedAtMs } = attempt;
  if (worker === undefined || sequence === undefined) return undefined;
  if (!isEntry(staged, 'TASK_STAGING', attemptId) || staged.atMs !== stagedAtMs) return undefined;
  const short = [attemptsLeft, queued.atMs, attemptId, agentId, hostname, worker, sequence] as [
    ...ShortState,
  ];
  short.push(stagedAtMs);
  const attemptFields = countFields(attempt);
  if (value === 'staging' && history.length === 2 && fields === 5 && attemptFields === 7)
    return short;
  if (value !== 'finished' || history.length !== 3 || fields !== 7) return undefined;
  if (!isEntry(finished, 'TASK_FINISHED', attemptId) || finished.atMs !== endedAtMs)
    return undefined;
  const { startedAtMs, endedAtMs: returnedAtMs, result } = attempt;
  if (startedAtMs === undefined || returnedAtMs === undefined) return undefined;
  if (attemptFields !== (result === undefined ? 9 : 10)) return undefined;
  const end = ends?.length === 1 ? ends[0]! : undefined;
  if (end?.number === undefined || end.outcome !== undefined || countFields(end) !== 3)
    return undefined;
  short.push(startedAtMs, returnedAtMs, endedAtMs, end.term, end.previous, end.number);
  if (result !== undefined) short.push(result);
  return short;
}

export function fromShortState([attemptsLeft, queuedAtMs, ...later]: ShortState): TaskStateNode {
  const history: HistoryEntry[] = [{ state: 'TASK_QUEUED', atMs: queuedAtMs }];
  const context = { attemptsLeft, killRequested: false, held: false };
  if (later.length === 0)
    return { state: 'TASK_QUEUED', chart: { value: 'queued', ...context }, attempts: 0, history };
  const [attemptId, agentId, hostname, worker, sequence, stagedAtMs, ...rest] = later as [
    ...Launched,
    ...Partial<Finished>,
  ];
  const attempt = {
    attemptId,
    agentId,
    hostname,
    resources: NOTHING,
    stagedAtMs,
    worker,
    sequence,
  };
  history.push({ state: 'TASK_STAGING', atMs: stagedAtMs, attemptId });
  if (rest.length === 0) {
    const chart = { value: 'staging', ...context } as const;
    return { state: 'TASK_STAGING', chart, attempts: 1, attempt, history };
  }
  const [startedAtMs, returnedAtMs, endedAtMs, term, previous, number, result] = rest as Finished;
  history.push({ state: 'TASK_FINISHED', atMs: endedAtMs, attemptId });
  return {
    state: 'TASK_FINISHED',
    chart: { value: 'finished', ...context },
    attempts: 1,
    attempt: { ...attempt, startedAtMs, endedAtMs: returnedAtMs, result },
    history,
    ends: [{ term, previous, number }],
    endedAtMs,
  };
}

/** Whether the entry has this state and attempt, its time, and nothing else. */
function isEntry(
  entry: HistoryEntry | undefined,
  state: HistoryEntry['state'],
  attemptId?: string,
): entry is HistoryEntry {
  if (entry?.state !== state || entry.attemptId !== attemptId) return false;
  return countFields(entry) === (attemptId === undefined ? 2 : 3);
}

function countFields(object: object): number {
  let count = 0;
  for (const name in object) if (object[name as keyof object] !== undefined) count += 1;
  return count;
}
