import { beforeEach, describe, expect, test } from 'vitest';
import type { Offer, TaskStatus } from '#protocol/frameworks/framework-events.ts';
import { SdkCluster } from '../testing/sdk-cluster.ts';
import { byAgent } from './agent-offers.ts';
import { Framework } from './async.ts';
import { taskInfo } from './task-info.ts';

let cluster: SdkCluster;

beforeEach(() => {
  cluster = new SdkCluster();
});

/** Alternates between the virtual world and the microtask queue until the promise settles. */
async function settled<Value>(promise: Promise<Value>): Promise<Value> {
  let isOpen = true;
  const closing = promise.finally(() => {
    isOpen = false;
  });
  closing.catch(() => undefined);
  for (let turn = 0; isOpen && turn < 20_000; turn++) {
    cluster.run(5);
    await new Promise((resolve) => setImmediate(resolve));
  }
  if (isOpen) throw new Error('did not settle');
  return promise;
}

const subscribe = (name = 'f1', info = {}) =>
  settled(Framework.subscribe(cluster.ports(name), { info: { name: 'test', ...info } }));

function sleeper(id: string, offers: readonly Offer[]) {
  const [agent] = byAgent(offers);
  const resources = agent!.allocate({ cpus: 1, mem: 64, ports: 1 })!;
  return taskInfo({ id, on: agent!, resources, command: 'echo hello; sleep 30' });
}

async function firstOffers(framework: Framework): Promise<readonly Offer[]> {
  return (await settled(framework.offers().next())).value as readonly Offer[];
}

async function runSleeper(framework: Framework): Promise<void> {
  const offers = await firstOffers(framework);
  await settled(framework.launch(offers, [sleeper('t1', offers)]));
  cluster.run(1000);
}

describe('a signal', () => {
  test('ends a subscription that waits for a leader, and cleans up', async () => {
    cluster.stopMaster();
    const abort = new AbortController();
    const call = Framework.subscribe(cluster.ports('f1'), {
      info: { name: 'a' },
      signal: abort.signal,
    });
    abort.abort('enough');
    await expect(call).rejects.toBe('enough');
    expect(cluster.listSubjects('f1')).toEqual([]);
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
    expect(cluster.listFrameworks()).toMatchObject([
      { frameworkId: framework.id, state: 'subscribed.active' },
    ]);
  });

  test("rejects with the master's error", async () => {
    await expect(subscribe('f1', { roles: ['no role'] })).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      message: expect.stringContaining('role'),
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
    cluster.stopMaster();
    await expect(subscribe()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect(cluster.listSubjects('f1')).toEqual([]);
  });
});

describe('a framework', () => {
  test('launches from offers, receives updates, and acknowledges them', async () => {
    const framework = await subscribe();
    await runSleeper(framework);
    const states: string[] = [];
    for await (const { state } of { [Symbol.asyncIterator]: () => driven(framework.updates()) }) {
      states.push(state);
      if (state === 'TASK_FINISHED') await settled(framework.close());
    }
    expect(states).toEqual(['TASK_STARTING', 'TASK_RUNNING', 'TASK_FINISHED']);
  });

  test('an update whose handler did not complete is not acknowledged, and is resent', async () => {
    const framework = await subscribe();
    await runSleeper(framework);
    const failing = framework.run({
      offers: () => undefined,
      update: () => {
        throw new Error('not today');
      },
    });
    await expect(settled(failing)).rejects.toThrow('not today');
    expect(cluster.calls).not.toContain('ACKNOWLEDGE');
    const again = await settled(framework.updates().next());
    expect((again.value as TaskStatus).state).toBe('TASK_STARTING');
  });

  test('can acknowledge manually', async () => {
    const framework = await subscribe();
    await runSleeper(framework);
    const updates = framework.updates({ acknowledge: false });
    const running = (await settled(updates.next())).value as TaskStatus;
    void updates.next();
    cluster.run(100);
    expect(cluster.calls).not.toContain('ACKNOWLEDGE');
    await settled(framework.acknowledge(running));
    expect(cluster.calls).toContain('ACKNOWLEDGE');
  });

  test('does not receive offers that are no longer valid', async () => {
    cluster = new SdkCluster(2);
    const framework = await subscribe();
    cluster.run(1000);
    expect(cluster.listFrameworks()).toMatchObject([{ offers: 2 }]);
    cluster.removeFirstAgent();
    cluster.run(50);
    const offers = await firstOffers(framework);
    expect(offers.map(({ agent_id }) => agent_id.value)).toEqual([cluster.getAgentId(1)]);
  });

  test("has its calls rejected with the master's error", async () => {
    const framework = await subscribe();
    await expect(settled(framework.readOutput('t1'))).rejects.toMatchObject({ code: 'NO_OUTPUT' });
    await runSleeper(framework);
    await expect(settled(framework.readOutput('t1'))).resolves.toMatchObject({ size: 6 });
  });

  test('stays suppressed under the next leader until it revives', async () => {
    const framework = await subscribe();
    await settled(framework.suppress());
    const leadAgain = () => {
      cluster.replaceMaster();
      cluster.run(10_000);
    };
    leadAgain();
    expect(cluster.listFrameworks()).toMatchObject([{ state: 'subscribed.suppressed' }]);
    await settled(framework.revive());
    leadAgain();
    expect(cluster.listFrameworks()).toMatchObject([{ state: 'subscribed.active' }]);
  });

  test('reads output by a status, which names the agent', async () => {
    const framework = await subscribe();
    await runSleeper(framework);
    const status = { task_id: { value: 't1' }, agent_id: { value: cluster.getAgentId() } };
    await expect(settled(framework.readOutput(status))).resolves.toMatchObject({ size: 6 });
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
    await runSleeper(framework);
    const listTasks = () => cluster.requestNats('mz.task.stats', {}).tasks;
    expect(listTasks()).toHaveLength(1);
    await settled(framework.teardown());
    cluster.run(1000);
    expect(listTasks()).toEqual([]);
    expect((await settled(framework.offers().next())).done).toBe(true);
  });
});

/** An iterator that advances the virtual world at each step. */
function driven<Value>(iterator: AsyncIterator<Value>): AsyncIterator<Value> {
  return { next: () => settled(Promise.resolve(iterator.next())) };
}
