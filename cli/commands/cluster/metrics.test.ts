import { expect, test } from 'vitest';
import { FakeCluster } from '../../testing/fake-cluster.ts';
import { someMetrics, someRatios } from '../../testing/metrics.ts';

function clusterWithRoles(): FakeCluster {
  const cluster = new FakeCluster();
  const idle = { ...someRatios, taskSuccessRate: null };
  const hour = { ...someRatios, taskSuccessRate: 0.25 };
  cluster.answers['metrics.get'] = () =>
    someMetrics({
      lastHour: hour,
      roles: { team: { ...someRatios, lastMinute: idle, lastHour: hour } },
      rolesLeftOut: 2,
    });
  return cluster;
}

test('shows each figure now and of late', async () => {
  const { stdout, exitCode } = await clusterWithRoles().run('metrics');
  expect(exitCode).toBe(0);
  for (const line of [
    /^ +NOW +LAST MINUTE +LAST HOUR$/m,
    /^RAR +held cpus +12\.5 % +12\.5 % +12\.5 %$/m,
    /^ +offered mem +25 % +25 % +25 %$/m,
    /^RU +used mem +1\.2 % +1\.2 % +1\.2 %$/m,
    /^TSD +to the start +0\.1s +0\.1s +0\.1s$/m,
    /^TSR +finished +80 % +80 % +25 %$/m,
  ])
    expect(stdout).toMatch(line);
});

test('shows one role, or all of them in a line each', async () => {
  const cluster = clusterWithRoles();
  expect((await cluster.run('metrics', 'team')).stdout).toMatch(/^TSR +finished +80 % +- +25 %$/m);
  const { stdout } = await cluster.run('metrics', '--roles', 'hour');
  expect(stdout).toMatch(/^Of each role, with those below it, over the last hour:$/m);
  expect(stdout).toMatch(/^team +12\.5 % +6\.3 % +0 % +1\.2 % +90 % +0\.1s +25 %$/m);
  expect(stdout).toMatch(/^2 more roles, which hold less$/m);
});

test.each([
  [['nobody'], /nothing is known of a role "nobody"/],
  [['team', '--roles', 'now'], /either one role, or --roles for all/],
  [['--roles', 'year'], /year/],
])('refuses %j', async (words, problem) => {
  const { stderr, exitCode } = await clusterWithRoles().run('metrics', ...words);
  expect(exitCode).not.toBe(0);
  expect(stderr).toMatch(problem);
});
