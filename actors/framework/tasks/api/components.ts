/** The components of the `tasks` framework that its endpoint handlers call. */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { TimeSlicer } from '#actors/core/time-slicer.ts';
import type { TaskIo } from '../actions/task-io.ts';
import type { CallDispatcher } from '../calls/dispatcher.ts';
import type { WaitRegistry } from '../completion/waits.ts';
import type { CronScheduler } from '../cron/schedules.ts';
import type { EndRequests } from '../ends/requests.ts';
import type { Archiver } from '../history/archiver.ts';
import type { HistoryHealth } from '../history/health.ts';
import type { UseTracker } from '../history/use-tracker.ts';
import type { TaskEventPublisher } from '../lifecycle/events.ts';
import type { MetricsCollector } from '../lifecycle/metrics.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import type { ExplainDeps } from '../queries/explain.ts';
import type { SearchService } from '../search/search-service.ts';
import type { FunctionStore } from '../store/function-store.ts';
import type { TaskStore } from '../store/task-store.ts';
import type { Admission } from '../submit/admission.ts';
import type { CallSubmitter } from '../submit/calls.ts';
import type { TaskDirectories } from '../submit/directories.ts';
import type { SourceLookup } from '../submit/sources.ts';
import type { RunController } from '../workflows/run-controller.ts';

export interface TaskComponents {
  readonly lookUpSource: SourceLookup;
  readonly deps: BundledDeps;
  readonly taskStore: TaskStore;
  readonly admission: Admission;
  readonly lifecycle: TaskLifecycle;
  readonly metricsCollector: MetricsCollector;
  readonly events: TaskEventPublisher;
  readonly output: TaskIo;
  readonly directories: TaskDirectories;
  readonly schedules: CronScheduler;
  readonly waits: WaitRegistry;
  readonly endRequests: EndRequests;
  readonly searches: SearchService;
  /** Runs the scans of lists and bulk actions. */
  readonly scans: TimeSlicer;
  readonly uses: UseTracker;
  readonly archiver: Archiver;
  readonly health: HistoryHealth;
  readonly explainDeps: Omit<ExplainDeps, 'caller'>;
  readonly functions: FunctionStore;
  readonly calls: CallDispatcher;
  readonly runs: RunController;
  readonly callSubmitter: CallSubmitter;
  /** Counts the submissions. Throws TOO_MANY_REQUESTS. */
  rejectIfOverloaded(submissions?: number): void;
}
