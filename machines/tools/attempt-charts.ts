/** The catalogue's entries for the statecharts of an agent's attempts. */
import { attemptMachine } from '../agent/attempt.ts';
import { deliveryMachine } from '../agent/delivery.ts';
import { executorMachine } from '../agent/executor.ts';
import { healthMachine } from '../agent/health.ts';
import type { Chart } from './catalogue.ts';

export const attemptCharts: readonly Chart[] = [
  {
    name: 'executor',
    directory: 'agent',
    machine: executorMachine,
    purpose: 'A custom executor as its agent sees it, from the start of its process to its exit.',
    events: {
      STARTED: 'the executor’s process is running',
      ADOPTED: 'the agent has restarted and recovered the executor’s process',
      SUBSCRIBED: 'the executor has called SUBSCRIBE',
      DISCONNECTED: 'the executor’s event stream has broken',
      SHUTDOWN_REQUESTED:
        'the framework, a drain or the cluster’s shutdown requires the executor to stop',
      EXITED: 'the executor’s process has exited, or could not be started',
    },
    inputs: [undefined],
  },
  {
    name: 'delivery',
    directory: 'agent',
    machine: deliveryMachine,
    purpose: 'The delivery of one task to its custom executor, which happens at most once.',
    events: {
      CHECKPOINTED: 'the task’s start has been written to disk',
      ADOPTED: 'the agent has restarted, and the executor may have the task already',
      SENT: 'the agent has sent LAUNCH or LAUNCH_GROUP to the executor',
    },
    inputs: [undefined],
  },
  {
    name: 'attempt',
    directory: 'agent',
    machine: attemptMachine,
    purpose:
      'One attempt of a task on its agent, from the checkpoint of its launch to the acknowledgement of its last status update.',
    events: {
      QUEUED_IN_SERIES: 'the attempt was sent in advance, and follows another in its series',
      LAUNCH_SLOTS_TAKEN: 'the agent is busy with as many launches as it makes at a time',
      HOST_READING_DUE: 'a task has failed, and the agent has not checked its host since',
      REGISTRATION_DUE: 'the agent was restarted or paused, and must hear from the master first',
      GROUP_INCOMPLETE:
        'the attempt starts only with the rest of its group, and after its executor',
      LAUNCH_ALLOWED: 'the launch has been written to disk, and nothing else holds it back',
      REFUSED: 'the agent rejects the attempt: it does not fit, or it is unknown',
      STEP_BEGUN: 'the launch has begun to fetch its source, or to wait for its install',
      STARTED: 'the attempt’s process is running',
      LAUNCH_FAILED: 'the process could not be started',
      KILL_REQUESTED: 'the master, the task’s deadline or the agent’s shutdown requires a kill',
      ABANDONED:
        'the master has given up on this attempt; it is killed without further status updates',
      EXITED: 'the process has exited, and its last status is known',
      FINALIZATION_BEGUN:
        'the process has exited, and the agent stores its results or checks the host',
      FINALIZED: 'that work is done, and the last status is known',
      ACKNOWLEDGED: 'the master has committed the last status update',
    },
    samples: {
      KILL_REQUESTED: [{ graceMs: 3000 }, { graceMs: 100 }],
      ABANDONED: [{ graceMs: 3000 }, { graceMs: 100 }],
    },
    inputs: [{ attemptId: 'task.1', graceMs: 3000 }],
  },
  {
    name: 'health',
    directory: 'agent',
    machine: healthMachine,
    purpose:
      'The health of an attempt with a health check. Failures during the grace period are ignored; after too many consecutive failures the agent kills the attempt.',
    events: {
      PASSED: 'a check has succeeded',
      FAILED: 'a check has failed, or timed out',
      STOPPED: 'the attempt has ended, or is being killed for another reason',
    },
    inputs: [1, 3].map((failuresMax) => ({ graceMs: 10_000, failuresMax })),
  },
];
