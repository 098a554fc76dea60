import { describe, expect, test } from 'vitest';
import type { VolumeView } from '#protocol/cluster/volume-api.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import { withFramework } from '../testing/with-framework.ts';

const disk = (value: number) => ({
  name: 'disk',
  type: 'SCALAR',
  scalar: { value },
  reservations: [{ type: 'DYNAMIC', role: 'db' }],
});
const volume = (id = 'v', size = 64, container_path = 'data') => ({
  ...disk(size),
  disk: { persistence: { id }, volume: { container_path, mode: 'RW' } },
});
const reserve = { type: 'RESERVE', reserve: { resources: [disk(200)] } };
const create = (...volumes: object[]) => ({ type: 'CREATE', create: { volumes } });
const destroy = { type: 'DESTROY', destroy: { volumes: [volume()] } };

function started() {
  const world = withFramework();
  const launch = (id: string, ...resources: object[]) => ({
    type: 'LAUNCH',
    launch: { task_infos: [{ ...world.framework.task(id, 'a1'), resources }] },
  });
  return {
    ...world,
    launch,
    onOffer: () => world.offered().filter((one) => one.disk),
    listed: () => world.cluster.ask('volume.list', { limit: 500 }).volumes as VolumeView[],
  };
}

describe('a volume of a framework', () => {
  test('is held by its task, also after a failover, and is offered again despite a filter', () => {
    const { accept, launch, launchMessages, onOffer, failOver, end, framework, listed } = started();
    accept(reserve, create(volume()), launch('t', volume('v', 64, 'other')));
    expect(launchMessages.get('t')!.volumes).toEqual([
      { id: listed()[0]!.id, name: 'v', path: 'other', sizeMiB: 64 },
    ]);
    failOver();
    expect(onOffer()).toEqual([]);
    expect(listed()).toMatchObject([{ role: 'db', state: 'used' }]);
    framework.scheduler.decline(framework.take(), { refuse_seconds: 1000 });
    end('t');
    expect(onOffer()).toEqual([volume()]);
  });

  test('is plain disk after DESTROY, and gets a new directory when it is created again', () => {
    const { accept, listed, agent, offered } = started();
    accept(reserve, create(volume()));
    const { id } = listed()[0]!;
    expect(accept(destroy, create(volume()))).toBeUndefined();
    expect(agent.removedVolumes).toContain(id);
    expect(agent.removedVolumes).not.toContain(listed()[0]!.id);
    accept(destroy);
    expect(offered()).toContainEqual(disk(200));
  });

  test('goes only to a task that names it, as a whole', () => {
    const { accept, launch, last, cluster, framework, settle } = started();
    accept(reserve, create(volume('v', 200)), launch('half', volume('v', 100)));
    expect(last('half')?.state).toBe('TASK_ERROR');
    framework.scheduler.teardown();
    const id = cluster.submit({ name: 'n', queue: 'db', resources: { cpus: 0, mem: 0, disk: 10 } });
    settle();
    expect(cluster.get(id).state).toBe('TASK_RUNNING');
    expect(cluster.ask('volume.list', {})).toMatchObject({ volumes: [{ state: 'free' }] });
  });

  test.each<[object[], RegExp]>([
    [[create(volume())], /more than was offered/],
    [[create({ ...volume(), reservations: [] })], /reserved for a role/],
    [[reserve, create(disk(1))], /disk.persistence/],
    [[{ type: 'RESERVE', reserve: { resources: [volume()] } }], /disk.persistence/],
    [[reserve, create(volume(), volume())], /already/],
    [[reserve, create(volume()), create(volume('v', 1))], /already/],
    [[reserve, create(volume('v', 1, '../x'))], /container_path/],
    [[reserve, destroy], /more than was offered/],
  ])('is refused, and nothing changes: %#', (operations, message) => {
    const { accept, cluster } = started();
    expect(accept(...operations)).toMatch(message);
    expect(cluster.coord.nodes.has('/mesozoo/reservations/a1')).toBe(false);
  });

  test('as many as an agent may have are read by the next leader', () => {
    const { accept, failOver, onOffer } = started();
    const many = Array.from({ length: 128 }, (_, at) => create(volume(`v${at}`, 1)));
    accept(reserve, ...many);
    failOver();
    expect(onOffer()).toHaveLength(128);
    expect(accept(create(volume()))).toMatch(/of at most 128 volumes/);
  });

  test('is still offered by an agent that returns with less free disk than its size', () => {
    const { accept, agent, settle, onOffer } = started();
    accept(reserve, create(volume()));
    Object.assign(agent.total, { disk: 10 });
    agent.register();
    settle();
    expect(onOffer()).toEqual([volume()]);
  });

  test('keeps its reservation until an operator removes it, and goes with an agent that is gone', () => {
    const { accept, cluster, listed, settle, onOffer, offered } = started();
    accept(reserve, create(volume(), volume('w')));
    const { id } = listed()[0]!;
    expect(cluster.refusal('cluster.unreserve', { agentId: 'a1', role: 'db' }).message).toContain(
      id,
    );
    expect(cluster.refusal('volume.remove', { name: 'v' }).message).toContain(id);
    cluster.ask('volume.remove', { name: id });
    settle();
    expect(onOffer()).toEqual([volume('w')]);
    for (const dryRun of [true, false]) {
      const { code } = cluster.refusal('cluster.gone', { agentId: 'a1', dryRun });
      expect(code).toBe('AGENT_HAS_VOLUMES');
    }
    cluster.ask('cluster.gone', { agentId: 'a1', loseVolumes: true });
    settle();
    expect([listed(), offered()]).toEqual([[], []]);
  });
});

