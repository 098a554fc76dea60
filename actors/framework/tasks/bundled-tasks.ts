/** Creates the framework `tasks` for each leadership of a master. */
import { taskBuckets } from '#protocol/znodes/paths.ts';
import type { BundledFrameworkFactory } from '../../client/system/bundled-framework.ts';
import type { Ports } from '../../ports/actor.ts';
import type { HistoryStore } from '../../ports/history-store.ts';
import { FRAMEWORK_ID, FRAMEWORK_INFO } from './framework-info.ts';
import { MemoryHistory } from './history/memory-store.ts';
import { defaultRetention, type Retention } from './history/options.ts';
import { HistoryReplica, type ReplicaOptions } from './history/replica.ts';
import { listStoredLaunches } from './launch-recovery.ts';
import { readTasks } from './recovery.ts';
import { TasksFramework } from './tasks-framework.ts';
import { WiredComponents } from './wired-components.ts';

export interface TasksOptions extends ReplicaOptions {
  readonly retention?: Partial<Retention>;
  /** The buckets that may contain tasks; by default all. The simulator leaves out the empty ones. */
  readonly listBuckets?: (() => Iterable<string>) | undefined;
}

/**
 * Called once per master, because its history replica outlives each leadership. Without a history
 * store, the replica is kept in memory.
 */
export function bundledTasks(
  ports: Ports & { readonly history?: HistoryStore },
  options: TasksOptions,
): BundledFrameworkFactory {
  const history = ports.history ?? new MemoryHistory((run) => ports.clock.after(0, run));
  const replica = new HistoryReplica({ ...ports, history }, options);
  const timeMs = Math.min(defaultRetention.timeMs, replica.historyLimits.fullMs);
  const retention = { ...defaultRetention, timeMs, ...options.retention };
  const { listBuckets = () => taskBuckets } = options;
  return {
    id: FRAMEWORK_ID,
    info: FRAMEWORK_INFO,
    create: (deps) =>
      new TasksFramework(new WiredComponents(deps, replica, retention, listBuckets)),
    preload: (reader, cipher, found) =>
      readTasks(reader, cipher, listBuckets(), (task) => {
        // An element's launch needs its array, and one that has not started will change soon.
        if ('node' in task || task.attempt?.startedAtMs === undefined) return;
        for (const launch of listStoredLaunches(task)) found(launch);
      }),
  };
}
