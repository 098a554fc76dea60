/** The terminal statuses of attempts that have no recorded start. */
import type { Obstacle } from '#protocol/agents/prerequisites.ts';
import { limits } from '#protocol/core/limits.ts';
import { type Resources, scalarNames } from '#protocol/resources/resources.ts';
import type { LaunchFailure } from '../../ports/processes.ts';
import type { Attempt } from './attempt.ts';
import type { Status, Verdict } from './status.ts';

const REASON_MESSAGE_MAX = 1024;

/** The launch message was lost or is still in flight. If it arrives later, it must not run. */
export const killedBeforeLaunch: Status = {
  state: 'TASK_KILLED',
  reason: 'REASON_TASK_KILLED_DURING_LAUNCH',
  message: 'Killed before it was launched',
};

const killedDuringLaunch: Status = {
  state: 'TASK_KILLED',
  reason: 'REASON_TASK_KILLED_DURING_LAUNCH',
  message: 'Killed before it was started',
};

/** The attempt has not started and never will, so the master may run the task elsewhere. */
export const rejectedAtShutdown: Status = {
  state: 'TASK_LOST',
  reason: 'REASON_AGENT_DRAINING',
  message: 'It never ran: the agent is stopping',
};

/**
 * The reply to a kill of an attempt that has a tombstone. The master already knows how it ended, or
 * has abandoned it.
 */
export const alreadyEnded: Status = {
  state: 'TASK_KILLED',
  reason: 'REASON_TASK_KILLED',
  message: 'The attempt had already ended when the kill arrived',
};

/**
 * The reply to a launch of an attempt that has a tombstone. The master ignores it if the launch was
 * a late duplicate, but waits for it if `mesozoo recover` has lost the attempt's record.
 */
export const alreadyLaunched: Status = {
  state: 'TASK_LOST',
  reason: 'REASON_ATTEMPT_UNKNOWN',
  message: 'The attempt had already ended when the launch arrived',
};

/**
 * The journal has the rejection of a launch, but the agent crashed before its update was on disk.
 * The original reason is lost.
 */
export const lostBeforeReport: Status = {
  state: 'TASK_LOST',
  reason: 'REASON_AGENT_RESTARTED',
  message: 'The agent was restarted after it had rejected the launch',
};

/** The master may run the task elsewhere. */
export function insufficientResources(reason: string): Status {
  return {
    state: 'TASK_LOST',
    reason: 'REASON_INSUFFICIENT_RESOURCES',
    message: `It never ran: ${reason}`,
  };
}

/** The master avoids this host until a probe succeeds. */
export function unprepared(obstacle: Obstacle): Status {
  const { message, path } = obstacle;
  const reason = path === undefined ? message : `${path}: ${message}`;
  return { ...insufficientResources(reason), obstacle: withShortMessage(obstacle) };
}

/** A master drops a message whose obstacle is not one short line. */
export function withShortMessage(obstacle: Obstacle): Obstacle {
  const message = obstacle.message.replace(/\p{Cc}/gu, ' ').slice(0, limits.agentReasonCharacters);
  return { ...obstacle, message };
}

/** The leader could not find the task's secrets on any master. */
export const secretsLost: Status = {
  state: 'TASK_FAILED',
  reason: 'REASON_TASK_INVALID',
  message:
    'It never ran: no running master has its secrets. Start the master that accepted them and retry, or set or submit them again',
};

/** The task fails, because no other agent of this version could run it either. */
export function invalidTask(error: string): Status {
  return {
    state: 'TASK_FAILED',
    reason: 'REASON_TASK_INVALID',
    message: `It never ran: the agent does not understand ${error}`,
  };
}

/** Returns the status of an attempt whose launch has failed. */
export function toLaunchStatus(result: LaunchFailure): Status {
  const { failure, reason, duringShutdown, missingVolumes } = result;
  if (duringShutdown) return rejectedAtShutdown;
  return {
    state: 'TASK_FAILED',
    reason: reason ?? 'REASON_LAUNCH_FAILED',
    message: failure.slice(0, REASON_MESSAGE_MAX),
    ...(missingVolumes && { missingVolumes }),
  };
}

/** Returns the status of an attempt that was stopped before it started. */
export function getNeverStartedStatus({ stopping }: Pick<Attempt, 'stopping'>): Status {
  if (stopping?.verdict !== undefined) return stopping.verdict;
  return stopping?.cause === 'agentShutdown' ? rejectedAtShutdown : killedDuringLaunch;
}

/** A start is checkpointed after it has happened, so this attempt may have run after all. */
export const lostAtStart: Verdict = {
  state: 'TASK_LOST',
  reason: 'REASON_AGENT_RESTARTED',
  message: 'The host was rebooted when the task was about to start, or had just started',
};

export function formatResources(resources: Resources): string {
  const scalars = scalarNames.map((name) => `${name} ${resources[name]}`);
  const ports = resources.ports.map(([first, last]) => `${first}-${last}`);
  return [...scalars, ...(ports.length > 0 ? [`ports ${ports.join(' ')}`] : [])].join(', ');
}
