/** Idle priority for containers, which the engine puts into cgroups. */
import { existsSync, globSync } from 'node:fs';
import { expect, it } from 'vitest';
import { read } from '#runtime/agent/cgroups/files.ts';
import { listCpuCgroups } from '../limits/private-cgroup.ts';
import { type ExecutorFixture, eventually, findTaskProcesses, WAIT } from './fixture.ts';

export function testRevocableContainers(at: ExecutorFixture): void {
  it('puts a revocable container below an idle cgroup at the top of cgroup v1, or refuses it', async () => {
    const { processes } = at.agent;
    await processes.probeEngine();
    const [, images] = processes.probeLending();
    const task = { ...at.task(WAIT), revocable: true };
    const launched = at.agent.launch(task);
    if (!existsSync('/sys/fs/cgroup/cpu/cpu.idle')) {
      expect(images?.missing).toContain('cgroup v1');
      expect(await launched).toMatchObject({ failure: expect.stringContaining('idle priority') });
      return;
    }
    const listParents = (hierarchy: string) =>
      globSync(`/sys/fs/cgroup/${hierarchy}/mesozoo-*.${task.attemptId}`);
    await eventually(() => listParents('cpu')).toHaveLength(1);
    const [parent] = listParents('cpu');
    expect(read(`${parent}/cpu.idle`)).toBe('1\n');
    // On a busy host the container would hardly start before this.
    processes.lending!.raisePriority(task.attemptId, 2);
    const running = at.agent.adopt({ task, handle: await launched });
    await eventually(() => at.agent.output(task)).toContain('ready');
    const pid = Math.min(...findTaskProcesses(running));
    expect(listCpuCgroups(read(`/proc/${pid}/cgroup`))[0]).toBe(parent);
    expect(read(`${parent}/cpu.idle`) + read(`${parent}/cpu.shares`)).toBe('0\n2048\n');
    expect(read(`/proc/${pid}/oom_score_adj`)).toBe('1000\n');
    processes.protectFromOom!(task.attemptId, Infinity);
    expect(Number(read(`/proc/${pid}/oom_score_adj`))).toBeLessThan(1000);

    // The parent now lacks the flag, as when Docker has created it during a restart of the agent.
    at.agent.close();
    at.agent.open();
    const adopted = at.agent.adopt(running);
    expect(read(`${parent}/cpu.idle`)).toBe('1\n');
    at.agent.processes.probeLending();
    at.agent.processes.lending!.raisePriority(task.attemptId, 2);

    at.release(adopted);
    expect(await adopted.ended).toMatchObject({ exitCode: 0 });
    expect(listParents('*')).toEqual([]);
  });
}
