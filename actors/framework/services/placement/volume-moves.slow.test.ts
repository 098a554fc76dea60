/** Moves of volumes, on a real master with fake agents. */
import { beforeEach, describe, expect, test } from 'vitest';
import type { FakeAgent } from '#actors/master/testing/fake-agent.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';
import { define, mounts, Shop, volumes as shopVolumes } from '../testing/shop.ts';

const NAME = 'web-data-0';
const stateful = { count: 1, volumes: [{ name: 'data', sizeMiB: 600 }] };

let world: ServiceCluster;
let source: FakeAgent;
let target: FakeAgent;
let oldId: string;

const listVolumes = () => world.call('volume.list').volumes;
const getVolume = (name = NAME) => listVolumes().findLast((one) => one.name === name)!;
const listPlaces = () => world.running.map(({ agent }) => agent.agentId);
const listProblems = () => world.call('cluster.state').problems.map(({ code }) => code);
const move = (name = NAME, { agentId } = target) => world.call('volume.move', { name, agentId });
const fillDisk = ({ agentId }: FakeAgent) =>
  world.call('volume.create', { name: `on-${agentId}`, sizeMiB: 900, agentId });

function runUntil(state: string, name = NAME): void {
  for (let step = 0; step < 600 && getVolume(name).move?.state !== state; step++) world.run(100);
  expect(getVolume(name).move).toMatchObject({ state });
}

/** Lets the dry run pass, and keeps the copy from ending until the result is called. */
function holdCopy(): (error?: string) => void {
  let end = {};
  target.copyProgress = ({ isDryRun }) => ({
    copiedBytes: isDryRun ? 0 : 5,
    totalBytes: 9,
    isDone: isDryRun,
    ...end,
  });
  return (error) => {
    end = { isDone: true, error };
  };
}

function deploy(changes: object = {}, multiOperationsMax?: number): void {
  world = new ServiceCluster(undefined, multiOperationsMax ? { multiOperationsMax } : {});
  world.deploy({ ...stateful, ...changes });
  source = world.running[0]!.agent;
  target = world.agents.find((one) => one !== source)!;
  oldId = getVolume().id;
}

beforeEach(() => deploy());

test('the instance stops, starts on a copy with a new id, and only then is the old one deleted', () => {
  const finish = holdCopy();
  move();
  runUntil('copying');
  world.run(100_000);
  expect(getVolume()).toMatchObject({ id: oldId, move: { copiedBytes: 5, totalBytes: 9 } });
  expect([world.running, listProblems()]).toEqual([[], []]);
  expect(() => fillDisk(target)).toThrow('NO_SPACE_FOR_VOLUME');
  expect(() => world.call('volume.remove', { name: NAME })).toThrow('is moving');
  finish();
  runUntil('starting');
  expect(source.removedVolumes).toEqual([]);
  expect(() => world.call('volume.cancelMove', { name: NAME })).toThrow('move it back');
  runUntil('succeeded');
  world.run(500);
  expect([listPlaces(), source.removedVolumes]).toEqual([[target.agentId], [oldId]]);
  expect(world.running[0]!.launch.volumes).toMatchObject([{ id: getVolume().id, mustExist: true }]);
  expect(getVolume().id).not.toBe(oldId);
  expect(world.status.instances).toMatchObject([{ restarts: 0 }]);
  fillDisk(source);
});

test.each(['preparing', 'stopping', 'copying', 'starting'])(
  'a new leader continues a move that is %s, from a draining agent',
  (state) => {
    // So small a multi would separate the writes to the two agents' records.
    deploy({}, 3);
    world.call('cluster.drain', { agentId: source.agentId });
    const finish = holdCopy();
    source.slowToKill = state === 'stopping';
    if (state === 'starting') finish();
    move();
    runUntil(state);
    world.failOver();
    source.slowToKill = false;
    if (state === 'stopping') world.crash(world.started[0]!);
    finish();
    world.run(3_000);
    runUntil('succeeded');
    expect([listPlaces(), listVolumes().length]).toEqual([[target.agentId], 1]);
  },
);

describe('a refusal stops nothing', () => {
  test.each<[string, () => unknown]>([
    ['has 100 unallocated', () => fillDisk(target)],
    ['takes no tasks', () => world.call('cluster.drain', { agentId: target.agentId })],
    [
      'cannot move to',
      () =>
        world.deploy({ ...stateful, constraints: [{ attribute: 'agentId', not: target.agentId }] }),
    ],
    [
      'has no room on',
      () => {
        const constraints = [{ attribute: 'agentId', equals: target.agentId }];
        const resources = { cpus: 3.95, mem: 1 };
        world.apply({ name: 'big', count: 1, listen: undefined, resources, constraints });
        world.run(2_000);
      },
    ],
  ])('%s', (message, prepare) => {
    prepare();
    expect(() => move()).toThrow(message);
    expect(getVolume().move).toBeUndefined();
  });

  test("nor does that of the target's own check", () => {
    target.copyProgress = () => ({ copiedBytes: 0, isDone: true, error: 'the disk is full' });
    move();
    runUntil('refused');
    expect(getVolume().move!.message).toContain('the disk is full');
    expect([world.started.length, listPlaces(), listProblems()]).toEqual([1, [source.agentId], []]);
  });
});

