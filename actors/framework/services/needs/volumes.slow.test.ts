/** Growth, usage and loss of a service's volumes, on a real master. */
import { beforeEach, describe, expect, test } from 'vitest';
import { listServerProblems } from '#actors/testing/server-problems.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { BatchWork } from '../testing/batch-work.ts';
import { ServiceCluster, web } from '../testing/service-cluster.ts';

let world: ServiceCluster;
const withSize = (sizeMiB: number, name = 'data') => ({ count: 2, volumes: [{ name, sizeMiB }] });
const listVolumes = () => world.call('volume.list').volumes;
const listSizes = () => listVolumes().map(({ sizeMiB }) => sizeMiB);
const findProcess = (index: number) => world.running.find((one) => one.index === index);
const getMessage = () => world.status.instances[0]!.message;

beforeEach(() => {
  world = new ServiceCluster();
  world.deploy(withSize(10));
});

test('volumes outlive a lower count and the removal of their service', () => {
  const listIds = () => [0, 1].map((index) => findProcess(index)!.launch.volumes![0]!.id);
  const before = listIds();
  world.deploy({ ...withSize(10), count: 1 });
  world.call('service.remove');
  world.run(5_000);
  expect([world.running, listSizes()]).toEqual([[], [10, 10]]);
  world.deploy(withSize(10));
  expect(listIds()).toEqual(before);
});

describe('a new volume', () => {
  const db = { name: 'db', count: 1, listen: undefined, volumes: [{ name: 'data', sizeMiB: 500 }] };
  const getInstance = () => world.call('service.status', { name: 'db' }).instances[0]!;
  const fillDisk = ({ agentId }: { agentId: string }) =>
    world.call('volume.create', { name: agentId, sizeMiB: 900, agentId });

  test('that fits on no disk is named as the reason for the wait', () => {
    world.agents.forEach(fillDisk);
    world.apply(db);
    world.run(2_000);
    expect(getInstance().message).toContain('no agent has 500 MiB of free disk for db-data-0');
    world.call('volume.remove', { name: 'a2' });
    world.run(5_000);
    expect(getInstance()).toMatchObject({ agentId: 'a2' });
  });

  test('makes its instance wait for the agent that has the disk, before batch work', () => {
    const [first, second, third] = world.agents;
    [first!, second!].forEach(fillDisk);
    const batch = new BatchWork(world);
    batch.submit(100, { resources: { cpus: 0.1, mem: 1 }, array: { indices: '1-1000' } });
    world.apply(db);
    for (const agent of [first, second, third]) batch.finishOne(agent);
    world.run(3_000);
    expect(getInstance()).toMatchObject({ agentId: 'a3' });
  });
});

describe('growth', () => {
  test('a larger size restarts nothing, takes disk, and reaches the agent under the next leader', () => {
    world.deploy(withSize(600));
    world.failOver();
    world.run(5_000);
    expect([listSizes(), world.started.length]).toEqual([[600, 600], 2]);
    expect(world.call('service.plan', { ...web, ...withSize(600) }).changes).toEqual([]);
    const { agent, launch } = findProcess(0)!;
    expect(agent.volumeSizesMiB).toEqual({ [launch.volumes![0]!.id]: 600 });
    const other = { name: 'other', sizeMiB: 401, agentId: agent.agentId };
    expect(() => world.call('volume.create', other)).toThrow('NO_SPACE_FOR_VOLUME');
    world.call('volume.create', { ...other, sizeMiB: 400 });
  });

  test('is refused whole if one agent lacks the disk, and so is a smaller size', () => {
    const { agentId } = findProcess(1)!.agent;
    world.call('volume.create', { name: 'x', sizeMiB: 900, agentId });
    expect(() => world.apply(withSize(200))).toThrow(`${agentId} would need 190 MiB`);
    expect(() => world.apply(withSize(9))).toThrow('cannot shrink');
    expect(() => world.call('volume.grow', { name: 'x', sizeMiB: 899 })).toThrow('cannot shrink');
    expect([listSizes(), world.status.version]).toEqual([[10, 10, 900], 1]);
  });

  test('a rollback keeps the size, and the old file still applies', () => {
    world.deploy({ ...withSize(50), command: 'v2' });
    world.call('service.rollback');
    expect(world.finish().state).toBe('succeeded');
    expect(world.apply(withSize(10)).changed).toBe(false);
    expect(listSizes()).toEqual([50, 50]);
  });

  test('the volume of an unused index grows when the index returns', () => {
    world.deploy({ ...withSize(50), count: 1 });
    expect(listSizes()).toEqual([50, 10]);
    world.call('service.scale', { count: 2 });
    world.finish();
    expect(listSizes()).toEqual([50, 50]);
  });
});

