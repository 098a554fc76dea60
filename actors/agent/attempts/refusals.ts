/** What is said of attempts that never ran. */
import { type Resources, scalarNames } from '../../../protocol/resources/resources.ts';
import type { Attempt } from './attempt.ts';
import type { Status } from './status-updates.ts';

/** Its launch order was lost, or is still under way: it must not run when it comes. */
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

/** The master may run the task elsewhere: nothing of this attempt has been started, nor will be. */
export const neverRanHere: Status = {
  state: 'TASK_LOST',
  reason: 'REASON_AGENT_DRAINING',
  message: 'It never ran: the agent is stopping',
};

/** The master knows how it ended, or decided its task without it: whatever is asked of it, it is not there any more. */
export const overLongSince: Status = {
  state: 'TASK_KILLED',
  reason: 'REASON_TASK_KILLED',
  message: 'The attempt was over already when it was to be killed',
};

export const lostBeforeReport: Status = {
  state: 'TASK_LOST',
  reason: 'REASON_AGENT_RESTARTED',
  message: 'The agent was restarted when it had refused the launch',
};

/** The master may run the task elsewhere. */
export function doesNotFit(why: string): Status {
  return {
    state: 'TASK_LOST',
    reason: 'REASON_INSUFFICIENT_RESOURCES',
    message: `It never ran: ${why}`,
  };
}

/** The leader has looked for them in vain. */
export const secretsLost: Status = {
  state: 'TASK_FAILED',
  reason: 'REASON_TASK_INVALID',
  message:
    'It never ran: no master that runs has its secrets. Start the master that took it and retry, or submit it again',
};

/** Nor would any other agent of this version. */
export function notUnderstood(problem: string): Status {
  return {
    state: 'TASK_FAILED',
    reason: 'REASON_TASK_INVALID',
    message: `It never ran: the agent does not understand ${problem}`,
  };
}

/** Of an attempt that was to be ended before anything of it ran. */
export function statusOfNeverStarted({ stopping }: Pick<Attempt, 'stopping'>): Status {
  if (stopping?.verdict !== undefined) return stopping.verdict;
  return stopping?.cause === 'agentStops' ? neverRanHere : killedDuringLaunch;
}

export function inWords(resources: Resources): string {
  const scalars = scalarNames.map((name) => `${name} ${resources[name]}`);
  const ports = resources.ports.map(([first, last]) => `${first}-${last}`);
  return [...scalars, ...(ports.length > 0 ? [`ports ${ports.join(' ')}`] : [])].join(', ');
}