describe('a move that ends early restarts the instance on the source', () => {
  test.each<[string, string, (finish: (error: string) => void) => unknown]>([
    ['a cancellation', 'cancelled', () => world.call('volume.cancelMove', { name: NAME })],
    ['a full target', 'failed', (finish) => finish('no space is left')],
    ['a gone target', 'failed', () => world.call('cluster.gone', { agentId: target.agentId })],
    [
      'a silent target',
      'failed',
      () => {
        target.silent = true;
        world.run(60_000);
      },
    ],
  ])('after %s', (_, state, end) => {
    const finish = holdCopy();
    move();
    runUntil('copying');
    end(finish);
    runUntil(state);
    world.run(5_000);
    expect([listPlaces(), getVolume().id]).toEqual([[source.agentId], oldId]);
    expect([source.removedVolumes, target.removedVolumes.includes(oldId)]).toEqual([[], false]);
    expect(listProblems().includes('VOLUME_MOVE_FAILED')).toBe(state === 'failed');
  });
});

test('a process that the master has given up delays the copy', () => {
  source.slowToAbandon = source.silent = true;
  world.run(120_000);
  source.silent = false;
  source.onLaunch = () => undefined;
  source.restart();
  world.run(5_000);
  move();
  world.run(310_000);
  expect(getVolume().move).toMatchObject({ state: 'stopping', isStuck: true });
  expect(listProblems()).toContain('VOLUME_MOVE_STUCK');
});

test('the move waits for a batch task while the instance serves, and a new task waits for the move', () => {
  const submit = () =>
    world.call('task.submit', { name: 'dump', command: 'dump', volumes: [{ name: NAME }] });
  const { taskId } = submit();
  world.run(1_000);
  move();
  submit();
  world.run(10_000);
  expect(getVolume().move).toMatchObject({ state: 'preparing' });
  expect(getVolume().move!.message).toContain(taskId);
  expect([world.commands, source.killed, listProblems()]).toEqual([['dump', 'v1'], [], []]);
  source.status(world.started[1]!.launch.attemptId, 'TASK_FINISHED', { exitCode: 0 });
  runUntil('succeeded');
  expect([world.commands, listPlaces()]).toEqual([
    ['dump', 'v1'],
    [target.agentId, target.agentId],
  ]);
});

test('if the target is gone before it has served, the old copy waits for its owner', () => {
  target.onLaunch = () => undefined;
  move();
  runUntil('starting');
  world.run(2_000);
  world.call('cluster.gone', { agentId: target.agentId, loseVolumes: true });
  world.run(5_000);
  expect([world.running, source.removedVolumes]).toEqual([[], []]);
  expect(world.status.instances[0]!.message).toContain('its data from before the move');
  source.volumeUsageMiB = { [oldId]: 1 };
  world.call('volume.accept', { name: NAME });
  world.run(5_000);
  expect(world.running.map(({ launch }) => launch.volumes![0]!.id)).toEqual([oldId]);
});

test('a volume on which the instance cannot start can move back', () => {
  target.onLaunch = () => undefined;
  move();
  runUntil('starting');
  const { copyProgress } = source;
  source.copyProgress = () => ({ copiedBytes: 0, isDone: true, error: 'unreadable' });
  move(NAME, source);
  runUntil('refused');
  world.run(2_000);
  expect(source.removedVolumes, 'the only copy that has served').not.toContain(oldId);

  source.copyProgress = copyProgress;
  move(NAME, source);
  runUntil('succeeded');
  world.run(2_000);
  expect(listPlaces()).toEqual([source.agentId]);
  expect(source.removedVolumes).toContain(oldId);
  expect(source.removedVolumes).not.toContain(getVolume().id);
});

test.each([
  { isRestored: false, removals: 1 },
  { isRestored: true, removals: 0 },
])("a restored move that is given up keeps the target's copy: %j", ({ isRestored, removals }) => {
  holdCopy();
  move();
  runUntil('copying');
  world.run(1_000);
  world.master.kill();
  // The mark that a restore leaves (supervisor/backup/new-quorum.ts).
  const path = `${treePaths.reservations}/${source.agentId}`;
  const { coord } = world.cluster;
  const record = Buffer.from(coord.nodes.get(path)!.data).toString();
  const data = record.replace('"spareId":', '"isRestored":true,"spareId":');
  if (isRestored) coord.write('set', { path, data });
  world.failOver();
  // The move went on after the backup, and has deleted the source's copy.
  target.copyProgress = () => ({ copiedBytes: 0, isDone: true, error: 'the source is missing' });
  runUntil('failed');
  world.run(5_000);
  expect(target.removedVolumes).toHaveLength(removals);
  expect(source.removedVolumes).toEqual([]);
});

