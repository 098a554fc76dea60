import { expect, test } from 'vitest';
import { FakeCluster } from '../../testing/fake-cluster.ts';
import { sampleMetrics, sampleRatios } from '../../testing/metrics.ts';

function clusterWithRoles(): FakeCluster {
  const cluster = new FakeCluster();
  const idle = { ...sampleRatios, taskSuccessRate: null };
  const hour = { ...sampleRatios, taskSuccessRate: 0.25, tasksNeverStarted: 710 };
  cluster.replies['metrics.get'] = () =>
    sampleMetrics({
      lastHour: hour,
      roles: { team: { ...sampleRatios, lastMinute: idle, lastHour: hour } },
      rolesLeftOut: 2,
    });
  return cluster;
}

test('shows each metric for now, the last minute and the last hour', async () => {
  const { stdout, exitCode } = await clusterWithRoles().run('metrics');
  expect(exitCode).toBe(0);
  for (const line of [
    /^ +NOW +LAST MINUTE +LAST HOUR$/m,
    /^RAR +allocated cpus +12\.5 % +12\.5 % +12\.5 %$/m,
    /^ +offered mem +25 % +25 % +25 %$/m,
    /^RU +used mem +1\.2 % +1\.2 % +1\.2 %$/m,
    /^TSD +time to start +0\.05s +0\.05s +0\.05s$/m,
    /^TSR +finished +80 % +80 % +25 %$/m,
    /^ +never started +- +- +710$/m,
  ])
    expect(stdout).toMatch(line);
});

test('shows one role, or one row per role', async () => {
  const cluster = clusterWithRoles();
  expect((await cluster.run('metrics', 'team')).stdout).toMatch(/^TSR +finished +80 % +- +25 %$/m);
  const { stdout } = await cluster.run('metrics', '--roles', 'hour');
  expect(stdout).toMatch(/^Per role, including sub-roles, over the last hour:$/m);
  expect(stdout).toMatch(/^team +12\.5 % +6\.3 % +0 % +1\.2 % +90 % +0\.05s +25 % +710$/m);
  expect(stdout).toMatch(/^2 more roles with smaller allocations are not shown$/m);
});

test.each([
  [['nobody'], /no metrics for the role "nobody"/],
  [['team', '--roles', 'now'], /either one role or --roles, not both/],
  [['--roles', 'year'], /year/],
])('refuses %j', async (words, problem) => {
  const { stderr, exitCode } = await clusterWithRoles().run('metrics', ...words);
  expect(exitCode).not.toBe(0);
  expect(stderr).toMatch(problem);
});

test('shows what is lent beside RAR and within RU, only if anything is', async () => {
  const cluster = clusterWithRoles();
  expect((await cluster.run('metrics')).stdout).not.toMatch(/lent|revocable/);
  const lent = {
    ...sampleRatios,
    resourceLentRatio: { cpus: 0.5, mem: 0.1 },
    revocableUtilization: { cpus: 0.04, mem: 0 },
  };
  const overTime = { ...lent, lastMinute: lent, lastHour: lent };
  cluster.replies['metrics.get'] = () => ({
    ...sampleMetrics(),
    ...overTime,
    roles: { team: overTime },
  });
  const { stdout } = await cluster.run('metrics');
  expect(stdout).toMatch(/^ +lent cpus +50 % +50 % +50 %$/m);
  expect(stdout).toMatch(/^ +revocable cpus +4 % +4 % +4 %$/m);
  expect((await cluster.run('metrics', '--roles', 'now')).stdout).toMatch(
    /CPUS LENT +REVOCABLE.*\nteam.* 50 % +4 %/,
  );
});
