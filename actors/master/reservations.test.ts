/** RESERVE and UNRESERVE by frameworks, on one master with fake agents. */
import { describe, expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { fromMesos, type MesosResource, toMesos } from '#protocol/resources/mesos-resources.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import type { Operation } from '../framework/sdk/scheduler.ts';
import { TestFramework } from '../framework/testing/test-framework.ts';
import { SmallCluster } from './testing/small-cluster.ts';

const labels = { labels: [{ key: 'for', value: 'db-1' }] };
const two = (reservation = { role: 'db', labels }) =>
  toMesos({ ...NOTHING, cpus: 2, mem: 512 }, reservation) as MesosResource[];
const reserve: Operation = { type: 'RESERVE', reserve: { resources: two() } };
const unreserve: Operation = { type: 'UNRESERVE', unreserve: { resources: two() } };

function started() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master, { cpus: 4, mem: 1024 });
  const framework = new TestFramework(cluster.world, 'f1', {
    id: { value: 'fw' },
    roles: ['db'],
    failover_timeout: 600,
  });
  const offered = () => {
    framework.scheduler.revive();
    cluster.world.runUntil(() => framework.offers.length > 0);
    return framework.offers[0]!;
  };
  const accept = (...operations: readonly Operation[]) => {
    let answer: { readonly ok: boolean; readonly error?: Error } | undefined;
    framework.scheduler.accept(framework.take(), operations, { refuse_seconds: 0 }, (result) => {
      answer = result;
    });
    cluster.world.runUntil(() => answer !== undefined);
    return answer!;
  };
  cluster.world.runUntil(() => framework.offers.length > 0);
  return { cluster, master, agent, framework, offered, accept };
}
const cpusByRole = (resources: readonly MesosResource[]) =>
  resources
    .filter(({ name }) => name === 'cpus')
    .map((one) => [one.reservations?.[0]?.role, fromMesos([one]).cpus]);