const listVolumeProblems = () =>
  world
    .call('cluster.overview')
    .problems.filter(({ code }) => code.startsWith('VOLUME_'))
    .map(formatProblem);

test('usage is listed, and a nearly full volume is a warning until it has grown', () => {
  const { agent, launch } = findProcess(0)!;
  agent.volumeUsageMiB = { [launch.volumes![0]!.id]: 8.5 };
  world.run(2_000);
  expect(world.status.volumes).toMatchObject([{ name: 'web-data-0', usedMiB: 8.5 }, {}]);
  const warnings = [expect.stringContaining('web-data-0 is 85 % full')];
  expect(world.status.warnings).toEqual(warnings);
  expect(listVolumeProblems()).toEqual(warnings);
  expect(listServerProblems(world.call('cluster.state'))).toEqual([]);
  world.call('volume.grow', { name: 'web-data-0', sizeMiB: 20 });
  expect(world.status.warnings).toEqual([]);
});

describe('loss', () => {
  const expectWait = (reason: string) => {
    world.run(5_000);
    world.failOver();
    world.run(20_000);
    expect(world.status.instances[0]!.state).toBe('pending');
    expect(getMessage()).toContain(reason);
  };
  const accept = (options: { empty?: true } = { empty: true }) => {
    world.call('volume.accept', { name: 'web-data-0', ...options });
    world.run(3_000);
    expect(world.status).toMatchObject({
      ready: 2,
      volumes: [{ state: 'used' }, { state: 'used' }],
    });
    expect(listVolumeProblems()).toEqual([]);
  };
  const markGone = () =>
    world.call('cluster.gone', { agentId: listVolumes()[0]!.agentId, loseVolumes: true });
  const loseDirectory = () => {
    const { agent } = findProcess(0)!;
    const { onLaunch } = agent;
    agent.onLaunch = (launch) => {
      const { id, mustExist } = launch.volumes![0]!;
      if (!mustExist) return onLaunch(launch);
      agent.status(launch.attemptId, 'TASK_FAILED', { missingVolumes: [id] });
    };
    world.crash(findProcess(0)!);
  };

  test('with its agent: the instance waits until the owner accepts an empty volume', () => {
    expect(markGone()).toMatchObject({
      services: ['web'],
      lostVolumes: [{ name: 'web-data-0', services: ['web'] }],
    });
    expectWait('is gone');
    expect(listVolumes().map(({ state }) => state)).toEqual(['lost', 'used']);
    expect(listVolumeProblems()).toEqual([getMessage()]);
    expect(() => world.call('volume.remove', { name: 'web-data-0' })).toThrow('volume accept');
    accept();
  });

  test('a volume that is being restored is not used until the owner says so', () => {
    markGone();
    expect(() => accept({})).toThrow(/VOLUME_EMPTY.*does not exist/);
    const { id, agentId } = world.call('volume.create', { name: 'web-data-0', sizeMiB: 10 });
    expectWait('run "mesozoo volume fill web-data-0 <');
    expect(() => accept({})).toThrow(/VOLUME_EMPTY.*is empty/);
    const { taskId } = world.call('service.fillVolume', { name: 'web-data-0' });
    world.run(1_000);
    world.agents.find((one) => one.agentId === agentId)!.volumeUsageMiB = { [id]: 1 };
    expect(() => accept({})).toThrow('may still be filling');
    world.call('task.kill', { taskId });
    world.run(1_000);
    accept({});
    expect(() => world.call('service.fillVolume', { name: 'web-data-0' })).toThrow(
      'no service waits',
    );
    expect(findProcess(0)!.launch.volumes).toMatchObject([{ id }]);
  });

  test('a replacement is created where its service may run, not where most disk is free', () => {
    const constraints = [{ attribute: 'agentId', in: ['a1', 'a2'] }];
    world.apply({ ...withSize(10), name: 'db', count: 1, listen: undefined, constraints });
    world.run(5_000);
    const { agentId } = listVolumes().find(({ name }) => name === 'db-data-0')!;
    const other = agentId === 'a1' ? 'a2' : 'a1';
    world.call('volume.create', { name: 'ballast', sizeMiB: 500, agentId: other });
    world.call('cluster.gone', { agentId, loseVolumes: true });
    expect(world.call('volume.create', { name: 'db-data-0', sizeMiB: 10 }).agentId).toBe(other);
  });

  test('neither a restart nor a new service of the name bypasses the decision', () => {
    markGone();
    world.call('service.restart');
    expectWait('is lost');
    world.call('service.remove');
    world.run(5_000);
    world.apply(withSize(10));
    expectWait('is lost');
  });

  test('an agent that the master has forgotten is named, listed, and can be marked as gone', () => {
    const { agent } = findProcess(0)!;
    agent.silent = true;
    world.run(60_000);
    expectWait(`is on ${agent.agentId}, which is not connected`);
    expect(world.call('cluster.agents').agents).toHaveLength(3);
    expect(() => accept()).toThrow('agent gone');
    markGone();
    expectWait('is gone');
  });

  test('a task that was queued for the agent does not start on a new volume', () => {
    world.call('cluster.drain', { agentId: listVolumes()[0]!.agentId, withinSeconds: 0 });
    world.run(10_000);
    expect(JSON.stringify(world.status.instances)).toMatch(/is drained.*the volume web-data-0/);
    markGone();
    world.call('volume.create', { name: 'web-data-0', sizeMiB: 10 });
    expectWait('is gone');
  });

  test('a missing directory', () => {
    loseDirectory();
    expectWait('is missing on');
    accept();
  });

  test('a missing directory keeps no agent from being marked as gone', () => {
    loseDirectory();
    expectWait('is missing on');
    const { agentId } = listVolumes().find(({ state }) => state === 'lost')!;
    world.call('cluster.gone', { agentId });
    expect(getMessage()).toContain('mesozoo volume create');
  });

  test('a missing directory of a volume that release 1.0 has created', () => {
    const node = world.cluster.coord.nodes.get(
      `${treePaths.reservations}/${listVolumes()[0]!.agentId}`,
    )!;
    const text = new TextDecoder().decode(node.data);
    expect(text).toContain(',"wasUsed":true');
    node.data = new TextEncoder().encode(text.replace(',"wasUsed":true', ''));
    world.failOver();
    world.run(5_000);
    loseDirectory();
    expectWait('is missing on');
  });

  test('removal is refused between two tasks, and is a loss while the service is stopped', () => {
    world.crash(findProcess(0)!);
    world.run(100);
    expect(() => world.call('volume.remove', { name: 'web-data-0' })).toThrow('the service web');
    world.call('service.stop');
    world.run(5_000);
    world.call('volume.remove', { name: 'web-data-0' });
    world.call('service.restart');
    expectWait('it was removed');
    accept();
  });

  test('removal after scaling down is no loss', () => {
    world.deploy({ ...withSize(10), count: 1 });
    world.call('volume.remove', { name: 'web-data-1' });
    world.deploy(withSize(10));
  });
});

