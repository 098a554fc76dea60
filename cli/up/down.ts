/** `mesozoo down`: stops the cluster of a data directory, whoever started it and whether that one still lives. */

import { endLeftovers, findLeftovers } from '../../supervisor/children/leftovers.ts';
import { isAlive, signalRecorded } from '../../supervisor/children/process-identity.ts';
import { agentsOf, endLeftTasks, tellEndedTasks } from '../../supervisor/children/task-cleanup.ts';
import type { DataDirectory } from '../../supervisor/config/data-directory.ts';
import type { Terminal } from './terminal.ts';

/** Longer than the supervisor itself waits for its parts. */
const SUPERVISOR_MS = 60_000;
const LOOK_AGAIN_MS = 50;

export async function stopCluster(data: DataDirectory, terminal: Terminal): Promise<void> {
  const sinceMs = Date.now();
  const lived = await stopSupervisor(data, 'SIGTERM', terminal);
  const left = findLeftovers(data.processes());
  if (left.length > 0) {
    terminal.busy(`stopping ${left.map(({ name }) => name).join(', ')}`);
    await endLeftovers(left, 'tasksEnd');
  }
  const agents = agentsOf(data);
  const hadTasks = await endLeftTasks(data, agents);
  if (!lived && left.length === 0 && !hadTasks)
    return terminal.line(`Nothing is running from ${data.path}.`);
  tellEndedTasks(terminal, data, agents, sinceMs);
  data.recordProcesses({ parts: [] });
  terminal.done('stopped', `data stay in ${data.path}`);
}

/** Resolves, when it is gone, with whether there was one. */
export async function stopSupervisor(
  data: DataDirectory,
  signal: NodeJS.Signals,
  terminal: Terminal,
): Promise<boolean> {
  const { supervisor } = data.processes();
  if (supervisor === undefined || !signalRecorded(supervisor, signal)) return false;
  terminal.busy(`stopping the cluster of ${data.path}`);
  const deadline = performance.now() + SUPERVISOR_MS;
  while (isAlive(supervisor) && performance.now() < deadline)
    await new Promise((resolve) => setTimeout(resolve, LOOK_AGAIN_MS));
  if (isAlive(supervisor)) signalRecorded(supervisor, 'SIGKILL');
  return true;
}
