import { describe, expect, test } from 'vitest';
import { runAtOnce } from './model/steps.ts';
import { znodeStates } from './state-machine.ts';
import { create, Driver, remove, removeStale, START_MS, set } from './testing/driver.ts';

function setUp() {
  const driver = new Driver();
  return { driver, session: driver.open() };
}

describe('a container', () => {
  test('is removed once its last child is deleted', () => {
    const { driver, session } = setUp();
    session.write(create('/c', { container: true }));
    expect(session.outcome(removeStale('/c'))).toBe('checked');
    session.write(create('/c/lock-', { ephemeral: true, sequential: true }));
    expect(runAtOnce(driver.state.findStale(START_MS, 10))).toEqual([]);
    expect(session.outcome(removeStale('/c'))).toBe('checked');
    session.write(remove('/c/lock-0000000000'));
    expect(runAtOnce(driver.state.findStale(START_MS, 10))).toEqual(['/c']);
    const { result, events } = session.write(removeStale('/c'));
    expect(result.kind).toBe('deleted');
    expect(events).toEqual([
      { type: 'deleted', path: '/c' },
      { type: 'childrenChanged', path: '/' },
    ]);
    expect(session.outcome(removeStale('/c'))).toBe('checked');
  });

  test('that never had a child is removed after being unchanged for unusedMs', () => {
    const { driver, session } = setUp();
    session.write(create('/c', { container: true }));
    const changedMs = driver.wallMs + 1;
    session.write(set('/c', 'x'));
    expect(runAtOnce(driver.state.findStale(changedMs + 4, 10, 4))).toEqual([]);
    expect(runAtOnce(driver.state.findStale(changedMs + 5, 10, 4))).toEqual(['/c']);
    expect(runAtOnce(driver.state.findStale(changedMs + 2 ** 41, 10))).toEqual([]);
    // Each write takes a millisecond. The time comes from the entry, and the limit from the
    // operation.
    expect(session.outcome(removeStale('/c', 1))).toBe('checked');
    expect(session.outcome(removeStale('/c'))).toBe('checked');
    expect(session.outcome(removeStale('/c', 2))).toBe('deleted');
  });

  test('looks like a persistent node', () => {
    const { driver, session } = setUp();
    session.write(create('/c', { container: true }));
    expect(driver.state.exists('/c')?.ephemeralOwner).toBe('');
  });
});

describe('a TTL node', () => {
  test('is removed after being unchanged for its TTL, if it has no children', () => {
    const { driver, session } = setUp();
    session.write(create('/t', { ttlMs: 4 }));
    const changedMs = driver.wallMs + 1;
    session.write(set('/t', 'x'));
    expect(runAtOnce(driver.state.findStale(changedMs + 3, 10))).toEqual([]);
    expect(runAtOnce(driver.state.findStale(changedMs + 4, 10))).toEqual(['/t']);
    expect(session.outcome(removeStale('/t'))).toBe('checked');
    session.write(create('/t/child'));
    for (let slot = 0; slot < 4; slot++) session.write(set('/t/child', 'x'));
    expect(session.outcome(removeStale('/t'))).toBe('checked');
    session.write(remove('/t/child'));
    expect(session.outcome(removeStale('/t'))).toBe('deleted');
  });
});

test('any other node stays', () => {
  const { driver, session } = setUp();
  session.write(create('/a'));
  session.write(create('/a/b'));
  session.write(remove('/a/b'));
  expect(session.outcome(removeStale('/a'))).toBe('checked');
  expect(driver.state.exists('/a')).toBeDefined();
});

test.each([
  { container: true, ephemeral: true },
  { container: true, sequential: true },
  { container: true, ttlMs: 1 },
  { ephemeral: true, ttlMs: 1 },
  { ttlMs: 0 },
  { ttlMs: 2 ** 40 },
])('a node cannot be %o', (options) => {
  expect(setUp().session.outcome(create('/a', options))).toBe('BAD_REQUEST');
});

test('containers and TTL nodes survive a snapshot', () => {
  const { driver, session } = setUp();
  session.write(create('/c', { container: true }));
  session.write(create('/c/t', { ttlMs: 2 ** 40 - 1 }));
  const reader = driver.state.snapshot(1000);
  const chunks: Uint8Array[] = [];
  for (let chunk = reader.next(); chunk !== undefined; chunk = reader.next()) chunks.push(chunk);
  driver.state = znodeStates.restore(chunks);
  expect(runAtOnce(driver.state.findStale(START_MS + 2 ** 41, 10))).toEqual(['/c/t']);
  expect(runAtOnce(driver.state.findStale(START_MS + 2 ** 41, 0))).toEqual([]);
  session.write(remove('/c/t'));
  expect(runAtOnce(driver.state.findStale(START_MS, 10))).toEqual(['/c']);
});
