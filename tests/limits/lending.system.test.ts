/** Tests idle priority under this host's kernel. */
import { existsSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { read } from '#runtime/agent/cgroups/files.ts';
import { listAllowedCpus } from '#runtime/agent/host/host-load.ts';
import { listCpuCgroups, PrivateCgroup } from './private-cgroup.ts';
import { AWAIT_GO, ProcessFixture, until } from './process-fixture.ts';

vi.setConfig({ testTimeout: 120_000 });

const SPIN = `exec taskset -c ${listAllowedCpus()[0]} perl -e '$| = 1; print "\\n"; 1 while 1'`;
const ordinary = { cgroupLimits: { cpus: 1 } };
const revocable = { ...ordinary, isRevocable: true };
const findIdle = (cgroups: string[]) => cgroups.filter((at) => read(`${at}/cpu.idle`) === '1\n');
const readOomScore = ({ pid }: { pid: number }) => Number(read(`/proc/${pid}/oom_score_adj`));

function createFixture() {
  const cgroup = new PrivateCgroup();
  const fixture = new ProcessFixture({ cgroupRoot: cgroup.root });
  onTestFinished(() => fixture.close().then(() => cgroup.remove()));
  return { fixture, cgroup };
}

it('a revocable command yields to an ordinary one, until the next agent promotes it', async () => {
  const { fixture } = createFixture();
  const borrower = await fixture.start(SPIN, revocable);
  await borrower.firstLine();
  const owner = await fixture.start(SPIN, ordinary);
  await owner.firstLine();
  const readSeconds = ({ identity }: typeof owner) => fixture.processes.usage(identity)!.cpuSeconds;
  const [ownerBefore, borrowerBefore] = [readSeconds(owner), readSeconds(borrower)];
  await until(() => readSeconds(owner) > ownerBefore + 0.5);
  expect(readSeconds(borrower) - borrowerBefore).toBeLessThan(0.05);
  expect(fixture.processes.lending!.isRunnable(borrower.sandbox)).toBe(true);

  fixture.restart();
  const ends = [owner.end(), borrower.end()];
  const cgroups = listCpuCgroups(read(`/proc/${borrower.identity.pid}/cgroup`));
  expect(findIdle(cgroups)).toHaveLength(1);
  fixture.processes.lending!.raisePriority(borrower.sandbox, 1);
  expect(findIdle(cgroups)).toEqual([]);
  await until(() => readSeconds(borrower) > borrowerBefore + 0.2);

  for (const { identity } of [owner, borrower]) fixture.processes.signal(identity, 'SIGKILL');
  await Promise.all(ends);
  expect(cgroups.filter((at) => at.includes(borrower.sandbox) && existsSync(at))).toEqual([]);
});

it('a revocable command is idle from its start, keeps its limits, and passes nothing on', async () => {
  const { fixture } = createFixture();
  const limited = { cgroupLimits: { cpus: 1, memMiBMax: 32 } };
  const task = await fixture.start(`cat /proc/self/cgroup; exec sleep 600`, {
    ...limited,
    isRevocable: true,
  });
  await until(() => !fixture.processes.lending!.isRunnable(task.sandbox) && task.output());
  expect(findIdle(listCpuCgroups(task.output()))).toHaveLength(1);
  expect(await fixture.exec(task.sandbox, 'cat /proc/self/cgroup')).toBe(task.output());

  const greedy = 'dd if=/dev/zero of=/dev/null bs=64M count=1';
  const { limitation } = await fixture.run(greedy, { ...limited, isRevocable: true });
  expect(limitation).toEqual({
    reason: 'REASON_CONTAINER_LIMITATION_MEMORY',
    message: expect.stringContaining('limit 32 MiB'),
  });
  const next = await fixture.start(`cat /proc/self/cgroup; ${AWAIT_GO}`, limited);
  await next.firstLine();
  expect(findIdle(listCpuCgroups(next.output()))).toEqual([]);
});

it('when memory runs out, a revocable command dies before a larger ordinary one', async () => {
  const { fixture } = createFixture();
  fixture.cgroups.limitAllTasks(200);
  const hold = (mib: number) =>
    `perl -e '$| = 1; vec($x, ${mib} << 20, 8) = 1; print "\\n"; sleep'`;
  const borrower = await fixture.start(`exec ${hold(80)}`, revocable);
  await borrower.firstLine();
  const owner = await fixture.start(`${AWAIT_GO}; exec ${hold(140)}`, ordinary);
  fixture.processes.protectFromOom(owner.sandbox, Infinity);
  owner.go();
  expect(await borrower.end()).toMatchObject({ signal: 'SIGKILL', limitation: { isOfHost: true } });
  await owner.firstLine();

  expect(readOomScore(owner.identity)).toBeLessThan(1000);
  fixture.processes.protectFromOom(owner.sandbox, 0);
  expect(readOomScore(owner.identity)).toBe(1000);
});

it('an agent under a cpu quota, or without cgroups, cannot enforce idle priority', async () => {
  const { fixture, cgroup } = createFixture();
  expect(fixture.cgroups.findIdleObstacle(1)).toBeUndefined();
  cgroup.setQuota();
  fixture.restart();
  expect(fixture.cgroups.findIdleObstacle(1)).toContain('cpu quota');
  fixture.restart({ cgroupRoot: '/no/such/group' });
  expect(fixture.cgroups.findIdleObstacle(1)).toContain('--cgroup-root');
  fixture.restart({ isolation: 'none' });
  expect(fixture.cgroups.findIdleObstacle(1)).toBe('--isolation none');
  await expect(fixture.run('true', revocable)).rejects.toEqual({
    failure: 'this agent cannot enforce idle priority',
  });
});
