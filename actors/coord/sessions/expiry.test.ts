import { describe, expect, it } from 'vitest';
import type { MemberId, SessionId, SessionIncarnation } from '#protocol/core/ids.ts';
import type { SessionView } from '../znodes/model/contract.ts';
import { SessionExpiry } from './expiry.ts';

const idOf = (index: number) => index.toString(16).padStart(16, '0') as SessionId;

/** A fake session table that counts its lookups. */
function world(count: number, timeoutMs: (index: number) => number = () => 2000, graceMs = 0) {
  const known = new Map<SessionId, SessionView>();
  const put = (index: number, timeout: number, incarnation = 1) =>
    known.set(idOf(index), {
      id: idOf(index),
      incarnation: incarnation as SessionIncarnation,
      owner: 1 as MemberId,
      timeoutMs: timeout,
      number: 0,
      clientNumbered: false,
      ephemeralCount: 0,
      isMemberSession: false,
    });
  for (let index = 0; index < count; index++) put(index, timeoutMs(index));
  const looks = { count: 0 };
  const state = {
    session: (id: SessionId) => {
      looks.count += 1;
      return known.get(id);
    },
    *sessions() {
      for (const session of known.values()) {
        looks.count += 1;
        yield session;
      }
    },
  };
  /** The steps of extension that clients have asked for. */
  const wanted = { steps: 0 };
  const probes: [SessionId, number][] = [];
  const expiry = new SessionExpiry(200, graceMs, (id, step) => probes.push([id, step]));
  expiry.reset(0);
  /** Checks every 200 ms, and returns the expired ids with their times. */
  const run = (fromMs: number, toMs: number, each: (nowMs: number) => void = () => undefined) => {
    const due: [string, number][] = [];
    for (let nowMs = fromMs; nowMs <= toMs; nowMs += 200) {
      each(nowMs);
      for (const { id } of expiry.collectExpired(state, nowMs)) due.push([id, nowMs]);
      for (const [id, step] of probes.splice(0))
        if (step > wanted.steps) expiry.onExtensionDeclined(id, step);
    }
    return due;
  };
  return { known, put, looks, expiry, run, wanted };
}

