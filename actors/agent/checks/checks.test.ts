import { describe, expect, it } from 'vitest';
import { HEALTH_REASON, READINESS_REASON } from '#protocol/tasks/check-results.ts';
import { AgentWorld } from '../testing/world.ts';

const http = { type: 'HTTP', http: { port: 8080 } };
const command = { type: 'COMMAND', command: { value: 'test -f ok' } };
const quick = { delay_seconds: 0, interval_seconds: 1, grace_period_seconds: 0 };

function started(info: object, statusCode = 200, ip = '127.0.0.1') {
  const uptime = () => ({ bootId: 'boot', ms: world.clock.monotonicMs() });
  const world: AgentWorld = AgentWorld.registered({ uptime, ip });
  const { processes } = world;
  const answer = (code: number) => {
    processes.onProbe = () => ({ statusCode: code });
  };
  answer(statusCode);
  processes.usages.set('a.1', { cpuSeconds: 0, memBytes: 1, processes: 1 });
  world.launch('a.1', { info });
  const run = (ms: number) => {
    for (let left = ms; left > 0; left -= 500) {
      world.sendFromMaster({ type: 'ping' });
      world.run(Math.min(500, left));
    }
  };
  return { world, processes, answer, run, last: () => world.updates('a.1').at(-1)! };
}

describe('a health check', () => {
  it('has the defaults of Mesos: after 15 s, every 10 s, three failures', () => {
    const { world, processes, answer, run, last } = started({ health_check: http });
    run(14_900);
    expect(processes.probes).toEqual([]);
    run(20_200);
    const target = { host: '127.0.0.1', port: 8080, http: { path: '/', isSecure: false } };
    expect(processes.probes).toEqual([target, target, target]);
    answer(400);
    run(60_000);
    expect(world.updates('a.1').map(({ state, checks }) => [state, checks?.failures])).toEqual([
      ...[undefined, 0, 1, 2, 3].map((failures) => ['TASK_RUNNING', failures]),
      ['TASK_KILLING', 3],
      ['TASK_KILLED', 3],
    ]);
    expect(last()).toMatchObject({
      reason: HEALTH_REASON,
      message: expect.stringMatching(/3 times.*400/),
    });
    expect(processes.probes).toHaveLength(6);
  });

  it('counts no failure in the grace period, which the first success ends', () => {
    const { answer, run, last } = started(
      { health_check: { ...http, ...quick, grace_period_seconds: 60 } },
      500,
    );
    run(20_000);
    expect(last().number).toBe(1);
    answer(399);
    run(1000);
    answer(500);
    run(3500);
    expect(last().state).toBe('TASK_KILLED');
  });

  it.each([3_600_000, -3_600_000])(
    'keeps its grace period when the clock jumps by %i ms',
    (jumpMs) => {
      const health_check = { ...http, ...quick, grace_period_seconds: 200 };
      const { world, run, last } = started({ health_check }, 500);
      run(100_000);
      world.clock.wallOffsetMs += jumpMs;
      world.restart();
      run(20_000);
      expect(last().state).toBe('TASK_RUNNING');
      run(90_000);
      expect(last().state).toBe('TASK_KILLED');
    },
  );

  it('probes the loopback address that it names, and is rejected for a task without a network', () => {
    const health_check = { ...quick, type: 'TCP', tcp: { port: 80, protocol: 'IPv6' } };
    expect(started({ health_check }).processes.probes).toEqual([{ host: '::1', port: 80 }]);
    const container = { type: 'MESOS', sandbox: { network: 'NONE' } };
    expect(started({ health_check, container }).last().message).toMatch(/without a network/);
  });

  it('that hangs is killed and counts as failed, and never runs concurrently', () => {
    const { processes, run, last } = started({ health_check: { ...command, ...quick } });
    run(19_000);
    expect(processes.execs.map(({ spec }) => spec.argv)).toEqual([['/bin/sh', '-c', 'test -f ok']]);
    run(2500);
    expect(processes.execs.map(({ isOver }) => isOver)).toEqual([true, false]);
    expect(last()).toMatchObject({
      checks: { failures: 1 },
      message: expect.stringMatching(/timed out/),
    });
  });

  it('that the agent cannot run does not count', () => {
    const { processes, run, last } = started({ health_check: { ...http, ...quick } });
    processes.onProbe = () => ({ failure: 'EMFILE' });
    run(20_000);
    expect(last().checks).toEqual({ failures: 0 });
  });

  it('does not override the exit status of a task that has just ended', () => {
    const { processes, run, last } = started({
      health_check: { ...command, ...quick, consecutive_failures: 1 },
    });
    processes.usages.clear();
    processes.end('a.1', { kind: 'exited', exitCode: 0 });
    processes.execs[0]!.exit({ exitCode: 137 });
    run(5000);
    expect(last().state).toBe('TASK_FINISHED');
    expect(processes.execs).toHaveLength(1);
  });

  it('keeps its failure count and its verdict across a restart of the agent', () => {
    const { world, processes, run, last } = started({ health_check: http }, 500);
    processes.onSignal = () => undefined;
    run(26_000);
    world.restart();
    expect(world.states('a.1').at(-1)).toBe('TASK_KILLING');
    world.restart();
    processes.end('a.1', { kind: 'exited', exitCode: 0 });
    run(1000);
    expect(last()).toMatchObject({
      state: 'TASK_KILLED',
      reason: HEALTH_REASON,
      message: expect.stringContaining('gracePeriodSeconds'),
    });
    expect(processes.probes).toHaveLength(3);
  });

  it.each([
    [true, 32],
    [false, 6],
  ])(
    'that flaps is rate limited, and the last update is correct (acknowledged: %s)',
    (acknowledges, most) => {
      const { world, processes, answer, run, last } = started({
        health_check: { ...http, ...quick, interval_seconds: 0 },
      });
      world.acknowledges = acknowledges;
      processes.onProbe = () => ({ statusCode: processes.probes.length % 2 ? 200 : 500 });
      run(100_000);
      expect(world.states('a.1').length).toBeLessThanOrEqual(most);
      world.acknowledges = true;
      answer(200);
      run(60_000);
      expect(last()).toMatchObject({ state: 'TASK_RUNNING', checks: { failures: 0 } });
    },
  );
});

