/**
 * Tells the *sender* of a notification, the helper task that posts the webhook, from other tasks.
 * Masters and agents must agree on that, also for a sender that an earlier release has stored, so it
 * is recognized by its role and command. The admission refuses both together from anyone else.
 */
import { MesozooError } from '../core/errors.ts';

export const SENDER_ROLE = 'notifications';
/** The first line of the sender's command in every release. */
export const SENDER_HEADER = '# POSTs a notification\n';

export function isSender(task: {
  readonly queue?: string | undefined;
  readonly command?: string | undefined;
}): boolean {
  return task.queue === SENDER_ROLE && task.command?.startsWith(SENDER_HEADER) === true;
}

/** A sender is outside the limits of its owner's roles, so not even an operator runs anything in it. */
export function createSenderAccessError(taskId: string): MesozooError {
  return new MesozooError(
    'NOT_ALLOWED',
    `task ${taskId} sends a notification, and accepts no commands, connections or files: read its output with "mesozoo logs"`,
  );
}
