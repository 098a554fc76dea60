import { describe, expect, it } from 'vitest';
import { pack } from '#protocol/core/codec.ts';
import { limits } from '#protocol/core/limits.ts';
import { AgentWorld, launchMessage, master } from './testing/world.ts';

const exited = (exitCode: number) => ({ kind: 'exited', exitCode }) as const;

describe('a shutdown that ends the tasks', () => {
  const ending = { tasksAtStop: () => 'requeue' as const };

  it('kills the tasks, reports their statuses, and announces that it is leaving', () => {
    const world = AgentWorld.registered(ending);
    world.launch('a.1');
    const stopped = world.stop();
    world.run(100);
    expect(stopped.done).toBe(true);
    expect(world.states('a.1')).toEqual(['TASK_RUNNING', 'TASK_KILLING', 'TASK_LOST']);
    expect(world.sent.at(-1)?.message).toMatchObject({ type: 'leaving', epoch: 10 });
    world.restart();
    expect(world.messages('register').at(-1)?.attempts).toEqual([]);
  });

  it('waits for the grace period of a task', () => {
    const world = AgentWorld.registered(ending);
    world.processes.onSignal = (process, signal) => {
      if (signal === 'SIGKILL')
        world.processes.end(process.spec.sandbox, { kind: 'signalled', signal });
    };
    world.launch('a.1', { killGraceMs: 60_000 });
    const stopped = world.stop();
    world.run(59_900);
    expect(stopped.done).toBe(false);
    world.run(300);
    expect(stopped.done).toBe(true);
    expect(world.states('a.1').at(-1)).toBe('TASK_LOST');
  });

  it('waits only briefly for acknowledgements, and resends the updates at the next start', () => {
    const world = AgentWorld.registered(ending);
    world.acknowledges = false;
    world.launch('a.1');
    const stopped = world.stop();
    world.run(1000);
    expect(stopped.done).toBe(false);
    world.run(1000);
    expect(stopped.done).toBe(true);
    world.restart();
    expect(world.messages('register').at(-1)?.attempts).toMatchObject([
      { attemptId: 'a.1', state: 'TASK_LOST' },
    ]);
  });

  it('completes even if a process cannot be killed', () => {
    const world = AgentWorld.registered(ending);
    world.processes.onSignal = () => undefined;
    world.launch('a.1');
    const stopped = world.stop();
    world.run(10_000);
    expect(stopped.done).toBe(true);
  });

  it('rejects further launches', () => {
    const world = AgentWorld.registered(ending);
    world.processes.onSignal = () => undefined;
    world.launch('a.1');
    world.stop();
    world.launch('b.1');
    world.run(100);
    expect(world.updates('b.1')).toMatchObject([
      {
        state: 'TASK_LOST',
        reason: 'REASON_AGENT_DRAINING',
        message: expect.stringContaining('never ran'),
      },
    ]);
    expect(world.processes.launches).toHaveLength(1);
  });

  it('is announced to the leader before any task is killed, and again with each pong', () => {
    const world = AgentWorld.registered(ending);
    world.processes.onSignal = () => undefined;
    world.launch('a.1');
    const before = world.sent.length;
    world.stop();
    world.run(10);
    expect(world.sent.slice(before)).toMatchObject([
      { to: 'm1', message: { type: 'draining', epoch: 10 } },
      { to: 'm1', message: { type: 'status', update: { state: 'TASK_KILLING' } } },
    ]);
    world.run(100);
    world.sendFromMaster({ type: 'ping' });
    expect(world.messages('draining')).toHaveLength(2);
  });

  it('during a registration is announced when the master accepts it', () => {
    const world = AgentWorld.registered(ending);
    world.processes.onSignal = () => undefined;
    world.launch('a.1');
    world.answers = false;
    world.sendFromMaster({ type: 'registerAgain' });
    world.stop();
    world.run(10);
    expect(world.messages('draining')).toEqual([]);
    world.sendFromMaster({
      type: 'registered',
      pingIntervalMs: 1000,
      pingTimeoutMs: 5000,
      abandon: [],
    });
    world.run(1);
    expect(world.sent.at(-1)?.message).toMatchObject({ type: 'draining', epoch: 10 });
  });

  it('lets the master reschedule launches that have not started', () => {
    const world = AgentWorld.registered(ending);
    world.sendFromMaster(launchMessage('a.1'));
    world.stop();
    world.run(100);
    expect(world.processes.launches).toEqual([]);
    expect(world.updates('a.1').at(-1)).toMatchObject({
      state: 'TASK_LOST',
      reason: 'REASON_AGENT_DRAINING',
    });
  });

  it('may be requested twice', () => {
    const world = AgentWorld.registered(ending);
    world.launch('a.1');
    const done: number[] = [];
    world.agent.stop(() => done.push(1));
    world.agent.stop(() => done.push(2));
    world.run(0);
    world.agent.endTurn();
    world.sendFromMaster({ type: 'ping' });
    world.run(200);
    world.agent.stop(() => done.push(3));
    expect(done).toEqual([1, 2, 3]);
  });

  it('completes quickly without a leader', () => {
    const world = new AgentWorld();
    world.start();
    world.run(1000);
    const stopped = world.stop();
    world.run(10);
    expect(stopped.done).toBe(true);
  });
});

