/**
 * Frameworks on a real cluster: a plain NATS client that speaks JSON and shares no code with ours,
 * and the example service, which keeps N instances running while the processes it depends on are
 * killed.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { AgentView } from '../../protocol/cluster/cluster-api.ts';
import {
  longMasterSessionEnv,
  pause,
  requestJson,
  startCluster,
  type TestCluster,
} from './harness.ts';
import { ServiceProcess } from './service-process.ts';

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ env: longMasterSessionEnv });
}, 120_000);
afterAll(() => cluster.stop());

async function waitUntil(
  description: string | (() => string),
  condition: () => boolean | Promise<boolean>,
  timeoutMs = 30_000,
): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  while (!(await condition())) {
    if (performance.now() > deadlineMs)
      throw new Error(
        `not within ${timeoutMs} ms: ${typeof description === 'string' ? description : description()}`,
      );
    await pause(50);
  }
}

describe('a framework of plain JSON messages', () => {
  it('subscribes, launches, answers heartbeats, acknowledges, and is torn down', async () => {
    const client = await cluster.client();
    const events: Record<string, unknown>[] = [];
    const inbox = `_INBOX.plain-framework`;
    const subscription = client.subscribe(inbox, {
      callback: (_error, message) => {
        const event = message.json<Record<string, unknown>>();
        events.push(event);
        if (event.type === 'HEARTBEAT') message.respond();
      },
    });
    const { framework_id, stream_id } = await requestJson(client, 'mz.framework.call', {
      type: 'SUBSCRIBE',
      subscribe: { framework_info: { user: '', name: 'plain' } },
      events: inbox,
    });
    const call = (body: object) =>
      requestJson(client, 'mz.framework.call', { framework_id, stream_id, ...body });
    const find = (condition: (event: Record<string, unknown>) => boolean) => events.find(condition);

    await waitUntil('offers', () => find(({ type }) => type === 'OFFERS') !== undefined);
    const { offers } = find(({ type }) => type === 'OFFERS')!.offers as {
      offers: { id: object; agent_id: object }[];
    };
    const [offer] = offers;
    await call({
      type: 'ACCEPT',
      accept: {
        offer_ids: [offer!.id],
        operations: [
          {
            type: 'LAUNCH',
            launch: {
              task_infos: [
                {
                  name: 'hello',
                  task_id: { value: 'hello-1' },
                  agent_id: offer!.agent_id,
                  resources: [
                    { name: 'cpus', type: 'SCALAR', scalar: { value: 0.1 } },
                    { name: 'mem', type: 'SCALAR', scalar: { value: 32 } },
                  ],
                  command: { value: 'echo hello; sleep 12' },
                },
              ],
            },
          },
        ],
      },
    });
    const acknowledged = new Set<unknown>();
    const finished = async () => {
      for (const { type, update } of events) {
        if (type !== 'UPDATE') continue;
        const { status } = update as { status: Record<string, unknown> };
        if (acknowledged.has(status.uuid)) continue;
        acknowledged.add(status.uuid);
        const { task_id, agent_id, uuid } = status;
        await call({ type: 'ACKNOWLEDGE', acknowledge: { task_id, agent_id, uuid } });
        if (status.state === 'TASK_FINISHED') return true;
      }
      return false;
    };
    // The task runs for longer than the framework heartbeat timeout.
    await waitUntil('the end of the task', finished);
    expect(events.filter(({ type }) => type === 'HEARTBEAT').length).toBeGreaterThan(4);
    expect(events.map(({ sequence }) => sequence)).toEqual(
      events.map((_event, index) => index + 1),
    );
    expect(await call({ type: 'TEARDOWN' })).toEqual({});
    expect(await call({ type: 'REVIVE' })).toMatchObject({
      error: { code: 'NO_FRAMEWORK', definite: true },
    });
    subscription.unsubscribe();
  }, 60_000);
});

describe('a service kept at four instances', () => {
  let service: ServiceProcess;

  /** Returns the instances that are registered in the znode tree for service discovery. */
  async function listRegistered(): Promise<string[]> {
    const client = await cluster.client();
    const { children } = await requestJson(client, 'mz.znode.children', { path: '/services/web' });
    return [...(children as string[])].sort();
  }
  const listAliveIds = () =>
    service
      .listAlive()
      .map(({ id }) => id)
      .sort();
  const waitForInstances = (count = 4, timeoutMs = 40_000) =>
    waitUntil(
      () =>
        `${count} instances, registered: there are ${listAliveIds()}\n${service.lines.join('\n')}`,
      async () =>
        listAliveIds().length === count &&
        JSON.stringify(await listRegistered()) === JSON.stringify(listAliveIds()),
      timeoutMs,
    );

  beforeAll(async () => {
    service = new ServiceProcess(cluster, 'web', 4);
    await waitUntil('the first four instances', () => listAliveIds().length === 4);
    await waitForInstances();
  }, 60_000);
  afterAll(() => service.signal('SIGKILL'));

  it('replaces an instance that is killed, and leaves the others alone', async () => {
    const before = service.listAlive();
    process.kill(before[0]!.pid, 'SIGKILL');
    await waitUntil('a fifth start', () => service.listStarts().length === 5);
    await waitForInstances();
    expect(listAliveIds()).toEqual(expect.arrayContaining(before.slice(1).map(({ id }) => id)));
  }, 60_000);

  it('loses no instance when an agent is killed, because the agent recovers them', async () => {
    const before = listAliveIds();
    const starts = service.listStarts().length;
    const client = await cluster.client();
    const agents = async () =>
      (await requestJson(client, 'mz.cluster.state', {})).agents as readonly AgentView[];
    const victim = (await agents()).toSorted((a, b) => b.attempts - a.attempts)[0]!;
    expect(victim.attempts).toBeGreaterThan(0);
    cluster.signal(victim.agentId.split('-').slice(0, 2).join('-'), 'SIGKILL');
    await waitUntil('the agent has re-registered with its attempts', async () => {
      const current = (await agents()).find(({ agentId }) => agentId === victim.agentId);
      return (
        current?.state === 'active' &&
        current.registeredAtMs > victim.registeredAtMs &&
        current.attempts === victim.attempts
      );
    });
    await waitForInstances();
    expect(listAliveIds()).toEqual(before);
    expect(service.listStarts()).toHaveLength(starts);
  }, 60_000);

  it('keeps replacing instances after a master failover', async () => {
    const before = listAliveIds();
    const starts = service.listStarts().length;
    cluster.signal(await cluster.leadingMaster(), 'SIGKILL');
    await cluster.waitUntilHealthy();
    process.kill(service.listAlive()[0]!.pid, 'SIGKILL');
    await waitUntil('one more start', () => service.listStarts().length === starts + 1);
    await waitForInstances();
    expect(listAliveIds().filter((id) => before.includes(id))).toHaveLength(3);
  }, 60_000);

  it('is recovered by a new scheduler process after a kill -9 and a master failover', async () => {
    const before = listAliveIds();
    service.signal('SIGKILL');
    await service.waitForExit();
    cluster.signal(await cluster.leadingMaster(), 'SIGKILL');
    service = new ServiceProcess(cluster, 'web', 4);
    await waitUntil('the recovery of the instances', () =>
      service.lines.some((line) => line.endsWith('found instances=4')),
    );
    await waitForInstances();
    expect(listAliveIds()).toEqual(before);
  }, 60_000);

  it('replaces the instances of a paused agent, and kills the surplus when the agent resumes', async () => {
    const starts = service.listStarts().length;
    cluster.signal('agent-1', 'SIGSTOP');
    await waitUntil('a replacement', () => service.listStarts().length > starts, 40_000);
    cluster.signal('agent-1', 'SIGCONT');
    await cluster.waitUntilHealthy();
    await waitForInstances();
  }, 120_000);

  it('scales up and down with its configuration znode', async () => {
    const client = await cluster.client();
    await requestJson(client, 'mz.znode.set', { path: '/config/services/web', data: '6' });
    await waitForInstances(6);
    await requestJson(client, 'mz.znode.set', { path: '/config/services/web', data: '3' });
    await waitForInstances(3);
  }, 60_000);

  it('fails over to a second scheduler process, and the first reports that and exits', async () => {
    const before = listAliveIds();
    const first = service;
    service = new ServiceProcess(cluster, 'web', 4);
    expect(await first.waitForExit()).toBe(1);
    expect(first.lines.at(-1)).toMatch(/failed over/);
    await waitForInstances(3);
    expect(listAliveIds()).toEqual(before);
  }, 60_000);

  it('has started no instance twice', () => {
    const started = service.listStarts().map(({ id }) => id);
    expect(new Set(started).size).toBe(started.length);
  });

  it('kills all instances on SIGTERM, and leaves no znodes behind', async () => {
    service.signal('SIGTERM');
    expect(await service.waitForExit()).toBe(0);
    expect(listAliveIds()).toEqual([]);
    const client = await cluster.client();
    const { children } = await requestJson(client, 'mz.znode.children', { path: '/services' });
    expect(children).toEqual([]);
    const { exists } = await requestJson(client, 'mz.znode.exists', {
      path: '/config/services/web',
    });
    expect(exists).toBe(false);
  }, 60_000);
});
