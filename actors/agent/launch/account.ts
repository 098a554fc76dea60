/** Whom an attempt runs as: the account that it names, or else its framework's, or else its owner's. */

import type { MasterOrders } from '../../../protocol/agents/orders.ts';
import { type Account, canRunAs, isRoot } from '../../../protocol/auth/accounts.ts';
import type { Status } from '../attempts/status-updates.ts';
import type { OrderedTask } from './task-process.ts';

/** The task with its account named, unless that is `own`, the agent's; or why it may not run here. */
export function withAccount(
  ordered: OrderedTask,
  { owner, ownerAccount, frameworkAccount }: MasterOrders['launch'],
  own: Account | undefined,
): OrderedTask | Status {
  const task = owner === undefined ? ordered : { ...ordered, owner };
  const { command } = task.info;
  const user = command?.user ?? frameworkAccount ?? ownerAccount;
  if (user === undefined || command === undefined) return task;
  if (!canRunAs(own, user))
    return refused(
      `the agent runs as "${own!.name}", and only one that runs as root can start a task as "${user}"`,
    );
  // Any other account may be a way to root, as one in the group of Docker is.
  // `local` may name the account of an agent without root: he has set that agent up.
  if (
    (own?.uid === 0 || owner !== undefined) &&
    !isRoot(ownerAccount ?? 'root') &&
    user !== ownerAccount
  )
    return refused(
      `its owner is "${ownerAccount}", and only tasks of root may run as somebody else ("${user}")`,
    );
  if (user === own?.name) return task;
  return { ...task, info: { ...task.info, command: { ...command, user } } };
}

function refused(why: string): Status {
  return {
    state: 'TASK_FAILED',
    reason: 'REASON_LAUNCH_FAILED',
    message: `It never ran: ${why}; name another user`,
  };
}