describe('a volume that a user creates', () => {
  const cache = { name: 'cache', sizeMiB: 600 };
  const volumes = [{ name: 'cache' }];

  test('takes disk, pins tasks of any queue to its agent, and cannot be removed while one needs it', () => {
    const { cluster, settle, offered, addAgent, framework, launchMessages, failOver, end } =
      started();
    const made = cluster.ask('volume.create', cache);
    expect(cluster.ask('volume.create', cache)).toEqual(made);
    failOver();
    expect(fromMesos(offered()).disk).toBe(400);
    framework.scheduler.teardown();
    addAgent('a2', 5000);
    settle();
    for (const name of ['a', 'b'])
      cluster.submit({ name, queue: name, volumes, placement: 'spread' });
    const taskId = cluster.submit({ name: 'later', volumes, held: true });
    settle();
    for (const name of ['a', 'b']) {
      expect(launchMessages.get(name)?.volumes).toMatchObject([{ id: made.id, path: 'cache' }]);
      end(name);
    }
    expect(cluster.refusal('volume.remove', { name: 'cache' }).message).toContain(taskId);
    cluster.ask('task.kill', { taskId });
    expect(cluster.ask('volume.remove', { name: 'cache' })).toEqual(made);
  });

  test('is removed from the disk of an absent agent when that returns, under any leader', () => {
    const { cluster, agent, settle, failOver } = started();
    const { id } = cluster.ask('volume.create', cache);
    agent.silent = true;
    failOver();
    expect(cluster.ask('volume.remove', { name: 'cache' })).toMatchObject({ state: 'away' });
    failOver();
    agent.silent = false;
    settle(4_000);
    expect(agent.removedVolumes).toEqual([id]);
    expect(cluster.coord.nodes.has('/mesozoo/reservations/a1')).toBe(false);
  });

  const task = { name: 't', command: 'true' };
  test.each([
    ['volume.create', { name: 'cache', sizeMiB: 1 }, 'VOLUME_EXISTS'],
    ['volume.create', { name: 'big', sizeMiB: 2000 }, 'NO_SPACE_FOR_VOLUME'],
    ['volume.create', { name: 'x', agentId: 'a9' }, 'NO_AGENT'],
    ['volume.create', { name: '../x' }, 'BAD_REQUEST'],
    ['volume.remove', { name: 'x' }, 'NO_VOLUME'],
    ['task.submit', { ...task, volumes: [{ name: 'x' }] }, 'NO_VOLUME'],
    ['task.plan', { ...task, volumes: [{ name: 'x' }] }, 'NO_VOLUME'],
    ['task.submit', { ...task, volumes: [...volumes, { name: 'far' }] }, 'BAD_REQUEST'],
    [
      'task.submit',
      { ...task, volumes: [...volumes, { name: 'cache', path: 'cache/in' }] },
      'BAD_REQUEST',
    ],
  ])('%s %j: %s', (subject, request, code) => {
    const { cluster, addAgent, settle } = started();
    addAgent('a2', 900);
    settle();
    for (const name of ['cache', 'far']) cluster.ask('volume.create', { ...cache, name });
    expect(cluster.refusal(subject, request)).toMatchObject({ code });
  });
});
