/**
 * Container tasks in the forms that mesos-compose, mesos-m3s and Airflow send, parsed as the HTTP
 * API parses them.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parseTask } from '#actors/agent/launch/launch-spec.ts';
import type { AssignedTask } from '#actors/agent/model/task.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { fromJson } from '#protocol/mesos/codec/json-reader.ts';
import { IMAGE, type TestEngine } from './engine.ts';
import { type ExecutorFixture, eventually, WAIT } from './fixture.ts';

function createTask(command: object, container: object, more: object = {}): AssignedTask {
  const resources = Object.entries({ cpus: 0.5, mem: 64, gpus: 0 }).map(([name, value]) => ({
    name,
    type: 'SCALAR',
    scalar: { value },
  }));
  const sent = {
    name: 'mc:shop:web',
    task_id: { value: 'shop_web.0' },
    agent_id: { value: 'a' },
    resources,
    discovery: { visibility: 'EXTERNAL', ports: {} },
    ...more,
    command: { environment: {}, ...command },
    container: {
      type: 'DOCKER',
      linux_info: {},
      network_infos: [{ name: 'default' }],
      ...container,
    },
  };
  const info = parseTask(fromJson('TaskInfo', sent), new Seal('system:secret'));
  if ('error' in info) throw new Error(info.error);
  return {
    attemptId: `${crypto.randomUUID().slice(0, 8)}.1` as AttemptId,
    info,
    executor: 'process',
  };
}

const dockerWith = (parameters: Record<string, string>, more: object = {}) => ({
  image: IMAGE,
  ...more,
  parameters: Object.entries(parameters).map(([key, value]) => ({ key, value })),
});
const volume = (name: string, container_path: string, mode = 'RW') => ({
  container_path,
  mode,
  source: { type: 'DOCKER_VOLUME', docker_volume: { name, driver: 'local' } },
});

export function testFrameworkContainers(at: ExecutorFixture, engine: () => TestEngine): void {
  it('joins a user-defined network under an alias, with docker run parameters', async () => {
    await engine().request('POST /networks/create', { body: { Name: 'shop' } });
    const parameters = {
      'net-alias': 'web',
      'volume-driver': 'local',
      ulimit: 'nofile=500:600',
      runtime: 'runc',
      'cap-add': 'NET_ADMIN',
      'cap-drop': 'CHOWN',
      'shm-size': '1.5gb',
      'memory-swap': '1g',
      cgroupns: 'host',
      tmpfs: '/quick:size=1m',
      sysctl: 'net.core.somaxconn=77',
      device: '/dev/zero:/dev/nought:r',
      'group-add': '44',
      cpus: '0.7',
    };
    const looks = [
      ...['hostname', 'echo $HOSTNAME', 'ulimit -n', 'ulimit -Hn', 'id -G', 'ls /dev/nought'],
      ...['cat /proc/sys/net/core/somaxconn', 'stat -fc %T /quick', 'chown 1 /quick || echo no'],
    ];
    const task = createTask(
      { value: `echo $(${looks.join('; ')}); ${WAIT}` },
      {
        docker: dockerWith(parameters, { network: 'USER' }),
        network_infos: [{ name: 'shop' }],
        hostname: 'web1',
      },
      { limits: { cpus: { value: 'Infinity' }, mem: { value: 128 } } },
    );
    const running = await at.agent.start(task);
    await eventually(() => at.agent.output(task)).toContain('ready');
    const { id, address } = at.agent.executor.getContainerStatus!(running.handle)!;
    const inspected = await engine().request(`GET /containers/${id}/json`);
    at.release(running);
    await running.ended;
    expect(at.agent.output(task)).toBe('web1 web1 500 600 0 44 /dev/nought 77 tmpfs no\nready\n');
    expect(inspected).toMatchObject({
      HostConfig: {
        ShmSize: 1.5 * 2 ** 30,
        Memory: 2 ** 27,
        CpuQuota: 70_000,
        CgroupnsMode: 'host',
      },
      NetworkSettings: {
        Networks: { shop: { IPAddress: address, Aliases: expect.arrayContaining(['web']) } },
      },
    });
  });

  it('keeps a Docker volume for the next task, and accepts a path as its name', async () => {
    writeFileSync(join(at.rootDirectory, 'file'), 'seen\n');
    const first = createTask(
      { shell: 'true', value: 'tee /dags/a /logs/b /mnt/mesos/sandbox/c </file; echo oops >&2' },
      {
        docker: dockerWith({ volume: `${at.rootDirectory}/file:/file:ro` }, { network: 'USER' }),
        volumes: [volume('dags', '/dags'), volume(join(at.directory, 'new'), '/logs')],
      },
    );
    expect(await at.agent.run(first)).toMatchObject({ exitCode: 0 });
    const inSandbox = (name: string) => readFileSync(at.agent.getPath(first, name), 'utf8').trim();
    expect(['c', 'stdout', 'stderr'].map(inSandbox)).toEqual(['seen', 'seen', 'oops']);
    expect(at.read('new/b')).toBe('seen\n');
    const second = createTask(
      { value: 'test -t 1 && cat /dags/a && ! touch /dags/a 2>/dev/null' },
      {
        type: 'MESOS',
        tty_info: {},
        volumes: [volume('dags', '/dags', 'RO')],
        mesos: { image: { type: 'DOCKER', docker: { name: IMAGE } } },
      },
    );
    expect(await at.agent.run(second)).toMatchObject({ exitCode: 0, stdout: 'seen\r\n' });
  });

  it("uses the image's user in place of root, but not of any other account", async () => {
    await engine().docker(
      'import',
      '--change=USER 77',
      join(engine().directory, 'layer.tar'),
      'own',
    );
    const docker = dockerWith({ 'volume-driver': 'local' }, { image: 'own' });
    const as = async (user: string) =>
      (await at.agent.run(createTask({ value: 'id -u', user }, { docker }))).stdout;
    expect(await Promise.all([as('root'), as('nobody')])).toEqual(['77\n', '65534\n']);
  });

  it('recognizes a connection from its container, and no other', async () => {
    // The ports are those of the engine's own network.
    const connecting = `httpd -p 127.0.0.1:81; sleep 600 | nc 127.0.0.1 81 & until netstat -tn | grep ':81  *ESTAB'; do sleep 0.05; done`;
    const other = await at.start(WAIT);
    const both = [await at.start(`${connecting}; ${WAIT}`), other] as const;
    const peerPort = Number(/:(\d+)/.exec(at.agent.output(both[0].task))![1]);
    const ends = { peerAddress: '127.0.0.1', peerPort, ownAddress: '127.0.0.1', ownPort: 81 };
    const found = both.map(({ handle }) => at.agent.executor.isPeerOf!(handle, ends));
    for (const running of both) at.release(running);
    await Promise.all(both.map(({ ended }) => ended));
    expect(found).toEqual([true, false]);
  });
}
