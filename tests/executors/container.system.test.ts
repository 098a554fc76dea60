import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { ProcessIdentity } from '#actors/ports/processes.ts';
import { BUSYBOX } from '../prerequisites/docker.ts';
import { RESOURCES, type TaskOverrides, TestAgent } from './agent.ts';
import { testCommands, testIsolation, testRecovery } from './commands.ts';
import { IMAGE, TestEngine } from './engine.ts';
import { ExecutorFixture, eventually, findTaskProcesses, WAIT } from './fixture.ts';
import { testFrameworkContainers } from './framework-containers.ts';
import { testRevocableContainers } from './revocable.ts';

const TOOL = '127.0.0.1:5000/tool';

describe('the container executor', () => {
  let engine: TestEngine;
  const log = () => readFileSync(join(engine.directory, 'log'), 'utf8');
  beforeAll(async () => {
    engine = await TestEngine.open();
    engine.spawn(
      process.execPath,
      join(import.meta.dirname, 'registry.ts'),
      join(engine.directory, 'layer.tar'),
    );
    await vi.waitUntil(() => log().includes('the registry listens'), 60_000);
  });
  afterAll(() => engine?.close());
  const at = new ExecutorFixture({ image: IMAGE }, () => engine);
  const fails = async (
    overrides: TaskOverrides,
    words: string,
    reason = 'REASON_CONTAINER_LAUNCH_FAILED',
  ) => {
    const task = at.task('true', overrides);
    expect(await at.agent.launch(task)).toEqual({
      reason,
      failure: expect.stringContaining(words),
    });
    expect(at.agent.processes.listSandboxes()).not.toContain(task.attemptId);
  };

  testCommands(at);
  testIsolation(at);
  testRecovery(at);
  testRevocableContainers(at);
  testFrameworkContainers(at, () => engine);

  it('pulls an image, and uses its entry point, command, directory and variables', async () => {
    const said = async (overrides: TaskOverrides) =>
      (await at.run(undefined, { image: TOOL, ...overrides })).stdout;
    expect(await said({})).toBe('entry default\n');
    expect(await said({ argv: ['a', 'b'] })).toBe('entry a b\n');
    expect(await said({ container: { entrypoint: 'pwd', pull: 'always' } })).toBe('/app\n');
    const overrides = { command: 'echo $PATH $KEPT $CHANGED', env: { CHANGED: 'task' } };
    expect(await said(overrides)).toBe('/app:/bin image task\n');
  });

  it("pulls a private image with the agent's login", async () => {
    const image = '127.0.0.1:5001/tool';
    vi.stubEnv('DOCKER_CONFIG', at.rootDirectory);
    await fails({ image }, 'docker login');
    writeFileSync(join(at.rootDirectory, 'config.json'), '{');
    await fails({ image }, 'config.json cannot be read');
    writeFileSync(join(at.rootDirectory, 'config.json'), '{"credsStore": "absent"}');
    await fails({ image }, "docker-credential-absent is not on the agent's PATH");
    const publicImage = { image: TOOL, container: { pull: 'always' } } as const;
    expect(await at.run('true', publicImage)).toMatchObject({ exitCode: 0 });
    const auths = { '127.0.0.1:5001': { auth: btoa('anna:secret') } };
    writeFileSync(join(at.rootDirectory, 'config.json'), JSON.stringify({ auths }));
    expect(await at.run('true', { image })).toMatchObject({ exitCode: 0 });
    vi.unstubAllEnvs();
  });

  it("stops a container with its image's STOPSIGNAL, unless another is chosen", async () => {
    const image = 'busybox:quit';
    await engine.docker('create', '--name', 'quit', '--stop-signal', '3', IMAGE, 'true');
    await engine.docker('commit', 'quit', image);
    await engine.docker('rm', 'quit');
    const traps = 'trap "echo QUIT; exit" QUIT; trap "echo USR1; exit" USR1';
    for (const [signal, name] of [
      [undefined, 'QUIT'],
      ['SIGUSR1', 'USR1'],
    ] as const) {
      const { task, handle, ended } = await at.start(`${traps}; ${WAIT}`, { image });
      at.agent.executor.terminate!(handle, signal);
      await ended;
      expect(at.agent.output(task)).toBe(`ready\n${name}\n`);
    }
  });

  it('tells the engine how to stop the container of an instance', async () => {
    const running = await at.start(WAIT, {
      env: { MESOZOO_SERVICE: 'db', MESOZOO_INSTANCE: '0' },
      killSignal: 'SIGINT',
      killGraceSeconds: 45,
    });
    const { id } = (running.handle as ProcessIdentity).container!;
    const format = '{{.Config.StopSignal}} {{json .Config.StopTimeout}}';
    expect(await engine.docker('inspect', '--format', format, id!)).toBe('SIGINT 45\n');
    at.release(running);
    await running.ended;
  });

  it.each<[service: string, container: TaskOverrides['container'], expected: string]>([
    ['a'.repeat(60), { network: 'bridge' }, `${'a'.repeat(60)}-12`],
    ['a'.repeat(61), { network: 'none' }, `${'a'.repeat(51)}-35d5fc17-12`],
    ['db', { network: 'none', parameters: [{ key: 'hostname', value: 'written' }] }, 'written'],
    ['db', { network: 'host' }, hostname()],
    ['db', { network: 'none', parameters: [{ key: 'uts', value: 'host' }] }, hostname()],
  ])('names the container of an instance of %s with %j', async (service, container, expected) => {
    const env = { MESOZOO_SERVICE: service, MESOZOO_INSTANCE: '12' };
    expect((await at.run('hostname', { env, container })).stdout).toBe(`${expected}\n`);
  });

  it('aborts a pull when the task is killed', async () => {
    const task = at.task('true', { image: '127.0.0.1:5000/slow' });
    const launched = at.agent.launch(task);
    await eventually(log).toContain('asked for the slow image');
    at.agent.executor.abandon!(task.attemptId);
    expect(await launched).toMatchObject({ failure: expect.stringContaining('ABORT') });
  });

  it('suggests a remedy for a missing image, a missing network or too little memory', async () => {
    await fails({ image: '127.0.0.1:5000/none' }, 'check its name');
    await fails({ command: undefined }, 'has no command');
    await fails({ container: { network: 'nowhere' } }, 'nowhere not found');
    await fails(
      { resources: { ...RESOURCES, mem: 2 } },
      '--mem',
      'REASON_CONTAINER_LIMITATION_MEMORY',
    );
  });

  it("publishes a port, reports its address, and applies the task's limits", async () => {
    const overrides: TaskOverrides = {
      container: { publish: [{ port: 80 }] },
      limits: { cpus: 1.5, processes: 50 },
      resources: { ...RESOURCES, ports: [[31_000, 31_000]] },
    };
    const running = await at.start(`echo served >index.html; httpd -p 80; ${WAIT}`, overrides);
    const { id, address } = at.agent.executor.getContainerStatus!(running.handle)!;
    for (const place of ['127.0.0.1:31000', address])
      expect(await engine.inNetwork(BUSYBOX, 'wget', '-Y', 'off', '-qO-', `http://${place}/`)).toBe(
        'served\n',
      );
    expect(await engine.request(`GET /containers/${id}/json`)).toMatchObject({
      HostConfig: { CpuShares: 1024, CpuQuota: 150_000, PidsLimit: 50 },
    });
    await fails(overrides, 'already allocated');
    at.release(running);
    await running.ended;
  });

  it('gives another account any mount and parameter, but no privileges by default', async () => {
    const { stdout } = await at.run('grep -E "CapEff|NoNewPrivs" /proc/self/status', {
      user: 'nobody',
      container: {
        mounts: [{ source: at.rootDirectory, target: '/in' }],
        parameters: [{ key: 'tmpfs', value: '/scratch' }],
      },
    });
    expect(stdout).toMatch(/^CapEff:\s0+\nNoNewPrivs:\s1\n$/);
  });

  it("removes its own orphans, and not another agent's containers", async () => {
    const orphan = await at.start(WAIT);
    at.agent.processes.close();
    const other = new TestAgent({ ...at.agent.settings, data: at.rootDirectory });
    await other.removeOrphans();
    other.close();
    expect(await engine.containers()).toHaveLength(1);
    at.agent.open();
    await at.agent.removeOrphans();
    expect(await engine.containers()).toEqual([]);
    await at.agent.adopt(orphan).ended;
  });

  it('reports the exit code of a container whose relay was killed', async () => {
    const running = await at.start(`${WAIT}; exit 9`);
    process.kill((running.handle as ProcessIdentity).pid, 'SIGKILL');
    at.release(running);
    expect(await running.ended).toMatchObject({ exitCode: 9 });
  });

  it('fails a container that succeeds without its relay, because its output is lost', async () => {
    const running = await at.start(`${WAIT}; echo lost`);
    process.kill((running.handle as ProcessIdentity).pid, 'SIGKILL');
    at.release(running);
    const limitation = { message: expect.stringContaining('Its output is incomplete') };
    expect(await running.ended).toMatchObject({ exitCode: 1, limitation });
  });

  it('fails a container whose output cannot be written', async () => {
    const output = { stdout: { path: '/dev/full', append: false } };
    const limitation = { message: expect.stringContaining('Its output is incomplete') };
    expect(await at.run('echo lost', { output })).toMatchObject({ exitCode: 1, limitation });
  });

  it('starts no container whose GPUs the engine cannot supply', async () => {
    const gpus = { assigned: [{ id: 'GPU-0', index: 0 }], closedNodes: [], sharedNodes: [] };
    renameSync(engine.gpuHook, `${engine.gpuHook}.away`);
    onTestFinished(() => renameSync(`${engine.gpuHook}.away`, engine.gpuHook));
    expect(await at.agent.launch({ ...at.task('true'), gpus })).toMatchObject({
      failure: expect.stringContaining('NVIDIA Container Toolkit'),
    });
  });

  describe('when the engine stops', () => {
    const LOST = { kind: 'vanished', reason: expect.stringContaining('engine was restarted') };
    const POLITE = `trap "exit 0" TERM; ${WAIT}`;

    it('can still kill, starts nothing, and reports containers that the next engine stops as lost', async () => {
      const [killed, left] = await Promise.all([at.start(WAIT), at.start(POLITE)]);
      await engine.stop('SIGKILL');
      await fails({}, 'is not responding');
      expect(await at.agent.processes.probeEngine()).toContainEqual({
        name: 'docker',
        missing: expect.stringContaining('start it'),
      });
      at.agent.executor.signal(killed.handle, 'SIGKILL');
      expect(await killed.ended).toMatchObject({ signal: 'SIGKILL' });
      await engine.start();
      expect(await left.ended).toEqual(LOST);
    });

    it('does not report a container as finished if it exits with 0 because the engine stops', async () => {
      const running = await at.start(POLITE);
      await engine.stop('SIGTERM');
      await engine.start();
      expect(await running.ended).toEqual(LOST);
    });

    it('keeps containers running under live-restore, with their real exit codes', async () => {
      await engine.stop('SIGTERM');
      await engine.start({ 'live-restore': true });
      const start = (code: number) => at.start(`${WAIT}; echo later; exit ${code}`);
      const [early, late] = await Promise.all([start(5), start(6)]);
      const toFile = await at.start(WAIT, {
        output: { stderr: { path: '/dev/null', append: true } },
      });
      await engine.stop('SIGKILL');
      at.release(early);
      await eventually(() => findTaskProcesses(early)).toEqual([]);
      await engine.start({ 'live-restore': true });
      await eventually(() => at.agent.output(late.task, 'stderr')).toContain('was restarted');
      at.release(late);
      expect(await Promise.all([early.ended, late.ended])).toMatchObject([
        { exitCode: 5 },
        { exitCode: 6 },
      ]);
      expect(at.agent.output(late.task)).toBe('ready\nlater\n');
      for (const { task } of [early, late])
        expect(at.agent.processes.mayLackOutput(task.attemptId)).toBe(true);
      at.release(toFile);
      const limitation = { message: expect.stringContaining('Its output may be incomplete') };
      expect(await toFile.ended).toMatchObject({ exitCode: 1, limitation });
    });
  });
});