describe('session expiry', () => {
  it('happens under a leader that keeps pausing, but only to a silent session', () => {
    const { run, expiry } = world(2);
    const due = Array.from({ length: 12 }, (_, round) => round * 1500).flatMap((fromMs) => {
      const expired = run(fromMs, fromMs + 200);
      // A report tells of activity during the pause.
      expiry.touch(idOf(1), fromMs + 200, 700);
      return expired;
    });
    expect(due[0]).toEqual([idOf(0), 6000]);
    expect(due.map(([id]) => id)).not.toContain(idOf(1));
  });

  it.each([
    { pauses: 'short pauses, which count in part', periodMs: 1500, expiryMs: 7500 },
    { pauses: 'long pauses, which do not count', periodMs: 3000, expiryMs: 33_000 },
  ])('happens under a leader that checks only once between $pauses', ({ periodMs, expiryMs }) => {
    const { run } = world(1);
    const times = Array.from({ length: 13 }, (_, round) => round * periodMs);
    expect(times.flatMap((atMs) => run(atMs, atMs))).toEqual([[idOf(0), expiryMs]]);
  });

  it('happens soon after the timeout of a silent session, and never before', () => {
    const { run } = world(40, (index) => 2000 + index * 137);
    const due = run(0, 8000);
    expect(due.filter(([, atMs]) => atMs < 5000 + 7000).length).toBeGreaterThanOrEqual(40);
    for (let index = 0; index < 40; index++) {
      const [, atMs] = due.find(([id]) => id === idOf(index))!;
      expect(atMs).toBeGreaterThan(2000 + index * 137);
      expect(atMs).toBeLessThanOrEqual(2000 + index * 137 + 400);
    }
  });

  it('happens under a member that leads for the second time', () => {
    const { run, expiry } = world(1);
    expect(run(0, 1000)).toEqual([]);
    expiry.reset(5000);
    expect(run(5000, 9000)).toEqual([[idOf(0), 7200]]);
  });

  it('adds a grace period for ZooKeeper clients', () => {
    const { run, known } = world(2, undefined, 400);
    known.set(idOf(0), { ...known.get(idOf(0))!, clientNumbered: true });
    expect(run(0, 3000)).toEqual([
      [idOf(0), 2200],
      [idOf(1), 2600],
    ]);
  });

  it.each([
    [3, 5200],
    [100, 10_200],
  ])('is extended for a client of ours that wants %i steps, within a limit', (steps, atMs) => {
    const { run, known, wanted } = world(2);
    known.set(idOf(0), { ...known.get(idOf(0))!, clientNumbered: true });
    wanted.steps = steps;
    expect(run(0, atMs).findLast(([id]) => id === idOf(0))).toEqual([idOf(0), atMs]);
  });

  it('is not extended further once the client is gone, whatever it got in an earlier silence', () => {
    const { run, known, wanted, expiry } = world(1);
    known.set(idOf(0), { ...known.get(idOf(0))!, clientNumbered: true });
    wanted.steps = 8;
    expect(run(0, 6000)).toEqual([]);
    expiry.touch(idOf(0), 6000);
    wanted.steps = 0;
    expect(run(6200, 9000)).toEqual([[idOf(0), 8200]]);
  });

  it('does not happen while a session is active, and happens once it is silent', () => {
    const { run, expiry } = world(1);
    expect(run(0, 9000, (nowMs) => expiry.touch(idOf(0), nowMs))).toEqual([]);
    expect(run(9200, 11_400)).toEqual([[idOf(0), 11_200]]);
  });

  it('is due once for each incarnation', () => {
    const { run, expiry, put } = world(1);
    expect(run(0, 8000)).toHaveLength(1);
    put(0, 2000, 2);
    expiry.onSessionStarted(idOf(0), 8000);
    expect(run(8200, 11_000)).toHaveLength(1);
  });

  it('follows a timeout that an attach has shortened', () => {
    const { run, expiry, put } = world(1, () => 60_000);
    run(0, 1000);
    put(0, 2000, 2);
    expiry.onSessionStarted(idOf(0), 1000);
    expect(run(1200, 4000)).toHaveLength(1);
  });

  it.each([1600, 4000])('does not count a single pause of %i ms, and adds nothing else', (ms) => {
    const { run } = world(1);
    run(0, 1000);
    expect(run(1200 + ms, 9000)).toEqual([[idOf(0), 2200 + ms]]);
  });

  it.each([0, 4100])('counts from a pause if a report of %i ms ago follows it', (agoMs) => {
    const { run, expiry } = world(1);
    run(0, 1000);
    expiry.touch(idOf(0), 5200, agoMs);
    expect(run(5200, 12_000)).toEqual([[idOf(0), 7400]]);
  });

  it('counts a round of quiescence', () => {
    const { run, expiry } = world(1);
    run(0, 0);
    expiry.deferNextCheck(1000);
    expect(run(1000, 4000)).toEqual([[idOf(0), 2200]]);
  });

  it('ignores a late report of a session that has ended', () => {
    const { run, expiry, known } = world(2);
    run(0, 400);
    known.delete(idOf(0));
    expiry.onSessionEnded(idOf(0));
    expiry.touch(idOf(0), 500);
    expiry.touch(idOf(9), 500);
    expect(expiry.size).toBe(1);
  });

  it('does not examine every session at each check', () => {
    const { run, looks, expiry } = world(1000, () => 60_000);
    run(0, 200);
    looks.count = 0;
    run(400, 50_000, (nowMs) => expiry.touch(idOf(nowMs % 1000), nowMs));
    expect(looks.count).toBeLessThan(1000);
  });
});

it('sessions that time out together are closed over several checks, each once', () => {
  const due = world(3500).run(0, 4000);
  expect(new Set(due.map(([id]) => id)).size).toBe(3500);
  expect(due).toHaveLength(3500);
  expect(new Set(due.map(([, atMs]) => atMs)).size).toBeGreaterThanOrEqual(4);
});