describe('usage', () => {
  it('is the CPU rate between two samples, and the current memory', () => {
    const world = AgentWorld.registered();
    world.launch('a.1');
    const use = (cpuSeconds: number) =>
      world.processes.usages.set('a.1', { cpuSeconds, memBytes: 64 * 1024 * 1024, processes: 2 });
    use(10);
    world.run(1000);
    use(10.5);
    world.run(1000);
    expect(world.messages('usage').at(-1)).toMatchObject({
      epoch: 10,
      cpus: 0.5,
      memMiB: 64,
      attempts: [{ attemptId: 'a.1', cpuSeconds: 10.5, memMiB: 64 }],
    });
    world.processes.end('a.1', exited(0));
    world.run(2000);
    const reports = world.messages('usage').length;
    expect(world.messages('usage').at(-1)).toMatchObject({ cpus: 0, memMiB: 0, attempts: [] });
    world.run(5000);
    expect(world.messages('usage')).toHaveLength(reports);
  });
});

describe('sandboxes', () => {
  function endThree(timing: object) {
    const world = AgentWorld.registered({ timing: { sandboxesKept: 2, ...timing } });
    const names = ['a.1', 'b.1', 'c.1'];
    for (const name of names) world.launch(name);
    for (const name of names) {
      world.processes.end(name, exited(0));
      world.run(10);
    }
    world.run(10_000);
    world.launch('d.1');
    world.run(50);
    return world;
  }

  it('stay for their time beyond the count, and no task starts until then', () => {
    const world = endThree({ sandboxRetentionMs: 60_000 });
    expect(world.processes.removed).toEqual([]);
    expect(world.updates('d.1')).toMatchObject([
      { state: 'TASK_LOST', message: expect.stringContaining('--output-days') },
    ]);
    world.run(130_000);
    expect(world.processes.removed).toEqual(['a.1', 'b.1', 'c.1']);
    world.launch('e.1');
    world.run(50);
    expect(world.states('e.1')).toEqual(['TASK_RUNNING']);
  });

  it('are removed beyond the count if the operator has set a limit', () => {
    const world = endThree({ sandboxBytesMax: 2 ** 40 });
    expect([world.processes.removed, world.states('d.1')]).toEqual([['a.1'], ['TASK_RUNNING']]);
  });

  it('are removed for size, oldest first and after a minimum retention; an oversized one is removed alone', () => {
    const world = AgentWorld.registered({ timing: { sandboxBytesMax: 100 } });
    for (const [name, bytes] of Object.entries({ 'a.1': 40, 'b.1': 40, 'c.1': 500, 'd.1': 40 })) {
      world.processes.sandboxBytes.set(name, bytes);
      world.launch(name);
      world.processes.end(name, exited(0));
      world.run(10);
    }
    world.run(60_000);
    expect(world.processes.removed).toEqual([]);
    world.run(600_000);
    expect(world.processes.removed.toSorted()).toEqual(['a.1', 'c.1']);
  });

  it('of attempts that ended before a restart are aged from the restart if their files tell no time', () => {
    const world = AgentWorld.registered({ timing: { sandboxRetentionMs: 60_000 } });
    world.launch('a.1');
    world.processes.end('a.1', exited(0));
    world.run(2000);
    world.restart();
    expect(world.processes.removed).toEqual([]);
    world.run(130_000);
    expect(world.processes.removed).toEqual(['a.1']);
  });
});

describe('an agent at its attempt limit', () => {
  it('drops further launches until some attempts are acknowledged', () => {
    const world = AgentWorld.registered();
    world.acknowledges = false;
    const to = `mz.agent.to.${world.agent.agentId}`;
    const order = (order: object) => world.deliver(to, pack({ ...master('m1', 10), ...order }));
    const ids = Array.from({ length: limits.attemptsPerAgent }, (_, index) => `t${index}.1`);
    for (const [index, attemptId] of ids.entries()) {
      order({ type: 'kill', attemptId, graceMs: 0 });
      if (index % 50 === 0) world.clock.advance(3);
    }
    world.run(100);
    world.launch('late.1');
    world.kill('later.1', 0);
    expect([world.states('late.1'), world.states('later.1')]).toEqual([[], []]);
    order({ type: 'acknowledge', attemptId: ids[0], number: 1 });
    world.launch('late.1');
    expect(world.states('late.1')).toEqual(['TASK_RUNNING']);
  });
});

describe('a thousand attempts', () => {
  it('cost a few writes to the disk, and leave a small journal', () => {
    const world = AgentWorld.registered({ timing: { journalCompactBytes: 50_000 } });
    const before = world.storage.done;
    const resources = { cpus: 0.01, mem: 0, disk: 0, gpus: 0, ports: [] };
    const to = `mz.agent.to.${world.agent.agentId}`;
    for (let wave = 0; wave < 20; wave++) {
      for (let count = 0; count < 50; count++) {
        const order = launchMessage(`t${wave}-${count}.1`, { executor: 'noop', resources });
        world.deliver(to, pack({ ...master('m1', 10), ...order }));
      }
      world.run(50);
    }
    world.run(2000);
    const finished = world
      .messages('status')
      .filter(({ update }) => update.state === 'TASK_FINISHED');
    expect(finished).toHaveLength(1000);
    expect(world.storage.done - before).toBeLessThan(100);
    // The journal was compacted meanwhile, which dropped the acknowledged attempts.
    expect(world.storage.files.get('attempts.journal')!.length).toBeLessThan(100_000);
  });
});
