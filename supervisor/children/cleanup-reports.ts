/** What a cleanup agent has sent over its IPC channel, because its disk has refused the file. */
import type { ChildProcess } from 'node:child_process';
import type { ShutdownProgress } from '#runtime/agent/host/host-shutdown.ts';
import type { StoredShutdownReport } from '#runtime/agent/host/shutdown-report.ts';
import type { DataDirectory } from '../config/data-directory.ts';

interface CleanupReport {
  progress?: ShutdownProgress | undefined;
  report?: StoredShutdownReport;
}

const reports: WeakMap<DataDirectory, Map<string, CleanupReport>> = new WeakMap();

/** Returns the reports by the name of the agent. */
export function getCleanupReports(data: DataDirectory): Map<string, CleanupReport> {
  return reports.getOrInsertComputed(data, () => new Map());
}

export function receiveCleanupReports(
  data: DataDirectory,
  name: string,
  agent: ChildProcess,
): void {
  const received: CleanupReport = {};
  getCleanupReports(data).set(name, received);
  agent.on('message', (message) => Object.assign(received, message));
  agent.once('close', () => {
    received.progress = undefined;
  });
}
