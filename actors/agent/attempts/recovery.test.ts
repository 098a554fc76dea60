import { describe, expect, it } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { AgentWorld } from '../testing/world.ts';

const id = (text: string) => text as AttemptId;
const exited = (exitCode: number) => ({ kind: 'exited', exitCode }) as const;

describe('agent recovery after kill -9', () => {
  it('keeps watching running attempts', () => {
    const world = AgentWorld.registered();
    world.launch('a.1');
    world.run(2000);
    world.restart();
    expect(world.messages('register').at(-1)?.attempts).toMatchObject([
      { attemptId: 'a.1', state: 'TASK_RUNNING', unacknowledged: [] },
    ]);
    world.processes.end('a.1', exited(7));
    world.run(100);
    expect(world.states('a.1')).toEqual(['TASK_RUNNING', 'TASK_FAILED']);
    expect(world.updates('a.1').at(-1)).toMatchObject({ exitCode: 7 });
  });

  it('reports the attempts that ended while it was down', () => {
    const world = AgentWorld.registered();
    world.launch('a.1');
    world.crash();
    world.processes.end('a.1', exited(7));
    world.restart();
    expect(world.states('a.1')).toEqual(['TASK_RUNNING', 'TASK_FAILED']);
    expect(world.messages('register').at(-1)?.attempts[0]?.unacknowledged.at(-1)).toMatchObject({
      state: 'TASK_FAILED',
      exitCode: 7,
    });
  });

  it('reports the ends that coincided with a compaction of the journal', () => {
    // Only some counts make the journal reach its limit with an end.
    for (let count = 1; count <= 12; count++) {
      const world = AgentWorld.registered({ timing: { journalCompactBytes: 1 } });
      const ids = Array.from({ length: count }, (_, index) => `t${index}.1`);
      for (const each of ids)
        world.launch(each, { resources: { cpus: 0.1, mem: 0, disk: 0, gpus: 0, ports: [] } });
      world.acknowledges = false;
      for (const each of ids) world.processes.end(each, exited(0));
      world.run(100);
      world.restart();
      expect(world.messages('register').at(-1)?.attempts).toMatchObject(
        ids.map(() => ({ unacknowledged: [{ state: 'TASK_FINISHED' }] })),
      );
    }
  });

  it('reports an unknown exit for processes that vanished with the host', () => {
    const world = AgentWorld.registered();
    world.launch('a.1');
    world.crash();
    world.processes.all.clear();
    world.restart();
    expect(world.messages('register').at(-1)?.attempts[0]?.unacknowledged.at(-1)).toMatchObject({
      state: 'TASK_LOST',
      reason: 'REASON_EXIT_UNKNOWN',
    });
  });

  it('restores the allocations of running attempts', () => {
    const world = AgentWorld.registered();
    world.launch('a.1', { resources: { cpus: 3, mem: 0, disk: 0, gpus: 0, ports: [] } });
    world.restart();
    world.launch('b.1', { resources: { cpus: 2, mem: 0, disk: 0, gpus: 0, ports: [] } });
    world.run(100);
    expect(world.states('b.1')).toEqual(['TASK_LOST']);
  });

  it('launches checkpointed attempts that had not started, but only after registration', () => {
    const world = AgentWorld.registered();
    world.storage.crashAt = world.storage.done + 1;
    world.launch('a.1');
    expect(world.processes.launches).toEqual([]);
    world.leader = undefined;
    world.restart();
    world.run(60_000);
    expect(world.processes.launches).toEqual([]);
    world.lead('m2', 20);
    world.run(1000);
    expect(world.processes.launches).toHaveLength(1);
    expect(world.states('a.1')).toEqual(['TASK_RUNNING']);
  });

  it('kills orphan processes, as after a lost journal', () => {
    const world = AgentWorld.registered();
    world.launch('a.1');
    world.crash();
    world.storage.files.delete('attempts.journal');
    world.restart();
    expect(world.processes.running()).toEqual([]);
    expect(world.messages('register').at(-1)?.attempts).toEqual([]);
  });

  it('starts as a new agent if its identity is corrupt, and kills the old tasks', () => {
    const world = AgentWorld.registered();
    const { agentId } = world.agent;
    world.launch('a.1');
    world.crash();
    world.storage.files.get('agent')!.fill(7, 12, 20);
    world.restart();
    expect(world.agent.agentId).not.toBe(agentId);
    expect(world.processes.running()).toEqual([]);
  });

  it('refuses the data of another cluster', () => {
    const world = AgentWorld.registered();
    world.crash();
    const other = new AgentWorld({ cluster: 'other' });
    world.storage.copy(other.storage);
    other.start();
    expect(() => other.run(10)).toThrow('belong to the cluster "mz", not "other"');
  });
});

