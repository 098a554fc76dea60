/** Why the cluster holds a task: it cannot tell whether the task's work has been done already. */

export const holdCauses = ['restore', 'repeat'] as const;
export type HoldCause = (typeof holdCauses)[number];

/** Each text follows "it", "a task" or "tasks". */
export const holdCauseTexts: Readonly<Record<HoldCause, string>> = {
  restore: 'may have run before the restore',
  repeat: 'may repeat an earlier request',
};

/** Returns the command that releases all tasks that are held for this cause, and no others. */
export function formatReleaseCommand(cause: HoldCause): string {
  return `mesozoo release --cause ${cause}`;
}