describe('the volume of a service with a local image', () => {
  beforeEach(() => {
    world = new ServiceCluster([]);
    source = world.addAgent({ docker: 'yes' });
    source.engine.build('app');
    world.run(500);
    world.deploy({ ...stateful, image: 'app' });
    target = world.addAgent({ docker: 'yes' });
  });

  test('moves to a host that has just joined with that image', () => {
    for (const [name, image] of source.engine.images) target.engine.images.set(name, image);
    world.run(500);
    move();
    runUntil('succeeded');
    expect(listPlaces()).toEqual([target.agentId]);
  });

  test('stays if the target has another image of that name, and nothing stops', () => {
    target.engine.build('app');
    world.run(500);
    move();
    runUntil('refused');
    expect(getVolume().move!.message).toMatch(/local image app .* is missing on a2.*docker load/);
    expect([world.started.length, listPlaces()]).toEqual([1, [source.agentId]]);
  });
});

test("an instance's volumes move together, and those of other indexes stay", () => {
  const volumes = ['data', 'log'].map((name) => ({ name, sizeMiB: 10 }));
  deploy({ count: 2, volumes });
  const other = getVolume('web-data-1');
  source = world.agents.find(({ agentId }) => agentId === getVolume().agentId)!;
  target = world.agents.find((one) => one !== source)!;
  move();
  runUntil('succeeded', 'web-log-0');
  expect([getVolume(), getVolume('web-log-0')]).toMatchObject(
    Array(2).fill({ agentId: target.agentId }),
  );
  expect([getVolume('web-data-1').id, world.started.length]).toEqual([other.id, 3]);
});

describe('an application with networks', () => {
  function moveShop(db: object): Shop {
    const shop = new Shop([8, 4]).applyAll(db, { dependsOn: ['shop-db'] });
    world = shop;
    [source, target] = shop.agents as [FakeAgent, FakeAgent];
    shop.expectOn('a1');
    move('shop-db-data-0');
    return shop;
  }

  test('leaves a draining agent whole', () => {
    const shop = moveShop({ volumes: shopVolumes });
    const finish = holdCopy();
    shop.call('cluster.drain', { agentId: 'a1' });
    shop.run(60_000);
    expect([shop.running, listProblems()]).toEqual([[], []]);
    finish();
    runUntil('succeeded', 'shop-db-data-0');
    shop.run(5_000);
    shop.expectOn('a2');
  });

  test('returns whole after a cancellation', () => {
    const shop = moveShop({ volumes: shopVolumes });
    holdCopy();
    shop.run(20_000);
    shop.call('volume.cancelMove', { name: 'shop-db-data-0' });
    shop.run(10_000);
    shop.expectOn('a1');
  });

  describe('and one-off commands', () => {
    const volume = 'shop-files';
    const name = 'shop-backup';
    const shared = { volumes: [{ name: 'files', sizeMiB: 10, scope: 'application' }] };
    const schedules = { [name]: { cron: '*/2 * * * *', service: 'shop-db', command: 'backup' } };
    const listAgentsOf = (command: string) =>
      world.started.filter((one) => one.command === command).map(({ agent }) => agent.agentId);

    function apply(fields: object = {}): void {
      const services = [define('db', shared)];
      const request = { services, schedules: { [name]: { ...schedules[name], ...fields } } };
      expect(world.cluster.ask('service.applyAll', request).error).toBeUndefined();
    }

    beforeEach(() => {
      world = new Shop([8, 4]);
      [source, target] = world.agents as [FakeAgent, FakeAgent];
      apply();
      world.run(10_000);
    });

    test('a due run starts after the move, and a manual one is refused', () => {
      const finish = holdCopy();
      move(volume);
      for (const state of ['preparing', 'copying', 'starting']) {
        runUntil(state, volume);
        expect(() => world.call('cron.run', { name })).toThrow('is moving');
        const run = { name: 'shop-db', argv: ['true'] };
        expect(() => world.call('service.run', run)).toThrow('is moving');
        if (state !== 'copying') continue;
        world.run(190_000);
        finish();
      }
      runUntil('succeeded', volume);
      world.run(2_000);
      expect([listAgentsOf('backup'), listProblems()]).toEqual([['a2'], []]);
    });

    test('a run that was queued before the move ends with the reason', () => {
      apply({ resources: { cpus: 7.5 } });
      const { taskId } = world.call('cron.run', { name }).tasks[0]!;
      world.run(1_000);
      move(volume);
      runUntil('succeeded', volume);
      expect(world.call('task.get', { taskId })).toMatchObject({
        state: 'TASK_KILLED',
        message: expect.stringContaining(`the volume ${volume} moves to a2`),
      });
    });
  });

  test('stays with a path of its host', () => {
    expect(() => moveShop({ volumes: shopVolumes, container: { mounts } })).toThrow(
      'the path /srv',
    );
  });
});
