/** Tests `mesozoo inspect` through the command line. */

import { createInspectorServer } from '@statelyai/inspect/server';
import { describe, expect, it, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import type { InspectionEvent } from '#protocol/cluster/inspection-api.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { FakeCluster, taskView } from '../testing/fake-cluster.ts';
import { InspectionFormatter } from './formatter.ts';

const at = (seconds: number) => String(Date.UTC(2026, 0, 1, 12, 0, seconds, 7));
function actor(sessionId: string, value: unknown, more: object = {}): InspectionEvent {
  return {
    type: '@xstate.actor',
    sessionId,
    rootId: sessionId,
    name: 'x',
    id: '1',
    _version: '0',
    createdAt: at(10),
    process: 'master-1',
    definition: '{"id":"x"}',
    snapshot: { status: 'active', value, since: Number(at(5)) },
    ...more,
  } as InspectionEvent;
}
function moved(sessionId: string, type: string, value: unknown, more: object = {}) {
  return {
    ...actor(sessionId, value),
    type: '@xstate.snapshot',
    event: { type },
    ...more,
  } as InspectionEvent;
}

describe('the lines', () => {
  it.each<[string, InspectionEvent[], (string | undefined)[]]>([
    [
      'an existing actor and its transition',
      [actor('master.1', 'contending'), moved('master.1', 'ELECTED', { elected: 'recovering' })],
      [
        '12:00:10.007  master.1  is  contending  for 5.0s',
        '12:00:10.007  master.1  ELECTED  contending → elected.recovering',
      ],
    ],
    [
      'an event that changes no state, with its payload',
      [
        actor('a.1', 'x'),
        moved('a.1', 'GO', 'x', { event: { type: 'GO', graceMs: 5, why: 'z'.repeat(300) } }),
      ],
      [
        '12:00:10.007  a.1  is  x  for 5.0s',
        `12:00:10.007  a.1  GO  x  {"graceMs":5,"why":"${'z'.repeat(180)}…`,
      ],
    ],
    [
      'a delay by its name',
      [moved('a.1', 'xstate.after.killGrace.a.b', 'y', { delay: 'killGrace' })],
      ['12:00:10.007  a.1  after killGrace  y'],
    ],
    [
      'an end, and a process that is gone',
      [
        actor('a.1', 'x'),
        moved('a.1', 'END', 'y', { snapshot: { status: 'done', value: 'y', since: 1 } }),
        moved('b.1', 'xstate.stop', 'y', { snapshot: { status: 'stopped', value: 'y', since: 1 } }),
        moved('c.1', 'mesozoo.process.silent', 'y', {
          snapshot: { status: 'stopped', value: 'y', since: 1 },
        }),
      ],
      [
        '12:00:10.007  a.1  is  x  for 5.0s',
        '12:00:10.007  a.1  END  x → y',
        '12:00:10.007  b.1  gone  y',
        '12:00:10.007  c.1  process gone  y',
      ],
    ],
    [
      'no duplicates, and no actors that ended earlier',
      [
        actor('a.1', 'x'),
        actor('a.1', 'x'),
        actor('b.1', 'y', { snapshot: { status: 'done', value: 'y', since: 1 } }),
        { ...moved('a.1', 'GO', 'x'), type: '@xstate.event' } as InspectionEvent,
      ],
      ['12:00:10.007  a.1  is  x  for 5.0s', undefined, undefined, undefined],
    ],
  ])('show %s', (_what, events, expected) => {
    const lines = new InspectionFormatter(false);
    expect(events.map((event) => lines.line(event))).toEqual(expected);
  });

  it('sanitize control characters in events', () => {
    const lines = new InspectionFormatter(false);
    const evil = '\u001b[2J\u009b1m';
    expect(lines.line(moved(`a.${evil}`, evil, evil, { event: { type: evil, x: evil } }))).toBe(
      '12:00:10.007  a.\ufffd[2J\ufffd1m  \ufffd[2J\ufffd1m  \ufffd[2J\ufffd1m  {"x":"\\u001b[2J\ufffd1m"}',
    );
  });

  it('report lost events', () => {
    const lines = new InspectionFormatter(false);
    expect(lines.line(actor('a.1', 'x', { dropped: 12 }))).toContain('12 events were lost before');
  });
});

const WAIT_OPTIONS = { timeout: 30_000, interval: 5 };

/** Once the command has subscribed, it also handles Ctrl-C. */
const listening = (cluster: FakeCluster) =>
  vi.waitFor(() => expect(cluster.isSubscribed('inspect.')).toBe(true), WAIT_OPTIONS);

/** Runs the command, publishes the events, and then sends Ctrl-C. */
async function runWith(args: string[], ...events: (readonly [string, InspectionEvent])[]) {
  const cluster = new FakeCluster();
  const running = cluster.run('inspect', ...args);
  await listening(cluster);
  for (const [subject, event] of events) cluster.publish(subject, event);
  cluster.interrupt();
  return running;
}

describe('mesozoo inspect', () => {
  it('prints published events, and exits with 130 on Ctrl-C', async () => {
    const result = await runWith(
      [],
      ['inspect.master.1', actor('master.1', 'contending')],
      ['inspect.attempt.a.b.1', moved('attempt.a.b.1', 'STARTED', 'running')],
    );
    expect(result).toMatchObject({ exitCode: 130, stderr: '' });
    expect(result.stdout.split('\n')).toEqual([
      '12:00:10.007  master.1  is  contending  for 5.0s',
      '12:00:10.007  attempt.a.b.1  STARTED  running',
      '',
    ]);
  });

  it('with --json prints each event as it was published, on a line of its own', async () => {
    const event = moved('master.1', 'ELECTED', 'x');
    const result = await runWith(['--json'], ['inspect.master.1', event]);
    expect(JSON.parse(result.stdout)).toEqual(event);
  });

  it.each([
    [['master'], ['inspect.master.1'], ['inspect.agent.1']],
    [['attempt.a.b.1'], ['inspect.attempt.a.b.1'], ['inspect.attempt.a.b.2']],
  ])('%j prints no events of other actors', async (args, [subject], [other]) => {
    const result = await runWith(
      args,
      [other!, actor('x.2', 'no')],
      [subject!, actor('x.1', 'yes')],
    );
    expect(result.stdout).toBe('12:00:10.007  x.1  is  yes  for 5.0s\n');
  });

  it('accepts a task number in place of the id', async () => {
    const cluster = new FakeCluster();
    cluster.replies['task.list'] = () => ({
      tasks: [taskView({ taskId: 'key-1', number: 12, state: 'TASK_RUNNING' })],
    });
    const running = cluster.run('inspect', 'task.12');
    await listening(cluster);
    expect(cluster.isSubscribed('inspect.task.key-1')).toBe(true);
    cluster.interrupt();
    await running;
  });

  test.each([
    [['inspect', 'mastr'], /There is no kind "mastr". Did you mean "master"\?/],
    [['inspect', 'master.'], /Expected an id after the dot, for example master\.1/],
    [['inspect', '--serve', '--port', '70000'], /Expected a port, 0 to 65535/],
    [['inspect', '--serve', '--stately', 'ws://x'], /cannot be used with option/],
    [['inspect', '--stately', 'http://x'], /expected the address of a WebSocket/],
  ])('%j is rejected with a helpful message', async (args, message) => {
    const result = await new FakeCluster().run(...args);
    expect(result.stderr).toMatch(message);
    expect(result.exitCode).toBe(2);
  });

  it("--serve prints the page's URL, and exits on Ctrl-C", async () => {
    const cluster = new FakeCluster();
    const port = await reservePort();
    const running = cluster.run('inspect', '--serve', '--port', String(port));
    await vi.waitFor(
      async () => expect((await fetch(`http://127.0.0.1:${port}/`)).status).toBe(200),
      WAIT_OPTIONS,
    );
    cluster.interrupt();
    expect(await running).toMatchObject({
      exitCode: 130,
      stdout: `http://127.0.0.1:${port}/\n`,
      stderr: expect.stringContaining('Ctrl-C to stop') as string,
    });
  });
});

describe("mesozoo inspect --stately, to Stately's own server", () => {
  it('sends events that the inspector understands', async () => {
    const port = await reservePort();
    const stately = createInspectorServer({ port, autoOpen: false });
    const got: Record<string, unknown>[] = [];
    const watcher = new WebSocket(`ws://127.0.0.1:${port}`);
    watcher.on('message', (data) => got.push(JSON.parse(String(data)) as Record<string, unknown>));
    await new Promise((resolve) => watcher.once('open', resolve));

    const cluster = new FakeCluster();
    const running = cluster.run('inspect', '--stately', `ws://127.0.0.1:${port}`);
    await listening(cluster);
    cluster.publish('inspect.master.1', moved('master.1', 'EARLY', 'x'));
    cluster.publish('inspect.master.1', actor('master.1', 'contending'));
    cluster.publish('inspect.master.1', moved('master.1', 'ELECTED', 'elected'));
    cluster.publish('inspect.task.1', actor('task.1', 'queued'));
    await vi.waitFor(() => expect(got).toHaveLength(2), WAIT_OPTIONS);
    expect(got.map(({ type, sessionId }) => `${type} ${sessionId}`)).toEqual([
      '@xstate.actor master.1',
      '@xstate.snapshot master.1',
    ]);
    watcher.terminate();
    stately.stop();
    cluster.interrupt();
    expect((await running).exitCode).toBe(130);
  });

  it('reports an unreachable receiver', async () => {
    const port = await reservePort();
    const result = await new FakeCluster().run('inspect', '--stately', `ws://127.0.0.1:${port}`);
    expect(result.exitCode).toBe(1);
    expect(result.stderr).toMatch(/cannot connect to an inspector receiver at ws:.*ECONNREFUSED/);
  });
});