describe('changes', () => {
  test.each<[string, object, string]>([
    ['a renamed volume', withSize(10, 'other'), 'without its data in web-data-0'],
    [
      'a new path alone',
      { volumes: [{ name: 'data', path: 'x', sizeMiB: 10 }] },
      'nothing tells the program',
    ],
    ['a removed volume', { volumes: undefined }, 'without its data in web-data-0'],
    ['other constraints', { constraints: [{ attribute: 'agentId', equals: 'a3' }] }, 'must run on'],
    ['too many resources', { resources: { cpus: 5, ports: 1 } }, 'request less'],
    [
      'a shared volume elsewhere',
      { volumes: [{ name: 'data', sizeMiB: 10 }, { name: 'far' }] },
      'different agents',
    ],
  ])('%s is refused by apply and by plan', (_, changes, message) => {
    world.call('volume.create', { name: 'far', sizeMiB: 1, agentId: 'a3' });
    const spec = { ...web, ...withSize(10), ...changes };
    expect(() => world.call('service.apply', spec)).toThrow(message);
    expect(world.call('service.plan', spec).errors).toEqual([expect.stringContaining(message)]);
  });

  test('a rollback to a version without the volume is refused', () => {
    world.deploy({ count: 2, volumes: ['data', 'log'].map((name) => ({ name, sizeMiB: 10 })) });
    expect(() => world.call('service.rollback')).toThrow('without its data in web-log-0');
  });

  test('volumes that the owner has prepared may replace the old ones', () => {
    for (const index of [0, 1])
      world.call('volume.create', { name: `web-new-${index}`, sizeMiB: 5 });
    world.deploy({ count: 2, volumes: [{ name: 'new', path: 'data', sizeMiB: 5 }] });
  });

  test('two services cannot have volumes of the same full name', () => {
    const other = { listen: undefined, ...withSize(1, 'b-c') };
    world.apply({ ...other, name: 'a' });
    expect(() => world.apply({ ...other, ...withSize(1, 'c'), name: 'a-b' })).toThrow('a-b-c-0');
  });

  test('per-agent gives each agent the index of its volume', () => {
    world.call('service.remove');
    world.run(5_000);
    world.call('volume.remove', { name: 'web-data-0' });
    world.call('volume.create', { name: 'web-data-0', sizeMiB: 10, agentId: 'a3' });
    world.deploy({ ...withSize(10), count: 'per-agent' });
    expect(findProcess(0)!.agent.agentId).toBe('a3');
  });

  test('a shared volume allows surge and canaries if the file asks for them', () => {
    world.call('service.remove');
    world.run(5_000);
    world.call('volume.create', { name: 'uploads', sizeMiB: 1 });
    const shared = { count: 1, volumes: [{ name: 'uploads' }] };
    world.deploy(shared);
    world.apply({ ...shared, command: 'v2', update: { maxSurge: 1 } });
    world.finish();
    expect(world.bounds).toEqual({ readyMin: 1, runningMax: 2 });
    world.apply({ ...shared, command: 'v3', update: { canary: 1 } });
    world.run(5_000);
    expect(world.commands).toEqual(['v2', 'v3']);
    expect(() => world.apply({ count: 1, volumes: [{ name: 'uploads', sizeMiB: 1 }] })).toThrow(
      'without its data in uploads',
    );
  });
});

