import { beforeEach, describe, expect, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Offer, TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { VirtualWorld } from '../../testing/virtual-world.ts';
import { FakeMaster } from '../testing/fake-master.ts';
import { byAgent } from './agent-offers.ts';
import { Framework } from './async.ts';
import { taskInfo } from './task-info.ts';

let world: VirtualWorld;
let master: FakeMaster;

beforeEach(() => {
  world = new VirtualWorld();
  master = new FakeMaster(world);
  master.cluster.addAgent('a1');
  master.lead();
});

/** Alternates between the virtual world and the microtask queue until the promise settles. */
async function settled<Value>(promise: Promise<Value>): Promise<Value> {
  let isOpen = true;
  const closing = promise.finally(() => {
    isOpen = false;
  });
  closing.catch(() => undefined);
  for (let turn = 0; isOpen && turn < 20_000; turn++) {
    world.run(5);
    await new Promise((resolve) => setImmediate(resolve));
  }
  if (isOpen) throw new Error('did not settle');
  return promise;
}

const subscribe = (name = 'f1', info = {}) =>
  settled(Framework.subscribe(world.ports(name), { info: { name: 'test', ...info } }));

function sleeper(id: string, offers: readonly Offer[]) {
  const [agent] = byAgent(offers);
  const resources = agent!.allocate({ cpus: 1, mem: 64, ports: 1 })!;
  return taskInfo({ id, on: agent!, resources, command: 'sleep 1' });
}

async function firstOffers(framework: Framework): Promise<readonly Offer[]> {
  return (await settled(framework.offers().next())).value as readonly Offer[];
}

describe('a signal', () => {
  test('ends a subscription that waits for a leader, and cleans up', async () => {
    master.kill();
    const abort = new AbortController();
    const call = Framework.subscribe(world.ports('f1'), {
      info: { name: 'a' },
      signal: abort.signal,
    });
    abort.abort('enough');
    await expect(call).rejects.toBe('enough');
    expect(world.listSubjects('f1')).toEqual([]);
  });

  test('ends loops and calls, but not the framework', async () => {
    const framework = await subscribe();
    const abort = new AbortController();
    const { signal } = abort;
    const calls = [framework.updates({ signal }).next(), framework.revive([], { signal })];
    abort.abort('enough');
    expect(await Promise.allSettled([...calls, framework.teardown({ signal })])).toMatchObject([
      { reason: 'enough' },
      { reason: { code: 'ABORTED', definite: false } },
      { reason: 'enough' },
    ]);
    expect(await firstOffers(framework)).toHaveLength(1);
  });
});

describe('subscribing', () => {
  test('resolves when a master accepts the subscription', async () => {
    const framework = await subscribe();
    expect(master.isSubscribed(framework.id)).toBe(true);
  });

  test("rejects with the master's error", async () => {
    master.refuse = () => new MesozooError('BAD_REQUEST', 'no such role');
    await expect(subscribe()).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      message: 'no such role',
    });
  });

  test('rejects an id that was torn down', async () => {
    const first = await subscribe('f1', { id: { value: 'one' } });
    await settled(first.teardown());
    await expect(subscribe('f2', { id: { value: 'one' } })).rejects.toMatchObject({
      code: 'NO_FRAMEWORK',
    });
  });

  test('rejects if there is no leader before the deadline, and cleans up', async () => {
    master.kill();
    await expect(subscribe()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect(world.listSubjects('f1')).toEqual([]);
  });
});