/**
 * A scenario with every kind of attempt. Each must reach its terminal state despite any crash, and
 * none may run twice.
 */
function live(world: AgentWorld): void {
  const step = (act: () => void) => {
    if (world.isUp) act();
  };
  step(() => world.run(1000));
  step(() => world.launch('ok.1'));
  step(() => world.launch('fails.1'));
  step(() => world.launch('none.1', { executor: 'noop' }));
  step(() => world.launch('killed.1'));
  step(() => world.launch('given.1'));
  step(() =>
    world.launch('huge.1', { resources: { cpus: 99, mem: 0, disk: 0, gpus: 0, ports: [] } }),
  );
  step(() => world.processes.end('fails.1', exited(3)));
  step(() => world.run(50));
  step(() => world.sendFromMaster({ type: 'kill', attemptId: id('killed.1'), graceMs: 100 }));
  step(() => world.run(50));
  step(() => world.sendFromMaster({ type: 'abandon', attemptId: id('given.1') }));
  step(() => world.run(2000));
  step(() => world.processes.end('ok.1', exited(0)));
  step(() => world.run(50));
}

/** Like a master, repeats each launch until it has a terminal status. */
function settle(world: AgentWorld): void {
  const ends: Record<string, () => void> = {
    'ok.1': () => world.processes.end('ok.1', exited(0)),
    'fails.1': () => world.processes.end('fails.1', exited(3)),
    'killed.1': () =>
      world.sendFromMaster({ type: 'kill', attemptId: id('killed.1'), graceMs: 100 }),
  };
  world.sendFromMaster({ type: 'abandon', attemptId: id('given.1') });
  for (const attemptId of ['ok.1', 'fails.1', 'killed.1', 'none.1']) {
    if (finals(world, attemptId).length > 0) continue;
    if (world.states(attemptId).length === 0)
      world.launch(attemptId, { executor: attemptId === 'none.1' ? 'noop' : 'process' });
    world.run(50);
    ends[attemptId]?.();
    world.run(50);
  }
  world.run(5000);
}

const finalStates = ['TASK_FINISHED', 'TASK_FAILED', 'TASK_KILLED', 'TASK_LOST'];
const finals = (world: AgentWorld, attemptId: string) =>
  world.states(attemptId).filter((state) => finalStates.includes(state));

describe('a crash after any write', () => {
  const whole = new AgentWorld();
  whole.lead('m1', 10);
  whole.start();
  live(whole);
  const writes = whole.storage.done;

  it('has writes to crash after', () => {
    expect(writes).toBeGreaterThan(10);
    expect(finals(whole, 'ok.1')).toEqual(['TASK_FINISHED']);
  });

  for (let crashAt = 1; crashAt <= writes; crashAt++)
    it.each(['whole', 'torn'])(
      `number ${crashAt} (%s) loses nothing and runs nothing twice`,
      (how) => {
        const world = new AgentWorld();
        world.lead('m1', 10);
        world.storage.crashAt = crashAt;
        world.start();
        live(world);
        expect(world.isUp).toBe(false);
        const journal = world.storage.files.get('attempts.journal');
        // An append that was never confirmed may be torn. The earlier content must be intact.
        if (how === 'torn' && journal !== undefined && world.storage.lastAppendBytes > 0)
          world.storage.files.set(
            'attempts.journal',
            journal.slice(0, journal.length - Math.ceil(world.storage.lastAppendBytes / 2)),
          );
        world.restart();
        settle(world);

        expect(finals(world, 'ok.1')).toEqual(['TASK_FINISHED']);
        expect(finals(world, 'fails.1')).toEqual(['TASK_FAILED']);
        expect(finals(world, 'none.1')).toEqual(['TASK_FINISHED']);
        expect(finals(world, 'killed.1')).toEqual(['TASK_KILLED']);
        // The process is signalled only after the stop is checkpointed, so its exit cannot be
        // mistaken for its own.
        expect(finals(world, 'given.1')).toEqual([]);
        const launched = world.processes.launches.map(({ sandbox }) => sandbox);
        expect(new Set(launched).size).toBe(launched.length);
        expect(launched).not.toContain('huge.1');
        expect(world.processes.running()).toEqual([]);
        world.sendFromMaster({ type: 'registerAgain' });
        world.run(1000);
        expect(world.messages('register').at(-1)?.attempts).toEqual([]);
      },
    );
});
