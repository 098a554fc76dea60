import { beforeEach, expect, test } from 'vitest';
import type { CoordReport } from '../../../protocol/cluster/health.ts';
import type { InspectionEvent } from '../../../protocol/cluster/inspection-api.ts';
import { HISTORY_MS } from '../../model/quorum-view.ts';
import { QuorumHistory } from './history.ts';

/** The recording begins at this time, and the times in the tests are relative to it. */
const START_MS = 100 * HISTORY_MS;
const LONG_AGO = -2 * HISTORY_MS;
const SERVING = { elected: { leading: 'serving' } };

let history: QuorumHistory;

function publish(sessionId: string, snapshot: object, atMs: number, startedAtMs = LONG_AGO): void {
  const event = {
    type: '@xstate.snapshot',
    sessionId,
    id: `${(START_MS + startedAtMs).toString(36)}-1`,
    createdAt: String(START_MS + Math.max(0, atMs)),
    snapshot: { status: 'active', since: START_MS + atMs, ...snapshot },
  };
  history.addEvent(event as InspectionEvent, START_MS + Math.max(0, atMs));
}

function exit(child: string, process: string, atMs: number, value: unknown = 'backingOff'): void {
  const lastExit = { process, cause: 'SIGKILL', atMs: START_MS + atMs };
  publish(`child.${child}`, { value, context: { lastExit } }, atMs);
}

/** `roles` has one for each of three coords; undefined for one that does not answer. */
function query(roles: readonly (string | undefined)[], askedAtMs: number): void {
  const reports = roles.flatMap((role, index) =>
    role ? [{ id: index + 1, role, members: [1, 2, 3], observers: [], decidedUpTo: 1 }] : [],
  );
  const endMs = askedAtMs + (reports.length < 3 ? 1_000 : 1);
  history.addReports(reports as unknown as CoordReport[], START_MS + askedAtMs, START_MS + endMs);
}

const getView = (atMs = 60_000) => history.getView(START_MS + atMs);
const listEntries = () =>
  getView()
    .entries.toReversed()
    .map(({ atMs, server, kind, lastedMs }) =>
      [atMs - START_MS, server, kind, lastedMs].filter((part) => part !== undefined).join(' '),
    );

beforeEach(() => {
  history = new QuorumHistory(START_MS);
  for (const id of [1, 2, 3])
    publish(`coordinator.${id}`, { value: id === 1 ? 'leading' : 'following' }, LONG_AGO);
  query(['leading', 'following', 'following'], 0);
});

test('a quiet cluster has no entries', () => {
  expect(getView()).toMatchObject({ entries: [], failureTolerance: 1 });
});

test('a leader that is killed, replaced and restarted between two queries is listed', () => {
  exit('coord-1', 'coord-1', 100);
  expect(getView()).toMatchObject({ failureTolerance: 0, writesPausedSinceMs: START_MS + 100 });
  publish('coordinator.2', { value: 'leading' }, 150);
  query(['following', 'leading', 'following'], 250);
  publish('coordinator.1', { value: 'following' }, 900, 200);
  exit('coord-1', 'coord-1', 100, { running: 'recent' });
  expect(listEntries()).toEqual([
    '100 coord-1 exited',
    '100 paused 50',
    '150 coord-2 elected',
    '200 coord-1 started',
  ]);
  expect(getView().coords[0]).toMatchObject({
    startedAtMs: START_MS + 200,
    downSinceMs: undefined,
    lastExit: { cause: 'SIGKILL' },
  });
});

test.each([
  [100, '100 paused 50'],
  [170, '130 paused 20'],
])('an election is a pause, also if the exit at %i ms is reported after it', (exitMs, pause) => {
  publish('coordinator.2', { value: 'preparing' }, 130);
  publish('coordinator.2', { value: 'leading' }, 150);
  exit('coord-1', 'coord-1', exitMs);
  expect(listEntries().filter((entry) => entry.includes('paused'))).toEqual([pause]);
  expect(getView().writesPausedSinceMs).toBeUndefined();
});

test('a reply from before an exit does not bring the coord back', () => {
  exit('coord-2', 'coord-2', 300);
  query(['leading', 'following', 'following'], 299);
  expect(getView().coords[1]).toMatchObject({ downSinceMs: START_MS + 300, report: undefined });
});

test('a paused leader costs one pause, also if the election ends before the query', () => {
  publish('coordinator.2', { value: 'leading' }, 1_700);
  query([undefined, 'following', 'following'], 1_000);
  query([undefined, 'leading', 'following'], 2_250);
  publish('coordinator.1', { value: 'following' }, 4_000);
  query(['following', 'leading', 'following'], 3_999);
  expect(listEntries()).toEqual([
    '1000 coord-1 silent',
    '1000 paused 700',
    '1700 coord-2 elected',
    '4000 coord-1 returned 3000',
  ]);
});

test('a lost quorum pauses writes from the first unanswered query, and keeps its members', () => {
  publish('coordinator.1', { value: 'following' }, 1_800);
  query(['leading', undefined, undefined], 1_000);
  query([undefined, undefined, undefined], 2_250);
  const view = getView(2 * HISTORY_MS);
  expect(view).toMatchObject({ failureTolerance: -2, writesPausedSinceMs: START_MS + 1_000 });
  expect(view.coords.map(({ name }) => name)).toEqual(['coord-1', 'coord-2', 'coord-3']);
  expect(view.entries.map(({ kind }) => kind)).toEqual(['paused']);
});

test('a restart without a supervisor is listed as a start', () => {
  query(['leading', undefined, 'following'], 1_000);
  query(['leading', 'following', 'following'], 2_250);
  publish('coordinator.2', { value: 'following' }, 2_600, 2_000);
  expect(listEntries()).toEqual(['1000 coord-2 silent', '2000 coord-2 started']);
});

test('an exit before the recording is listed without a chart', () => {
  exit('coord-2', 'coord-2', -5_000, { running: 'recent' });
  expect(listEntries()).toEqual(['-5000 coord-2 exited']);
  expect(getView().entries[0]!.charts).toBeUndefined();
  expect(getView().failureTolerance).toBe(1);
});

test('a restarted master takes its own row, not that of a silent one with its name', () => {
  publish('master.master-1-aaaaaaaa', { value: SERVING }, LONG_AGO);
  publish('master.master-1-bbbbbbbb', { value: 'contending' }, LONG_AGO);
  publish('master.master-1-aaaaaaaa', { value: SERVING, status: 'stopped' }, 5_000);
  exit('master-1.host-b', 'master-1-bbbbbbbb', 6_000);
  publish('master.master-1-cccccccc', { value: 'contending' }, 7_500, 7_000);
  publish('master.master-1-bbbbbbbb', { value: 'contending', status: 'stopped' }, 10_000);
  expect(getView(2 * HISTORY_MS).masters).toMatchObject([
    { actor: 'master.master-1-aaaaaaaa', downSinceMs: START_MS + 2_000 },
    { actor: 'master.master-1-cccccccc', lastExit: { atMs: START_MS + 6_000 } },
  ]);
});

test("an agent's exit and a malformed context are ignored", () => {
  exit('agent-1', 'agent-1', 100);
  publish('child.coord-1', { value: 'backingOff', context: { lastExit: { atMs: 'now' } } }, 200);
  expect(listEntries()).toEqual([]);
});
