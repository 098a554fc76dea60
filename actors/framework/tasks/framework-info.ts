/** How the framework `tasks` appears among the master's frameworks. */

import type { FrameworkId } from '#protocol/core/ids.ts';
import { type FrameworkInfo, REQUESTED_OFFERS } from '#protocol/frameworks/framework-api.ts';

export const FRAMEWORK_ID = 'tasks' as FrameworkId;
export const FRAMEWORK_INFO: FrameworkInfo = {
  user: '',
  name: 'tasks',
  failover_timeout: 0,
  capabilities: [
    { type: REQUESTED_OFFERS },
    { type: 'PARTITION_AWARE' },
    { type: 'TASK_KILLING_STATE' },
  ],
};
