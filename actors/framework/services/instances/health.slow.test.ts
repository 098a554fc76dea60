/** Health with default settings, on a real master: programs that start slowly, die late or are busy. */
import { beforeEach, expect, test } from 'vitest';
import { HEALTH_REASON } from '#protocol/tasks/check-results.ts';
import { ServiceCluster } from '../testing/service-cluster.ts';

const checked = { update: { minReadySeconds: undefined } };
const unchecked = { ...checked, listen: undefined };
const TIMEOUT = { timedOut: true };

let world: ServiceCluster;
beforeEach(() => {
  world = new ServiceCluster();
});

/** Makes every process crash for which `getLifetimeMs` returns a time. */
function crashAfter(getLifetimeMs: (command: string, index: number) => number | undefined): void {
  for (const agent of world.agents) {
    const { onLaunch } = agent;
    agent.onLaunch = (launch) => {
      onLaunch!(launch);
      const process = world.started.at(-1)!;
      const lifetimeMs = getLifetimeMs(process.command, process.index);
      if (lifetimeMs !== undefined)
        world.cluster.world.clock.after(lifetimeMs, () => {
          if (world.running.includes(process)) world.crash(process);
        });
    };
  }
}

test.each([
  ['without a check', unchecked, 1, 9_000],
  ['with a check', checked, 1, 4_000],
  ['with a check and three instances', checked, 3, 4_000],
])('a version that dies late %s leaves an old instance running', (_, settings, count, afterMs) => {
  world.deploy({ ...settings, count });
  crashAfter((command) => (command === 'v2' ? afterMs : undefined));
  world.apply({ ...settings, count, command: 'v2' });
  expect(world.finish()).toMatchObject({ state: 'rolledBack', version: 2 });
  expect(world.running).toContain(world.started[count - 1]);
});

test.each([checked, unchecked])('a first version that dies late fails (%j)', (settings) => {
  crashAfter(() => 4_000);
  world.apply(settings);
  expect(world.finish().state).toBe('failed');
  expect(world.status.stableVersion).toBeUndefined();
});

test('the trial does not lengthen a rollout that takes longer anyway', () => {
  const measure = (command: string, minReadySeconds?: number) => {
    world.deploy({ count: 12, command, update: { maxSurge: 3, minReadySeconds } });
    const { startedAtMs, endedAtMs } = world.status.deployment;
    return endedAtMs! - startedAtMs;
  };
  measure('v1');
  expect(measure('v2') - measure('v3', 1)).toBeLessThan(100);
});

test('a file with a short deadline and no check can still be deployed', () => {
  world.deploy({ ...unchecked, update: { minReadySeconds: undefined, deadlineSeconds: 4 } });
  expect(world.status.update.minReadySeconds).toBe(2);
});

test('a crash loop right after a deployment is rolled back, also by the next leader', () => {
  for (const command of ['v1', 'v2', 'late']) {
    if (command === 'late') crashAfter((one) => (one === 'late' ? 20_000 : undefined));
    world.deploy({ ...checked, command });
  }
  world.failOver();
  world.run(70_000);
  expect(world.finish()).toMatchObject({
    number: 4,
    version: 3,
    state: 'rolledBack',
    message: 'version 3 went into a crash loop right after its deployment',
    failure: { message: 'its task ended: exit code 3' },
  });
  expect(world.commands).toEqual(['v2', 'v2', 'v2']);
  world.call('service.rollback');
  world.finish();
  expect(world.commands).toEqual(['v1', 'v1', 'v1']);
});

test.each([
  ['of only one instance', 0, [1]],
  ['after a stable minute', 65_000, [0, 1, 2]],
])('a crash loop %s rolls nothing back', (_, afterMs, indexes) => {
  world.deploy();
  world.deploy({ command: 'v2' });
  world.run(afterMs);
  crashAfter((_, index) => (indexes.includes(index) ? 100 : undefined));
  for (const one of world.running) if (indexes.includes(one.index)) world.crash(one);
  world.run(20_000);
  expect(world.status).toMatchObject({ state: 'crashLoop', version: 2, deployment: { number: 2 } });
});

test('a service that dies every 20 s is in a crash loop also in between, until it is stable', () => {
  crashAfter(() => (world.started.length <= 3 ? 20_000 : undefined));
  world.deploy({ count: 1 });
  world.run(80_000);
  expect(world.status).toMatchObject({ state: 'crashLoop', instances: [{ state: 'available' }] });
  world.run(60_000);
  expect(world.status.state).toBe('healthy');
});

test('instances that crash until their database has started after 6 s are deployed', () => {
  const { clock } = world.cluster.world;
  const startedAtMs = clock.monotonicMs();
  crashAfter(() => (clock.monotonicMs() - startedAtMs < 6_000 ? 50 : undefined));
  world.deploy(checked);
  expect(world.started).toHaveLength(15);
});

test('a health check allows the deadline for a start, unless the file sets a grace period', () => {
  const getLaunched = (command: string, gracePeriodSeconds?: number) => {
    world.deploy({ count: 1, command, healthCheck: { tcp: {}, gracePeriodSeconds } });
    return world.running[0]!.launch.info.health_check;
  };
  expect(getLaunched('v1')).toMatchObject({ grace_period_seconds: 300, delay_seconds: 0 });
  expect(getLaunched('v2', 10)).toMatchObject({ grace_period_seconds: 10, delay_seconds: 15 });
});

test.each([
  [{}, { failures: 1, timeouts: 2 }],
  [{ timeoutSeconds: 20 }, { failures: 1, timeouts: 1 }],
  [{ consecutiveFailures: 4 }, { failures: 4, timeouts: 4 }],
])('a readiness check with %j has the thresholds %j', (fields, thresholds) => {
  const http = { headers: { Host: 'shop.example' } };
  world.deploy({ count: 1, readinessCheck: { http, ...fields } });
  expect(world.running[0]!.launch.info.check).toMatchObject({ http, thresholds });
});

test('instances that merely time out stay in discovery while no other is ready', () => {
  world.deploy();
  const [first, second, third] = world.running;
  world.setReady(first!, false, TIMEOUT);
  world.run(100);
  expect(world.discovered).toEqual(['1:1', '2:1']);
  world.setReady(second!, false, TIMEOUT);
  world.setReady(third!, false);
  world.run(100);
  expect(world.discovered).toEqual(['0:1', '1:1']);
  world.failOver();
  world.run(3_000);
  expect(world.discovered).toEqual(['0:1', '1:1']);
  world.setReady(first!, false);
  world.run(100);
  expect(world.discovered).toEqual(['1:1']);
});

test.each([
  [true, 3],
  [false, 2],
  // The status does not say why the check fails.
  [undefined, 3],
])('after a failed health check with timedOut %s, %i instances are ready', (timedOut, ready) => {
  world.deploy({ healthCheck: { tcp: {} } });
  const { agent, launch } = world.running[0]!;
  agent.status(launch.attemptId, 'TASK_RUNNING', {
    reason: HEALTH_REASON,
    message: 'The wording does not count: timed out after 20 s',
    checks: { failures: 1, timedOut, readiness: { type: 'TCP', tcp: { succeeded: true } } },
  });
  world.run(100);
  expect(world.status.ready).toBe(ready);
});
