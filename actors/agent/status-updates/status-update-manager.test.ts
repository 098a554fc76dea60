import { describe, expect, it } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { AgentWorld } from '../testing/world.ts';

const id = (text: string) => text as AttemptId;
const exited = (exitCode: number) => ({ kind: 'exited', exitCode }) as const;

function deaf(options = {}): AgentWorld {
  const world = AgentWorld.registered(options);
  world.acknowledges = false;
  return world;
}

describe('an update', () => {
  it('is on disk before it is sent', () => {
    const world = deaf();
    const sentAt: number[] = [];
    world.onPublished = (payload) => {
      if (Buffer.from(payload).includes('TASK_FINISHED')) sentAt.push(world.storage.done);
    };
    world.launch('a.1');
    const before = world.storage.done;
    world.processes.end('a.1', exited(0));
    world.run(10);
    expect(sentAt).toEqual([before + 1]);
  });

  it('is sent again after 1, 2, 4 … seconds, at most 30, until it is acknowledged', () => {
    const world = deaf({ timing: { updateRetryMaxMs: 8000 } });
    world.launch('a.1', { executor: 'noop' });
    const times: number[] = [];
    let seen = 1;
    for (let seconds = 0.5; seconds < 40; seconds += 0.5) {
      world.run(500);
      world.sendFromMaster({ type: 'ping' });
      const count = world.updates('a.1').length;
      if (count > seen) times.push(Math.round(seconds));
      seen = count;
    }
    expect(times.slice(0, 6)).toEqual([1, 3, 7, 15, 23, 31]);
    world.sendFromMaster({ type: 'acknowledge', attemptId: id('a.1'), number: 1 });
    world.run(60_000);
    expect(world.updates('a.1')).toHaveLength(seen);
  });

  it('acknowledges those before it', () => {
    const world = deaf();
    world.launch('a.1');
    world.processes.end('a.1', exited(0));
    world.run(100);
    expect(world.states('a.1')).toEqual(['TASK_RUNNING', 'TASK_FINISHED']);
    world.sendFromMaster({ type: 'acknowledge', attemptId: id('a.1'), number: 2 });
    world.run(10_000);
    expect(world.updates('a.1')).toHaveLength(2);
  });

  it('is kept until the last one is acknowledged, and over restarts', () => {
    const world = deaf();
    world.launch('a.1');
    world.processes.end('a.1', exited(4));
    world.run(100);
    world.sendFromMaster({ type: 'acknowledge', attemptId: id('a.1'), number: 1 });
    world.run(2000);
    world.restart();
    expect(world.messages('register').at(-1)?.attempts).toMatchObject([
      {
        attemptId: 'a.1',
        state: 'TASK_FAILED',
        unacknowledged: [{ number: 2, state: 'TASK_FAILED', exitCode: 4 }],
      },
    ]);
    world.sendFromMaster({ type: 'acknowledge', attemptId: id('a.1'), number: 2 });
    world.run(2000);
    world.restart();
    expect(world.messages('register').at(-1)?.attempts).toEqual([]);
  });

  it('is kept while there is no leader, and is sent to the next one', () => {
    const world = AgentWorld.registered();
    world.launch('a.1');
    world.leader = undefined;
    world.run(100);
    world.processes.end('a.1', exited(0));
    world.run(60_000);
    world.acknowledges = false;
    world.lead('m2', 20);
    world.run(500);
    expect(world.messages('register').at(-1)?.attempts).toMatchObject([
      { attemptId: 'a.1', unacknowledged: [{ state: 'TASK_FINISHED' }] },
    ]);
    world.run(2000);
    const last = world.sent.findLast(({ message }) => message.type === 'status');
    expect(last).toMatchObject({ to: 'm2', message: { epoch: 20 } });
  });

  it('of an instant attempt is its only one', () => {
    const world = deaf();
    world.launch('a.1', { executor: 'noop' });
    world.run(100);
    expect(world.updates('a.1')).toMatchObject([{ number: 1, state: 'TASK_FINISHED' }]);
  });
});

describe('updates that are likely to be followed by more', () => {
  const gathering = () => deaf({ timing: { updateLingerMs: 20 } });

  it('are sent as one batch as soon as no more are expected', () => {
    const world = gathering();
    world.launch('a.1');
    expect(world.states('a.1')).toEqual([]);
    world.processes.end('a.1', exited(0));
    world.run(5);
    expect(world.states('a.1')).toEqual(['TASK_RUNNING', 'TASK_FINISHED']);
  });

  it('linger no longer than the configured time', () => {
    const world = gathering();
    world.launch('a.1');
    world.run(25);
    expect(world.states('a.1')).toEqual(['TASK_RUNNING']);
  });

  it('wait five times as long while the agent has several more to start', () => {
    const world = gathering();
    world.launch('a.1');
    world.processes.launchMs = 300;
    for (const name of ['b.1', 'c.1', 'd.1']) world.launch(name);
    world.run(50);
    expect(world.states('a.1')).toEqual([]);
    world.run(55);
    expect(world.states('a.1')).toEqual(['TASK_RUNNING']);
  });

  it('are checkpointed while they linger, so nothing starts again after a host crash', () => {
    const world = gathering();
    world.launch('a.1');
    world.crash();
    world.processes.all.clear();
    world.restart();
    expect(world.messages('register').at(-1)?.attempts).toMatchObject([{ state: 'TASK_LOST' }]);
  });
});

describe('a duplicate or unknown acknowledgement', () => {
  it.each([
    ['unknown attempt', 'zzz.1', 1],
    ['number that was not sent', 'a.1', 0x7fffffff],
  ])('%s acknowledges nothing else', (_what, attemptId, number) => {
    const world = deaf();
    world.launch('a.1');
    world.sendFromMaster({ type: 'acknowledge', attemptId: id(attemptId), number });
    world.sendFromMaster({ type: 'acknowledge', attemptId: id(attemptId), number });
    world.processes.end('a.1', exited(0));
    world.run(100);
    expect(world.states('a.1')).toEqual(['TASK_RUNNING', 'TASK_FINISHED']);
    world.run(5000);
    expect(world.updates('a.1').length).toBeGreaterThan(2);
  });
});
