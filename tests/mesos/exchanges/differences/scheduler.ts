/** Intentional differences in the scheduler API. */
import type { IntentionalDifference } from './difference.ts';

export const schedulerDifferences: readonly IntentionalDifference[] = [
  {
    behaviour:
      'A HEARTBEAT follows each OFFERS event immediately, and any other event within half a second.',
    reason: 'mesos-compose and avmesos process an event only when the next one begins.',
    pattern: /\/api\/v1\/scheduler\S* HEARTBEAT: surplus \d+$/,
  },
  {
    behaviour: 'Every status of a task in a task group includes its IP address and pid.',
    reason:
      'Mesos includes them only while the container is running, but traefik and mesos-compose need the address.',
    pattern: /^task-group .*\.container_status\.(network_infos|executor_pid): surplus /,
  },
];