it('a readiness check reports each new result, starting with an empty one, and never kills', () => {
  const { world, answer, run } = started({ check: { ...http, ...quick } }, 503);
  run(20_000);
  world.restart();
  answer(200);
  run(5000);
  expect(
    world.updates('a.1').map(({ reason, checks }) => [reason, checks?.readiness?.http]),
  ).toEqual([
    [undefined, {}],
    [READINESS_REASON, { status_code: 503 }],
    [READINESS_REASON, { status_code: 200 }],
  ]);
});

it('a readiness check with thresholds ignores single failures, and tells a timeout from a refusal', () => {
  const thresholds = { failures: 3, timeouts: 2 };
  const check = { ...http, ...quick, timeout_seconds: 1, thresholds };
  const { world, processes, answer, run, last } = started({ check });
  const hang = (forMs: number) => {
    processes.onProbe = () => undefined;
    run(forMs);
  };
  run(500);
  hang(2000);
  answer(200);
  run(1000);
  answer(503);
  run(2000);
  answer(200);
  run(1000);
  expect(world.updates('a.1')).toHaveLength(2);
  hang(4000);
  expect(last().checks).toEqual({ readiness: { type: 'HTTP', http: {} }, timedOut: true });
  processes.onProbe = () => ({ refused: 'ECONNREFUSED' });
  run(2000);
  expect(last().message).toContain('ECONNREFUSED');
});

it("a check reaches a server that listens only on the agent's address", () => {
  const health_check = { ...http, ...quick, consecutive_failures: 1 };
  const { processes, run, last } = started({ health_check }, 200, '192.0.2.1');
  processes.onProbe = ({ host }) =>
    host === '192.0.2.1' ? { statusCode: 200 } : { refused: 'ECONNREFUSED' };
  run(5000);
  expect(last()).toMatchObject({ state: 'TASK_RUNNING', checks: { failures: 0 } });
  processes.onProbe = () => ({ refused: 'ECONNREFUSED' });
  run(2000);
  expect(last().reason).toBe(HEALTH_REASON);
});

it('a task whose health check has timed out for the last time is no longer reported as busy', () => {
  const health_check = { ...http, ...quick, timeout_seconds: 1 };
  const { world, processes, run } = started({ health_check });
  processes.onProbe = () => undefined;
  run(10_000);
  const running = world
    .updates('a.1')
    .filter(({ state, checks }) => state === 'TASK_RUNNING' && checks?.failures);
  expect(running.map(({ checks }) => checks?.timedOut)).toEqual([true, true, false]);
});
