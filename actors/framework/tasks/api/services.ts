/** The components of the `tasks` framework that its endpoint handlers call. */

import type { BundledDeps } from '../../../client/system/bundled-framework.ts';
import type { Scheduler } from '../../sdk/scheduler.ts';
import type { Output } from '../actions/task-io.ts';
import type { Waits } from '../completion/waits.ts';
import type { Schedules } from '../cron/schedules.ts';
import type { Archive } from '../history/archiver.ts';
import type { HistoryHealth } from '../history/health.ts';
import type { TaskEventPublisher } from '../lifecycle/events.ts';
import type { MetricsKeeper } from '../lifecycle/metrics.ts';
import type { TaskLife } from '../lifecycle/task-lifecycle.ts';
import type { Searches } from '../search/search-service.ts';
import type { TaskBook } from '../store/task-store.ts';
import type { TaskDirectories } from '../submit/directories.ts';

export interface TaskServices {
  readonly deps: BundledDeps;
  readonly book: TaskBook;
  readonly life: TaskLife;
  readonly keeper: MetricsKeeper;
  readonly events: TaskEventPublisher;
  readonly scheduler: Scheduler;
  readonly output: Output;
  readonly directories: TaskDirectories;
  readonly schedules: Schedules;
  readonly waits: Waits;
  readonly searches: Searches;
  readonly archive: Archive;
  readonly health: HistoryHealth;
}