describe('what a framework has reserved', () => {
  test('is no place for a task that failed to start elsewhere, which would wait in vain', () => {
    const { cluster, master, framework, accept } = started();
    accept(reserve);
    framework.scheduler.suppress();
    cluster.run(500);
    while (framework.offers.length > 0) framework.scheduler.decline(framework.take());
    const other = cluster.agent('a2', master);
    other.onLaunch = ({ attemptId }) =>
      other.status(attemptId, 'TASK_FAILED', { reason: 'REASON_LAUNCH_FAILED' });
    cluster.run(500);
    const id = cluster.submit({ name: 'large', resources: { cpus: 3 } });
    cluster.run(1_000);
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_FAILED', attempts: 1 });
  });

  test('is offered only to its role, with its labels, until it is unreserved', () => {
    const { cluster, offered, accept, framework } = started();
    expect(accept(reserve)).toMatchObject({ ok: true });
    const offer = offered();
    expect(cpusByRole(offer.resources).sort()).toEqual([
      [undefined, 2],
      ['db', 2],
    ]);
    expect(offer.resources.find(({ reservations }) => reservations)?.reservations).toEqual([
      { type: 'DYNAMIC', role: 'db', labels },
    ]);
    framework.scheduler.decline(framework.take(), { refuse_seconds: 1000 });
    const id = cluster.submit({ name: 'large', resources: { cpus: 3 } });
    cluster.run(1_000);
    expect(cluster.get(id).state).toBe('TASK_QUEUED');
    framework.scheduler.revive();
    cluster.world.runUntil(() => framework.offers.length > 0);
    expect(accept(unreserve)).toMatchObject({ ok: true });
    cluster.run(5_000);
    expect(cluster.get(id).state).toBe('TASK_STAGING');
    expect(cluster.crashes).toEqual([]);
  });

  test('survives a failover, and stays allocated to the tasks that use it', () => {
    const { cluster, master, agent, framework, offered, accept } = started();
    const offer = framework.offers[0]!;
    const task = { ...framework.task('t1', 'a1'), agent_id: offer.agent_id, resources: two() };
    accept(reserve, { type: 'LAUNCH', launch: { task_infos: [task] } });
    cluster.world.runUntil(() => agent.started.length > 0);
    agent.run(agent.started[0] as AttemptId);
    cluster.run(100);
    cluster.failOver(master);
    cluster.run(5_000);
    expect(cpusByRole(offered().resources)).toEqual([[undefined, 2]]);
    framework.scheduler.decline(framework.take(), { refuse_seconds: 0 });
    agent.finish(agent.started[0] as AttemptId);
    cluster.run(2_000);
    for (const status of framework.updates) framework.scheduler.acknowledge(status);
    cluster.world.runUntil(
      () =>
        framework.offers.length > 0 &&
        framework.offers.some(
          ({ resources }) =>
            cpusByRole(resources).length === 2 || cpusByRole(resources)[0]?.[0] === 'db',
        ),
    );
    expect(cluster.crashes).toEqual([]);
  });

  test('runs submitted tasks of its role, and no others', () => {
    const { cluster, accept, framework } = started();
    accept(reserve);
    framework.scheduler.suppress();
    cluster.run(1_000);
    for (const offers = framework.take(); offers.length > 0; offers.length = 0)
      framework.scheduler.decline(offers);
    cluster.run(1_000);
    const submit = (queue: string) =>
      cluster.submit({ name: 'n', queue, resources: { cpus: 2, mem: 100 } });
    const [other, late, own] = [submit('web'), submit('web'), submit('db/test')];
    cluster.run(1_000);
    expect([other, late, own].map((id) => cluster.get(id!).state)).toEqual([
      'TASK_STAGING',
      'TASK_QUEUED',
      'TASK_STAGING',
    ]);
  });

  test('can be unreserved by an operator, unless it is in use', () => {
    const { cluster, accept, offered } = started();
    accept(reserve);
    expect(cluster.ask('cluster.unreserve', { agentId: 'a1', role: 'db' })).toMatchObject({
      agentId: 'a1',
    });
    cluster.run(1_000);
    expect(cpusByRole(offered().resources)).toEqual([[undefined, 4]]);
    expect(cluster.refusal('cluster.unreserve', { agentId: 'a1', role: 'db' })).toMatchObject({
      code: 'BAD_REQUEST',
      message: expect.stringContaining('role'),
    });
  });
});

describe('a reservation is refused, and nothing changes,', () => {
  test.each<[string, Operation[], RegExp]>([
    [
      'for another role',
      [{ type: 'RESERVE', reserve: { resources: two({ role: 'web', labels }) } }],
      /operations\.0\.reserve\.resources.*offered to the role "db"/,
    ],
    [
      'of more than was offered',
      [reserve, reserve, reserve],
      /operations\.2\.reserve\.resources.*more than was offered/,
    ],
    [
      'without saying for whom',
      [{ type: 'RESERVE', reserve: { resources: [...toMesos({ ...NOTHING, cpus: 1 })] } }],
      /operations\.0\.reserve\.resources.*must name its role/,
    ],
    [
      'that is to end and is not there',
      [unreserve],
      /operations\.0\.unreserve\.resources.*more than was offered/,
    ],
  ])('%s', (_, operations, message) => {
    const { accept, framework } = started();
    const offers = [...framework.offers];
    expect(accept(...operations)).toMatchObject({
      ok: false,
      error: { code: 'BAD_REQUEST', message: expect.stringMatching(message) },
    });
    // The offer is still valid.
    framework.offers.push(...offers);
    expect(accept(reserve)).toMatchObject({ ok: true });
  });

  test('out of an offer that was used', () => {
    const { accept, framework } = started();
    const used = [...framework.offers];
    accept();
    framework.offers.splice(0, framework.offers.length, ...used);
    expect(accept(reserve)).toMatchObject({
      ok: false,
      error: { message: expect.stringContaining('accept.offer_ids') },
    });
  });
});
