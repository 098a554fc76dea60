/** Generates random tasks for the simulated framework. */
import type { AgentOffers } from '#actors/framework/sdk/agent-offers.ts';
import type { TaskInfoInput } from '#actors/framework/sdk/scheduler.ts';
import { taskInfo } from '#actors/framework/sdk/task-info.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { FrameworkTask } from '../../records/framework-records.ts';
import { taskEnvironment } from '../../records/task-records.ts';

export interface RandomTask {
  readonly info: TaskInfoInput;
  readonly record: Pick<FrameworkTask, 'taskId' | 'exitCode' | 'isTimed'>;
}

/**
 * Returns a task that fits the remaining offers, or occasionally an oversized one; undefined if
 * nothing fits.
 */
export function generateTask(
  random: SeededRandom,
  taskId: string,
  agent: AgentOffers,
): RandomTask | undefined {
  const cpus = random.pick([0.5, 1, 2]);
  const mem = random.pick([64, 512, 1024]);
  const request = { cpus, mem, ports: random.pick([0, 0, 1, 3]) };
  const borrowed = agent.allocateRevocable(request);
  const room = borrowed ?? agent.allocate(request);
  if (room === undefined) return undefined;
  const exitCode = random.chance(0.75) ? 0 : random.integer(1, 5);
  const timeoutSeconds = random.chance(0.1) ? 0.5 : undefined;
  const trap = random.chance(0.1) ? "trap '' TERM; " : '';
  const info = taskInfo({
    id: taskId,
    on: agent,
    resources: random.chance(0.05) ? { ...room, cpus: 100 } : room,
    usesRevocableCpus: borrowed !== undefined,
    command: `${trap}sleep ${random.pick([0.05, 0.3, 1, 2.5])}; exit ${exitCode}`,
    env: {
      [taskEnvironment.key]: taskId,
      [taskEnvironment.cpus]: String(cpus),
      [taskEnvironment.mem]: String(mem),
    },
    killGraceSeconds: 0.3,
    ...(timeoutSeconds !== undefined && { timeoutSeconds }),
  });
  return { info, record: { taskId, exitCode, isTimed: timeoutSeconds !== undefined } };
}
