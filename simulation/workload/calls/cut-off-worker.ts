/**
 * A worker dies while its host is cut off until the master gives it up, and its agent may restart
 * meanwhile. Random faults hardly ever combine so.
 */
import { isWorker } from '#protocol/services/spec/worker-command.ts';
import type { SeededRandom } from '../../core/random.ts';
import type { World } from '../../world/world.ts';
import type { TaskWorkload } from '../tasks.ts';

/** Longer than the ping timeout and the removal timeout of the profiles together. */
export const CUT_OFF_MS = 5000;
const RESTART_CHANCE = 0.7;

export function crashCutOffWorkers(
  { server, scheduler, trace }: World,
  { agents, nodes }: TaskWorkload,
  random: SeededRandom,
  hostname: string,
): void {
  const { process, taskProcesses } = agents.find(({ name }) => name === hostname)!;
  const masters = nodes.filter(({ kind }) => kind === 'master');
  trace.record('faults', 'crashCutOffWorkers', hostname);
  for (const { name } of masters) server.block(hostname, name);
  // The caller may be inside a worker's turn.
  scheduler.after(0, () => {
    for (const one of taskProcesses.running())
      if (isWorker(one.spec)) taskProcesses.crashProcess(one);
  });
  if (random.chance(RESTART_CHANCE))
    scheduler.after(random.between(0, CUT_OFF_MS * 1000), () => {
      process.crash('process');
      process.start();
    });
  scheduler.after(CUT_OFF_MS * 1000, () => {
    for (const { name } of masters) server.unblock(hostname, name);
  });
}
