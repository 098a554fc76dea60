/**
 * Follows the agents of a data directory while they wait for their tasks to stop.
 * Nothing that stops a cluster may time out during that wait.
 */
import { HURRIED_GRACE_SECONDS } from '#protocol/services/stop-policy.ts';
import { readShutdownProgress } from '#runtime/agent/host/host-shutdown.ts';
import { HURRY_SIGNAL } from '#runtime/agent/host/shutdown-report.ts';
import { sendSignal } from '#runtime/agent/linux/signals.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import type { Reporter } from '../core/reporter.ts';
import { getCleanupReports } from './cleanup-reports.ts';

const POLL_MS = 200;
const NAMES_MAX = 10;

function listWaitingAgents(data: DataDirectory) {
  const sent = [...getCleanupReports(data).values()].flatMap(({ progress }) => progress ?? []);
  const all = [...readShutdownProgress(data.resolve('proxy')), ...sent];
  return all.filter(({ instances }) => instances.length > 0);
}

export function areTasksStopping(data: DataDirectory): boolean {
  return listWaitingAgents(data).length > 0;
}

/**
 * Resolves with `exited`. Calls `kill` if that takes `timeoutMs` longer than the last task.
 */
export async function awaitExit(
  data: DataDirectory,
  exited: Promise<unknown>,
  timeoutMs: number,
  kill: () => void,
): Promise<void> {
  let deadlineMs = performance.now() + timeoutMs;
  const timer = setInterval(() => {
    if (areTasksStopping(data)) deadlineMs = performance.now() + timeoutMs;
    else if (performance.now() > deadlineMs) kill();
  }, POLL_MS);
  await exited.finally(() => clearInterval(timer));
}

/** Reports what the agents wait for, and tells them to hurry. */
export class ShutdownFollower {
  isHurried = false;
  private readonly data: DataDirectory;
  private readonly reporter: Reporter;
  private readonly reported = new Set<string>();

  constructor(data: DataDirectory, reporter: Reporter) {
    this.data = data;
    this.reporter = reporter;
  }

  get isWaiting(): boolean {
    return areTasksStopping(this.data);
  }

  /** Also affects agents that begin to wait later. */
  hurry(): void {
    this.isHurried = true;
  }

  /** `howToHurry` completes the sentence "… kills them within 3 s". */
  follow<Result>(stopped: Promise<Result>, howToHurry: string): Promise<Result> {
    const timer = setInterval(() => this.poll(howToHurry), POLL_MS);
    return stopped.finally(() => clearInterval(timer));
  }

  private poll(howToHurry: string): void {
    const agents = listWaitingAgents(this.data);
    if (agents.length === 0) return;
    if (this.isHurried) for (const { pid } of agents) sendSignal(pid, HURRY_SIGNAL);
    else if (this.reported.size === 0)
      this.reporter.progress(
        `waiting for tasks to stop; ${howToHurry} kills them within ${HURRIED_GRACE_SECONDS} s`,
      );
    const changed = agents
      .flatMap(({ instances }) => instances)
      .filter(({ service, index, status }) => {
        const key = `${service} ${index} ${status}`;
        return !this.reported.has(key) && this.reported.add(key);
      });
    for (const group of Map.groupBy(changed, (one) => `${one.service} ${one.status}`).values()) {
      const { service, status } = group[0]!;
      const all = group.map(({ index }) => index);
      all.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
      const more = all.length > NAMES_MAX ? ` and ${all.length - NAMES_MAX} more` : '';
      const names = `${all.slice(0, NAMES_MAX)}${more}`;
      this.reporter.line(`    ${service ? `${service}[${names}]` : `task ${names}`} ${status}`);
    }
  }
}
