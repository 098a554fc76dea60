/** The catalogue's entries for the charts of services and their volumes. */
import { moveMachine } from '../scheduling/move.ts';
import { deploymentMachine } from '../services/deployment.ts';
import { instanceMachine } from '../services/instance.ts';
import { serviceMachine } from '../services/service.ts';
import type { Chart } from './catalogue.ts';

export const serviceCharts: readonly Chart[] = [
  {
    name: 'service',
    directory: 'services',
    machine: serviceMachine,
    purpose:
      'A service from its first deployment to its removal. Between deployments, its state reports the health of its instances.',
    events: {
      DEPLOYMENT_STARTED: 'a user or a configuration change has started a deployment',
      ALL_READY: 'no deployment runs, and the desired number of instances is ready',
      INSTANCE_MISSING: 'no deployment runs, and fewer instances are ready than desired',
      CRASH_LOOP_DETECTED: 'no deployment runs, and an instance keeps crashing',
      ALL_COMPLETED: 'no deployment runs, and all instances have completed',
      ALL_ENDED: 'no deployment runs, no instance is restarted, and at least one has failed',
      STOP_REQUESTED: 'a user has stopped the service',
      REMOVE_REQUESTED: 'a user has removed the service',
      ALL_STOPPED: 'no instance is left, and discovery shows that',
    },
    inputs: [undefined],
  },
  {
    name: 'deployment',
    directory: 'services',
    machine: deploymentMachine,
    purpose:
      'A deployment of one version of a service: a wait for its dependencies, an optional command, optional canaries, a rolling update, and a rollback if the version fails.',
    events: {
      DEPENDENCIES_DEPLOYED:
        'the deployments of its dependencies from the same file have succeeded',
      PREPARED: '`beforeDeploy` has succeeded, or need not run',
      CANARIES_SKIPPED: 'the deployment needs no canaries',
      CANARIES_AVAILABLE: 'all canaries are available',
      CANARY_UNAVAILABLE: 'a canary is no longer available',
      PROMOTED: 'a user has promoted the canaries',
      CONVERGED: 'all desired instances are available, no other is left, and discovery shows that',
      FAILED:
        'a dependency’s deployment or `beforeDeploy` has failed, instances keep crashing, the progress deadline has passed, or no proxy can listen',
      SUPERSEDED: 'a newer deployment has started',
      CANCELLED: 'the service was stopped or removed',
    },
    inputs: [{ mayRollBack: true }, { mayRollBack: false }],
  },
  {
    name: 'instance',
    directory: 'services',
    machine: instanceMachine,
    purpose:
      'One instance of a service. It restarts its task with backoff, is in discovery while it is ready, and drains its connections before it stops.',
    events: {
      SUBMITTED: 'a task was submitted for the instance',
      CHECKS_PASSED: 'the task is running, and passes its checks',
      CHECKS_FAILED: 'the task fails a check, is suspended, or is being killed',
      MIN_READY_ELAPSED: 'the task has been ready for `minReadySeconds`, or longer after a crash',
      STABILIZED: 'the task has been available for so long that earlier crashes no longer count',
      AGENT_UNREACHABLE: 'the task’s agent has missed its pings',
      CRASHED: 'the task has exited by itself, was killed as unhealthy, or was rejected',
      COMPLETED: 'the program has exited with 0, and `restart` is not `always`',
      FAILED: 'the program has failed, and `restart` allows no further try',
      TASK_ENDED: 'the task was killed, preempted or lost, through no fault of its own',
      BACKOFF_ELAPSED: 'the delay before the restart has elapsed',
      RETIRED: 'the instance is replaced, or no longer needed',
      DRAINED: 'no proxy has a connection to the task, or the shutdown timeout has expired',
    },
    inputs: [undefined],
  },
  {
    name: 'move',
    directory: 'scheduling',
    machine: moveMachine,
    purpose:
      'The move of volumes to another agent. One copy counts at any time, and the other is a spare that no task may use.',
    events: {
      PREPARED:
        'the target has room and the images, it can keep the owners, and no batch task uses the volumes',
      WRITERS_STOPPED: 'the source has confirmed that no process uses the volumes',
      COPIED: 'the target has verified the copies, and written them to its disk',
      SERVED: 'an instance is available on each new copy, or no running service needs it',
      SPARE_GIVEN_UP: 'the source was marked as gone',
      MOVED_AGAIN: 'a user moves the volumes again, before they have served',
      TARGET_GONE: 'the target was marked as gone',
      FAILED: 'a check or the copy has failed, the target is drained or away, or a volume is lost',
      CANCELLED: 'a user has cancelled the move',
    },
    inputs: [undefined],
  },
];
