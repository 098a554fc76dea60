/** The stores whose records can refer to a secret or a source. */

import type { ServiceStore } from '../services/store/service-store.ts';
import type { ScheduleStore } from './cron/store.ts';
import type { TaskStore } from './store/task-store.ts';

export interface Stores {
  readonly taskStore: TaskStore;
  readonly schedules: ScheduleStore;
  readonly services: ServiceStore;
}
