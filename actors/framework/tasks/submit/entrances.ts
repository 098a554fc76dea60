/**
 * The *entrances*: the ways in which work is added to a role. admission.ts applies every check to
 * every entrance, unless this table exempts it, so a new check or entrance starts out strict.
 *
 * Two things are no entrance. An element of an array has the request that its array was admitted
 * with. And when the cluster itself runs a task again, after a failure, preemption or lost agent,
 * it continues work that was admitted.
 */

export type Check =
  /** The owner has `submit` in the role. */
  | 'ownerPermission'
  /** The owner has `submit` in any role. */
  | 'activeOwner'
  /** Whoever asks has `submit` or `manage` in the role. */
  | 'callerPermission'
  /**
   * The role is configured, if any role has a limit (docs/design/scheduling.md#limits-of-roles).
   */
  | 'usableRole'
  /** The owner may run images. */
  | 'image'
  | 'priority'
  /** The task runs as its owner's account. */
  | 'account'
  /** The owner may read the artifacts that the task's dependencies pass on. */
  | 'artifacts'
  /** The task is not the sender of a notification, and does not pose as one. */
  | 'noSender'
  | 'longestTime'
  | 'defaultTime'
  | 'defaultMemory'
  /** The task's volumes exist. */
  | 'volumes'
  /** The task's named secrets exist, and belong to its owner. */
  | 'secrets'
  /** The task's source is committed, and belongs to its owner. */
  | 'source'
  /** A gang would fit on an idle cluster. */
  | 'gangSize';

interface Exemption {
  readonly from: readonly Check[];
  readonly because: string;
}

const NOBODY_ASKS: Exemption = {
  from: ['callerPermission', 'usableRole'],
  because: 'nobody asks, and what was admitted goes on when its role is closed later',
};
const STARTS_LATER: Exemption = {
  from: ['volumes', 'gangSize'],
  because: 'volumes and agents may come until it starts; if not, the task fails or waits',
};
const RUNS_UNTIL_STOPPED: Exemption = {
  from: ['longestTime', 'defaultTime', 'defaultMemory'],
  because:
    'instances run until they are stopped, with the resources of their version; the services give the time limit of the role to "beforeDeploy" and "service run"',
};
const MAY_BE_DRY_RUN: Exemption = {
  from: ['source'],
  because: 'a dry run uploads nothing; the services check the source when they store a version',
};
const ALREADY_LIVE: Exemption = {
  from: ['ownerPermission', 'activeOwner', 'image', 'priority', 'account', 'artifacts'],
  because:
    "a live task outlasts its owner's permissions, so the caller's count; actions/ checks a new priority or dependency",
};
const FIXED_REQUEST: Exemption = {
  from: [
    'noSender',
    'ownerPermission',
    'callerPermission',
    'usableRole',
    'priority',
    'longestTime',
  ],
  because: 'the cluster chooses the command, role, priority and limits of a sender',
};

export const entrances = {
  /** `mz.task.submit`: single tasks, arrays, jobs and Slurm's commands. */
  submit: [],
  /** The dry run of a submission. */
  plan: [
    { from: ['gangSize'], because: 'its reply says that the gang would never run' },
    MAY_BE_DRY_RUN,
  ],
  /** A submission whose idempotency key has a task already. */
  repeat: [
    {
      from: [
        'usableRole',
        'longestTime',
        'defaultTime',
        'defaultMemory',
        'volumes',
        'secrets',
        'source',
        'gangSize',
      ],
      because: 'it creates nothing, and must find its task whatever has changed since',
    },
  ],
  retry: [],
  /** The requeue of a task that has ended. */
  reopen: [],
  /** The requeue of a running task, also by the task itself through its agent. */
  requeue: [
    ALREADY_LIVE,
    {
      from: ['usableRole', 'longestTime', 'defaultMemory', 'volumes', 'gangSize'],
      because: 'a job that saves its work and requeues itself would end if its role had changed',
    },
  ],
  /** A change that moves a task to a role, or may enlarge it. */
  change: [
    ALREADY_LIVE,
    STARTS_LATER,
    {
      from: ['longestTime', 'defaultTime', 'defaultMemory'],
      because: 'actions/change.ts applies them to each element, and spares those that run',
    },
  ],
  /** `mz.cron.add` and `run`, and the schedules of `mz.service.applyAll`. */
  schedule: [STARTS_LATER],
  scheduledRun: [NOBODY_ASKS, STARTS_LATER],
  /** What the run of a workflow invokes. */
  step: [NOBODY_ASKS, STARTS_LATER],
  /** `mz.service.apply`, `plan` and `run`, scaling up, and a rollback into another role. */
  service: [RUNS_UNTIL_STOPPED, STARTS_LATER, MAY_BE_DRY_RUN],
  /** An instance, `beforeDeploy`, the task of `service run`, and a restart or rollback. */
  serviceTask: [NOBODY_ASKS, RUNS_UNTIL_STOPPED, STARTS_LATER],
  notification: [
    FIXED_REQUEST,
    { from: ['activeOwner'], because: 'it was promised when its task was admitted' },
  ],
  notificationRetry: [FIXED_REQUEST],
} satisfies Record<string, readonly Exemption[]>;

export type Entrance = keyof typeof entrances;

const exempt = new Map(
  Object.entries<readonly Exemption[]>(entrances).map(([entrance, exemptions]) => [
    entrance,
    new Set(exemptions.flatMap(({ from }) => from)),
  ]),
);

export function isExempt(entrance: Entrance, check: Check): boolean {
  return exempt.get(entrance)!.has(check);
}
