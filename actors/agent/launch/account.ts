/**
 * Chooses the Unix account of an attempt: the one that it names, else its framework's, else its
 * owner's.
 */

import type { MasterMessages } from '#protocol/agents/messages.ts';
import {
  type Account,
  canRunAs,
  isRoot,
  parseRequestedAccount,
  parseUid,
  ROOT_ACCOUNT,
} from '#protocol/auth/accounts.ts';
import { mayRunImage } from '#protocol/auth/image-permission.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { getImage } from '#protocol/tasks/spec/container-info.ts';
import type { Status } from '../model/status.ts';
import type { AssignedTask } from '../model/task.ts';

/**
 * Returns the task with its account set (unless that is the agent's own), or the status that
 * rejects it.
 */
export function withAccount(
  assigned: AssignedTask,
  {
    owner,
    ownerAccount,
    frameworkAccount,
    mayUseDocker = owner === undefined,
  }: MasterMessages['launch'],
  own: Account | undefined,
): AssignedTask | Status {
  const task = owner === undefined ? assigned : { ...assigned, owner };
  const { command, container } = task.info;
  if (getImage(container) && !mayRunImage({ mayUseDocker, account: ownerAccount }, own))
    return {
      // With this reason, masters of every release queue the task again without counting the attempt.
      state: 'TASK_LOST',
      reason: 'REASON_INSUFFICIENT_RESOURCES',
      message: `It never ran: the master has not confirmed that ${owner} may run images, which needs "mesozoo grant ${owner} docker"`,
    };
  const requested = command?.user ?? frameworkAccount;
  const user = parseRequestedAccount(requested, owner ?? LOCAL_USER, ownerAccount);
  if (user === undefined || command === undefined) return task;
  if (!canRunAs(own, user))
    return refused(
      `the agent runs as "${own!.name}", and only one that runs as root can start a task as "${user}"`,
    );
  // Any other account may lead to root, for example through the group `docker`. On a non-root agent
  // `local` may name the agent's account, because `local` set that agent up.
  if (
    (own?.uid === 0 || owner !== undefined) &&
    !isRoot(ownerAccount ?? ROOT_ACCOUNT) &&
    user !== ownerAccount
  )
    return refused(
      `its owner is "${ownerAccount}", and only tasks of root may run as another user ("${user}")`,
    );
  if (user === own?.name && command.user === undefined) return task;
  return {
    ...task,
    info: { ...task.info, command: { ...command, user: String(user) } },
    ...(typeof user === 'string' && parseUid(user) !== undefined && { hasNumericName: true }),
  };
}

function refused(reason: string): Status {
  return {
    state: 'TASK_FAILED',
    reason: 'REASON_LAUNCH_FAILED',
    message: `It never ran: ${reason}; name another user`,
  };
}