describe('the volume of a per-agent instance', () => {
  const toId = (digit: number) => `second-${String(digit).repeat(16)}-S1`;
  const listCodes = () => world.call('cluster.state').problems!.map(({ code }) => code);
  const join = (digit: number) => {
    const agent = world.addAgent({}, {}, toId(digit));
    agent.hostname = 'second';
    agent.register();
    world.run(10_000);
    return agent;
  };
  const listRunningOn = () => world.running.map(({ agent }) => agent.agentId).sort();
  let old: ReturnType<typeof join>;

  beforeEach(() => {
    world = new ServiceCluster([{}]);
    old = join(1);
    world.deploy({ ...withSize(10), count: 'per-agent', listen: undefined });
  });

  test('holds its agent back until it is removed', () => {
    const { agentId } = old;
    const { name } = listVolumes().find((one) => one.agentId === agentId)!;
    expect(() => world.call('cluster.gone', { agentId })).toThrow('AGENT_HAS_VOLUMES');
    expect(() => world.call('volume.remove', { name })).toThrow('VOLUME_IN_USE');
    world.call('cluster.drain', { agentId });
    world.run(30_000);
    world.call('volume.remove', { name });
    world.call('cluster.gone', { agentId });
    world.run(5_000);
    expect([listCodes(), listVolumes().length, world.status.state]).toEqual([[], 1, 'healthy']);
  });

  test.each(['before', 'after'])(
    'is awaited by its host, which gets a new agent %s the old one is marked as gone',
    (order) => {
      const { name } = listVolumes().find((one) => one.agentId === old.agentId)!;
      old.silent = true;
      old.attempts.clear();
      world.run(60_000);
      expect(listCodes()).toContain('VOLUME_STRANDED');
      if (order === 'before') join(2);
      expect(listRunningOn()).toEqual(['a1']);
      world.call('cluster.gone', { agentId: old.agentId, loseVolumes: true });
      world.run(5_000);
      if (order === 'after') join(2);
      world.failOver();
      world.addAgent({}, { disk: 1_000_000 }, 'a9');
      world.run(15_000);
      expect(listRunningOn()).toEqual(['a1', 'a9']);
      expect(listCodes()).toContain('VOLUME_LOST');
      if (order === 'after') world.call('volume.create', { name, sizeMiB: 10 });
      world.call('volume.accept', { name, empty: true });
      world.run(15_000);
      expect(listRunningOn()).toEqual(['a1', 'a9', toId(2)]);
      expect(listVolumes().find((one) => one.name === name)?.agentId).toBe(toId(2));
    },
  );

  test('is used again by its agent, if that returns after all', () => {
    const { id } = listVolumes().find((one) => one.agentId === old.agentId)!;
    old.silent = true;
    old.attempts.clear();
    world.run(60_000);
    join(2);
    old.silent = false;
    old.register();
    world.run(30_000);
    const process = world.running.find(({ agent }) => agent === old);
    expect(process?.launch.volumes).toMatchObject([{ id }]);
  });
});