describe('a framework', () => {
  test('launches from offers, receives updates, and acknowledges them', async () => {
    const framework = await subscribe();
    const offers = await firstOffers(framework);
    await settled(framework.launch(offers, [sleeper('t1', offers)]));
    const states: string[] = [];
    for await (const { state } of { [Symbol.asyncIterator]: () => driven(framework.updates()) }) {
      states.push(state);
      if (state === 'TASK_RUNNING') master.cluster.enterById('t1', 'TASK_FINISHED');
      else await settled(framework.close());
    }
    expect(states).toEqual(['TASK_RUNNING', 'TASK_FINISHED']);
  });

  test('an update whose handler did not complete is not acknowledged, and is resent', async () => {
    const framework = await subscribe();
    const offers = await firstOffers(framework);
    await settled(framework.launch(offers, [sleeper('t1', offers)]));
    const failing = framework.run({
      offers: () => undefined,
      update: () => {
        throw new Error('not today');
      },
    });
    await expect(settled(failing)).rejects.toThrow('not today');
    expect(master.calls).not.toContain('ACKNOWLEDGE');
    const again = await settled(framework.updates().next());
    expect((again.value as TaskStatus).state).toBe('TASK_RUNNING');
  });

  test('can acknowledge manually', async () => {
    const framework = await subscribe();
    const offers = await firstOffers(framework);
    await settled(framework.launch(offers, [sleeper('t1', offers)]));
    const updates = framework.updates({ acknowledge: false });
    const running = (await settled(updates.next())).value as TaskStatus;
    void updates.next();
    world.run(100);
    expect(master.calls).not.toContain('ACKNOWLEDGE');
    await settled(framework.acknowledge(running));
    expect(master.calls).toContain('ACKNOWLEDGE');
  });

  test('does not receive offers that are no longer valid', async () => {
    const framework = await subscribe();
    world.runUntil(() => master.offersOf(framework.id).length > 0);
    world.run(50);
    master.removeAgent('a1');
    world.run(50);
    master.cluster.addAgent('a2');
    const offers = await firstOffers(framework);
    expect(offers.map(({ agent_id }) => agent_id.value)).toEqual(['a2']);
  });

  test("has its calls rejected with the master's error", async () => {
    const framework = await subscribe();
    master.refuse = ({ type }) => (type === 'KILL' ? new MesozooError('NO_TASK') : undefined);
    await expect(settled(framework.kill('t1'))).rejects.toMatchObject({ code: 'NO_TASK' });
    await expect(settled(framework.readOutput('t1'))).resolves.toMatchObject({ size: 12 });
  });

  test('stays suppressed under the next leader until it revives', async () => {
    const framework = await subscribe();
    await settled(framework.suppress());
    const leadAgain = () => {
      master.lead();
      world.runUntil(() => master.isSubscribed(framework.id));
      world.run(100);
    };
    leadAgain();
    expect(master.isSuppressed(framework.id)).toBe(true);
    await settled(framework.revive());
    leadAgain();
    expect(master.isSuppressed(framework.id)).toBe(false);
  });

  test('reads output by a status, which names the agent', async () => {
    const framework = await subscribe();
    const status = { task_id: { value: 't1' }, agent_id: { value: 'a1' } };
    await expect(settled(framework.readOutput(status))).resolves.toMatchObject({ size: 12 });
  });

  test('ends its loops without an error when it is closed, and fails later calls', async () => {
    const framework = await subscribe();
    const running = framework.run({ offers: () => undefined });
    await settled(framework.close());
    await expect(settled(running)).resolves.toBeUndefined();
    await expect(framework.revive()).rejects.toMatchObject({ code: 'NOT_SUBSCRIBED' });
  });

  test('ends its loops with an error when another instance takes over', async () => {
    const first = await subscribe('f1', { id: { value: 'one' } });
    const running = first.run({ offers: () => undefined });
    running.catch(() => undefined);
    await subscribe('f2', { id: { value: 'one' } });
    await expect(settled(running)).rejects.toMatchObject({
      code: 'NOT_SUBSCRIBED',
      message: 'Framework failed over',
    });
  });

  test("a teardown that cuts off a handler's call does not fail the run", async () => {
    const framework = await subscribe();
    let teardown: Promise<void> | undefined;
    const running = framework.run({
      async offers(offers) {
        teardown = framework.teardown();
        await framework.launch(offers, []);
      },
    });
    await expect(settled(running)).resolves.toBeUndefined();
    await settled(teardown!);
  });

  test('torn down: its tasks are gone, and the loops end', async () => {
    const framework = await subscribe();
    const offers = await firstOffers(framework);
    await settled(framework.launch(offers, [sleeper('t1', offers)]));
    await settled(framework.teardown());
    expect(master.cluster.running()).toEqual([]);
    expect((await settled(framework.offers().next())).done).toBe(true);
  });
});

/** An iterator that advances the virtual world at each step. */
function driven<Value>(iterator: AsyncIterator<Value>): AsyncIterator<Value> {
  return { next: () => settled(Promise.resolve(iterator.next())) };
}
